"""The end of a log in real files, as a killed process leaves them: it starts with everything, or says what is lost."""

import asyncio
import shutil
import struct
import subprocess
import sys
from pathlib import Path

import google_crc32c
import pytest

from engram.disk.database import get_wal_path
from engram.errors import CorruptionError, LostEntriesError
from engram.log.consensus.types import HardState
from engram.log.disk.flush_marker import MARKER_BYTES, get_marker_path
from engram.log.disk.sqlite import SqliteLog
from engram.log.disk.write_plan import AppendRequest
from tests.log.logs import committed, entry, opened, retained, run, written

OPEN = "import asyncio, sys; from pathlib import Path; from engram.log.disk.sqlite import SqliteLog"


@pytest.fixture
async def killed(tmp_path: Path) -> Path:
    """A log of which five entries were acknowledged before its process was killed, and the mark was not closed."""
    (tmp_path / "running").mkdir()
    async with opened(tmp_path / "running" / "raft.db") as log:
        for index in range(1, 6):
            await log.append(committed([entry(index, data=b"payload-%d" % index)]))
        shutil.copytree(tmp_path / "running", tmp_path / "killed")
    return tmp_path / "killed" / "raft.db"


def flip(path: Path, pattern: bytes) -> None:
    data = bytearray(path.read_bytes())
    data[data.index(pattern)] ^= 1  # where it was first written
    path.write_bytes(data)


def opened_elsewhere(path: Path) -> str:
    """Return what another process says that opens it."""
    code = f"{OPEN}; asyncio.run(SqliteLog.open(Path(sys.argv[1])))"
    return subprocess.run([sys.executable, "-c", code, path], capture_output=True, text=True, check=False).stderr


async def test_a_killed_log_starts_with_everything(killed: Path) -> None:
    async with opened(killed) as log:
        assert [one.data for one in await retained(log)] == [b"payload-%d" % index for index in range(1, 6)]


@pytest.mark.parametrize("index", range(1, 6))
@pytest.mark.parametrize("read_only", [False, True])
async def test_a_flipped_bit_is_named_and_nothing_is_changed(killed: Path, index: int, *, read_only: bool) -> None:
    flip(get_wal_path(killed), b"payload-%d" % index)
    before = {path.name: path.read_bytes() for path in (killed, get_wal_path(killed), get_marker_path(killed))}

    with pytest.raises(CorruptionError, match=rf"raft\.db-wal: frame .* log entry {index}: cannot be read"):
        await SqliteLog.open(killed, read_only=read_only)

    assert {path.name: path.read_bytes() for path in (killed, get_wal_path(killed), get_marker_path(killed))} == before


@pytest.mark.node
async def test_log_is_reported_as_locked_while_another_process_writes(tmp_path: Path) -> None:
    """Not that it is damaged: what is read of a file that is being written may be in no order."""
    path = tmp_path / "raft.db"
    async with opened(path) as log:
        for index in range(1, 4):
            await log.append(committed([entry(index, data=b"payload-%d" % index)]))
        flip(get_wal_path(path), b"payload-2")
        output = await asyncio.to_thread(opened_elsewhere, path)

    assert "FolderLockedError" in output
    assert "is locked: another engram uses this data folder" in output


def read_files(path: Path) -> dict[str, bytes]:
    return {each.name: data for each in path.parent.iterdir() if (data := each.read_bytes())}


async def test_an_older_copy_of_a_cleanly_stopped_log_is_refused(tmp_path: Path) -> None:
    path, other = tmp_path / "raft.db", tmp_path / "other.db"
    await written(path, run(1, 9))
    await written(other, run(1, 3))
    other.replace(path)

    with pytest.raises(LostEntriesError, match=r"ends at entry 3, but raft\.db-mark says that it reached entry 9"):
        await SqliteLog.open(path)


