"""Stores recall indexes as blobs, so that after a restart a search opens them instead of building them.

Searches never write. This runs in the background; what it writes is derived, and may be lost.

Indexing a message costs more than storing it, so an import leaves a backlog, and a user's first search pays for what is left of
that user's part. The backlog is therefore worked off without a gap as soon as the writes end.
"""

import asyncio
import logging
import math
from collections import deque
from collections.abc import Awaitable, Callable

from engram.projections.primary.recall_blobs import RestIndexes
from engram.projections.primary.rows import RecallBlob, SessionRow
from engram.projections.primary.schema import UNSEALED_ROWS_MIN
from engram.projections.primary.store import PrimaryStore
from engram.recall.index.cache import IndexCache
from engram.util.cache_sizes import CACHE_SIZES
from engram.util.clock import Clock

GROWTH_DIVISOR = 16
"""A long session's blob is written when 1/16 of its messages came since the last one, so that writing stays cheap per message."""

SESSIONS_MAX = 1000
"""Sessions that are checked at once."""

REST_S = 600.0
"""A chat is saved at its first pause, and again after so long without a change: a replaced blob leaves a gap in the file."""

SCAN_PAUSE_FACTOR = 100.0
"""Pause after looking through sessions, as a multiple of the time it took: a node may have millions."""

INTERVAL_S = 5.0
"""Between two rounds."""

PAUSE_FACTOR = 16.0
"""Pause after each piece of work, as a multiple of the time it took: during an import the CPU core is left to the import."""

QUIET_S = 1.0
"""After this long without a write an import is taken to be over, and the pauses end: the next search would have to build the index."""

IMPORT_MESSAGES_MIN = 256
"""So many new messages count as an import: once the writes end, the next round begins, and takes every session to be at rest."""

BATCH_BYTES = 128 * 1024
"""Queued indexes share a transaction until it has this size: writes wait for it."""

_log = logging.getLogger(__name__)


class IndexSaveQueue:
    """Stores the indexes that searches had to build."""

    def __init__(self, blobs: PrimaryStore) -> None:
        self._blobs = blobs
        self._queue: deque[tuple[int, RecallBlob]] = deque()
        self._queue_bytes = 0
        self._has_queued = asyncio.Event()

    async def run(self) -> None:
        """Store indexes as they are queued, until cancelled."""
        while True:
            await self._has_queued.wait()
            await self.flush()

    async def enqueue(self, session_key: int, blob: RecallBlob) -> None:
        """Queue an index to be stored soon; drop it if the queue is full."""
        if self._queue_bytes + len(blob.data) <= CACHE_SIZES["unsaved_indexes"].bytes_max:
            self._queue.append((session_key, blob))
            self._queue_bytes += len(blob.data)
            self._has_queued.set()

    async def flush(self) -> None:
        """Store the queued indexes."""
        self._has_queued.clear()
        while self._queue:
            await self._blobs.save_recall_blobs(self._take_batch())

    def _take_batch(self) -> list[tuple[int, RecallBlob]]:
        batch: list[tuple[int, RecallBlob]] = []
        batch_bytes = 0
        while self._queue and batch_bytes < BATCH_BYTES:
            session_key, blob = self._queue.popleft()
            batch.append((session_key, blob))
            batch_bytes += len(blob.data)
        self._queue_bytes -= batch_bytes
        return batch


