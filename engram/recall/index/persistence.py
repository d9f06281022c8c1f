"""Stores recall indexes as blobs, so that after a restart a search opens them instead of building them.

Searches never write. This runs in the background; what it writes is derived, and may be lost.
"""

import asyncio
import logging
from collections import deque
from contextlib import suppress

from engram.projections.primary.rows import RecallBlob, SessionRow
from engram.projections.primary.store import PrimaryStore
from engram.recall.index.cache import Indexes
from engram.util.clock import Clock

ROWS_MIN = 256
"""A new blob is worth writing for so many new messages: indexing them again takes up to a quarter of a second."""

SHARE = 16
"""A long session's blob is written when 1/16 of its messages came since the last one, so that writing stays cheap per message."""

SESSIONS_MAX = 1000
"""Sessions that are checked in one round."""

INTERVAL_S = 5.0
"""Between two rounds."""

RESTS = 16.0
"""Pause after each piece of work, as a multiple of the time it took: during an import the CPU core is left to the import."""

QUIET_S = 1.0
"""After this long without a write an import is taken to be over, and the pauses end: the next search would have to build the index."""

WAITING_BYTES_MAX = 64 * 1024 * 1024
"""Limit of indexes that searches had to build and that are not stored yet. Further ones are not stored, but built again when needed."""

_log = logging.getLogger(__name__)


class IndexPersister:
    """Stores the indexes of sessions that grew."""

    def __init__(
        self,
        blobs: PrimaryStore,
        indexes: Indexes,
        clock: Clock,
        *,
        interval_s: float = INTERVAL_S,
        rests: float = RESTS,
    ) -> None:
        self._blobs = blobs
        self._indexes = indexes
        self._clock = clock
        self._interval_s = interval_s
        self._rests = rests
        self._sealed_ordinals: dict[tuple[int, int], int] = {}
        """Next ordinals in the blobs of long sessions not yet due, by key and deletions: saves reading the blobs every round."""
        self._dropped = indexes.dropped
        self._written = blobs.applied_index, clock.monotonic_s()
        """The last entry that was seen, and when it was new."""
        self._waiting: deque[tuple[int, RecallBlob]] = deque()
        self._waiting_bytes = 0
        self._is_waiting = asyncio.Event()
        indexes.keep = self.keep

    async def run(self) -> None:
        """Until cancelled, store due indexes in rounds, and those that searches had to build at once."""
        while True:
            await self.seal_due()
            until_s = self._clock.monotonic_s() + self._interval_s
            is_due = False
            while not is_due:
                with suppress(TimeoutError):
                    async with asyncio.timeout(max(until_s - self._clock.monotonic_s(), 0)):
                        await self._is_waiting.wait()
                await self.write_kept()
                is_due = self._clock.monotonic_s() >= until_s

    async def keep(self, session_key: int, blob: RecallBlob) -> None:
        """Queue an index that a search had to build, to be stored soon; drop it if the queue is full."""
        if self._waiting_bytes + len(blob.data) <= WAITING_BYTES_MAX:
            self._waiting.append((session_key, blob))
            self._waiting_bytes += len(blob.data)
            self._is_waiting.set()

    async def write_kept(self) -> None:
        """Store the queued indexes."""
        self._is_waiting.clear()
        while self._waiting:
            session_key, blob = self._waiting.popleft()
            self._waiting_bytes -= len(blob.data)
            await self._blobs.save_recall_blob(session_key, blob)

    async def seal_due(self) -> int:
        """Store the index of every session that is due now; return how many."""
        sealed = 0
        if self._dropped != self._indexes.dropped:  # the blobs are gone as well
            self._sealed_ordinals.clear()
            self._dropped = self._indexes.dropped
        for session in await self._blobs.unsealed(ROWS_MIN, SESSIONS_MAX):
            if await self._is_due(session):
                await self._seal(session)
                sealed += 1
        return sealed

    def _is_quiet(self) -> bool:
        now_s = self._clock.monotonic_s()
        if self._blobs.applied_index != self._written[0]:
            self._written = self._blobs.applied_index, now_s
        return now_s - self._written[1] >= QUIET_S

    def _slice_rest_s(self, worked_s: float) -> float:
        return 0 if self._is_quiet() else min(worked_s * self._rests, QUIET_S)

    async def _rest(self, worked_s: float) -> None:
        until_s = self._clock.monotonic_s() + worked_s * self._rests
        while True:
            left_s = until_s - self._clock.monotonic_s()
            if left_s <= 0 or self._is_quiet():
                return
            await asyncio.sleep(min(left_s, QUIET_S))

    async def _is_due(self, session: SessionRow) -> bool:
        if session.next_ordinal <= ROWS_MIN * SHARE:
            return True
        life = session.session_key, session.deletions
        sealed = self._sealed_ordinals.get(life)
        if sealed is None:
            blob = await self._blobs.recall_blob(session.session_key)
            sealed = self._sealed_ordinals[life] = 0 if blob is None else blob.next_ordinal
        return session.next_ordinal - sealed >= session.next_ordinal // SHARE

    async def _seal(self, session: SessionRow) -> None:
        cached = await self._indexes.current(session, self._slice_rest_s)
        # Cursors before bytes: an index that moves on in between is sealed as older than it is, which does no harm.
        next_ordinal, vectors_index, deletions = cached.cursors
        began_s = self._clock.monotonic_s()
        data = await self._indexes.run([session.session_key], cached.index.to_bytes)
        blob = RecallBlob(next_ordinal, vectors_index, deletions, data)
        if await self._blobs.save_recall_blob(session.session_key, blob):
            self._sealed_ordinals.pop((session.session_key, session.deletions), None)
            _log.debug("recall index stored", extra={"session_key": session.session_key, "size_bytes": len(data)})
        await self._rest(self._clock.monotonic_s() - began_s)