@pytest.mark.parametrize("name", ["raft.db", "raft.db-wal"])
@pytest.mark.parametrize("is_emptied", [False, True])
async def test_a_missing_or_empty_file_is_refused_and_nothing_is_changed(
    killed: Path, name: str, *, is_emptied: bool
) -> None:
    lost = killed.with_name(name)
    data = lost.read_bytes()
    lost.write_bytes(b"") if is_emptied else lost.unlink()
    before = read_files(killed)

    for _ in range(2):
        with pytest.raises(LostEntriesError, match=rf"{name} is missing or empty"):
            await SqliteLog.open(killed)

    assert read_files(killed) == before
    lost.write_bytes(data)
    async with opened(killed) as log:
        assert log.last_index() == 5


async def test_an_older_write_ahead_log_does_not_overwrite_the_log(killed: Path) -> None:
    older = get_wal_path(killed).read_bytes()
    async with opened(killed) as log:
        await log.append(committed([entry(6)]))
    get_wal_path(killed).write_bytes(older)

    with pytest.raises(LostEntriesError, match=r"ends at entry 5.* reached entry 6: it or raft\.db-wal is older"):
        await SqliteLog.open(killed)

    get_wal_path(killed).unlink()
    async with opened(killed) as log:
        assert log.last_index() == 6


async def test_a_lost_vote_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "raft.db"
    await written(path, run(1, 3))
    older = path.read_bytes()
    async with opened(path) as log:
        await log.append([AppendRequest(hard_state=HardState(term=7, vote=2))])
    path.write_bytes(older)

    with pytest.raises(LostEntriesError, match="it reached term 7"):
        await SqliteLog.open(path)


async def test_the_marker_of_version_1_still_shows_a_loss(tmp_path: Path) -> None:
    path = tmp_path / "raft.db"
    await written(path, run(1, 3))
    body = struct.pack(">4sHxxIIIIIQ", b"engM", 1, 1, 2, 3, 4, 5, 9)
    get_marker_path(path).write_bytes(body + google_crc32c.value(body).to_bytes(4))

    with pytest.raises(LostEntriesError, match="it reached entry 9"):
        await SqliteLog.open(path)


async def test_a_log_without_a_mark_is_opened_and_gets_one(killed: Path, caplog: pytest.LogCaptureFixture) -> None:
    """As one of an earlier version."""
    get_marker_path(killed).unlink()

    async with opened(killed) as log:
        assert log.last_index() == 5
    assert get_marker_path(killed).stat().st_size == MARKER_BYTES
    assert "raft.db-mark is missing" in caplog.text


async def test_flipped_bit_that_breaks_utf8_is_corruption(tmp_path: Path) -> None:
    """Python's driver says it in its own words, without a code of SQLite's."""
    path = tmp_path / "raft.db"
    await written(path, run(1, 3))
    data = path.read_bytes()
    path.write_bytes(data.replace(b'{"voters"', b'{"voter\xf3'))

    with pytest.raises(CorruptionError, match="Could not decode to UTF-8"):
        await SqliteLog.open(path)


@pytest.mark.slow
async def test_flush_marker_follows_large_transactions_to_their_end(tmp_path: Path) -> None:
    """A commit of many frames, and a write-ahead log that begins anew."""
    path, copy = tmp_path / "raft.db", tmp_path / "copy.db"
    async with opened(path) as log:
        for index in range(1, 2500, 500):
            await log.append(committed([entry(n, data=bytes(3000)) for n in range(index, index + 500)]))
        await log.append(committed([entry(2501, data=b"the last")]))
        for one, name in (
            (path, copy),
            (get_wal_path(path), get_wal_path(copy)),
            (get_marker_path(path), get_marker_path(copy)),
        ):
            shutil.copy(one, name)
    flip(get_wal_path(copy), b"the last")

    with pytest.raises(CorruptionError, match=r"log entry 2501: cannot be read.* there were 2501"):
        await SqliteLog.open(copy)
