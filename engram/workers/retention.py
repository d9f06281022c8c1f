"""Retention: old history is reduced to what the state needs, on every node by itself, at a gentle pace.

A pass first finds the horizon: the last entry such that it and all before it are older than HISTORY_DAYS. Then it reduces the log
up to there. It stores no progress: entries that are reduced already stay as they are, and an interrupted pass starts again.

A pass runs at the start and then periodically, by the expiry clock, on entries that a snapshot covers. It removes
events without effect, replaced vectors, and the reasons of failures that later succeeded. For the reduced period, a
rebuilt node has other digests. The log's file shrinks at the next start, if it is mostly empty and its content is small
enough to copy.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from engram.log.replica import Replica
from engram.observability.metrics import Metrics
from engram.projections.entries import decode_entry
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.fold import DecodedEntry
from engram.projections.state_machine.retention import prune_entries
from engram.util.clock import DAY_MS, Clock

PASS_INTERVAL_S = 6 * 3600.0
"""Between passes. History is measured in days, so a quarter of one is often enough."""

STEP_ENTRIES = 128
"""Entries read and rewritten at a time: some milliseconds, in which erasures wait."""

DUTY_CYCLE = 0.05
"""Share of the time in which this works: it runs at low priority."""

_logger = logging.getLogger(__name__)


class ReductionResult(NamedTuple):
    """The result of a pass."""

    horizon_index: int
    entries: int = 0
    """Reduced entries; in a dry run, entries that would be."""
    bytes_saved: int = 0


class RetentionWorker:
    """Reduces the history. Run only one instance."""

    def __init__(
        self,
        log: Replica,
        store: PrimaryStore,
        clock: Clock,
        *,
        history_days: int,
        rewrite_lock: asyncio.Lock,
        metrics: Metrics,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
        is_dry_run: bool = False,
    ) -> None:
        """`rewrite_lock` is held while entries are rewritten from their former payloads; a dry run only counts."""
        self._log = log
        self._store = store
        self._clock = clock
        self._history_ms = history_days * DAY_MS
        self._rewrite_lock = rewrite_lock
        self._metrics = metrics
        self._sleep = sleep
        self._is_dry_run = is_dry_run
        self._horizon_index = 0
        """All entries up to this one are old enough."""

    async def run(self) -> None:
        """Reduce until cancelled.

        Raises:
            CorruptionError: An entry cannot be read.
            StorageError: The disk failed.
        """
        done_index = 0
        while True:
            if await self.find_horizon() > done_index:
                reduced = await self.reduce_history()
                done_index = reduced.horizon_index
                if reduced.entries:
                    _logger.info("history was reduced", extra=reduced._asdict())
            await self._sleep(PASS_INTERVAL_S)

    async def find_horizon(self) -> int:
        """Return the index up to which all entries are history, folded, and older than HISTORY_DAYS."""
        now_ms = self._clock.now_ms()
        cutoff_ms = now_ms - self._history_ms
        limit_index = min(self._log.status().base_index, self._store.applied_index)
        after, is_after_future = self._horizon_index, False
        while entries := await self._read_entries(after, limit_index):
            started_s = self._clock.monotonic_s()
            for entry in entries:
                at_ms = max((event.at_ms for event in entry.events), default=0)
                if cutoff_ms <= at_ms <= now_ms:
                    return self._horizon_index
                # An entry from the future is as old as the next one that a corrected clock stamped. An empty or an imported
                # entry proves nothing: the clock that is read here may be behind.
                if at_ms > now_ms:
                    is_after_future = True
                elif not is_after_future or any(event.clock_back for event in entry.events):
                    self._horizon_index, is_after_future = entry.log_index, False
            after = entries[-1].log_index
            await self._throttle(started_s)
        return self._horizon_index

    async def reduce_history(self) -> ReductionResult:
        """Reduce the history up to the last horizon."""
        total = ReductionResult(self._horizon_index)
        after = 0
        while after < total.horizon_index:
            started_s = self._clock.monotonic_s()
            async with self._rewrite_lock:
                after, step = await self._reduce_next_entries(after, total.horizon_index)
            self._metrics.count_history_reduction(step.entries, step.bytes_saved)
            total = ReductionResult(
                step.horizon_index, total.entries + step.entries, total.bytes_saved + step.bytes_saved
            )
            await self._throttle(started_s)
        return total

    async def _reduce_next_entries(self, after: int, horizon_index: int) -> tuple[int, ReductionResult]:
        """Reduce the next entries; return the last one's index, and the result."""
        raw_entries = [entry for entry in await self._log.read(after, STEP_ENTRIES) if entry.index <= horizon_index]
        if not raw_entries:
            return horizon_index, ReductionResult(horizon_index)
        entries = [decode_entry(entry) for entry in raw_entries]
        changed = prune_entries(entries, await self._store.current_effects(entries), horizon_index)
        if changed and not self._is_dry_run:
            await self._log.rewrite(changed)
        saved = sum(len(entry.data) - len(changed[entry.index]) for entry in raw_entries if entry.index in changed)
        return raw_entries[-1].index, ReductionResult(horizon_index, len(changed), saved)

    async def _read_entries(self, after: int, limit_index: int) -> list[DecodedEntry]:
        if after >= limit_index:
            return []
        entries = await self._log.read(after, STEP_ENTRIES)
        return [decode_entry(entry) for entry in entries if entry.index <= limit_index]

    async def _throttle(self, started_s: float) -> None:
        """Pause, so that this takes SHARE of the time."""
        await self._sleep((self._clock.monotonic_s() - started_s) * (1 / DUTY_CYCLE - 1))
