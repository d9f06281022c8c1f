"""The feed of documents: copies documents that have stopped changing into LanceDB, at the end of each round of the message feed.

A document may change constantly, and replacing a row rewrites all other rows in its file. So a document is copied once it has been
unchanged for `STABLE_AFTER_MS`, and polls are spaced according to their cost. A document that keeps changing is copied once a day.
Otherwise the table would keep its old value forever, although old versions are retained only for a limited time.
"""

from collections.abc import Callable, Mapping, Sequence
from itertools import takewhile
from typing import Final

from engram.projections.lance.document_rows import SearchDataBuilder, read_changed_documents
from engram.projections.lance.documents import DocumentTable
from engram.projections.lance.rows import LanceErasure
from engram.projections.lance.store import LanceStore
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import DocumentRow
from engram.util.clock import DAY_MS, Clock

STABLE_AFTER_MS: Final = 60 * 60 * 1000
"""A conversation is over by then: what an agent notes, and corrects with each message, is copied once and not with each change."""

REFRESH_AFTER_MS: Final = DAY_MS
"""A row older than this is updated even if its document is still changing."""

POLL_S: Final = 60.0
"""Time between two polls. A minute hardly matters after an hour, and each write creates a file."""

TIME_SHARE_MAX: Final = 0.05
"""The largest share of time spent on documents: with many of them, polls are less frequent."""

BATCH_ROWS: Final = 512
"""Documents of one write, if they are short."""

ADDS_MAX: Final = 50
"""Files are merged after so many writes: a search opens them all."""


class DocumentFeed:
    """Copies documents from `source` into the document table of `lance`. Without `describe` it only erases."""

    def __init__(
        self, lance: LanceStore, source: PrimaryReads, clock: Clock, describe: SearchDataBuilder | None
    ) -> None:
        self._table = DocumentTable(lance, describe)
        self._source = source
        self._clock = clock
        self._after = 0
        """No document that was changed at or before this log index waits to be copied."""
        self._next_poll_s = self._next_refresh_s = clock.monotonic_s()
        """When the next poll, and the next refresh, are due."""
        self._adds_since_optimize = 0
        self.is_behind = False
        """Whether more documents may be ready to be copied at once."""

    async def open(self, *, log_last_index: int) -> None:
        """Open the table, if there is one."""
        await self._table.open(log_last_index=max(log_last_index, self._after))
        self._reset_cursor()

    async def clear(self) -> None:
        """Drop the table; the next writes recreate it."""
        await self._table.clear()
        self._reset_cursor()

    async def forget(self, erasures: Sequence[LanceErasure]) -> None:
        """Remove deleted documents from the table and from all of its files."""
        await self._table.forget(erasures)

    async def find_sessions(self, tenant: str, up_to: int) -> Mapping[str, int]:
        """Return what `DocumentTable.find_sessions` does."""
        return await self._table.find_sessions(tenant, up_to)

    async def optimize(self) -> None:
        """Merge small files, split large ones, and drop old versions."""
        await self._table.optimize()

    async def write_due_batch(self) -> int:
        """Copy a batch of stable documents if a poll is due; return the number of documents."""
        started_s = self._clock.monotonic_s()
        if self._table.describe is None or started_s < self._next_poll_s:
            return 0
        if self._adds_since_optimize >= ADDS_MAX or (self._adds_since_optimize and not self.is_behind):
            await self._table.optimize()
            self._adds_since_optimize = 0
        written = await self._copy_stable_documents()
        if not self.is_behind:
            written += await self._refresh_outdated_documents()
            now_s = self._clock.monotonic_s()
            self._next_poll_s = now_s + max(POLL_S, (now_s - started_s) / TIME_SHARE_MAX)
        return written

    def is_settled(self, applied_index: int) -> bool:
        """Return whether no document up to this log index waits to be copied, and no file to be merged."""
        return self._table.describe is None or (self._after >= applied_index and not self._adds_since_optimize)

    def _reset_cursor(self) -> None:
        self._after = self._table.cursor
        self._next_poll_s = self._clock.monotonic_s()
        self.is_behind = self._table.describe is not None

    async def _copy_stable_documents(self) -> int:
        applied_index = self._source.applied_index
        rows = await read_changed_documents(self._source, self._after, BATCH_ROWS)
        stable = _stable_prefix(rows, self._clock.now_ms())
        self.is_behind = rows.is_full and len(stable) == len(rows)
        if stable:
            await self._add(stable, stable[-1].record.log_index)
            self._after = self._table.cursor
        elif not rows:
            self._after = max(self._after, applied_index)
        return len(stable)

    async def _refresh_outdated_documents(self) -> int:
        """Copy documents that change all the time and have an old row; return their number."""
        if not self._table.exists or self._clock.monotonic_s() < self._next_refresh_s:
            return 0
        self._next_refresh_s = self._clock.monotonic_s() + STABLE_AFTER_MS / 1000
        written, after = 0, self._after
        while rows := await read_changed_documents(self._source, after, BATCH_ROWS):
            old = await self._table.find_outdated(rows, self._clock.now_ms() - REFRESH_AFTER_MS)
            if old:
                await self._add(old, self._table.cursor)
            written, after = written + len(old), rows[-1].record.log_index
        return written

    async def _add(self, rows: Sequence[DocumentRow], cursor: int) -> None:
        await self._table.add(rows, cursor)
        self._adds_since_optimize += 1


def _stable_prefix(rows: Sequence[DocumentRow], now_ms: int) -> Sequence[DocumentRow]:
    """Return the rows of the leading log entries, up to the first entry with a document that changed too recently."""
    # A time that is far ahead was given by a clock that was set back since: nothing waits for it.
    stable = list(takewhile(lambda row: abs(now_ms - row.record.at_ms) >= STABLE_AFTER_MS, rows))
    if len(stable) == len(rows):
        return stable
    end_index = rows[len(stable)].record.log_index
    return [row for row in stable if row.record.log_index < end_index]


async def rebuild(
    lance: LanceStore,
    source: PrimaryReads,
    progress: Callable[[int], None],
    *,
    clock: Clock,
    describe: SearchDataBuilder,
) -> int:
    """Drop the table of documents and write it again from `source`; return their number. `lance` is open, the node stopped.

    `progress` is called with the number of documents of each write. If it is interrupted, the next run of the feed resumes.

    Raises:
        LanceError: LanceDB failed.
    """
    feed = DocumentFeed(lance, source, clock, describe)
    await feed.clear()
    total = 0
    while feed.is_behind:
        written = await feed.write_due_batch()
        total += written
        progress(written)
    return total
