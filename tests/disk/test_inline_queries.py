"""Small queries run inline on the event loop; those that exceed the limits run in the database thread."""

import asyncio
import os
import sqlite3
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from engram.disk.checkpoint import checkpoint_wal
from engram.disk.database import Connection, Database, Pragma
from engram.disk.files import sync
from engram.disk.inline_queries import (
    AUTOCHECKPOINT_PAGES,
    CHECKPOINT_ROWS,
    INLINE_WRITES_MAX,
    THREAD_FALLBACK_CALLS,
    VALUE_BYTES_MAX,
    VM_STEPS_MAX,
    InlineReader,
    InlineWriter,
)
from engram.errors import CorruptionError
from engram.projections.primary.queries import snapshot
from tests.cluster.waiting import wait_until

ROWS = 2 * VM_STEPS_MAX
LONG = "x" * (VALUE_BYTES_MAX + 1)


@asynccontextmanager
async def open_reader(folder: Path) -> AsyncIterator[InlineReader]:
    """Open a file with many short texts, and a long one."""
    path = folder / "some.db"
    writer = await Database.open(path, [Pragma("journal_mode", "wal")])
    await writer.transact(_fill)
    reader = await InlineReader.open(path, [Pragma("query_only", 1)], read_only=True)
    try:
        yield reader
    finally:
        await reader.close()
        await writer.close()


def _fill(connection: Connection) -> None:
    connection.execute("CREATE TABLE texts (number INTEGER PRIMARY KEY, text TEXT)")
    connection.executemany("INSERT INTO texts VALUES (?, ?)", [(number, f"text {number}") for number in range(ROWS)])
    connection.execute("INSERT INTO texts VALUES (?, ?)", (ROWS, LONG))


def first_text(connection: Connection) -> tuple[str, int]:
    """Return a short text, and the thread that read it."""
    return connection.execute("SELECT text FROM texts WHERE number = 0").fetchone()[0], threading.get_ident()


def long_text(connection: Connection) -> tuple[str, int]:
    """Return the long text, and the thread that read it."""
    return connection.execute("SELECT text FROM texts WHERE number = ?", (ROWS,)).fetchone()[0], threading.get_ident()


def characters(connection: Connection) -> tuple[int, int]:
    """Return the total length of the short texts, and the thread that read them."""
    query = "SELECT sum(length(text)) FROM texts WHERE number < ?"
    return connection.execute(query, (ROWS,)).fetchone()[0], threading.get_ident()


async def test_small_query_runs_on_the_event_loop(tmp_path: Path) -> None:
    async with open_reader(tmp_path) as reader:
        text, thread = await reader.run_small_query(first_text)

    assert (text, thread) == ("text 0", threading.get_ident())


async def test_a_long_text_is_read_in_the_thread_whole(tmp_path: Path) -> None:
    async with open_reader(tmp_path) as reader:
        text, thread = await reader.run_small_query(long_text)

    assert text == LONG
    assert thread != threading.get_ident()


