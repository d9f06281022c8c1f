"""Re-embedding: every message without vectors of the wanted model gets some."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final, NamedTuple, Protocol

from engram.inference.embedder import EmbedderError, LocalEmbedder, Matrix, RemoteEmbedder
from engram.observability.metrics import Metrics
from engram.projections.primary.rows import PendingEmbedding, Space
from engram.projections.primary.store import PrimaryStore
from engram.recorder import Recorder
from engram.util.clock import Clock
from engram.workers.embedding.batches import Batches, EmbeddingJob, MessageIdentity, entries, events, identity

PAGE_MESSAGES = 1000
"""Messages in memory at a time; a page ends with an entry, so it can be a few more."""


class Pace(NamedTuple):
    """How much load re-embedding may cause."""

    in_flight_max: int
    rests: float
    """After each batch it pauses for this many times as long as the batch took."""


ALONE: Final = Pace(in_flight_max=4, rests=0.0)
"""For a stopped node, which has no other work."""

ASIDE: Final = Pace(in_flight_max=1, rests=1.0)
"""For a running node: it takes at most half of a core and of the log from its requests."""


async def census(store: PrimaryStore, limit: int) -> Mapping[Space, int]:
    """Return how many messages have vectors of each space, counted `limit` at a time."""
    counts: Counter[Space] = Counter()
    after: int | None = 0
    while after is not None:
        counted = await store.census(after=after, limit=limit)
        counts.update(counted.messages)
        after = counted.end
    return counts


class ReadPage(Protocol):
    """Reads a page of messages."""

    async def __call__(self, *, after: int, limit: int) -> Sequence[PendingEmbedding]:
        """Return messages after the log index `after`, oldest first; none at the end."""


class Reembedded(NamedTuple):
    """How many messages got vectors, and how many the embedder refused."""

    embedded: int
    refused: int


class InThread:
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
) -> Reembedded:
    """Give vectors of `embedder` to every message without them; `progress` gets the number of messages after each batch.

    Messages that the embedder refuses keep their vectors. After a stop or a failure another run continues.

    Raises:
        EmbedderError: The embedder does not work.
        UnavailableError, TimedOutError: The log does not take the vectors.
    """
    run = Reembedding(store, recorder, embedder, progress, clock=clock, metrics=metrics)
    await run.embed_waiting()
    await run.embed_others()
    return Reembedded(run.embedded, len(run.refused))


class Reembedding:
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
        pace: Pace = ALONE,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._store = store
        self._recorder = recorder
        self._space = Space(embedder.model, embedder.dimension)
        self._batches = Batches(embedder, clock, metrics)
        self._progress = progress
        self._clock = clock
        self._pace = pace
        self._sleep = sleep
        self._slots = asyncio.Semaphore(pace.in_flight_max)
        self.embedded = 0
        self.refused: set[MessageIdentity] = set()

    async def embed_waiting(self) -> None:
        """Embed the messages that wait, and those that were abandoned."""
        await self._embed_all(self._store.pending_embeddings)
        await self.embed_abandoned()

    async def embed_abandoned(self) -> None:
        """Embed the abandoned messages, such as those that another embedder refused."""
        await self._embed_all(self._store.abandoned_embeddings)

    async def embed_others(self) -> None:
        """Embed the messages that have vectors of another model or width."""
        after: int | None = 0
        while after is not None:
            page = await self._store.embedded_otherwise(self._space, after=after, limit=PAGE_MESSAGES)
            await self._embed(page.messages)
            after = page.end

    async def embed_some(self) -> None:
        """Re-embed one request's worth of messages that have vectors of another model or width, if there are any.

        A client waits for this, and a slow server needs a minute for a whole batch.

        Raises:
            EmbedderError: The embedder does not work, or refuses all of them.
        """
        after: int | None = 0
        while after is not None:
            page = await self._store.embedded_otherwise(self._space, after=after, limit=PAGE_MESSAGES)
            if page.messages:
                (first, *_) = await self._batches.plan(page.messages)
                await self._batch(self._batches.at_once(first))
                if not self.embedded:
                    raise EmbedderError("the embedder refuses every text of the first batch", permanent=True)
                return
            after = page.end

    async def _embed_all(self, read: ReadPage) -> None:
        after = 0
        while page := await read(after=after, limit=PAGE_MESSAGES):
            await self._embed(page)
            after = page[-1].log_index

    async def _embed(self, messages: Sequence[PendingEmbedding]) -> None:
        batches = await self._batches.plan([message for message in messages if identity(message) not in self.refused])
        try:
            async with asyncio.TaskGroup() as tasks:
                for batch in batches:
                    tasks.create_task(self._paced(batch))
        except ExceptionGroup as failures:
            raise failures.exceptions[0] from None

    async def _paced(self, jobs: list[EmbeddingJob]) -> None:
        async with self._slots:
            started_s = self._clock.monotonic_s()
            await self._batch(jobs)
            if self._pace.rests:
                await self._sleep((self._clock.monotonic_s() - started_s) * self._pace.rests)

    async def _batch(self, jobs: list[EmbeddingJob]) -> None:
        settled = await self._batches.settle(jobs)
        for entry in entries(settled.embedded):
            await self._recorder.record(events(entry, self._recorder.stamp_ms()))
        self.embedded += len(settled.embedded)
        self.refused.update(identity(refused.message) for refused in settled.refused)
        self._progress(len(settled.embedded) + len(settled.refused))
        if settled.outage is not None:
            raise settled.outage
