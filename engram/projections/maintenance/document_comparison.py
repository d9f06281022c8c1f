"""Compare the documents in LanceDB with those of the primary store: every row, one range of log indexes at a time.

LanceDB may have an earlier version of a document whose present one is after the cursor, and need not have what is after it.
"""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from engram.projections.lance.document_rows import StoredDocument, changed_after, differing, stored
from engram.projections.lance.documents import DocumentTable
from engram.projections.maintenance.comparison import StoreDifference
from engram.projections.maintenance.lance_comparison import END, Stretch
from engram.projections.primary.reads import PrimaryReads

ROWS: Final = 250
"""Documents of a range: each may have 256 KiB."""


async def look(table: DocumentTable, source: PrimaryReads, after: int) -> Stretch:
    """Compare a range of log indexes after `after`.

    Raises:
        LanceError: LanceDB failed.
    """
    assert table.describe is not None, "comparing documents requires `describe`"
    cursor = table.cursor
    rows = await changed_after(source, after, ROWS)
    end = rows[-1].record.log_index if len(rows) >= ROWS else None
    there = await table.kept(after, END if end is None else end)
    searched = await asyncio.to_thread(table.describe, [row.record for row in rows])
    wanted = {(row.identity, row.version): row for row in stored(rows, searched)}
    return Stretch(end, len(there), await _first(source, cursor, there, wanted))


async def _first(
    source: PrimaryReads,
    cursor: int,
    there: Sequence[StoredDocument],
    wanted: Mapping[tuple[tuple[str, str, str], int], StoredDocument],
) -> StoreDifference | None:
    times = Counter((row.identity, row.version) for row in there)
    for row in sorted(there, key=lambda row: row.version):
        should = wanted.get((row.identity, row.version))
        if should is None:
            if not await _is_replaced_later(source, row, cursor):
                return _named(row, "is there, but the read models do not have it")
        elif names := differing(row, should):
            return _named(should, f"{', '.join(names)} {'differ' if len(names) > 1 else 'differs'}")
        elif times[row.identity, row.version] > 1:
            return _named(row, "is there twice")
    missing = [row for key, row in wanted.items() if key not in times and row.version <= cursor]
    return _named(missing[0], "is missing") if missing else None


async def _is_replaced_later(source: PrimaryReads, row: StoredDocument, cursor: int) -> bool:
    """Return whether LanceDB may have this version still, since the present one is not copied yet."""
    session = await source.session(row.session_id, row.tenant)
    present = None if session is None else await source.record_row(session.session_key, row.record)
    return present is not None and present.log_index > max(row.version, cursor)


def _named(row: StoredDocument, what: str) -> StoreDifference:
    return StoreDifference("lancedb", "documents", row.session_id, f"document {row.key}", row.version, what)
