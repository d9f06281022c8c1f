"""Stores recall indexes as blobs, so that after a restart a search opens them instead of building them.

Searches never write. This runs in the background; what it writes is derived, and may be lost.
"""

import asyncio
import logging
from collections import deque

from engram.projections.primary.rows import RecallBlob, SessionRow
from engram.projections.primary.store import PrimaryStore
from engram.recall.index.cache import IndexCache
from engram.util.clock import Clock

ROWS_MIN = 256
"""A new blob is worth writing for so many new messages: indexing them again takes up to a quarter of a second."""

GROWTH_DIVISOR = 16
"""A long session's blob is written when 1/16 of its messages came since the last one, so that writing stays cheap per message."""

SESSIONS_MAX = 1000
"""Sessions that are checked in one round."""

INTERVAL_S = 5.0
"""Between two rounds."""

PAUSE_FACTOR = 16.0
"""Pause after each piece of work, as a multiple of the time it took: during an import the CPU core is left to the import."""

QUIET_S = 1.0
"""After this long without a write an import is taken to be over, and the pauses end: the next search would have to build the index."""

QUEUE_BYTES_MAX = 64 * 1024 * 1024
"""Limit of indexes that searches had to build and that are not stored yet. Further ones are not stored, but built again when needed."""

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
        if self._queue_bytes + len(blob.data) <= QUEUE_BYTES_MAX:
            self._queue.append((session_key, blob))
            self._queue_bytes += len(blob.data)
            self._has_queued.set()

    async def flush(self) -> None:
        """Store the queued indexes."""
        self._has_queued.clear()
        while self._queue:
            session_key, blob = self._queue.popleft()
            self._queue_bytes -= len(blob.data)
            await self._blobs.save_recall_blob(session_key, blob)


class IndexPersister:
    """Stores the indexes of sessions that grew."""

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
        self._persisted_ordinals: dict[tuple[int, int], int] = {}
        """Next ordinals in the blobs of long sessions not yet due, by key and deletions: saves reading the blobs every round."""
        self._clear_count = indexes.clear_count
        self._last_write = blobs.applied_index, clock.monotonic_s()
        """The last entry that was seen, and when it was new."""

    async def run(self) -> None:
        """Store due indexes in rounds, until cancelled."""
        while True:
            await self.persist_due_sessions()
            await asyncio.sleep(self._interval_s)

    async def persist_due_sessions(self) -> int:
        """Store the index of every session that is due now; return how many."""
        persisted_count = 0
        if self._clear_count != self._indexes.clear_count:  # the blobs are gone as well
            self._persisted_ordinals.clear()
            self._clear_count = self._indexes.clear_count
        for session in await self._blobs.unsealed_sessions(ROWS_MIN, SESSIONS_MAX):
            if await self._is_due(session):
                await self._persist_session(session)
                persisted_count += 1
        return persisted_count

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

    async def _is_due(self, session: SessionRow) -> bool:
        if session.next_ordinal <= ROWS_MIN * GROWTH_DIVISOR:
            return True
        cache_key = session.session_key, session.deletions
        persisted_ordinal = self._persisted_ordinals.get(cache_key)
        if persisted_ordinal is None:
            blob = await self._blobs.recall_blob(session.session_key)
            persisted_ordinal = self._persisted_ordinals[cache_key] = 0 if blob is None else blob.next_ordinal
        return session.next_ordinal - persisted_ordinal >= session.next_ordinal // GROWTH_DIVISOR

    async def _persist_session(self, session: SessionRow) -> None:
        cached = await self._indexes.get_current(session, self._slice_pause_s)
        # Cursors before bytes: an index that moves on in between is sealed as older than it is, which does no harm.
        next_ordinal, vectors_index, deletions = cached.cursors
        began_s = self._clock.monotonic_s()
        data = await self._indexes.run([session.session_key], cached.index.to_bytes)
        blob = RecallBlob(next_ordinal, vectors_index, deletions, data)
        if await self._blobs.save_recall_blob(session.session_key, blob):
            self._persisted_ordinals.pop((session.session_key, session.deletions), None)
            _log.debug("recall index stored", extra={"session_key": session.session_key, "size_bytes": len(data)})
        await self._pause_after_work(self._clock.monotonic_s() - began_s)