@pytest.mark.slow
async def test_repeated_small_query_stays_on_the_event_loop(tmp_path: Path) -> None:
    async with open_reader(tmp_path) as reader:
        threads = {(await reader.run_small_query(first_text))[1] for _ in range(VM_STEPS_MAX // 4)}

    assert threads == {threading.get_ident()}


def count_often(connection: Connection) -> int:
    """Count the texts numbered below 10 in many transactions, and return the last count."""
    row_count = 0
    for _ in range(20):
        with snapshot(connection):
            (row_count,) = connection.execute("SELECT count(*) FROM texts WHERE number < 10").fetchone()
    return row_count


@pytest.mark.slow
async def test_reader_sees_each_write_after_any_number_of_queries(tmp_path: Path) -> None:
    def remove_one(connection: Connection) -> None:
        connection.execute("DELETE FROM texts WHERE number = (SELECT min(number) FROM texts)")

    async with open_reader(tmp_path) as reader:
        writer = await Database.open(reader.path, ())
        seen = []
        for _ in range(4):
            await writer.transact(remove_one)
            seen.append({await reader.run_small_query(count_often) for _ in range(VM_STEPS_MAX // 100)})
        await writer.close()

    assert seen == [{left} for left in (9, 8, 7, 6)]


@pytest.mark.slow
async def test_large_query_runs_in_the_thread(tmp_path: Path) -> None:
    async with open_reader(tmp_path) as reader:
        total, thread = await reader.run_small_query(characters)

    assert total == sum(len(f"text {number}") for number in range(ROWS))
    assert thread != threading.get_ident()


async def test_small_query_waits_while_the_thread_is_busy(tmp_path: Path) -> None:
    may_end = threading.Event()

    async with open_reader(tmp_path) as reader:
        async with asyncio.TaskGroup() as group:
            group.create_task(reader.run(lambda _: may_end.wait()))
            await asyncio.sleep(0)
            query_task = group.create_task(reader.run_small_query(first_text))
            await asyncio.sleep(0)
            may_end.set()
        text, thread = query_task.result()
        _, later_thread = await reader.run_small_query(first_text)

    assert text == "text 0"
    assert thread != threading.get_ident()
    assert later_thread == threading.get_ident()


@pytest.mark.slow
@pytest.mark.linux("no other system counts the disk reads of a thread")
async def test_queries_go_to_the_thread_for_a_while_after_a_disk_read(tmp_path: Path) -> None:
    async with open_reader(tmp_path) as reader:
        await asyncio.to_thread(_forget_pages, tmp_path)
        threads = [(await reader.run_small_query(first_text))[1] for _ in range(THREAD_FALLBACK_CALLS + 2)]

    if threads[1] == threading.get_ident():
        pytest.skip(
            "NOT CHECKED: the folder for temporary files is in memory, or its pages cannot be dropped: "
            "TMPDIR=/var/tmp make test"
        )
    assert threads[0] == threads[-1] == threading.get_ident()
    assert threading.get_ident() not in threads[1:-1]


async def test_a_damaged_file_is_reported_as_by_the_thread(tmp_path: Path) -> None:
    async with open_reader(tmp_path) as reader:
        with pytest.raises(CorruptionError, match="no such table"):
            await reader.run_small_query(lambda connection: connection.execute("SELECT * FROM missing"))


def _forget_pages(folder: Path) -> None:
    """Sync a folder's files, and evict them from the page cache."""
    for path in folder.iterdir():
        sync(path)
        descriptor = os.open(path, os.O_RDONLY)
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(descriptor)


@asynccontextmanager
async def open_writer(folder: Path) -> AsyncIterator[InlineWriter]:
    """Open a file whose table has one text."""
    writer = await InlineWriter.open(folder / "some.db", [Pragma("journal_mode", "wal"), Pragma("synchronous", 0)])
    await writer.transact(lambda connection: connection.execute("CREATE TABLE texts (text TEXT UNIQUE)"))
    await writer.transact(add("first"))
    try:
        yield writer
    finally:
        await writer.close()


def add(text: str) -> Callable[[Connection], int]:
    """Return a function that inserts `text` and returns the id of the thread that ran it."""

    def write(connection: Connection) -> int:
        connection.execute("INSERT INTO texts VALUES (?)", (text,))
        return threading.get_ident()

    return write


def texts(connection: Connection) -> list[str]:
    """Return all texts."""
    return [row[0] for row in connection.execute("SELECT text FROM texts ORDER BY rowid")]


async def test_small_writes_run_on_the_event_loop_with_an_occasional_one_in_the_thread(tmp_path: Path) -> None:
    async with open_writer(tmp_path) as writer:
        threads = [await writer.transact_small(add(f"text {number}")) for number in range(INLINE_WRITES_MAX + 2)]
        written = await writer.run(texts)

    assert written[1:] == [f"text {number}" for number in range(INLINE_WRITES_MAX + 2)]
    assert threads[INLINE_WRITES_MAX] != threading.get_ident()
    assert threads[0] == threads[-1] == threading.get_ident()


@pytest.mark.parametrize(
    "checkpoint", [InlineWriter.truncate_wal, checkpoint_wal, lambda writer: writer.wait_for_readers(1)]
)
async def test_the_write_that_begins_the_write_ahead_log_anew_runs_in_the_thread(tmp_path: Path, checkpoint) -> None:
    async with open_writer(tmp_path) as writer:
        await checkpoint(writer)
        await writer.transact(texts)  # it writes nothing
        threads = [await writer.transact_small(add(text)) for text in ("flushes the header", "does not")]

    assert [thread == threading.get_ident() for thread in threads] == [False, True]


async def test_a_small_write_that_fails_is_without_effect(tmp_path: Path) -> None:
    def twice(connection: Connection) -> None:
        add("new")(connection)
        add("old")(connection)

    async with open_writer(tmp_path) as writer:
        await writer.transact_small(add("old"))
        with pytest.raises(sqlite3.IntegrityError):
            await writer.transact_small(twice)
        await writer.transact_small(add("later"))
        written = await writer.run(texts)

    assert written == ["first", "old", "later"]


async def test_another_connection_copies_the_write_ahead_log_into_the_file(tmp_path: Path) -> None:
    settings = [Pragma("journal_mode", "wal"), Pragma("synchronous", 0), Pragma("wal_autocheckpoint", 0)]
    writer = await InlineWriter.open(tmp_path / "some.db", settings)
    try:
        await writer.transact(lambda connection: connection.execute("CREATE TABLE texts (text TEXT)"))
        before_bytes = writer.path.stat().st_size
        rows = [("x" * 100,)] * CHECKPOINT_ROWS

        await writer.transact(lambda connection: connection.executemany("INSERT INTO texts VALUES (?)", rows))

        async def is_copied() -> bool:
            return writer.path.stat().st_size > before_bytes + 100 * CHECKPOINT_ROWS

        await wait_until(is_copied, "the rows are in the file", within_s=60)
    finally:
        await writer.close()


@pytest.mark.slow
async def test_the_write_ahead_log_of_small_writes_does_not_grow_for_ever(tmp_path: Path) -> None:
    long = "x" * 100_000

    async with open_writer(tmp_path) as writer:
        for number in range(10 * INLINE_WRITES_MAX):
            await writer.transact_small(add(f"{number} {long}"))
        size_bytes = (tmp_path / "some.db-wal").stat().st_size

    assert size_bytes < 2 * AUTOCHECKPOINT_PAGES * 4096
