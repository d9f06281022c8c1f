"""Requests to change the embedder: checked, tested with a text, and only then begun."""

import asyncio
from collections.abc import Mapping

from engram.errors import ConfigError, InvalidError
from engram.inference import factory
from engram.inference.embedder import PROBE, EmbedderError, RemoteEmbedder
from engram.inference.factory import AnyEmbedder, EmbedderRequest, EmbedderSpec, InferenceServer, Move
from engram.projections.primary.rows import Space
from engram.workers.embedding.factory import EmbedderSource
from engram.workers.embedding.model_switch import Embedders, embeds


class ReembedRequests:
    """Takes requests for the embedders of a node. `widths` are those of models that need no dimension."""

    def __init__(
        self, embedders: Embedders, source: EmbedderSource, server: InferenceServer, widths: Mapping[str, int]
    ) -> None:
        self._embedders = embedders
        self._source = source
        self._server = server
        self._widths = widths

    async def status(self) -> Move:
        """Return the progress of a change."""
        return await self._embedders.current()

    async def begin(self, wanted: EmbedderRequest) -> Move:
        """Begin a change; the first vectors are in the log when this returns.

        Raises:
            InvalidError: There is no such embedder, or it refuses what it is sent.
            ConflictError: A change is under way, or the embedder is in use already.
            UnavailableError, TimedOutError: It does not answer, or the log does not take its vectors now.
        """
        try:
            chosen = await asyncio.to_thread(
                factory.chosen, wanted, self._server, self._widths, self._source.pretrained
            )
            await self._embedders.check(Space(chosen.model, chosen.dimension))
            embedder = await self._probed(chosen)
            self._source.remember(chosen)
            return await self._embedders.start(embedder)
        except ConfigError as error:
            raise InvalidError(str(error)) from error

    async def _probed(self, chosen: EmbedderSpec) -> AnyEmbedder:
        """Return the embedder that was chosen, which has embedded a text."""
        embedder = await self._source.make_chosen(chosen, tries_max=1)
        try:
            await _probe(embeds(embedder))
        except BaseException:
            await self._source.close(embedder)
            raise
        if chosen.kind != "openai":
            return embedder
        await self._source.close(embedder)  # it was made without retries; the one in use has them
        return await self._source.make_chosen(chosen)


async def _probe(embedder: RemoteEmbedder) -> None:
    try:
        await embedder.embed([PROBE])
    except EmbedderError as error:
        if error.permanent:
            raise InvalidError(str(error)) from error
        raise
