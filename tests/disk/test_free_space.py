"""A disk that fills up: new data is rejected, everything else keeps working, and the reserve is enough for a restart."""

import asyncio
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from shutil import disk_usage, which
from threading import Event

import pytest

from engram.api.handlers.readiness import disk_status
from engram.disk.files import allocate
from engram.disk.free_space import (
    CHECK_INTERVAL_S,
    FULL_DISK_RETRY_S,
    MEBIBYTE,
    SPARE_FILE_NAME,
    FreeSpaceGuard,
    default_reserve_bytes,
    free_disk_space,
)
from engram.errors import DiskFullError, NoRoomError
from engram.events import FactUnpinned
from engram.log.disk.write_plan import AppendRequest
from engram.projections.deletion_fence import DeletionFence
from engram.projections.primary.store import PrimaryStore
from engram.writes.recorder import Recorder
from tests.deadlines import DEADLINE_S, wait_until
from tests.disk.held_guard import HeldGuard
from tests.log.logs import committed, entry, opened, read_outside
from tests.node.test_server import request
from tests.projections.histories import appended, apply, deferring_store, session_deleted, to_entries
from tests.server_process import ServerProcess
from tests.writes.test_recorder import ACCEPTED, EVENT, FixedVerdicts, OneNodeLog, StoppedClock

pytestmark = pytest.mark.drill

RESERVE_BYTES = 16 * MEBIBYTE


class Disk:
    """A fake disk that reports a settable amount of free space."""

    def __init__(self, free_bytes: int) -> None:
        self.free_bytes = free_bytes

    def __call__(self, folder: Path) -> int:
        return self.free_bytes


def make_guard(folder: Path, disk: Disk) -> FreeSpaceGuard:
    return FreeSpaceGuard({"log": folder}, RESERVE_BYTES, free_bytes=disk)


async def test_writes_are_refused_below_the_reserve_and_the_reason_names_folder_free_space_and_reserve(
    tmp_path: Path,
) -> None:
    disk = Disk(RESERVE_BYTES)
    guard = make_guard(tmp_path, disk)
    await guard.refresh()
    guard.check_write()
    disk.free_bytes -= 1
    await guard.refresh()

    with pytest.raises(DiskFullError, match=rf"{tmp_path} has 15 MiB free, and 16 MiB .*ENGRAM_DISK_RESERVE_MB"):
        guard.check_write()
    assert not disk_status(guard).ready
    disk.free_bytes += 1
    await guard.refresh()
    guard.check_write()
    assert disk_status(guard).detail == "free: log 16 MiB"


