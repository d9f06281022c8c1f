"""Embedding messages after they were written, for embedders that are too slow to wait for.

What waits is a read model, so the worker owns no queue: after a crash, or on a new leader, the next pass finds the same
messages. In memory it has only recent failures; losing those costs a few requests.
"""

import asyncio
import random
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from typing import NamedTuple

from engram.commands import abandon_work
from engram.errors import TimedOutError, UnavailableError
from engram.events import Event
from engram.inference.embedder import EmbedderError, RemoteEmbedder
from engram.observability.metrics import Metrics
from engram.projections.primary.rows import PendingEmbedding
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.state import Outcome, Verdict
from engram.util.backoff import backoff_s
from engram.util.clock import Clock
from engram.workers.embedding.batches import (
    BatchEmbedder,
    EmbeddedMessage,
    EmbeddingJob,
    MessageIdentity,
    RefusedText,
    build_entry_events,
    group_into_entries,
    message_identity,
)
from engram.workers.outage_backoff import OutageBackoff
from engram.writes.recorder import Recorder

IDLE_S = 1.0
"""Between passes when nothing wakes the worker. A pass without work costs one query."""

EMBED_IDLE_S = 0.25
"""The same for a remote embedder, which all new messages wait for."""

EMBED_LOCAL_IDLE_S = 2.0
"""The same for a local embedder: the only pending messages are those written before the node knew which embedder is in use."""

ATTEMPTS_MAX = 5
"""Passes in which a message may fail while others do not; each has the embedder's own retries in it."""

ATTEMPT_BACKOFF_S = 5.0
"""Before the second attempt at a message; twice as much before each further one."""


class _Failure(NamedTuple):
    attempts: int
    retry_at_s: float


class EmbeddingWorker:
    """Embeds pending messages while this node leads. Run only one instance."""

    def __init__(
        self,
        store: PrimaryStore,
        recorder: Recorder,
        embedder: RemoteEmbedder,
        clock: Clock,
        rng: random.Random,
        *,
        max_concurrency: int,
        claim_max: int,
        metrics: Metrics,
        is_leader: Callable[[], bool] = lambda: True,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
        idle_s: float = IDLE_S,
    ) -> None:
        """`claim_max` limits the messages of one pass, `max_concurrency` the requests in flight."""
        self._store = store
        self._recorder = recorder
        self._clock = clock
        self._rng = rng
        self._max_concurrency = max_concurrency
        self._claim_max = claim_max
        self._metrics = metrics
        self._is_leader = is_leader
        self._sleep = sleep
        self._idle_s = idle_s
        self._batches = BatchEmbedder(embedder, clock, metrics)
        self._woken = asyncio.Event()
        self._failures: dict[MessageIdentity, _Failure] = {}
        self._outages = OutageBackoff("embedding", rng)

    def wake(self) -> None:
        """Start a pass soon: a message may wait."""
        self._woken.set()

    async def run(self) -> None:
        """Embed until cancelled. New messages do not shorten the wait after an outage."""
        while True:
            self._woken.clear()
            worked = await self.embed_pending()
            if self._outages.current is not None:
                await self._sleep(self._outages.wait_s())
            elif not worked:
                await self._wait_for_work()

    async def embed_pending(self) -> bool:
        """Make one pass over the messages that wait and are due; return whether there were any."""
        self._outages.begin_pass()
        if not self._is_leader():
            return False
        claimed = await self._store.next_embedding_batch(limit=self._claim_max)
        self._failures = {key: self._failures[key] for key in map(message_identity, claimed) if key in self._failures}
        now_s = self._clock.monotonic_s()
        due = [message for message in claimed[: self._claim_max] if self._next_attempt_s(message) <= now_s]
        waiting = deque(await self._batches.plan_batches(due))
        async with asyncio.TaskGroup() as tasks:
            for _ in range(min(self._max_concurrency, len(waiting))):
                tasks.create_task(self._process_batches(waiting))
        self._outages.end_pass()
        return bool(due)

    async def _process_batches(self, waiting: deque[list[EmbeddingJob]]) -> None:
        while waiting and self._outages.current is None:
            batch_result = await self._batches.embed_batch(waiting.popleft())
            if batch_result.outage is not None:
                self._outages.record_outage(batch_result.outage)
            async with asyncio.TaskGroup() as tasks:
                for entry in group_into_entries(batch_result.embedded):
                    tasks.create_task(self._record_vectors(entry))
            for refused in batch_result.refused:
                await self._retry_later_or_abandon(refused)

    async def _record_vectors(self, entry: Sequence[EmbeddedMessage]) -> None:
        """Record the vectors of an entry; where the state machine refuses them, the message counts as failed."""
        verdicts = await self._record_entry(build_entry_events(entry, self._recorder.next_timestamp_ms()))
        for embedded, verdict in zip(entry, verdicts, strict=False):
            if verdict.outcome is not Outcome.ACCEPTED:
                await self._retry_later_or_abandon(
                    RefusedText(embedded.message, EmbedderError("its vectors do not count", permanent=False))
                )

    async def _retry_later_or_abandon(self, refused: RefusedText) -> None:
        """Note that a message failed while the embedder works; abandon it after a permanent error or ATTEMPTS_MAX."""
        message, error = refused
        attempts = self._failures.get(message_identity(message), _Failure(0, 0.0)).attempts + 1
        if not error.permanent and attempts < ATTEMPTS_MAX:
            wait_s = backoff_s(attempts, self._rng, first_s=ATTEMPT_BACKOFF_S)
            self._failures[message_identity(message)] = _Failure(attempts, self._clock.monotonic_s() + wait_s)
            return
        abandoned = abandon_work(
            tenant=message.tenant,
            session_id=message.session_id,
            message_id=message.message_id,
            work="embedding",
            error=str(error),
            attempts=attempts,
            at_ms=self._recorder.next_timestamp_ms(),
        )
        if await self._record_entry(abandoned):
            self._metrics.count_abandoned_work("embedding")

    async def _record_entry(self, entry: Sequence[Event]) -> Sequence[Verdict]:
        """Record an entry, and return its verdicts; none when the log is unavailable: the messages are retried."""
        try:
            return (await self._recorder.record(entry)).verdicts
        except (UnavailableError, TimedOutError) as error:
            self._outages.record_outage(error)
            return ()

    def _next_attempt_s(self, message: PendingEmbedding) -> float:
        failure = self._failures.get(message_identity(message))
        return float("-inf") if failure is None else failure.retry_at_s

    async def _wait_for_work(self) -> None:
        try:
            async with asyncio.timeout(self._idle_s):
                await self._woken.wait()
        except TimeoutError:
            return
