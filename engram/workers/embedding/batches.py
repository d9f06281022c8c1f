"""Embedding messages in batches: how they are divided, and which text is the cause when a batch fails."""

import asyncio
from collections import deque
from collections.abc import Sequence
from itertools import groupby
from typing import NamedTuple

import numpy as np

from engram.chat_formats.reasoning import choose_embedded_text
from engram.commands import MessageVectors, embed_message
from engram.events import Chunk, Event
from engram.inference.chunking import TextSpan, group_by_size, split_text
from engram.inference.embedder import PROBE_TEXT, EmbedderError, Matrix, RemoteEmbedder
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.limits import ENTRY_BYTES_MAX
from engram.observability.metrics import Metrics
from engram.projections.primary.rows import PendingEmbedding
from engram.util.clock import Clock

BATCH_CHUNKS_MAX = 128
BATCH_BYTES_MAX = 256 * 1024
"""One request to a remote embedder, with the smallest of the usual limits in mind."""

VECTORS_BYTES_MAX = ENTRY_BYTES_MAX // 2
"""Vectors of one entry; a message with more of them is split into longer chunks."""

INLINE_BYTES_MAX = 64 * 1024
"""Splitting this much takes about a millisecond; more is split in a thread."""

HEALTHY_FOR_S = 5.0
"""How long a success proves that the embedder works, while a failed batch is divided to find the text that caused it."""


class MessageIdentity(NamedTuple):
    """A message; its log index tells it from one with the same id in a session that was deleted and created again."""

    tenant: str
    session_id: str
    message_id: str
    log_index: int


def message_identity(message: PendingEmbedding) -> MessageIdentity:
    """Return the message's identity, which is cheap to compare and to keep."""
    return MessageIdentity(message.tenant, message.session_id, message.message_id, message.log_index)


class EmbeddingJob(NamedTuple):
    """A message with the chunks of its text that get a vector each."""

    message: PendingEmbedding
    spans: Sequence[TextSpan]

    @property
    def texts(self) -> list[str]:
        """The chunks."""
        return [self.message.text[start:end] for start, end in self.spans]


class EmbeddedMessage(NamedTuple):
    """A message with its vectors."""

    message: PendingEmbedding
    vectors: MessageVectors


class RefusedText(NamedTuple):
    """A message that the embedder fails on while it works for other texts."""

    message: PendingEmbedding
    error: EmbedderError


class BatchResult(NamedTuple):
    """The result of a batch; messages in neither list are still open because of `outage`."""

    embedded: list[EmbeddedMessage]
    refused: list[RefusedText]
    outage: EmbedderError | None

    def merge(self, later: BatchResult) -> BatchResult:
        """Return both results as one."""
        return BatchResult(self.embedded + later.embedded, self.refused + later.refused, later.outage)


