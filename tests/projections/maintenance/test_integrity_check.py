"""A damaged file is noticed, whether a node uses it or not, and nobody who deletes is held up."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import pytest

from engram.errors import CorruptionError
from engram.projections.eraser import Eraser
from engram.projections.maintenance import integrity_check
from engram.projections.maintenance.comparison import StoreDifference
from engram.projections.maintenance.integrity_check import (
    CheckStep,
    UncheckedTable,
    check_file,
    check_live_store,
    check_table_interruptibly,
    table_names,
)
from engram.projections.primary.store import PrimaryStore
from engram.util.clock import SystemClock
from tests.projections.damage import alter, drop_row_from_index, root_page
from tests.projections.histories import (
    History,
    MemoryLog,
    appended,
    apply,
    deleted,
    embedded,
    open_store,
    pinned,
    to_entries,
)

HISTORY: History = [
    *([appended(f"m{number}", f"text {number}"), embedded(f"m{number}")] for number in range(50)),
    pinned("f1"),
    deleted("m7"),
]


@pytest.fixture
async def store(tmp_path: Path) -> AsyncIterator[PrimaryStore]:
    opened = await open_store(tmp_path)
    log = MemoryLog(to_entries(HISTORY))
    await apply(opened, log.committed, batch=10)
    await Eraser.offline(log, opened).erase_log_batch()
    yield opened
    await opened.close()


async def no_sleep(_: float) -> None:
    await asyncio.sleep(0)


async def running(store: PrimaryStore) -> list[CheckStep]:
    return [step async for step in check_live_store(store, SystemClock(), no_sleep)]


def differences(steps: Sequence[CheckStep]) -> list[StoreDifference]:
    return [step for step in steps if isinstance(step, StoreDifference)]


async def test_intact_file_has_no_findings(store: PrimaryStore) -> None:
    tables = await store.run_query(table_names)

    assert await check_file(store) == []
    assert await running(store) == [1] * len(tables)
    assert {"sessions", "messages", "contents", "vectors", "facts", "timeline"} <= set(tables)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("index", "without"),
    [
        ("messages_by_id", "message_id = 'm3'"),
        ("messages_by_ordinal", "ordinal = 30"),
        ("sessions_by_id", "session_id = 's'"),
    ],
)
async def test_an_index_that_lacks_a_row_is_named(store: PrimaryStore, index: str, without: str) -> None:
    await asyncio.to_thread(drop_row_from_index, store.path, index, without)

    whole, piecewise = await check_file(store), differences(await running(store))

    for findings in (whole, piecewise):
        assert [each.model for each in findings] == ["indexes"]
        assert index in findings[0].what


@pytest.mark.parametrize("contents", [1, 7, 1000])
async def test_text_of_a_message_that_is_gone_is_found_with_its_entry(
    store: PrimaryStore, monkeypatch: pytest.MonkeyPatch, contents: int
) -> None:
    monkeypatch.setattr(integrity_check, "SCAN_PAGE_ROWS", contents)
    await asyncio.to_thread(alter, store.path, "UPDATE contents SET text = 'secret' WHERE text = ''")

    whole, piecewise = await check_file(store), differences(await running(store))

    for findings in (whole, piecewise):
        assert [(each.model, each.log_index, each.what) for each in findings] == [
            ("contents", 8, "a deleted message still has its content")
        ]


@pytest.mark.parametrize("column", ["name = 'secret'", "metadata = x'81'"])
async def test_other_content_of_a_deleted_message_is_found_too(store: PrimaryStore, column: str) -> None:
    await asyncio.to_thread(alter, store.path, f"UPDATE contents SET {column} WHERE text = ''")

    assert [each.log_index for each in await check_file(store)] == [8]


@pytest.mark.parametrize("page", [3, 5, 8, 11])
async def test_an_overwritten_page_is_found(tmp_path: Path, page: int) -> None:
    store = await open_store(tmp_path)
    await apply(store, to_entries(HISTORY))
    assert await store.scrub_deleted_data()  # everything lies in the file itself
    with store.path.open("r+b") as file:
        file.seek(4096 * (page - 1))
        file.write(b"\xff" * 4096)

    with_a_reader_of_its_own = differences(await running(store))

    assert with_a_reader_of_its_own != []
    await store.close()


async def test_a_copy_with_an_overwritten_page_is_found_too(tmp_path: Path) -> None:
    path = tmp_path / "projections.db"
    store = await open_store(tmp_path)
    await apply(store, to_entries(HISTORY))
    await store.close()
    content = bytearray(path.read_bytes())
    root = await asyncio.to_thread(root_page, path, "messages_by_id")
    content[4096 * (root - 1) : 4096 * root] = b"\xff" * 4096
    path.write_bytes(content)
    damaged = await open_store(tmp_path)

    try:
        findings = [str(each) for each in await check_file(damaged)]
    except CorruptionError as error:
        findings = [str(error)]

    assert findings != []
    await damaged.close()


async def test_integrity_check_is_aborted_for_an_erasure(store: PrimaryStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(integrity_check, "PROGRESS_VM_STEPS", 1)
    check_count = 0

    def is_in_the_way() -> bool:
        nonlocal check_count
        check_count += 1
        return check_count > 3

    gave_way = await store.run_query(
        lambda connection: check_table_interruptibly(connection, "messages", is_in_the_way)
    )
    done = await store.run_query(lambda connection: check_table_interruptibly(connection, "messages", lambda: False))

    assert (gave_way, check_count, done) == (None, 4, [])


async def test_a_table_is_read_again_when_the_deletion_is_done(
    store: PrimaryStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(integrity_check, "PROGRESS_VM_STEPS", 1)
    store.is_scrubbing = True

    async def give_way(seconds: float) -> None:
        if seconds == integrity_check.YIELD_TO_ERASER_S:
            store.is_scrubbing = False

    steps = [step async for step in check_live_store(store, SystemClock(), give_way)]

    assert set(steps) == {1}


@pytest.mark.slow
async def test_table_that_could_not_be_checked_is_reported(
    store: PrimaryStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(integrity_check, "PROGRESS_VM_STEPS", 1)
    store.is_scrubbing = True

    steps = await running(store)

    tables = await store.run_query(table_names)
    assert [step for step in steps if isinstance(step, UncheckedTable)] == [UncheckedTable(table) for table in tables]
    assert "indexes of the table messages are not compared" in str(UncheckedTable("messages"))
    store.is_scrubbing = False
