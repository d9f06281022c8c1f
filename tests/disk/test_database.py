import asyncio
import gc
import sqlite3
import subprocess
import sys
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, closing
from pathlib import Path

import psutil
import pytest

from engram.disk.bulk import insert_rows, select_by_keys
from engram.disk.database import (
    Connection,
    Database,
    FileFormat,
    Pragma,
    has_no_tables,
    read_file_format,
    run_quick_check,
    write_file_format,
)
from engram.errors import CorruptionError, StorageError

EXCLUSIVE_WAL = (
    Pragma("locking_mode", "exclusive"),
    Pragma("journal_mode", "wal"),
    Pragma("synchronous", 2),
    Pragma("secure_delete", 1),
)
WAL = (Pragma("journal_mode", "wal"), Pragma("secure_delete", 1))

OPEN_IT = """
import asyncio, sys
from pathlib import Path
from engram.disk.database import Database
from engram.disk.bulk import insert_rows
from engram.errors import StorageError

async def main():
    try:
        database = await Database.open(Path(sys.argv[1]), [], read_only=sys.argv[2] == "read")
    except StorageError as error:
        print(error)
    else:
        await database.close()
        print("opened")

asyncio.run(main())
"""


@asynccontextmanager
async def opened(path: Path, *settings: Pragma, read_only: bool = False) -> AsyncIterator[Database]:
    database = await Database.open(path, settings or WAL, read_only=read_only)
    try:
        yield database
    finally:
        await database.close()


def make_table(connection: Connection) -> None:
    connection.execute("CREATE TABLE notes (text TEXT NOT NULL)")


def add(text: str) -> Callable[[Connection], None]:
    def insert(connection: Connection) -> None:
        connection.execute("INSERT INTO notes VALUES (?)", (text,))

    return insert


def make_stamped_table(connection: Connection) -> None:
    make_table(connection)
    write_file_format(connection, FileFormat(77, 3))


def pragma(name: str) -> Callable[[Connection], object]:
    return lambda connection: connection.execute(f"PRAGMA {name}").fetchone()[0]


def notes(connection: Connection) -> list[str]:
    return [text for (text,) in connection.execute("SELECT text FROM notes ORDER BY rowid")]


def second_connection(path: Path) -> closing[Connection]:
    """Open `path` as another program would, with a connection that can keep a transaction open."""
    return closing(sqlite3.connect(path, isolation_level=None))


async def test_written_rows_survive_reopening(tmp_path: Path) -> None:
    async with opened(tmp_path / "a.db") as database:
        await database.run(make_table)
        await database.transact(add("kept"))

    async with opened(tmp_path / "a.db") as database:
        assert await database.run(notes) == ["kept"]


async def test_a_function_runs_in_the_thread_of_its_database_and_gives_back_its_result(tmp_path: Path) -> None:
    async with opened(tmp_path / "a.db") as database:
        threads = {await database.run(lambda _: threading.get_ident()) for _ in range(3)}

    assert len(threads) == 1
    assert threading.get_ident() not in threads


async def test_each_setting_holds_and_is_in_force(tmp_path: Path) -> None:
    async with opened(tmp_path / "a.db", *EXCLUSIVE_WAL) as database:
        for name, value, _ in EXCLUSIVE_WAL:
            assert await database.run(pragma(name)) == value


@pytest.mark.parametrize("setting", [Pragma("page_size", 1000), Pragma("no_such_pragma", 1)])
async def test_a_setting_that_sqlite_does_not_take_is_an_error(tmp_path: Path, setting: Pragma) -> None:
    with pytest.raises(StorageError, match=setting.name):
        _ = await Database.open(tmp_path / "a.db", [setting])


async def test_a_transaction_that_fails_leaves_nothing_and_the_connection_usable(tmp_path: Path) -> None:
    def half(connection: Connection) -> None:
        connection.execute("INSERT INTO notes VALUES ('lost')")
        raise LookupError("on purpose")

    async with opened(tmp_path / "a.db") as database:
        await database.run(make_table)
        with pytest.raises(LookupError):
            await database.transact(half)

        assert await database.run(notes) == []
        await database.transact(add("later"))
        assert await database.run(notes) == ["later"]


def leave_transaction(connection: Connection) -> None:
    connection.execute("BEGIN")
    notes(connection)
    raise LookupError


def leave_cursor(connection: Connection) -> None:
    cursor = connection.execute("SELECT text FROM notes")
    raise LookupError(cursor.fetchone())


@pytest.mark.parametrize("leave_open", [leave_transaction, leave_cursor])
async def test_transaction_or_cursor_left_open_does_not_hide_later_writes(
    tmp_path: Path, leave_open: Callable[[Connection], None]
) -> None:
    async with opened(tmp_path / "a.db") as writer, opened(tmp_path / "a.db", read_only=True) as reader:
        await writer.run(make_table)
        await writer.run(add("first"))
        await writer.run(add("second"))
        with pytest.raises(LookupError) as raised:
            await reader.run(leave_open)
        await writer.run(add("third"))

        assert await reader.run(notes) == ["first", "second", "third"]
        assert raised.type is LookupError


