"""The projector: applies committed entries to the primary store and delivers their verdicts. One task, one transaction for each batch.

On a follower no request waits for a verdict, and a transaction for one entry costs as much as one for twenty. So a follower waits
briefly between batches to collect more entries. A read ends that wait: committed entries are folded before it is answered.
"""

import asyncio
import heapq
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from itertools import count
from typing import Protocol

from engram.errors import NoLeaderError, NoRoomError, NotReadyError, TimedOutError
from engram.projections.entries import LogEntry, ReadableLog
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.state import Verdict

BATCH_DELAY_S = 0.020
"""How long a follower gathers entries at most. This does not delay a new leader: an election takes longer."""

BATCH_DELAY_LAG_MAX = 256
"""A node with more entries than this to fold does not wait between batches: it was down, or is slow."""

CATCH_UP_TIMEOUT_S = 0.100
"""How long a read without an index waits: it need not see the latest entry, and the leader may be gone."""


class LiveLog(ReadableLog, Protocol):
    """The log of a running node."""

    def entries(self, after: int) -> AsyncIterator[Sequence[LogEntry]]:
        """Yield committed entries after the index `after`, in order, and wait for more at the end."""

    @property
    def applied_index(self) -> int:
        """Index of the last committed entry that `entries` yields now."""

    @property
    def expected_commit_index(self) -> int:
        """Index of the last entry that `entries` yields now, or is about to; 0 on a node that has folded every acknowledged entry."""


VerdictsFuture = asyncio.Future[Sequence[Verdict]]


class Projector:
    """Folds the log into a store, and answers requests that wait for an entry.

    `may_delay` is called after each batch: whether the next one may be delayed for readers that do not wait for an entry here.
    """

    def __init__(self, log: LiveLog, store: PrimaryStore, *, may_delay: Callable[[], bool] = lambda: False) -> None:
        self._log = log
        self._store = store
        self._may_delay = may_delay
        self._has_waiters = asyncio.Event()
        """Set when a request waits for an entry: it ends the delay between batches."""
        self._proposal_waiters: dict[int, list[tuple[int, VerdictsFuture]]] = {}
        """Log index -> (term, future) of those who proposed an entry for it."""
        self._index_waiters: list[tuple[int, int, asyncio.Future[None]]] = []
        """A heap of (log index, tie-breaker, future) of requests that wait for an entry, from any node."""
        self._tie_breaker = count()
        self._is_stopped = False

    async def run(self) -> None:
        """Fold until cancelled. Then pending proposals fail with "outcome unknown".

        Raises:
            CorruptionError: An entry cannot be decoded.
            StorageError: The disk failed.
        """
        try:
            async for entries in self._log.entries(self._store.applied_index):
                self._resolve_waiters(entries, await self._store.apply(entries))
                if self._may_delay() and not (self._proposal_waiters or self._index_waiters):
                    await self._wait_for_larger_batch()
        except NoRoomError:
            if not self._store.is_stopping:
                raise
        finally:
            self._stop()

    def expect_verdicts(self, log_index: int, term: int) -> VerdictsFuture:
        """Return a future of the verdicts, one for each event of the entry that was proposed at that position.

        It fails with NoLeaderError when an entry of another term takes the place: nothing was written. It fails with
        TimedOutError when the projector stops first: the outcome is unknown.
        """
        waiter: VerdictsFuture = asyncio.get_running_loop().create_future()
        if self._is_stopped or log_index <= self._store.applied_index:
            waiter.set_exception(_outcome_unknown_error(log_index))
        else:
            self._proposal_waiters.setdefault(log_index, []).append((term, waiter))
            self._has_waiters.set()
        return waiter

    def fail_pending_proposals(self, term: int) -> None:
        """Fail pending proposals of `term` and earlier ones with "outcome unknown"."""
        for log_index, waiters in list(self._proposal_waiters.items()):
            for proposed_term, waiter in waiters:
                if proposed_term <= term and not waiter.done():
                    waiter.set_exception(
                        TimedOutError(
                            f"this node lost its leadership after it accepted entry {log_index}; the entry may or may not "
                            "be written: retry with the same ids"
                        )
                    )

    @property
    def catch_up_index(self) -> int:
        """The entry for which a read should wait briefly, on a follower that keeps up; else 0."""
        coming_index = self._log.expected_commit_index
        return coming_index if coming_index - self._store.applied_index <= BATCH_DELAY_LAG_MAX else 0

    async def catch_up(self) -> None:
        """Wait until reads here see the entry at `catch_up_index`, or for CATCH_UP_TIMEOUT_S: it may not be committed yet."""
        with suppress(NotReadyError):
            await self.wait_applied(self.catch_up_index, CATCH_UP_TIMEOUT_S)

    async def wait_applied(self, index: int, timeout_s: float) -> None:
        """Return when reads see the entry at `index`.

        Raises:
            NotReadyError: They did not within `timeout_s`.
        """
        if index <= self._store.applied_index:
            return
        reached = asyncio.get_running_loop().create_future()
        waiter = (index, next(self._tie_breaker), reached)
        heapq.heappush(self._index_waiters, waiter)
        self._has_waiters.set()
        try:
            async with asyncio.timeout(timeout_s):
                await reached
        except TimeoutError:
            raise NotReadyError(
                f"entry {index} was not applied here within {timeout_s:g} s; entry {self._store.applied_index} was"
            ) from None
        finally:
            if reached.cancelled() and waiter in self._index_waiters:  # it may never be reached
                self._index_waiters.remove(waiter)
                heapq.heapify(self._index_waiters)

    async def _wait_for_larger_batch(self) -> None:
        """Let entries gather until a request waits for one."""
        if self._log.applied_index - self._store.applied_index > BATCH_DELAY_LAG_MAX:
            return
        self._has_waiters.clear()
        with suppress(TimeoutError):
            async with asyncio.timeout(BATCH_DELAY_S):
                await self._has_waiters.wait()

    def _resolve_waiters(self, entries: Sequence[LogEntry], verdicts: Sequence[Sequence[Verdict]]) -> None:
        if self._proposal_waiters:
            for entry, entry_verdicts in zip(entries, verdicts, strict=True):
                for term, waiter in self._proposal_waiters.pop(entry.index, ()):
                    _resolve_proposal(waiter, entry, term, entry_verdicts)
        while self._index_waiters and self._index_waiters[0][0] <= self._store.applied_index:
            _, _, reached = heapq.heappop(self._index_waiters)
            if not reached.done():
                reached.set_result(None)

    def _stop(self) -> None:
        self._is_stopped = True
        for log_index, waiters in self._proposal_waiters.items():
            for _, waiter in waiters:
                if not waiter.done():
                    waiter.set_exception(_outcome_unknown_error(log_index))
        self._proposal_waiters.clear()


def _resolve_proposal(waiter: VerdictsFuture, entry: LogEntry, term: int, verdicts: Sequence[Verdict]) -> None:
    if waiter.done():
        return
    if entry.term == term:
        waiter.set_result(verdicts)
    else:
        waiter.set_exception(
            NoLeaderError(f"another leader's entry took index {entry.index}; nothing was written, so retry")
        )


def _outcome_unknown_error(log_index: int) -> TimedOutError:
    return TimedOutError(
        f"this node stopped before it applied entry {log_index}; it may or may not be written: retry with the same ids"
    )
