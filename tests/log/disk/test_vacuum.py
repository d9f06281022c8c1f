"""After a truncation, an erasure rewrites the whole log. A large one goes through a copy on the disk, which outlives no erasure."""

import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from engram.disk import files, vacuum
from engram.log.consensus.types import HardState
from engram.log.disk.write_plan import AppendRequest
from tests.log.logs import bytes_on_disk, entry, opened, retained
from tests.server_process import PROJECT

ERASE = """
import asyncio, os, re, sys
from pathlib import Path
from engram.disk import vacuum
from engram.log.disk.sqlite import SqliteLog

def read_peak_kib():
    return int(re.search(r"VmHWM:\\s+(\\d+)", Path("/proc/self/status").read_text())[1])

async def erase():
    log = await SqliteLog.open(Path(sys.argv[1]), cache_bytes_max=0)
    if sys.argv[2] == "crash":
        vacuum.IN_MEMORY_BYTES_MAX = 0
        vacuum.disk.remove = lambda _: os._exit(0)
    before_kib = read_peak_kib()
    await log.rewrite({1: b""})
    print(read_peak_kib() - before_kib)
    await log.close()

asyncio.run(erase())
"""

needs_linux = pytest.mark.skipif(sys.platform != "linux", reason="reads a process's peak of memory from /proc")


async def write_truncated_log(path: Path, count: int, size_bytes: int) -> None:
    async with opened(path) as log:
        entries = [entry(index, 1, (b"<secret %d>" % index).ljust(size_bytes)) for index in range(1, count + 1)]
        await log.append([AppendRequest(entries=entries, hard_state=HardState(term=1, commit=count - 1))])
        await log.append([AppendRequest(entries=[entry(count, 2)], hard_state=HardState(term=2, commit=count))])
        await log.move_base(count, log.state.base_members, {})


def erase_in_process(path: Path, mode: str) -> str:
    return subprocess.check_output([sys.executable, "-c", ERASE, str(path), mode], cwd=PROJECT, text=True)


@needs_linux
@pytest.mark.slow
async def test_a_large_log_is_not_held_in_memory(tmp_path: Path) -> None:
    await write_truncated_log(tmp_path / "raft.db", 120, 1024 * 1024)

    added_kib = int(erase_in_process(tmp_path / "raft.db", "whole"))

    assert added_kib * 1024 < vacuum.IN_MEMORY_BYTES_MAX
    async with opened(tmp_path / "raft.db") as log:
        assert (await log.verify(), log.state.last_index, log.state.rebuild_due) == ([], 120, False)


@needs_linux
@pytest.mark.slow
async def test_the_copy_that_a_crash_leaves_goes_with_the_next_erasure(tmp_path: Path) -> None:
    await write_truncated_log(tmp_path / "raft.db", 5, 100)
    erase_in_process(tmp_path / "raft.db", "crash")
    assert b"<secret 2>" in (tmp_path / f"raft.db{vacuum.COPY_SUFFIX}").read_bytes()

    async with opened(tmp_path / "raft.db") as log:
        await log.rewrite({2: b""})

    assert [index for index in range(1, 6) if b"<secret %d>" % index in bytes_on_disk(tmp_path)] == [3, 4]


@pytest.mark.parametrize("free_bytes", [0, 10**12])
async def test_a_log_with_smaller_pages_is_rewritten_with_and_without_room_for_a_copy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, free_bytes: int
) -> None:
    with closing(sqlite3.connect(tmp_path / "raft.db")) as connection:
        connection.executescript("PRAGMA page_size = 4096; PRAGMA journal_mode = wal;")
    await write_truncated_log(tmp_path / "raft.db", 5, 100)
    removed: list[Path] = []
    monkeypatch.setattr(vacuum, "IN_MEMORY_BYTES_MAX", 0)
    monkeypatch.setattr(files, "free_bytes", lambda _: free_bytes)
    monkeypatch.setattr(files, "remove", lambda path: (removed.append(path), path.unlink()))

    async with opened(tmp_path / "raft.db") as log:
        await log.rewrite({1: b""})

    assert len(removed) == (1 if free_bytes else 0)
    async with opened(tmp_path / "raft.db") as log:
        assert [len(each.data) for each in await retained(log)][:4] == [0, 100, 100, 100]
        assert not log.state.rebuild_due
