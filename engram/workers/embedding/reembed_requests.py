"""Requests to change the embedder: checked, tested with a text, and only then begun."""

import asyncio
from collections.abc import Mapping

from engram.errors import ConfigError, InvalidError
from engram.inference import factory
from engram.inference.embedder import PROBE_TEXT, EmbedderError, RemoteEmbedder
from engram.inference.factory import AnyEmbedder, EmbedderRequest, EmbedderSpec, InferenceServer, ReembedProgress
from engram.projections.primary.rows import EmbeddingSpace
from engram.workers.embedding.factory import EmbedderFactory
from engram.workers.embedding.model_switch import EmbedderSwitcher, as_remote_embedder


class ReembedRequestHandler:
    """Takes requests for the embedders of a node. `default_dimensions` are those of models that need no dimension."""

    def __init__(
        self,
        embedders: EmbedderSwitcher,
        embedder_factory: EmbedderFactory,
        server: InferenceServer,
        default_dimensions: Mapping[str, int],
    ) -> None:
        self._embedders = embedders
        self._factory = embedder_factory
        self._server = server
        self._default_dimensions = default_dimensions

    async def status(self) -> ReembedProgress:
        """Return the progress of a change."""
        return await self._embedders.refresh_status()

    async def begin(self, request: EmbedderRequest) -> ReembedProgress:
        """Begin a change; the first vectors are in the log when this returns.

        Raises:
            InvalidError: There is no such embedder, or it refuses what it is sent.
            ConflictError: A change is under way, or the embedder is in use already.
            UnavailableError, TimedOutError: It does not answer, or the log does not take its vectors now.
        """
        try:
            spec = await asyncio.to_thread(
                factory.spec_from_request, request, self._server, self._default_dimensions, self._factory.pretrained
            )
            await self._embedders.check_can_switch(EmbeddingSpace(spec.model, spec.dimension))
            embedder = await self._create_probed_embedder(spec)
            self._factory.remember_base_url(spec)
            return await self._embedders.start_switch(embedder)
        except ConfigError as error:
            raise InvalidError(str(error)) from error

    async def _create_probed_embedder(self, spec: EmbedderSpec) -> AnyEmbedder:
        """Return the embedder that was chosen, which has embedded a text."""
        embedder = await self._factory.create_from_spec(spec, tries_max=1)
        try:
            await _probe_embedder(as_remote_embedder(embedder))
        except BaseException:
            await self._factory.close(embedder)
            raise
        if spec.kind != "openai":
            return embedder
        await self._factory.close(embedder)  # it was made without retries; the one in use has them
        return await self._factory.create_from_spec(spec)


async def _probe_embedder(embedder: RemoteEmbedder) -> None:
    try:
        await embedder.embed([PROBE_TEXT])
    except EmbedderError as error:
        if error.permanent:
            raise InvalidError(str(error)) from error
        raise
