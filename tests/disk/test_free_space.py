"""A disk that fills up: nothing new is taken, all else goes on, and what was set aside is enough to start again."""

import asyncio
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from shutil import which
from threading import Event

import pytest

from engram.api.handlers.readiness import disk_room
from engram.disk.free_space import LOOK_S, MEBIBYTE, SPARE, FreeSpaceGuard, make_room, usual_reserve_bytes
from engram.errors import DiskFullError, NoRoomError
from engram.events import FactUnpinned
from engram.projections.primary.store import PrimaryStore
from engram.recorder import Recorder
from tests.node.test_server import request
from tests.projections.histories import entries_of, said
from tests.server_process import ServerProcess
from tests.test_recorder import ACCEPTED, EVENT, Applies, OneNodeLog, StoppedClock

pytestmark = pytest.mark.thorough

RESERVE_BYTES = 16 * MEBIBYTE


class Disk:
    """Says how much room there is."""

    def __init__(self, free_bytes: int) -> None:
        self.free_bytes = free_bytes

    def __call__(self, folder: Path) -> int:
        return self.free_bytes


def room_of(folder: Path, disk: Disk) -> FreeSpaceGuard:
    return FreeSpaceGuard({"log": folder}, RESERVE_BYTES, free_bytes=disk)


async def test_below_the_reserve_nothing_new_is_taken_and_the_reason_names_folder_room_and_reserve(
    tmp_path: Path,
) -> None:
    disk = Disk(RESERVE_BYTES)
    room = room_of(tmp_path, disk)
    await room.look()
    room.check()
    disk.free_bytes -= 1
    await room.look()

    with pytest.raises(DiskFullError, match=rf"{tmp_path} has 15 MiB free, and 16 MiB .*ENGRAM_DISK_RESERVE_MB"):
        room.check()
    assert not disk_room(room).ready
    disk.free_bytes += 1
    await room.look()
    room.check()
    assert disk_room(room).detail == "free: log 16 MiB"


