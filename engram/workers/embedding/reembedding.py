"""Re-embedding: every message without vectors of the wanted model gets some."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final, NamedTuple, Protocol

from engram.inference.embedder import EmbedderError, LocalEmbedder, Matrix, RemoteEmbedder
from engram.observability.metrics import Metrics
from engram.projections.primary.rows import EmbeddingSpace, PendingEmbedding
from engram.projections.primary.store import PrimaryStore
from engram.util.clock import Clock
from engram.workers.embedding.batches import (
    BatchEmbedder,
    EmbeddingJob,
    MessageIdentity,
    build_entry_events,
    group_into_entries,
    message_identity,
)
from engram.writes.recorder import Recorder

PAGE_MESSAGES = 1000
"""Messages in memory at a time; a page ends with an entry, so it can be a few more."""


class LoadLimit(NamedTuple):
    """How much load re-embedding may cause."""

    in_flight_max: int
    pause_ratio: float
    """After each batch it pauses for this many times as long as the batch took."""


OFFLINE_LOAD: Final = LoadLimit(in_flight_max=4, pause_ratio=0.0)
"""For a stopped node, which has no other work."""

ONLINE_LOAD: Final = LoadLimit(in_flight_max=1, pause_ratio=1.0)
"""For a running node: it takes at most half of a core and of the log from its requests."""


async def count_messages_by_space(store: PrimaryStore, limit: int) -> Mapping[EmbeddingSpace, int]:
    """Return how many messages have vectors of each space, counted `limit` at a time."""
    counts: Counter[EmbeddingSpace] = Counter()
    after: int | None = 0
    while after is not None:
        page = await store.count_by_space(after=after, limit=limit)
        counts.update(page.messages)
        after = page.end
    return counts


class PageReader(Protocol):
    """Reads a page of messages."""

    async def __call__(self, *, after: int, limit: int) -> Sequence[PendingEmbedding]:
        """Return messages after the log index `after`, oldest first; none at the end."""


class ReembedResult(NamedTuple):
    """How many messages got vectors, and how many the embedder refused."""

    embedded: int
    refused: int


class ThreadedEmbedder:
    """A local embedder with the interface of a remote one: it works in a thread, and takes texts of any length."""

    chunk_bytes_max = None

    def __init__(self, embedder: LocalEmbedder) -> None:
        self.model = embedder.model
        self.dimension = embedder.dimension
        self._embedder = embedder

    async def embed(self, texts: Sequence[str]) -> Matrix:
        return await asyncio.to_thread(self._embedder.embed, texts)


async def reembed(
    store: PrimaryStore,
    recorder: Recorder,
    embedder: RemoteEmbedder,
    progress: Callable[[int], None],
    *,
    clock: Clock,
    metrics: Metrics,
) -> ReembedResult:
    """Give vectors of `embedder` to every message without them; `progress` gets the number of messages after each batch.

    Messages that the embedder refuses keep their vectors. After a stop or a failure another run continues.

    Raises:
        EmbedderError: The embedder does not work.
        UnavailableError, TimedOutError: The log does not take the vectors.
    """
    run = Reembedder(store, recorder, embedder, progress, clock=clock, metrics=metrics)
    await run.embed_pending()
    await run.reembed_other_spaces()
    return ReembedResult(run.embedded, len(run.refused))


class Reembedder:
    """Takes messages in batches, and records their vectors."""

    def __init__(
        self,
        store: PrimaryStore,
        recorder: Recorder,
        embedder: RemoteEmbedder,
        progress: Callable[[int], None],
        *,
        clock: Clock,
        metrics: Metrics,
        load_limit: LoadLimit = OFFLINE_LOAD,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._store = store
        self._recorder = recorder
        self._space = EmbeddingSpace(embedder.model, embedder.dimension)
        self._batches = BatchEmbedder(embedder, clock, metrics)
        self._progress = progress
        self._clock = clock
        self._load_limit = load_limit
        self._sleep = sleep
        self._slots = asyncio.Semaphore(load_limit.in_flight_max)
        self.embedded = 0
        self.refused: set[MessageIdentity] = set()

    async def embed_pending(self) -> None:
        """Embed the messages that wait, and those that were abandoned."""
        await self._embed_all_pages(self._store.pending_embeddings)
        await self.embed_abandoned()

    async def embed_abandoned(self) -> None:
        """Embed the abandoned messages, such as those that another embedder refused."""
        await self._embed_all_pages(self._store.abandoned_embeddings)

    async def reembed_other_spaces(self) -> None:
        """Embed the messages that have vectors of another model or width."""
        after: int | None = 0
        while after is not None:
            page = await self._store.find_in_other_spaces(self._space, after=after, limit=PAGE_MESSAGES)
            await self._embed_messages(page.messages)
            after = page.end

    async def reembed_first_batch(self) -> None:
        """Re-embed one request's worth of messages that have vectors of another model or width, if there are any.

        A client waits for this, and a slow server needs a minute for a whole batch.

        Raises:
            EmbedderError: The embedder does not work, or refuses all of them.
        """
        after: int | None = 0
        while after is not None:
            page = await self._store.find_in_other_spaces(self._space, after=after, limit=PAGE_MESSAGES)
            if page.messages:
                (first, *_) = await self._batches.plan_batches(page.messages)
                await self._embed_and_record(self._batches.jobs_for_one_request(first))
                if not self.embedded:
                    raise EmbedderError("the embedder refuses every text of the first batch", permanent=True)
                return
            after = page.end

    async def _embed_all_pages(self, read: PageReader) -> None:
        after = 0
        while page := await read(after=after, limit=PAGE_MESSAGES):
            await self._embed_messages(page)
            after = page[-1].log_index

    async def _embed_messages(self, messages: Sequence[PendingEmbedding]) -> None:
        batches = await self._batches.plan_batches(
            [message for message in messages if message_identity(message) not in self.refused]
        )
        try:
            async with asyncio.TaskGroup() as tasks:
                for batch in batches:
                    tasks.create_task(self._embed_batch_throttled(batch))
        except ExceptionGroup as failures:
            raise failures.exceptions[0] from None

    async def _embed_batch_throttled(self, jobs: list[EmbeddingJob]) -> None:
        async with self._slots:
            started_s = self._clock.monotonic_s()
            await self._embed_and_record(jobs)
            if self._load_limit.pause_ratio:
                await self._sleep((self._clock.monotonic_s() - started_s) * self._load_limit.pause_ratio)

    async def _embed_and_record(self, jobs: list[EmbeddingJob]) -> None:
        batch_result = await self._batches.embed_batch(jobs)
        for entry in group_into_entries(batch_result.embedded):
            await self._recorder.record(build_entry_events(entry, self._recorder.next_timestamp_ms()))
        self.embedded += len(batch_result.embedded)
        self.refused.update(message_identity(refused.message) for refused in batch_result.refused)
        self._progress(len(batch_result.embedded) + len(batch_result.refused))
        if batch_result.outage is not None:
            raise batch_result.outage
