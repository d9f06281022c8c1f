"""What was exported and imported is, to every reader, what it was."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.errors import InvalidError
from engram.events import TENANT_DEFAULT
from engram.import_export.dump import stream_export
from engram.import_export.export_format import ExportHeader
from engram.import_export.import_offline import GAP_ROWS_MAX, OfflineImporter
from tests.import_export.test_export_format import HEAD, exported
from tests.import_export.test_rows import STEPS, BusyLog, Step
from tests.projections.histories import (
    Entry,
    appended,
    embedded,
    open_store,
    scratch_folder,
    session_deleted,
    to_entries,
)
from tests.property.test_projections import HISTORIES, fold_and_erase, fold_to_state

NOW_MS = 1_800_000_000_000


def imported(*exports: bytes, size: int = 1 << 20) -> list[Entry]:
    """Return the rows that `exports` make, read so many bytes at a time."""
    importer = OfflineImporter(NOW_MS)
    rows: list[Entry] = []
    for content in exports:
        for at in range(0, len(content), size):
            for part in importer.feed(content[at : at + size]):
                rows += [Entry(row.index, row.data, row.term) for row in part]
        for part in importer.finish():
            rows += [Entry(row.index, row.data, row.term) for row in part]
    return rows


@pytest.mark.slow
@given(HISTORIES, st.integers(1, 500))
def test_a_round_trip_gives_equal_digests(entries: list[Entry], size: int) -> None:
    async def digests(rows: Sequence[Entry]) -> tuple[dict[str, str], dict[str, str]]:
        return await fold_to_state(entries), await fold_to_state(rows)

    rows = imported(exported(entries), size=size)
    source, copy = asyncio.run(digests(rows))

    assert source == copy
    assert [row.index for row in rows] == list(range(1, len(entries) + 1))


@pytest.mark.slow
@given(HISTORIES, st.integers(1, 8))
def test_a_round_trip_of_what_is_left_after_erasures_gives_equal_digests(entries: list[Entry], every: int) -> None:
    async def digests() -> tuple[dict[str, str], dict[str, str], list[Entry]]:
        log, source_digests = await fold_and_erase(entries, every)
        rows = imported(await asyncio.to_thread(exported, log.committed))
        return source_digests, await fold_to_state(rows), rows

    source_digests, copy, rows = asyncio.run(digests())

    assert source_digests == copy
    assert [row.index for row in rows] == list(range(1, len(entries) + 1))


@pytest.mark.slow
@given(HISTORIES, STEPS, st.integers(1, 12), st.integers(1, 4))
@example(
    to_entries(
        [appended("m1"), appended("m1", "x"), appended("m2"), session_deleted(), appended("m1"), appended("m1")]
    ),
    [Step(4, erases=True, reads_first=True)],
    3,
    1,
)
def test_a_round_trip_while_others_write_and_erase_gives_equal_digests(
    entries: list[Entry], steps: list[Step], begin: int, part: int
) -> None:
    """What counted in a session's earlier life is not known any more when it is over; so all of that is kept."""

    async def export_meanwhile() -> bytes:
        with scratch_folder() as folder:
            store = await open_store(Path(folder))
            log = BusyLog(entries, steps, part, store)
            await log.grow(begin)
            content = b"".join([lines async for lines in stream_export(log, store, HEAD, TENANT_DEFAULT)])
            await store.close()
            return content

    async def digests(rows: Sequence[Entry]) -> tuple[dict[str, str], dict[str, str]]:
        return await fold_to_state(entries[: len(rows)]), await fold_to_state(rows)

    rows = imported(asyncio.run(export_meanwhile()))
    source, copy = asyncio.run(digests(rows))

    assert source == copy
    assert len(rows) >= min(begin, len(entries))


@pytest.mark.slow
@given(HISTORIES, st.integers(0, 25))
@example(to_entries([appended("m1"), appended("m1"), appended("m2"), session_deleted()]), 2)
def test_export_and_its_continuation_equal_the_full_export(entries: list[Entry], cut: int) -> None:
    """Their rows may differ: the whole still has what counted for nothing in a session that was deleted after the part."""

    async def digests(rows: Sequence[Entry]) -> tuple[dict[str, str], dict[str, str]]:
        return await fold_to_state(entries), await fold_to_state(rows)

    cut = min(cut, len(entries))
    behind = msgspec.structs.replace(HEAD, after=cut)
    rows = imported(exported(entries[:cut]), exported(entries, behind))
    source, copy = asyncio.run(digests(rows))

    assert source == copy
    assert [row.index for row in rows] == list(range(1, len(entries) + 1))


def test_later_vectors_find_their_message_after_erased_entries() -> None:
    entries = [Entry(1, b""), Entry(2, b""), *to_entries([appended("x")] * 2 + [appended("m1"), embedded("m1", 3)])[2:]]

    async def digests() -> tuple[dict[str, str], dict[str, str]]:
        return await fold_to_state(entries), await fold_to_state(imported(await asyncio.to_thread(exported, entries)))

    source, copy = asyncio.run(digests())

    assert source == copy


def test_long_gap_is_filled_in_batches() -> None:
    entries = [*(Entry(index, b"") for index in range(1, 3 * GAP_ROWS_MAX)), Entry(3 * GAP_ROWS_MAX, b"")]

    assert [row.index for row in imported(exported(entries))] == [entry.index for entry in entries]


ENTRIES = to_entries([appended("m1"), appended("m2"), appended("m3")])


def header_after(after: int, **changes: str) -> ExportHeader:
    return msgspec.structs.replace(HEAD, after=after, **changes)


@pytest.mark.parametrize(
    ("exports", "expected_message"),
    [
        ([exported(ENTRIES, header_after(1))], "begins after log entry 1, but the earlier exports end"),
        (
            [exported(ENTRIES[:1]), exported(ENTRIES, header_after(2))],
            "begins after log entry 2, but the earlier exports end",
        ),
        (
            [exported(ENTRIES[:2]), exported(ENTRIES, header_after(1))],
            "after log entry 1, but entry 2 is already imported",
        ),
        ([exported(ENTRIES), exported(ENTRIES)], "after log entry 0, but entry 3 is already imported"),
        ([exported(ENTRIES[:2]), exported(ENTRIES, header_after(2, store_id="another"))], "not of the same store"),
        ([exported(ENTRIES[:2]), exported(ENTRIES, header_after(2, session_id="s"))], "not of the same store"),
    ],
)
def test_exports_that_do_not_go_together_are_refused(exports: list[bytes], expected_message: str) -> None:
    with pytest.raises(InvalidError, match=expected_message):
        imported(*exports)
