"""Prepares texts before they are recorded: counts their tokens and, with a local model, embeds them."""

import asyncio
from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.commands import Vectors
from engram.events import Chunk
from engram.inference import builtin_embedder
from engram.inference.embedder import LocalEmbedder
from engram.inference.tokens import TokenCounter
from engram.observability.metrics import Metrics
from engram.processes.on_demand import OnDemandProcess
from engram.processes.rpc_method import RpcMethod
from engram.util.clock import Clock

INLINE_CHARACTERS_MAX = 16 * 1024
"""Up to this length, the work takes less time than a handoff to a thread; longer texts would block the event loop."""

ASIDE_CHARACTERS_MIN = 64 * 1024
"""Texts of at least this length go to a subprocess: a thread would hold the GIL often, and so delay every other request."""

HEAVY_CHARACTERS_MIN = 256 * 1024
HEAVY_MAX = 2
"""Limit on concurrent requests of at least `HEAVY_CHARACTERS_MIN` characters: each can take seconds of CPU time."""


class Prepared(NamedTuple):
    """Results in the order of the texts."""

    tokens: Sequence[int]
    vectors: Sequence[Vectors | None]
    embedded_s: float = 0.0
    """Time spent on embedding."""


class Long(NamedTuple):
    """A request to the long-text subprocess."""

    texts: Sequence[str]
    is_embedded: bool


PREPARE: Final = RpcMethod("prepare", Long, Prepared)


class _Waiting(NamedTuple):
    texts: Sequence[str]
    done: asyncio.Future[Prepared]


class Ingest:
    """Counts tokens and embeds texts, batching the requests that arrive together.

    Acknowledgements are sent in groups, so the next requests arrive in groups, too. One call of the model for all of them
    costs hardly more than a call for one: 35 us a message instead of 104, with 64 clients.
    """

    def __init__(
        self,
        *,
        embedder: LocalEmbedder | None,
        tokens: TokenCounter,
        clock: Clock,
        metrics: Metrics,
        aside: OnDemandProcess | None = None,
    ) -> None:
        """`embedder` None: vectors come later, from a worker. `long_text_process` handles long texts."""
        self._embedder = embedder
        self._tokens = tokens
        self._clock = clock
        self._metrics = metrics
        self._aside = aside
        self._waiting: list[_Waiting] = []
        self._waiting_characters = 0
        self._heavy = asyncio.Semaphore(HEAVY_MAX)

    def use(self, embedder: LocalEmbedder | None) -> None:
        """Use `embedder` from now on; None: a worker adds the vectors later."""
        self._embedder = embedder

    async def prepare(self, texts: Sequence[str], *, is_alone: bool = False) -> Prepared:
        """Return tokens and vectors of `texts`; long ones are processed in a thread, or in the separate process.

        `is_only_request`: no other request is in flight, so batching would only cost two iterations of the event loop.
        """
        characters = sum(map(len, texts))
        if characters >= ASIDE_CHARACTERS_MIN and (prepared := await self._prepare_aside(texts)) is not None:
            return prepared
        if characters >= HEAVY_CHARACTERS_MIN:
            async with self._heavy:
                return await asyncio.to_thread(self._prepare, texts)
        if characters > INLINE_CHARACTERS_MAX:
            return await asyncio.to_thread(self._prepare, texts)
        if is_alone:
            return self._prepare(texts)
        if self._waiting_characters + characters > INLINE_CHARACTERS_MAX:
            self._prepare_waiting()
        loop = asyncio.get_running_loop()
        if not self._waiting:
            loop.call_soon(self._prepare_waiting)  # after the requests that the loop has read already
        waiting = _Waiting(texts, loop.create_future())
        self._waiting.append(waiting)
        self._waiting_characters += characters
        return await waiting.done

    async def count_tokens(self, text: str) -> int:
        """Return the tokens of `text`."""
        if len(text) <= INLINE_CHARACTERS_MAX:
            return self._tokens.count(text)
        return await asyncio.to_thread(self._tokens.count, text)

    def _prepare_waiting(self) -> None:
        group, self._waiting, self._waiting_characters = self._waiting, [], 0
        if not group:  # the batch filled up and was processed early
            return
        try:
            prepared = self._prepare([text for waiting in group for text in waiting.texts])
        except Exception as error:  # noqa: BLE001 - every waiting request must fail, whatever the error
            for waiting in group:
                if not waiting.done.done():
                    waiting.done.set_exception(error)
            return
        start = 0
        for waiting in group:
            part = slice(start, start + len(waiting.texts))
            start = part.stop
            if not waiting.done.done():  # its client may have disconnected
                waiting.done.set_result(Prepared(prepared.tokens[part], prepared.vectors[part]))

    async def _prepare_aside(self, texts: Sequence[str]) -> Prepared | None:
        embedder = self._embedder
        if self._aside is None or not (embedder is None or embedder.model == builtin_embedder.MODEL):
            return None
        prepared = await self._aside.call(PREPARE, Long(texts, is_embedded=embedder is not None))
        return None if prepared is None else self._measured(prepared, embedder)

    def _prepare(self, texts: Sequence[str]) -> Prepared:
        embedder = self._embedder
        return self._measured(_prepare(texts, self._tokens, embedder, self._clock), embedder)

    def _measured(self, prepared: Prepared, embedder: LocalEmbedder | None) -> Prepared:
        if embedder is not None:
            self._metrics.observe_embedding(embedder.model, prepared.embedded_s)
        return prepared


def prepare_here(long: Long, tokens: TokenCounter, embedder: LocalEmbedder, clock: Clock) -> Prepared:
    """Handle the `PREPARE` call, in the long-text subprocess."""
    return _prepare(long.texts, tokens, embedder if long.is_embedded else None, clock)


def _prepare(texts: Sequence[str], tokens: TokenCounter, embedder: LocalEmbedder | None, clock: Clock) -> Prepared:
    counted = tokens.count_all(texts)
    if embedder is None:
        return Prepared(counted, [None] * len(texts))
    started_s = clock.monotonic_s()
    rows = embedder.embed(texts).astype("<f2")
    embedded_s = clock.monotonic_s() - started_s
    vectors = [
        Vectors(embedder.model, embedder.dimension, [Chunk(start=0, end=len(text), vector=row.tobytes())])
        if text
        else None
        for text, row in zip(texts, rows, strict=True)
    ]
    return Prepared(counted, vectors, embedded_s)