async def test_a_mistake_in_sql_stays_the_drivers_error_and_breaks_nothing(tmp_path: Path) -> None:
    async with opened(tmp_path / "a.db") as database:
        with pytest.raises(sqlite3.OperationalError, match="syntax"):
            await database.run(lambda connection: connection.execute("SELEKT"))

        await database.run(make_table)


async def test_a_full_disk_is_a_storage_error_for_this_call_and_all_later_ones(tmp_path: Path) -> None:
    def fill(connection: Connection) -> None:
        connection.execute("PRAGMA max_page_count = 10")
        connection.execute("INSERT INTO notes VALUES (?)", ("x" * 100_000,))

    async with opened(tmp_path / "a.db") as database:
        await database.run(make_table)
        with pytest.raises(StorageError, match="SQLITE_FULL") as first:
            await database.run(fill)
        with pytest.raises(StorageError) as later:
            await database.run(notes)

    assert later.value is first.value


async def test_a_malformed_file_is_corruption(tmp_path: Path) -> None:
    (tmp_path / "a.db").write_bytes(b"not a database " * 1000)

    with pytest.raises(CorruptionError, match="SQLITE_NOTADB"):
        _ = await Database.open(tmp_path / "a.db", WAL)


@pytest.mark.slow
async def test_a_damaged_page_is_corruption_when_it_is_read_and_a_complaint_of_the_quick_check(tmp_path: Path) -> None:
    async with opened(tmp_path / "a.db") as database:
        await database.run(make_table)
        for number in range(200):
            await database.run(add(f"{number} " * 100))
        assert await database.run(run_quick_check) == []
    data = bytearray((tmp_path / "a.db").read_bytes())
    data[4096:4104] = b"\xff" * 8  # the header of the table's root page
    (tmp_path / "a.db").write_bytes(data)

    async with opened(tmp_path / "a.db") as database:
        assert await database.run(run_quick_check) != []
        with pytest.raises(CorruptionError, match="SQLITE_CORRUPT"):
            await database.run(notes)


async def test_a_missing_folder_is_a_storage_error(tmp_path: Path) -> None:
    with pytest.raises(StorageError, match=r"CANTOPEN.*: .*missing does not exist, or is not writable"):
        _ = await Database.open(tmp_path / "missing" / "a.db", WAL)


async def test_opening_a_folder_as_a_database_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(StorageError, match=r"is a folder; expected a file, such as .*/engram\.db"):
        _ = await Database.open(tmp_path, WAL)


async def test_reading_does_not_create_a_file(tmp_path: Path) -> None:
    with pytest.raises(StorageError, match="CANTOPEN"):
        _ = await Database.open(tmp_path / "a.db", [], read_only=True)

    assert not (tmp_path / "a.db").exists()


async def test_a_read_only_connection_sees_what_the_writer_commits_and_writes_nothing(tmp_path: Path) -> None:
    async with opened(tmp_path / "a.db") as writer:
        await writer.run(make_table)
        async with opened(tmp_path / "a.db", Pragma("query_only", 1), read_only=True) as reader:
            await writer.transact(add("new"))

            assert await reader.run(notes) == ["new"]
            with pytest.raises(StorageError, match="READONLY"):
                await reader.run(add("own"))


@pytest.mark.node
async def test_a_file_that_is_locked_exclusively_opens_for_nobody_else(tmp_path: Path) -> None:
    async with opened(tmp_path / "a.db", *EXCLUSIVE_WAL) as database:
        await database.run(make_table)
        for how in ("read", "write"):
            child = await asyncio.to_thread(
                subprocess.run,
                [sys.executable, "-c", OPEN_IT, str(tmp_path / "a.db"), how],
                capture_output=True,
                text=True,
                check=True,
            )

            assert "another engram uses this data folder" in child.stdout
        with pytest.raises(StorageError, match="another engram"):
            _ = await Database.open(tmp_path / "a.db", WAL)

    async with opened(tmp_path / "a.db") as database:
        assert await database.run(notes) == []


async def test_busy_lock_is_waited_for_and_its_timeout_leaves_the_connection_usable(tmp_path: Path) -> None:
    async with opened(tmp_path / "a.db") as database:
        await database.run(make_table)
        with second_connection(tmp_path / "a.db") as lock_holder:
            lock_holder.execute("BEGIN IMMEDIATE")
            with pytest.raises(StorageError, match="locked"):
                await database.transact(add("a"))

        await database.transact(add("b"))

        assert await database.run(notes) == ["b"]


async def test_emptying_the_write_ahead_log_leaves_no_old_page_in_it(tmp_path: Path) -> None:
    def replace_it(connection: Connection) -> None:
        connection.execute("UPDATE notes SET text = 'clean'")

    async with opened(tmp_path / "a.db") as database:
        await database.run(make_table)
        await database.run(add("secret"))
        await database.transact(replace_it)
        before = (tmp_path / "a.db-wal").read_bytes()

        assert await database.truncate_wal()

        assert b"secret" in before
        assert (tmp_path / "a.db-wal").stat().st_size == 0
        assert b"secret" not in (tmp_path / "a.db").read_bytes()