class BatchEmbedder:
    """Embeds batches of messages, and tells a text that cannot be embedded from an outage of the embedder."""

    def __init__(self, embedder: RemoteEmbedder, clock: Clock, metrics: Metrics) -> None:
        self._embedder = embedder
        self._clock = clock
        self._metrics = metrics
        self._last_success_s = -HEALTHY_FOR_S

    async def plan_batches(self, messages: Sequence[PendingEmbedding]) -> list[list[EmbeddingJob]]:
        """Return the messages in batches, in order; every message is whole in one of them."""
        if isinstance(self._embedder, OpenAIEmbedder):
            await self._embedder.adapt_chunk_size(message.text for message in messages)
        if sum(len(message.text) for message in messages) <= INLINE_BYTES_MAX:
            return self._build_batches(messages)
        return await asyncio.to_thread(self._build_batches, messages)

    def jobs_for_one_request(self, jobs: Sequence[EmbeddingJob]) -> list[EmbeddingJob]:
        """Return the first messages of a batch: as many as the embedder gets in one request at present."""
        return _pop_jobs(deque(jobs), self._batch_size)

    async def embed_batch(self, jobs: Sequence[EmbeddingJob]) -> BatchResult:
        """Embed a batch in as many requests as the embedder needs; vectors from before an outage are kept.

        A message that times out counts as refused if the next one is embedded; else the embedder is unavailable, or too slow.
        """
        total = BatchResult([], [], None)
        timed_out: RefusedText | None = None
        waiting = deque(jobs)
        texts_max = self._batch_size
        while waiting and total.outage is None:
            part = _pop_jobs(waiting, texts_max)
            part_result = await self._embed_jobs(part)
            timeout = _timeout_or_none(part_result.outage)
            if timeout is not None and len(part) > 1:
                waiting.extendleft(reversed(part))  # one by one, to find out which it is
                texts_max = 1
            elif timeout is not None and timed_out is None:
                timed_out = RefusedText(part[0].message, timeout)
            else:
                total = total.merge(part_result)
                if timed_out is not None and total.outage is None:
                    total.refused.append(timed_out)
                    timed_out = None
                texts_max = self._batch_size
        return total if timed_out is None or total.outage is not None else total._replace(outage=timed_out.error)

    @property
    def _batch_size(self) -> int | None:
        """How many texts are embedded at once; None: any number."""
        return self._embedder.batch_size if isinstance(self._embedder, OpenAIEmbedder) else None

    async def _embed_jobs(self, jobs: Sequence[EmbeddingJob]) -> BatchResult:
        """Return the vectors of messages. If they fail, they are halved until the texts that caused it are alone."""
        try:
            vectors = await self._embed_texts([text for job in jobs for text in job.texts])
        except EmbedderError as error:
            return await self._bisect_failure(jobs, error)
        return BatchResult(self._assign_vectors(jobs, vectors), [], None)

    async def _bisect_failure(self, jobs: Sequence[EmbeddingJob], error: EmbedderError) -> BatchResult:
        outage = await self._detect_outage(error, is_single_message=len(jobs) == 1)
        if outage is not None:
            return BatchResult([], [], outage)
        if len(jobs) == 1:
            return await self._embed_accepted_chunks(jobs[0], error)
        middle = len(jobs) // 2
        first = await self._embed_jobs(jobs[:middle])
        return first if first.outage is not None else first.merge(await self._embed_jobs(jobs[middle:]))

    async def _embed_accepted_chunks(self, job: EmbeddingJob, error: EmbedderError) -> BatchResult:
        """Embed a refused message without the chunks that are refused; it stays refused if all of them are."""
        spans: list[TextSpan] = []
        rows: list[Matrix] = []
        waiting = _split_in_half(job.spans)
        while waiting:
            part = waiting.pop()
            try:
                rows.append(await self._embed_texts(EmbeddingJob(job.message, part).texts))
                spans.extend(part)
            except EmbedderError as refusal:
                if refusal.is_outage or refusal.kind in {"unreachable", "timeout", "limited"}:
                    return BatchResult([], [], refusal)
                if not refusal.may_be_too_large or (not refusal.permanent and len(part) == 1):  # it may yet be taken
                    return BatchResult([], [RefusedText(job.message, refusal)], None)
                waiting.extend(_split_in_half(part))
        if not spans:
            return BatchResult([], [RefusedText(job.message, error)], None)
        return BatchResult(self._assign_vectors([EmbeddingJob(job.message, spans)], np.concatenate(rows)), [], None)

    async def _detect_outage(self, error: EmbedderError, *, is_single_message: bool) -> EmbedderError | None:
        """Return why the embedder does not work at all; None when it does, and the texts are the cause.

        A single text is never refused without testing the embedder first. After a timeout a test would say nothing: it may wait until the
        embedder is done with the request that timed out.
        """
        if error.retry_after_s is not None or error.is_outage or error.kind == "timeout":
            return error
        if not is_single_message and self._clock.monotonic_s() - self._last_success_s < HEALTHY_FOR_S:
            return None
        try:
            await self._embed_texts([PROBE_TEXT])
        except EmbedderError as outage:
            return outage
        return None

    async def _embed_texts(self, texts: Sequence[str]) -> Matrix:
        started_s = self._clock.monotonic_s()
        vectors = await self._embedder.embed(texts)
        self._last_success_s = self._clock.monotonic_s()
        self._metrics.observe_embedding(self._embedder.model, self._last_success_s - started_s)
        return vectors

    def _build_batches(self, messages: Sequence[PendingEmbedding]) -> list[list[EmbeddingJob]]:
        jobs = [EmbeddingJob(message, self._split_into_chunks(message.text)) for message in messages]
        # A chunk counts as its share of the bytes at least, so that one size bounds the chunks too.
        share = BATCH_BYTES_MAX // BATCH_CHUNKS_MAX
        sizes = [sum(max(share, len(text.encode())) for text in job.texts) for job in jobs]
        return list(group_by_size(jobs, sizes, items_max=BATCH_CHUNKS_MAX, size_max=BATCH_BYTES_MAX))

    def _split_into_chunks(self, text: str) -> list[TextSpan]:
        chunk_bytes_max = self._embedder.chunk_bytes_max
        first = max(text.rfind(choose_embedded_text(text)), 0)
        if chunk_bytes_max is None:
            return [TextSpan(first, len(text))]
        chunks_max = max(1, VECTORS_BYTES_MAX // (2 * self._embedder.dimension))
        # Chunks are half full at least, so this many bytes each cannot make too many of them.
        least_bytes = -(-2 * len(text.encode()) // chunks_max) + 8
        spans = split_text(text, max(chunk_bytes_max, least_bytes))
        return [TextSpan(max(start, first), end) for start, end in spans if text[max(start, first) : end].strip()]

    def _assign_vectors(self, jobs: Sequence[EmbeddingJob], vectors: Matrix) -> list[EmbeddedMessage]:
        """Return each message with the rows that are its own."""
        float16_vectors = vectors.astype("<f2")
        embedded: list[EmbeddedMessage] = []
        row = 0
        for job in jobs:
            chunks = [
                Chunk(start=start, end=end, vector=float16_vectors[row + index].tobytes())
                for index, (start, end) in enumerate(job.spans)
            ]
            row += len(chunks)
            embedded.append(
                EmbeddedMessage(job.message, MessageVectors(self._embedder.model, self._embedder.dimension, chunks))
            )
        assert row == len(vectors), "one row a chunk"
        return embedded


def _split_in_half(spans: Sequence[TextSpan]) -> list[Sequence[TextSpan]]:
    """Return the two halves of some chunks, the first one last; of a single one nothing."""
    middle = len(spans) // 2
    return [spans[middle:], spans[:middle]] if middle else []


def _timeout_or_none(outage: EmbedderError | None) -> EmbedderError | None:
    return outage if outage is not None and outage.kind == "timeout" else None


def _pop_jobs(waiting: deque[EmbeddingJob], texts_max: int | None) -> list[EmbeddingJob]:
    """Take as many of the first messages as have `texts_max` texts together; one at least."""
    part = [waiting.popleft()]
    texts = len(part[0].spans)
    while waiting and (texts_max is None or texts + len(waiting[0].spans) <= texts_max):
        part.append(waiting.popleft())
        texts += len(part[-1].spans)
    return part


def group_into_entries(embedded: Sequence[EmbeddedMessage]) -> list[list[EmbeddedMessage]]:
    """Return the messages in groups that fit into one log entry each: of one session, and not too many vectors."""
    grouped: list[list[EmbeddedMessage]] = []
    for _, members in groupby(sorted(embedded, key=_session_identity), key=_session_identity):
        messages = list(members)
        sizes = [sum(len(chunk.vector) for chunk in message.vectors.chunks) for message in messages]
        grouped.extend(group_by_size(messages, sizes, items_max=BATCH_CHUNKS_MAX, size_max=VECTORS_BYTES_MAX))
    return grouped


def build_entry_events(entry: Sequence[EmbeddedMessage], at_ms: int) -> list[Event]:
    """Return the events that give the messages of an entry their vectors, one for each."""
    return [event for embedded in entry for event in _build_message_events(embedded, at_ms)]


def _session_identity(embedded: EmbeddedMessage) -> tuple[str, str]:
    return embedded.message.tenant, embedded.message.session_id


def _build_message_events(embedded: EmbeddedMessage, at_ms: int) -> list[Event]:
    message, vectors = embedded
    return embed_message(
        tenant=message.tenant,
        session_id=message.session_id,
        message_id=message.message_id,
        source_index=message.log_index,
        vectors=vectors,
        at_ms=at_ms,
    )
