"""Prepares texts before they are recorded: counts their tokens and, with a local model, embeds them."""

import asyncio
from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.chat_formats.reasoning import choose_embedded_text
from engram.commands import MessageVectors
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

SUBPROCESS_CHARACTERS_MIN = 64 * 1024
"""Texts of at least this length go to a subprocess: a thread would hold the GIL often, and so delay every other request."""

LARGE_REQUEST_CHARACTERS_MIN = 256 * 1024
CONCURRENT_LARGE_REQUESTS_MAX = 2
"""Limit on concurrent requests of at least `LARGE_REQUEST_CHARACTERS_MIN` characters: each can take seconds of CPU time."""


class PreparedTexts(NamedTuple):
    """Results in the order of the texts."""

    tokens: Sequence[int]
    vectors: Sequence[MessageVectors | None]
    embedding_duration_s: float = 0.0
    """Time spent on embedding."""


class LongTextRequest(NamedTuple):
    """A request to the long-text subprocess."""

    texts: Sequence[str]
    needs_vectors: bool


PREPARE_TEXTS: Final = RpcMethod("prepare_texts", LongTextRequest, PreparedTexts)


class _PendingRequest(NamedTuple):
    texts: Sequence[str]
    future: asyncio.Future[PreparedTexts]


class TextPreparer:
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
        long_text_process: OnDemandProcess | None = None,
    ) -> None:
        """`embedder` None: vectors come later, from a worker. `long_text_process` handles long texts."""
        self._embedder = embedder
        self._token_counter = tokens
        self._clock = clock
        self._metrics = metrics
        self._long_text_process = long_text_process
        self._pending: list[_PendingRequest] = []
        self._pending_characters = 0
        self._large_request_slots = asyncio.Semaphore(CONCURRENT_LARGE_REQUESTS_MAX)

    def set_embedder(self, embedder: LocalEmbedder | None) -> None:
        """Use `embedder` from now on; None: a worker adds the vectors later."""
        self._embedder = embedder

    async def prepare(self, texts: Sequence[str], *, is_only_request: bool = False) -> PreparedTexts:
        """Return tokens and vectors of `texts`; long ones are processed in a thread, or in the separate process.

        `is_only_request`: no other request is in flight, so batching would only cost two iterations of the event loop.
        """
        characters = sum(map(len, texts))
        if (
            characters >= SUBPROCESS_CHARACTERS_MIN
            and (prepared := await self._prepare_in_subprocess(texts)) is not None
        ):
            return prepared
        if characters >= LARGE_REQUEST_CHARACTERS_MIN:
            async with self._large_request_slots:
                return await asyncio.to_thread(self._prepare_in_process, texts)
        if characters > INLINE_CHARACTERS_MAX:
            return await asyncio.to_thread(self._prepare_in_process, texts)
        if is_only_request:
            return self._prepare_in_process(texts)
        if self._pending_characters + characters > INLINE_CHARACTERS_MAX:
            self._prepare_pending()
        loop = asyncio.get_running_loop()
        if not self._pending:
            loop.call_soon(self._prepare_pending)  # after the requests that the loop has read already
        request = _PendingRequest(texts, loop.create_future())
        self._pending.append(request)
        self._pending_characters += characters
        return await request.future

    async def count_tokens(self, text: str) -> int:
        """Return the tokens of `text`."""
        if len(text) <= INLINE_CHARACTERS_MAX:
            return self._token_counter.count(text)
        return await asyncio.to_thread(self._token_counter.count, text)

    def _prepare_pending(self) -> None:
        batch, self._pending, self._pending_characters = self._pending, [], 0
        if not batch:  # the batch filled up and was processed early
            return
        try:
            prepared = self._prepare_in_process([text for request in batch for text in request.texts])
        except Exception as error:  # noqa: BLE001 - every waiting request must fail, whatever the error
            for request in batch:
                if not request.future.done():
                    request.future.set_exception(error)
            return
        start = 0
        for request in batch:
            part = slice(start, start + len(request.texts))
            start = part.stop
            if not request.future.done():  # its client may have disconnected
                request.future.set_result(PreparedTexts(prepared.tokens[part], prepared.vectors[part]))

    async def _prepare_in_subprocess(self, texts: Sequence[str]) -> PreparedTexts | None:
        embedder = self._embedder
        if self._long_text_process is None or not (embedder is None or embedder.model == builtin_embedder.MODEL):
            return None
        prepared = await self._long_text_process.call(
            PREPARE_TEXTS, LongTextRequest(texts, needs_vectors=embedder is not None)
        )
        return None if prepared is None else self._observe_embedding_time(prepared, embedder)

    def _prepare_in_process(self, texts: Sequence[str]) -> PreparedTexts:
        embedder = self._embedder
        return self._observe_embedding_time(
            _count_and_embed(texts, self._token_counter, embedder, self._clock), embedder
        )

    def _observe_embedding_time(self, prepared: PreparedTexts, embedder: LocalEmbedder | None) -> PreparedTexts:
        if embedder is not None:
            self._metrics.observe_embedding(embedder.model, prepared.embedding_duration_s)
        return prepared


def prepare_long_texts(
    request: LongTextRequest, tokens: TokenCounter, embedder: LocalEmbedder, clock: Clock
) -> PreparedTexts:
    """Handle the `PREPARE_TEXTS` call, in the long-text subprocess."""
    return _count_and_embed(request.texts, tokens, embedder if request.needs_vectors else None, clock)


def _count_and_embed(
    texts: Sequence[str], tokens: TokenCounter, embedder: LocalEmbedder | None, clock: Clock
) -> PreparedTexts:
    token_counts = tokens.count_all(texts)
    if embedder is None:
        return PreparedTexts(token_counts, [None] * len(texts))
    started_s = clock.monotonic_s()
    rows = embedder.embed([choose_embedded_text(text) for text in texts]).astype("<f2")
    duration_s = clock.monotonic_s() - started_s
    vectors = [
        MessageVectors(embedder.model, embedder.dimension, [Chunk(start=0, end=len(text), vector=row.tobytes())])
        if text
        else None
        for text, row in zip(texts, rows, strict=True)
    ]
    return PreparedTexts(token_counts, vectors, duration_s)
