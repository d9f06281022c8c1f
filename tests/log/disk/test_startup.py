import asyncio
import shutil
import sqlite3
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import pytest

from engram.disk import files
from engram.disk.database import Connection, get_wal_path, read_file_format
from engram.errors import ConfigError, CorruptionError
from engram.log.consensus.types import ConfState, HardState
from engram.log.disk import rows, startup
from engram.log.disk.rows import LogState
from engram.log.disk.sqlite import SqliteLog
from tests.log.logs import (
    committed,
    entry,
    file_bytes,
    opened,
    retained,
    run,
    tamper,
    written,
    written_in_the_old_format,
)

OLD_STATE = LogState(
    store_id="old",
    node_id=1,
    term=3,
    vote=1,
    commit=8,
    last_index=9,
    base_index=6,
    base_term=1,
    base_members=ConfState(voters=(1,)),
    scrub_due=True,
)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "raft.db"


def format_version(path: Path) -> int:
    with closing(sqlite3.connect(path)) as connection:
        return read_file_format(connection).version


async def epochs(path: Path, openings: int) -> Sequence[int]:
    boot_epochs: list[int] = []
    for _ in range(openings):
        async with opened(path) as log:
            boot_epochs.append(log.state.boot_epoch)
    return boot_epochs


async def test_each_opening_has_an_epoch_of_its_own(path: Path) -> None:
    assert await epochs(path, 3) == [1, 2, 3]


async def test_read_only_opening_does_not_start_an_epoch(path: Path) -> None:
    await epochs(path, 1)
    async with opened(path, read_only=True) as log:
        assert log.state.boot_epoch == 1

    assert await epochs(path, 1) == [2]


async def test_a_log_that_is_refused_has_no_new_epoch(path: Path) -> None:
    await written(path, run(1, 3))
    tamper(path, "UPDATE entries SET term = 0 WHERE idx = 2")
    with pytest.raises(CorruptionError):
        await SqliteLog.open(path)
    with pytest.raises(ConfigError):
        await SqliteLog.open(path, node_id=2)

    async with opened(path, read_only=True) as log:
        assert log.state.boot_epoch == 1