class IndexPersister:
    """Stores the indexes of sessions that grew much, or came to rest."""

    def __init__(
        self,
        blobs: PrimaryStore,
        indexes: IndexCache,
        clock: Clock,
        *,
        interval_s: float = INTERVAL_S,
        pause_factor: float = PAUSE_FACTOR,
    ) -> None:
        self._blobs = blobs
        self._indexes = indexes
        self._clock = clock
        self._interval_s = interval_s
        self._pause_factor = pause_factor
        self._rounds = deque([(-math.inf, 0)])
        """The time and the applied index at which the last rounds began; the first is at least REST_S old."""
        self._last_scan: tuple[RestIndexes, int] | None = None
        self._last_write = blobs.applied_index, clock.monotonic_s()
        """The last entry that was seen, and when it was new."""
        self._import_end_index = 0

    async def run(self) -> None:
        """Store due indexes in rounds, until cancelled. Many short sessions do not make a long one wait."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._repeat(self.persist_resting_sessions))
            await self._repeat(self.persist_grown_sessions)

    async def persist_grown_sessions(self) -> int:
        """Store the indexes of the sessions with many new messages; return how many."""
        sessions = await self._blobs.grown_sessions(GROWTH_DIVISOR, SESSIONS_MAX)
        for session in sessions:
            await self._persist_session(session)
        return len(sessions)

    async def persist_resting_sessions(self) -> int:
        """Store the indexes of the sessions that have not changed for a while; return how many."""
        rest = self._begin_round()
        scan = rest, self._indexes.clear_count  # read models that were replaced have no blobs
        after = None if scan == self._last_scan else 0
        self._last_scan = scan
        persisted_count = 0
        while after is not None:
            began_s = self._clock.monotonic_s()
            sessions, after = await self._blobs.resting_sessions(rest, after, SESSIONS_MAX)
            if not sessions:
                await asyncio.sleep(min(SCAN_PAUSE_FACTOR * (self._clock.monotonic_s() - began_s), QUIET_S))
            for session in sessions:
                await self._persist_session(session)
            persisted_count += len(sessions)
        return persisted_count

    def _begin_round(self) -> RestIndexes:
        now_s = self._clock.monotonic_s()
        _, previous_index = self._rounds[-1]
        self._rounds.append((now_s, self._blobs.applied_index))
        while self._rounds[1][0] <= now_s - REST_S:
            self._rounds.popleft()
        return RestIndexes(max(previous_index, self._import_end_index), self._rounds[0][1])

    async def _repeat(self, persist: Callable[[], Awaitable[int]]) -> None:
        known_count = 0
        while True:
            await persist()
            known_count = await self._wait_for_round(known_count)

    async def _wait_for_round(self, known_count: int) -> int:
        """Wait for the interval, or for the end of an import. Take and return the number of messages after the last import."""
        until_s = self._clock.monotonic_s() + self._interval_s
        while True:
            if self._is_log_idle():
                message_count = (await self._blobs.counts()).messages
                if message_count - known_count >= IMPORT_MESSAGES_MIN:
                    self._import_end_index = self._blobs.applied_index
                    return message_count
                known_count = min(known_count, message_count)
            left_s = until_s - self._clock.monotonic_s()
            if left_s <= 0:
                return known_count
            await asyncio.sleep(min(left_s, QUIET_S))

    def _is_log_idle(self) -> bool:
        now_s = self._clock.monotonic_s()
        if self._blobs.applied_index != self._last_write[0]:
            self._last_write = self._blobs.applied_index, now_s
        return now_s - self._last_write[1] >= QUIET_S

    def _slice_pause_s(self, worked_s: float) -> float:
        return 0 if self._is_log_idle() else min(worked_s * self._pause_factor, QUIET_S)

    async def _pause_after_work(self, worked_s: float) -> None:
        until_s = self._clock.monotonic_s() + worked_s * self._pause_factor
        while True:
            left_s = until_s - self._clock.monotonic_s()
            if left_s <= 0 or self._is_log_idle():
                return
            await asyncio.sleep(min(left_s, QUIET_S))

    async def _persist_session(self, session: SessionRow) -> None:
        if session.message_count >= UNSEALED_ROWS_MIN:  # in the cache, a search can wait for it
            index = await self._indexes.get_current(session, self._slice_pause_s)
            began_s = self._clock.monotonic_s()  # loading has had its own pauses
        else:
            began_s = self._clock.monotonic_s()
            index = await self._indexes.get_without_caching(session)
        blob = await self._indexes.serialize(session.session_key, index)
        if await self._blobs.save_recall_blob(session.session_key, blob):
            _log.debug("recall index stored", extra={"session_key": session.session_key, "size_bytes": len(blob.data)})
        await self._pause_after_work(self._clock.monotonic_s() - began_s)
