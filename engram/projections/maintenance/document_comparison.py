"""Compare the documents in LanceDB with those of the primary store: every row, one range of log indexes at a time.

LanceDB may have an earlier version of a document whose present one is after the cursor, and need not have what is after it.
"""

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from engram.projections.lance.document_rows import (
    StoredDocument,
    differing_fields,
    read_changed_documents,
    to_stored_documents,
)
from engram.projections.lance.documents import DocumentTable
from engram.projections.maintenance.comparison import StoreDifference
from engram.projections.maintenance.lance_comparison import RangeComparison
from engram.projections.primary.reads import PrimaryReads

RANGE_ROWS: Final = 250
"""Documents of a range, if they are short."""

LOG_INDEX_MAX: Final = 2**63 - 1


async def compare_range(table: DocumentTable, source: PrimaryReads, after: int) -> RangeComparison:
    """Compare a range of log indexes after `after`.

    Raises:
        LanceError: LanceDB failed.
    """
    assert table.describe is not None, "comparing documents requires `describe`"
    cursor = table.cursor
    rows = await read_changed_documents(source, after, RANGE_ROWS)
    actual, end = await table.read_range(after, rows[-1].record.log_index if rows.is_full else LOG_INDEX_MAX)
    in_range = [row for row in rows if row.record.log_index <= end]
    search_data = await asyncio.to_thread(table.describe, [row.record for row in in_range])
    expected = {(row.identity, row.version): row for row in to_stored_documents(in_range, search_data)}
    difference = await _find_first_difference(source, cursor, actual, expected)
    return RangeComparison(None if end == LOG_INDEX_MAX else end, len(actual), difference)


async def _find_first_difference(
    source: PrimaryReads,
    cursor: int,
    actual: Sequence[StoredDocument],
    expected: Mapping[tuple[tuple[str, str, str], int], StoredDocument],
) -> StoreDifference | None:
    occurrences = Counter((row.identity, row.version) for row in actual)
    for row in sorted(actual, key=lambda row: row.version):
        expected_row = expected.get((row.identity, row.version))
        if expected_row is None:
            if not await _is_replaced_later(source, row, cursor):
                return _build_difference(row, "is there, but the read models do not have it")
        elif names := differing_fields(row, expected_row):
            return _build_difference(expected_row, f"{', '.join(names)} {'differ' if len(names) > 1 else 'differs'}")
        elif occurrences[row.identity, row.version] > 1:
            return _build_difference(row, "is there twice")
    missing = [row for key, row in expected.items() if key not in occurrences and row.version <= cursor]
    return _build_difference(missing[0], "is missing") if missing else None


async def _is_replaced_later(source: PrimaryReads, row: StoredDocument, cursor: int) -> bool:
    """Return whether LanceDB may have this version still, since the present one is not copied yet."""
    session = await source.session(row.session_id, row.tenant)
    present = None if session is None else await source.record_row(session.session_key, row.record)
    return present is not None and present.log_index > max(row.version, cursor)


def _build_difference(row: StoredDocument, what: str) -> StoreDifference:
    return StoreDifference("lancedb", "documents", row.session_id, f"document {row.key}", row.version, what)
