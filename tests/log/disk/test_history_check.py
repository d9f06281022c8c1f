"""A large log is opened without reading its history; damage there is still found, and never served."""

import asyncio
import sqlite3
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing
from pathlib import Path

import pytest

from engram.errors import CorruptionError
from engram.log.consensus.types import ConfState
from engram.log.disk import rows
from engram.log.disk.pragmas import PAGE_BYTES
from engram.log.disk.sqlite import SqliteLog
from tests.log.logs import committed, entry, opened, retained, run, tamper, written

BASE, LAST = 900, 1000
DAMAGES = [
    pytest.param("UPDATE entries SET data = x'00' WHERE idx = ?", "fails its checksum", id="changed"),
    pytest.param("DELETE FROM entries WHERE idx = ?", "is missing", id="missing"),
]


@pytest.fixture
async def path(tmp_path: Path) -> Path:
    async with opened(tmp_path / "raft.db") as log:
        await log.append(committed(run(1, LAST)))
        await log.move_base(BASE, ConfState(voters=(1,)), {})
    return tmp_path / "raft.db"


@asynccontextmanager
async def opened_as_large(path: Path) -> AsyncIterator[SqliteLog]:
    log = await SqliteLog.open(path, full_check_bytes_max=0)
    try:
        yield log
    finally:
        await log.close()


@pytest.mark.parametrize("index", [2, 256, 257, BASE])
@pytest.mark.parametrize(("statement", "problem"), DAMAGES)
async def test_damaged_history_is_never_read_and_is_found_later(path, statement, problem, index) -> None:
    tamper(path, statement, [index])

    async with opened_as_large(path) as log:
        assert await log.read(index, LAST) == run(index + 1, LAST)
        for after, up_to in ((0, LAST), (index - 1, index)):
            with pytest.raises(CorruptionError, match=f"log entry {index}: {problem}"):
                await log.read(after, up_to)
        with pytest.raises(CorruptionError, match=rf"raft\.db: log entry {index}: {problem}"):
            await log.check_history()


@pytest.mark.parametrize("index", [BASE + 1, LAST - 1])
@pytest.mark.parametrize(("statement", "problem"), DAMAGES)
async def test_large_log_with_damage_above_the_base_is_not_opened(path, statement, problem, index) -> None:
    tamper(path, statement, [index])

    with pytest.raises(CorruptionError, match=f"log entry {index}: {problem}"):
        await SqliteLog.open(path, full_check_bytes_max=0)


@pytest.mark.parametrize(("statement", "problem"), DAMAGES)
async def test_small_log_with_damaged_history_is_not_opened(path, statement, problem) -> None:
    tamper(path, statement, [500])

    with pytest.raises(CorruptionError, match=f"log entry 500: {problem}"):
        await SqliteLog.open(path)


@pytest.mark.parametrize("first", [1, 300, BASE + 1])
async def test_history_may_begin_anywhere_and_appends_go_on_during_its_check(path, first) -> None:
    tamper(path, "DELETE FROM entries WHERE idx < ?", [first])

    async with opened_as_large(path) as log:
        await asyncio.gather(log.check_history(), log.append(committed(run(LAST + 1, LAST + 5))))

        assert await retained(log) == run(first, LAST + 5)


@pytest.mark.slow
def test_deciding_against_a_rebuild_does_not_read_all_entries(tmp_path: Path) -> None:
    count = 20_000
    asyncio.run(written(tmp_path / "raft.db", [entry(index, data=bytes(900)) for index in range(1, count + 1)]))
    steps: list[None] = []

    with closing(sqlite3.connect(tmp_path / "raft.db")) as connection:
        connection.set_progress_handler(lambda: steps.append(None), 1)
        assert rows.estimate_rebuild_bytes(connection) == 0

    assert 0 < len(steps) < count / 4


@pytest.mark.parametrize("page_bytes", [4096, PAGE_BYTES])
def test_log_keeps_the_page_size_that_it_was_made_with(tmp_path: Path, page_bytes: int) -> None:
    path = tmp_path / "raft.db"
    if page_bytes != PAGE_BYTES:
        with closing(sqlite3.connect(path)) as connection:
            connection.executescript(f"PRAGMA page_size = {page_bytes}; PRAGMA journal_mode = wal")

    asyncio.run(written(path, run(1, 3)))

    with closing(sqlite3.connect(path)) as connection:
        assert connection.execute("PRAGMA page_size").fetchone() == (page_bytes,)
        assert connection.execute("SELECT count(*) FROM entries").fetchone() == (3,)
