"""Compare LanceDB with the primary store: every row, one range of log indexes at a time; nothing is changed."""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import Final, NamedTuple

from engram.disk.batches import Batch
from engram.projections.lance.rows import LINES_TABLE, TABLE, StoredChunk, to_stored_chunk
from engram.projections.lance.store import LanceStore
from engram.projections.maintenance.comparison import StoreDifference
from engram.projections.primary.rows import EmbeddedRow

RANGE_ROWS: Final = 1_000
"""Rows of a range, if they are short."""

TRIES: Final = 5
"""How often a range that differs is compared again: a running node writes and deletes meanwhile."""

type ReadRows = Callable[[int, int], Awaitable[Batch[EmbeddedRow]]]


class ChunkPair(NamedTuple):
    """A row as it is in LanceDB, and as it should be; None where there is none."""

    actual: StoredChunk | None
    expected: StoredChunk | None


class RangeComparison(NamedTuple):
    """The comparison of a range of log indexes, as far as LanceDB was fed."""

    end: int | None
    """None: there is no more."""
    rows: int
    difference: StoreDifference | None
    """The first one."""


async def find_differences(
    compare: Callable[[int], Awaitable[RangeComparison]],
    wait: Callable[[], Awaitable[None]],
    progress: Callable[[int], None],
) -> AsyncIterator[StoreDifference]:
    """Yield the first difference, if there is one; `progress` gets the number of rows found equal since.

    `compare` compares a range after a log index. A difference counts if it stays; `wait` gives a running node the time to feed LanceDB
    before the next look.

    Raises:
        LanceError: LanceDB failed.
    """
    after: int | None = 0
    while after is not None:
        comparison = await compare(after)
        for _ in range(TRIES):
            if comparison.difference is None:
                break
            await wait()
            comparison = await compare(after)
        if comparison.difference is not None:
            yield comparison.difference
            return
        progress(comparison.rows)
        after = comparison.end


async def compare_range(lance: LanceStore, read_rows: ReadRows, after: int, table: str = TABLE) -> RangeComparison:
    """Compare a range of log indexes after `after` with what `read_rows` returns for a cursor and a limit.

    Raises:
        LanceError: LanceDB failed.
    """
    cursor = lance.cursor
    rows = await read_rows(after, RANGE_ROWS)
    actual, end = await lance.read_range(after, min(rows[-1].log_index, cursor) if rows.is_full else cursor)
    expected = [to_stored_chunk(row) for row in rows if row.log_index <= end and lance.space.contains(row)]
    if table == LINES_TABLE:
        # A line may wait for its new version, and the last bits of its vector depend on the processor.
        waiting = await _find_waiting_lines(read_rows, cursor)
        actual, expected = (
            [row._replace(vector=b"") for row in each if row[:3] not in waiting] for each in (actual, expected)
        )
    pair = _find_first_mismatch(actual, expected)
    return RangeComparison(
        None if end >= cursor else end,
        sum(row.log_index <= end for row in rows),
        None if pair is None else _build_difference(pair, table),
    )


async def _find_waiting_lines(read_rows: ReadRows, cursor: int) -> set[tuple[str, str, str]]:
    """Return tenant, session and id of the first RANGE_ROWS lines after `cursor`, however many batches their texts fill."""
    waiting: set[tuple[str, str, str]] = set()
    while len(waiting) < RANGE_ROWS:
        rows = await read_rows(cursor, RANGE_ROWS - len(waiting))
        waiting.update((row.tenant, row.session_id, row.message_id) for row in rows)
        if not rows.is_full:
            break
        cursor = rows[-1].log_index
    return waiting


def _find_first_mismatch(actual: Sequence[StoredChunk], expected: Sequence[StoredChunk]) -> ChunkPair | None:
    actual_by_key, expected_by_key = _index_by_key(actual), _index_by_key(expected)
    for key in sorted(actual_by_key.keys() | expected_by_key.keys()):
        pair = ChunkPair(actual_by_key.get(key), expected_by_key.get(key))
        if pair.actual != pair.expected:
            return pair
    return ChunkPair(actual[0], actual[0]) if len(actual) != len(actual_by_key) else None


def _index_by_key(rows: Sequence[StoredChunk]) -> Mapping[tuple[int, str, str, str, int], StoredChunk]:
    return {(row.log_index, row.tenant, row.session_id, row.message_id, row.chunk): row for row in rows}


def _build_difference(pair: ChunkPair, table: str) -> StoreDifference:
    row = pair.expected or pair.actual
    assert row is not None
    if pair.actual is None:
        what = "is missing"
    elif pair.expected is None:
        what = "is there, but the read models do not have it"
    else:
        names = [
            name for name, one, two in zip(StoredChunk._fields, pair.actual, pair.expected, strict=True) if one != two
        ]
        what = f"{', '.join(names)} differ" if len(names) > 1 else f"{names[0]} differs" if names else "is there twice"
    key = f"message {row.message_id}, chunk {row.chunk}" if table == TABLE else row.message_id
    return StoreDifference("lancedb", table, row.session_id, key, row.log_index, what)