async def test_a_reader_in_the_way_of_emptying_the_log_is_reported(tmp_path: Path) -> None:
    async with opened(tmp_path / "a.db") as writer:
        await writer.run(make_table)
        with second_connection(tmp_path / "a.db") as reader:
            reader.execute("BEGIN")
            assert notes(reader) == []
            await writer.run(add("new"))

            assert not await writer.truncate_wal()

        assert await writer.truncate_wal()


async def test_file_format_is_written_and_read_back(tmp_path: Path) -> None:
    async with opened(tmp_path / "a.db") as database:
        assert await database.run(has_no_tables)
        assert await database.run(read_file_format) == FileFormat(0, 0)
        await database.transact(make_stamped_table)

    async with opened(tmp_path / "a.db") as database:
        assert not await database.run(has_no_tables)
        assert await database.run(read_file_format) == FileFormat(77, 3)


async def test_a_cancelled_caller_does_not_undo_its_transaction(tmp_path: Path) -> None:
    entered, go_on = threading.Event(), threading.Event()

    def slow(connection: Connection) -> None:
        connection.execute("INSERT INTO notes VALUES ('kept')")
        entered.set()
        go_on.wait(10)

    async with opened(tmp_path / "a.db") as database:
        await database.run(make_table)
        async with asyncio.TaskGroup() as group:
            task = group.create_task(database.transact(slow))
            await asyncio.to_thread(entered.wait, 10)
            task.cancel()
            go_on.set()

        assert await database.run(notes) == ["kept"]


@pytest.mark.parametrize("count", [0, 1, 2, 3, 31, 128, 129, 200])
async def test_many_rows_are_inserted_whole_and_in_order(tmp_path: Path, count: int) -> None:
    rows = [(number, f"row {number}") for number in range(count)]
    database = await Database.open(tmp_path / "d.db", ())

    def write(connection: Connection) -> list[tuple[int, int, str]]:
        connection.execute("CREATE TABLE t (number INTEGER, word TEXT)")
        insert_rows(connection, "INSERT INTO t VALUES (?,?)", rows)
        return connection.execute("SELECT rowid, number, word FROM t ORDER BY rowid").fetchall()

    stored = await database.transact(write)
    await database.close()

    assert stored == [(number + 1, number, word) for number, word in rows]


@pytest.mark.parametrize("count", [0, 1, 2, 3, 127, 128, 129, 300])
async def test_select_by_keys_returns_only_existing_rows(tmp_path: Path, count: int) -> None:
    def fill(connection: Connection) -> None:
        connection.execute("CREATE TABLE squares (number INTEGER PRIMARY KEY, square INTEGER NOT NULL)")
        insert_rows(
            connection, "INSERT INTO squares VALUES (?,?)", [(number, number**2) for number in range(0, 400, 2)]
        )

    def find(connection: Connection) -> list[tuple[int, int]]:
        statement = (
            "WITH wanted (number) AS (VALUES (?)) SELECT number, square FROM wanted CROSS JOIN squares USING (number)"
        )
        return select_by_keys(connection, statement, [(number,) for number in range(count)])

    async with opened(tmp_path / "a.db") as database:
        await database.transact(fill)

        assert sorted(await database.run(find)) == [(number, number**2) for number in range(0, count, 2)]


@pytest.mark.filterwarnings("ignore:(.*was deleted before being closed|unclosed database):ResourceWarning")
def test_event_loop_may_close_before_a_database_call_ends(tmp_path: Path) -> None:
    """An exception in the thread would fail this test, and would leave a traceback in the log of a stopping node."""
    may_go, before = threading.Event(), set(threading.enumerate())

    async def leave() -> Database:
        database = await Database.open(tmp_path / "a.db", WAL)
        calling = asyncio.get_running_loop().create_task(database.run(lambda _: may_go.wait()))
        await asyncio.sleep(0)
        calling.cancel()
        return database

    database = asyncio.run(leave())
    [thread] = set(threading.enumerate()) - before
    may_go.set()
    thread.join(20)

    assert not thread.is_alive()
    assert database.path.exists()
    del database
    gc.collect()  # here, where its warnings are expected


@pytest.mark.linux("it counts the bytes that the process reads")
async def test_a_released_cache_frees_its_pages_and_loses_nothing(tmp_path: Path) -> None:
    def count_read_bytes() -> int:
        return psutil.Process().io_counters().read_chars

    async def scan() -> int:
        before = count_read_bytes()
        assert await database.run(lambda db: db.execute("SELECT length(hex(value)) FROM t").fetchall()) == [
            (2_000_000,)
        ]
        return count_read_bytes() - before

    database = await Database.open(tmp_path / "db", WAL)
    try:
        await database.run(lambda db: db.execute("CREATE TABLE t AS SELECT randomblob(1000000) AS value").close())
        warm_bytes = await scan()
        await database.release_cache()

        assert warm_bytes < 500_000 < await scan()
    finally:
        await database.close()