def test_a_small_disk_keeps_a_twentieth_of_itself_free(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("engram.disk.files.total_bytes", lambda _: 1000 * MEBIBYTE)
    small = usual_reserve_bytes(tmp_path)
    monkeypatch.setattr("engram.disk.files.total_bytes", lambda _: 1000_000 * MEBIBYTE)

    assert (small, usual_reserve_bytes(tmp_path)) == (50 * MEBIBYTE, 256 * MEBIBYTE)


async def test_a_leader_makes_way_before_it_refuses_anything(tmp_path: Path) -> None:
    disk, refused = Disk(RESERVE_BYTES), []
    room = room_of(tmp_path, disk)
    await room.look()
    disk.free_bytes = 0

    async def make_way() -> None:
        refused.append(room.refusal)

    await room.look(make_way)
    await room.look(make_way)

    assert refused == [None]
    assert room.refusal is not None


async def test_what_was_written_since_it_was_looked_counts_as_taken(tmp_path: Path) -> None:
    """A disk is looked at each second, and a client may fill the whole reserve meanwhile."""
    disk = Disk(2 * RESERVE_BYTES)
    room = room_of(tmp_path, disk)
    await room.look()
    for _ in range(3):
        room.check(MEBIBYTE)

    with pytest.raises(DiskFullError, match="has 12 MiB free"):
        room.check(MEBIBYTE)
    room.check(MEBIBYTE // 8)
    await room.look()
    room.check(MEBIBYTE)


async def test_deletions_are_recorded_on_a_disk_without_room_for_anything_else() -> None:
    def refuse(_: int) -> None:
        raise DiskFullError("full")

    log = OneNodeLog()
    recorder = Recorder(log, Applies([ACCEPTED]), StoppedClock(1), last_at_ms=lambda: 0, timeout_s=1, check_room=refuse)

    with pytest.raises(DiskFullError):
        await recorder.record([EVENT])
    assert isinstance((await recorder.record_in_order([[EVENT]])).error, DiskFullError)
    await recorder.record([FactUnpinned(session_id="s1", at_ms=1, fact_id="f1")])
    assert len(log.entries) == 1


async def test_room_is_set_aside_while_there_is_plenty_and_given_up_when_there_is_none(tmp_path: Path) -> None:
    disk = Disk(2 * RESERVE_BYTES)
    room = room_of(tmp_path, disk)
    await room.look()
    spare = tmp_path / SPARE
    assert spare.stat().st_blocks * 512 >= RESERVE_BYTES // 4

    disk.free_bytes = 0
    await room.look()

    assert not spare.exists()


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A file system of 48 MB."""
    folder = tmp_path / "disk"
    folder.mkdir()
    mount = which("mount")
    if (
        mount is None
        or subprocess.run([mount, "-t", "tmpfs", "-o", "size=48m", "tmpfs", folder], check=False).returncode
    ):
        pytest.skip("NOT CHECKED: no file system may be mounted here")
    yield folder
    subprocess.run(["umount", "--lazy", folder], check=True)


def fill(folder: Path) -> None:
    with suppress(OSError), (folder / "filler").open("ab", buffering=0) as file:
        while file.write(bytes(4096)):
            pass


async def test_read_models_wait_for_room_and_answer_meanwhile(small_disk: Path) -> None:
    store = await PrimaryStore.open(small_disk / "projections.db", boot_id="b", room=room_of(small_disk, Disk(0)))
    entries = entries_of([said("m1"), *(said(f"m{number}", "x" * 100_000) for number in range(2, 9))])
    await store.apply(entries[:1])
    fill(small_disk)

    async with asyncio.TaskGroup() as group:
        applying = group.create_task(store.apply(entries[1:]))
        await asyncio.wait([applying], timeout=0.2)

        assert (await store.counts()).messages == 1
        assert not applying.done()
        (small_disk / "filler").unlink()
    assert (await store.counts()).messages == 8
    await store.close()


async def test_without_waiting_a_full_disk_is_an_error(small_disk: Path) -> None:
    store = await PrimaryStore.open(small_disk / "projections.db", boot_id="b")
    fill(small_disk)

    with pytest.raises(NoRoomError, match="disk is full"):
        await store.apply(entries_of([said(f"m{number}", "x" * 100_000) for number in range(1, 9)]))
    (small_disk / "filler").unlink()
    with suppress(NoRoomError):
        await store.close()


def test_a_node_starts_on_a_full_disk_and_answers_and_deletes(tmp_path: Path, small_disk: Path, free_port: int) -> None:
    folders = {"ENGRAM_DATA_DIR": str(small_disk / "data"), "ENGRAM_DISK_RESERVE_MB": "8"}
    message = {"role": "user", "content": "hello", "id": "m1"}
    with ServerProcess(tmp_path, free_port, folders) as server:
        messages = f"{server.url}/sessions/s/messages"
        assert request(messages, "POST", message) == ""
        server.stop()
        fill(small_disk)

        server.start()

        assert '"content":"hello"' in request(messages)
        assert request(messages, "POST", message).startswith("507")
        assert request(f"{messages}/m1", "DELETE") == ""


def test_what_can_be_made_again_goes_only_when_the_disk_is_full(small_disk: Path) -> None:
    (small_disk / SPARE).write_bytes(bytes(100))
    (small_disk / "lancedb").mkdir()
    (small_disk / "lancedb" / "rows").write_bytes(bytes(2 * MEBIBYTE))
    make_room(small_disk, small_disk / "lancedb")
    assert {path.name for path in small_disk.iterdir()} == {SPARE, "lancedb"}
    fill(small_disk)

    make_room(small_disk, small_disk / "lancedb")

    assert [path.name for path in small_disk.iterdir()] == ["filler"]


@pytest.mark.timeout(180)  # a disk is filled through the node
@pytest.mark.parametrize("has_others", [False, True])
@pytest.mark.parametrize("doomed", ["sessions/large", "sessions/large/messages"])
def test_the_largest_session_is_deleted_on_a_full_disk_and_the_node_lives_on(
    tmp_path: Path, small_disk: Path, free_port: int, doomed: str, *, has_others: bool
) -> None:
    """`has_others`: another program takes the last byte, and again what the node gave up for it."""
    folders = {"ENGRAM_DATA_DIR": str(small_disk / "data"), "ENGRAM_DISK_RESERVE_MB": "4", "ENGRAM_FRONTS": "0"}
    with ServerProcess(tmp_path, free_port, folders) as server:
        messages = f"{server.url}/sessions/large/messages"
        answer = ""
        for number in range(100):
            said = {"role": "tool", "content": f"{number} boats in the harbour " * 15_000}
            answer = answer or request(messages, "POST", said)

        assert answer.startswith("507"), server.log
        if has_others:
            fill(small_disk)
            _ = Event().wait(2 * LOOK_S)
            fill(small_disk)
        answer = request(f"{server.url}/{doomed}", "DELETE")
        assert answer == "" or answer.startswith("504"), server.log  # on a busy machine it is done after the answer
        for _ in range(100):
            if "boats" not in request(messages) + read_all(small_disk / "data"):
                break
            _ = Event().wait(0.2)
        else:
            pytest.fail(server.log)
        server.stop()


def read_all(folder: Path) -> str:
    """Return what the files of the log and of the read models hold."""
    paths = [*folder.glob("raft/engram.db*"), *folder.glob("projections.db*")]
    return "".join(path.read_bytes().decode("latin-1") for path in paths)