def test_a_small_disk_keeps_a_twentieth_of_itself_free(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("engram.disk.files.total_bytes", lambda _: 1000 * MEBIBYTE)
    small = default_reserve_bytes(tmp_path)
    monkeypatch.setattr("engram.disk.files.total_bytes", lambda _: 1000_000 * MEBIBYTE)

    assert (small, default_reserve_bytes(tmp_path)) == (50 * MEBIBYTE, 256 * MEBIBYTE)


async def test_leader_transfers_leadership_before_it_refuses_writes(tmp_path: Path) -> None:
    disk, refused = Disk(RESERVE_BYTES), []
    guard = make_guard(tmp_path, disk)
    await guard.refresh()
    disk.free_bytes = 0

    async def make_way() -> None:
        refused.append(guard.refusal_reason)

    await guard.refresh(make_way)
    await guard.refresh(make_way)

    assert refused == [None]
    assert guard.refusal_reason is not None


async def test_bytes_written_since_the_last_check_count_as_used(tmp_path: Path) -> None:
    """Free space is checked once a second, and a client can fill the whole reserve between two checks."""
    disk = Disk(2 * RESERVE_BYTES)
    guard = make_guard(tmp_path, disk)
    await guard.refresh()
    for _ in range(3):
        guard.check_write(MEBIBYTE)

    with pytest.raises(DiskFullError, match="has 12 MiB free"):
        guard.check_write(MEBIBYTE)
    guard.check_write(MEBIBYTE // 8)
    await guard.refresh()
    guard.check_write(MEBIBYTE)


async def test_deletions_are_recorded_while_other_writes_are_refused() -> None:
    def refuse(_: int) -> None:
        raise DiskFullError("full")

    log = OneNodeLog()
    recorder = Recorder(
        log,
        FixedVerdicts([ACCEPTED]),
        StoppedClock(1),
        fence=DeletionFence(),
        last_at_ms=lambda: 0,
        timeout_s=DEADLINE_S,
        check_free_space=refuse,
    )

    with pytest.raises(DiskFullError):
        await recorder.record([EVENT])
    assert isinstance((await recorder.record_in_order([[EVENT]])).error, DiskFullError)
    await recorder.record([FactUnpinned(session_id="s1", at_ms=1, fact_id="f1")])
    assert len(log.entries) == 1


async def test_spare_file_is_created_when_space_is_ample_and_deleted_when_the_disk_is_full(tmp_path: Path) -> None:
    disk = Disk(2 * RESERVE_BYTES)
    guard = make_guard(tmp_path, disk)
    await guard.refresh()
    spare = tmp_path / SPARE_FILE_NAME
    assert spare.stat().st_blocks * 512 >= RESERVE_BYTES // 4

    disk.free_bytes = 0
    await guard.refresh()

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
        pytest.skip("NOT CHECKED: no file system may be mounted here; on Linux: sudo make drills")
    yield folder
    subprocess.run(["umount", "--lazy", folder], check=True)


def fill(folder: Path) -> None:
    with suppress(OSError), (folder / "filler").open("ab", buffering=0) as file:
        while file.write(bytes(4096)):
            pass


def leave_free(folder: Path, free_bytes: int) -> None:
    allocate(folder / "filler", disk_usage(folder).free - free_bytes)


async def test_a_former_leader_erases_with_far_less_room_than_its_log_takes(small_disk: Path) -> None:
    async with opened(small_disk / "raft.db") as log:
        await log.append(committed([entry(1, data=b"secret" * 100)]))
        for index in range(2, 30):
            await log.append(committed([entry(index, data=bytes(MEBIBYTE))]))
            await log.checkpoint_if_due()
        await log.append([AppendRequest(entries=[entry(30)])])
        await log.rewrite({})  # empties the write-ahead log, whose room would count
        await log.append(committed([entry(30, term=2)]))
        await asyncio.to_thread(leave_free, small_disk, MEBIBYTE // 4)

        await log.rewrite({1: b""})

        assert b"secret" not in await asyncio.to_thread(read_outside, small_disk)


async def test_appends_go_on_while_an_erasure_waits_for_room(small_disk: Path) -> None:
    guard = HeldGuard(small_disk)
    async with opened(small_disk / "raft.db") as log, asyncio.timeout(DEADLINE_S), asyncio.TaskGroup() as tasks:
        log.retry_on_full_disk(guard)
        await log.append(committed([entry(1, data=b"secret" * MEBIBYTE)]))
        await log.rewrite({})
        await asyncio.to_thread(leave_free, small_disk, MEBIBYTE)
        erasure = tasks.create_task(log.rewrite({1: b""}))
        await guard.is_waiting.wait()

        await log.append(committed([entry(2)]))

        assert not erasure.done()
        await asyncio.to_thread((small_disk / "filler").unlink)
        guard.has_room.set()
    assert b"secret" not in await asyncio.to_thread(read_outside, small_disk)


async def test_entries_are_applied_while_an_erasure_of_the_read_models_waits_for_room(small_disk: Path) -> None:
    guard = HeldGuard(small_disk)
    store = await PrimaryStore.open(small_disk / "projections.db", space_guard=guard)
    long_messages = [appended(f"m{number}", "x" * 200_000) for number in range(40)]
    entries = to_entries([*long_messages, session_deleted(), appended("later", session_id="t")])
    await store.apply(entries[:40])
    await store.apply(entries[40:41])
    assert await store.scrub_deleted_data()
    await asyncio.to_thread(leave_free, small_disk, MEBIBYTE)

    async with asyncio.timeout(DEADLINE_S), asyncio.TaskGroup() as tasks:
        erasure = tasks.create_task(store.blank_leftover_contents(range(1, 41)))
        await guard.is_waiting.wait()
        await store.apply(entries[41:])

        assert not erasure.done()
        await asyncio.to_thread((small_disk / "filler").unlink)
        guard.has_room.set()
    assert store.applied_index == 42
    await store.close()


async def test_read_models_wait_for_free_space_and_serve_reads_meanwhile(small_disk: Path) -> None:
    store = await PrimaryStore.open(small_disk / "projections.db", space_guard=make_guard(small_disk, Disk(0)))
    entries = to_entries([appended("m1"), *(appended(f"m{number}", "x" * 100_000) for number in range(2, 9))])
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


async def test_deferred_rows_are_written_into_the_spare_space_when_the_disk_fills_suddenly(small_disk: Path) -> None:
    guard = make_guard(small_disk, Disk(1024 * MEBIBYTE))
    await guard.refresh()
    async with deferring_store(small_disk, guard) as store:
        await apply(store, to_entries([appended(f"m{number}", "x" * 50_000) for number in range(4)]), batch=1)
        fill(small_disk)

        await store.commit_open_batch()

        assert (await store.counts()).messages == 4
        assert not (small_disk / SPARE_FILE_NAME).exists()


async def test_reads_see_deferred_rows_for_which_the_disk_has_no_room(small_disk: Path) -> None:
    guard = make_guard(small_disk, Disk(1024 * MEBIBYTE))
    await guard.refresh()
    (small_disk / SPARE_FILE_NAME).unlink()
    entries = to_entries([appended("m0"), *(appended(f"m{number}", "x" * 60_000) for number in range(1, 5))])
    async with deferring_store(small_disk, guard) as store:
        await apply(store, entries, batch=1)
        fill(small_disk)  # truncating the write-ahead log frees some pages, but too few for these rows
        try:
            async with asyncio.timeout(DEADLINE_S):
                counts, digest, messages = await asyncio.gather(
                    store.counts(), store.digest(), store.messages(1, limit=9)
                )
            committing = asyncio.get_running_loop().create_task(store.commit_open_batch())
            _, waiting = await asyncio.wait([committing], timeout=2 * FULL_DISK_RETRY_S)
        finally:
            (small_disk / "filler").unlink()
        await committing

        assert waiting
        assert counts.messages == len(messages) == 5
        assert (counts, digest) == (await store.counts(), await store.digest())


async def test_without_waiting_a_full_disk_is_an_error(small_disk: Path) -> None:
    store = await PrimaryStore.open(small_disk / "projections.db")
    fill(small_disk)

    with pytest.raises(NoRoomError, match="disk is full"):
        await store.apply(to_entries([appended(f"m{number}", "x" * 100_000) for number in range(1, 9)]))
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


@pytest.mark.parametrize(
    ("own", "others"),
    [
        (["memories.lance", "documents.lance"], ["raft", "photos.lance", "memories_old.lance"]),
        ([f"memories_{'a' * 36}.lance"], ["documents.lance"]),
        ([], [f"memories_{'a' * 36}.lance", f"memories_{'b' * 36}.lance"]),
    ],
)
def test_full_disk_costs_only_the_nodes_own_tables(tmp_path: Path, own: list[str], others: list[str]) -> None:
    for name in (*own, *others):
        (tmp_path / name).mkdir()

    free_disk_space(tmp_path, tmp_path, needed_bytes=2**62)

    assert {path.name for path in tmp_path.iterdir()} == {*others}


def test_rebuildable_folder_is_deleted_only_when_the_disk_is_full(small_disk: Path) -> None:
    (small_disk / SPARE_FILE_NAME).write_bytes(bytes(100))
    (small_disk / "lancedb" / "memories.lance").mkdir(parents=True)
    (small_disk / "lancedb" / "memories.lance" / "rows").write_bytes(bytes(2 * MEBIBYTE))
    free_disk_space(small_disk, small_disk / "lancedb")
    assert {path.name for path in small_disk.iterdir()} == {SPARE_FILE_NAME, "lancedb"}
    fill(small_disk)

    free_disk_space(small_disk, small_disk / "lancedb")

    assert [path.name for path in small_disk.iterdir()] == ["filler"]


@pytest.mark.timeout(180)  # a disk is filled through the node
@pytest.mark.parametrize("has_others", [False, True])
@pytest.mark.parametrize("doomed", ["sessions/large", "sessions/large/messages"])
def test_largest_session_is_deleted_on_a_full_disk_and_the_node_keeps_running(
    tmp_path: Path, small_disk: Path, free_port: int, doomed: str, *, has_others: bool
) -> None:
    """With `has_others`, another program fills the disk completely, and then also the space that the node frees in response.

    The only room for the deletion is then that of the long-term store, so the test lets the first messages get there.
    """
    folders = {"ENGRAM_DATA_DIR": str(small_disk / "data"), "ENGRAM_DISK_RESERVE_MB": "4", "ENGRAM_FRONTS": "0"}
    with ServerProcess(tmp_path, free_port, folders) as server:
        messages = f"{server.url}/sessions/large/messages"
        response = ""
        for number in range(100):
            message = {"role": "tool", "content": f"{number} boats in the harbour " * 15_000}
            if response := request(messages, "POST", message):
                break
            if has_others and number == 20:
                wait_until(lambda: is_in_long_term_store(small_disk / "data", "harbour 20 boats"))

        assert response.startswith("507"), server.log
        if has_others:
            fill(small_disk)
            _ = Event().wait(2 * CHECK_INTERVAL_S)
            fill(small_disk)
        response = request(f"{server.url}/{doomed}", "DELETE")
        assert response == "" or response.startswith("504"), server.log  # on a busy machine it is done after the answer
        wait_until(lambda: "boats" not in request(messages) + read_all(small_disk / "data"), lambda: server.log)
        server.stop()


def is_in_long_term_store(folder: Path, text: str) -> bool:
    with suppress(FileNotFoundError):  # files were merged meanwhile
        return any(text.encode() in path.read_bytes() for path in folder.glob("lancedb/*/data/*"))
    return False


def read_all(folder: Path) -> str:
    """Return the contents of the log's and the read models' files."""
    paths = [*folder.glob("raft/engram.db*"), *folder.glob("projections.db*")]
    return "".join(path.read_bytes().decode("latin-1") for path in paths)