async def test_wal_is_kept_if_sqlite_recovers_fewer_frames_than_it_has(
    path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    killed = tmp_path / "killed.db"
    async with opened(path) as log:
        await log.append(committed(run(1, 3)))
        for name, copy in ((path, killed), (get_wal_path(path), get_wal_path(killed))):
            shutil.copyfile(name, copy)
    with monkeypatch.context() as patch:
        patch.setattr(startup, "count_recovered_frames", lambda _: 0)
        with pytest.raises(CorruptionError, match=r"SQLite read 0 frames of .*killed\.db-wal, which has [1-9]"):
            await SqliteLog.open(killed)

    async with opened(killed) as log:
        assert await retained(log) == run(1, 3)


@pytest.mark.parametrize(
    ("members", "expected"),
    [(None, ConfState(voters=(7,))), (ConfState(), ConfState()), (ConfState(voters=(1, 7)), ConfState(voters=(1, 7)))],
)
async def test_a_new_log_is_its_own_cluster_unless_it_is_told_otherwise(
    path: Path, members: ConfState | None, expected: ConfState
) -> None:
    for reopen_members in (members, ConfState(voters=(9,))):  # what is on disk counts
        log = await SqliteLog.open(path, node_id=7, members=reopen_members)
        assert log.initial_state() == (HardState(), expected)
        assert log.state.cluster_id == ""
        await log.close()


async def test_a_log_of_the_old_format_is_brought_up_to_date_and_loses_nothing(path: Path) -> None:
    await asyncio.to_thread(written_in_the_old_format, path, run(2, 9), OLD_STATE)

    for epoch in (1, 2):
        async with opened(path) as log:
            state = log.state
            assert (state.store_id, state.cluster_id, state.boot_epoch, state.base_book) == ("old", "", epoch, {})
            assert log.initial_state() == (HardState(term=3, vote=1, commit=8), ConfState(voters=(1,)))
            assert (log.first_index(), log.last_index(), state.scrub_due) == (7, 9, True)
            assert await retained(log) == run(2, 9)
    async with opened(path, read_only=True) as log:
        assert await log.verify() == []
    async with opened(path) as log:
        await log.append(committed(run(10, 12, term=3)))
        await log.stage_snapshot_entries(run(13, 14, term=3))


async def test_old_format_log_can_be_read_without_migration(path: Path) -> None:
    await asyncio.to_thread(written_in_the_old_format, path, run(1, 9), OLD_STATE)
    before = await asyncio.to_thread(file_bytes, path)

    async with opened(path, read_only=True) as log:
        assert log.state == OLD_STATE
        assert await log.verify() == []
        assert await retained(log) == run(1, 9)

    assert await asyncio.to_thread(file_bytes, path) == before


@pytest.mark.parametrize(
    ("statement", "message"),
    [
        ("UPDATE state SET term = 4", "state row fails its checksum"),
        ("DELETE FROM entries WHERE idx = 8", "log entry 8: is missing"),
    ],
)
async def test_damage_in_the_old_format_is_not_carried_over(path: Path, statement: str, message: str) -> None:
    await asyncio.to_thread(written_in_the_old_format, path, run(1, 9), OLD_STATE)
    tamper(path, statement)

    with pytest.raises(CorruptionError, match=message):
        await SqliteLog.open(path)

    assert await asyncio.to_thread(format_version, path) == 1
    async with opened(path, read_only=True) as log:
        assert [message in str(problem) for problem in await log.verify()] == [True]


async def test_a_crash_while_a_log_is_brought_up_to_date_is_harmless(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    await asyncio.to_thread(written_in_the_old_format, path, run(1, 9), OLD_STATE)

    def crash(connection: Connection, file_format: object) -> None:
        raise RuntimeError("a crash")

    with monkeypatch.context() as patch:
        patch.setattr(rows, "write_file_format", crash)  # the last step
        with pytest.raises(RuntimeError, match="a crash"):
            await SqliteLog.open(path)

    async with opened(path, read_only=True) as log:
        assert log.state == OLD_STATE
    async with opened(path) as log:
        assert await retained(log) == run(1, 9)


async def written_and_erased(path: Path, entries: int) -> None:
    """Make a log of which nothing is left but many small payloads that were longer once."""
    async with opened(path) as log:
        for first in range(1, entries, 1000):
            await log.append(committed([entry(index, data=b"x" * 1000) for index in range(first, first + 1000)]))
        await log.rewrite(dict.fromkeys(range(1, log.last_index() + 1), b"gone"))


@pytest.mark.slow
async def test_startup_reclaims_the_space_of_erased_entries(path: Path) -> None:
    await written_and_erased(path, 6000)
    before_bytes = await asyncio.to_thread(files.file_size_bytes, path)

    async with opened(path) as log:
        assert await asyncio.to_thread(files.file_size_bytes, path) < before_bytes / 10
        assert {one.data for one in await retained(log)} == {b"gone"}
        await log.append(committed(run(6001, 6002)))
    async with opened(path, read_only=True) as log:
        assert log.state.last_index == 6002
        assert await log.verify() == []


@pytest.mark.slow
async def test_log_without_much_free_space_is_not_rebuilt(path: Path) -> None:
    await written(path, [entry(index, data=b"x" * 2000) for index in range(1, 3001)])
    before_bytes = await asyncio.to_thread(files.file_size_bytes, path)

    async with opened(path):
        assert await asyncio.to_thread(files.file_size_bytes, path) == before_bytes


@pytest.mark.slow
async def test_a_start_on_a_full_disk_leaves_the_log_as_it_is(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    await written_and_erased(path, 6000)
    before_bytes = await asyncio.to_thread(files.file_size_bytes, path)
    monkeypatch.setattr(files, "free_bytes", lambda _: 100_000)

    async with opened(path) as log:
        assert await asyncio.to_thread(files.file_size_bytes, path) == before_bytes
        assert log.last_index() == 6000
