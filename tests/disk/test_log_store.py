"""The log on a failing disk: every acknowledged write survives intact, or the node refuses to start and reports why.

A failure prints the command that reproduces its seed. `DISK_SEED=5000 pytest tests/disk` tries other seeds; for thousands,
use `python -m tests.disk.run --trials 100000 --seed 1`.
"""

import os
import random
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path

import pytest

from engram.disk.free_space import FreeSpaceGuard
from engram.errors import CorruptionError, StorageError
from engram.log.consensus.types import HardState
from engram.log.disk.flush_marker import MARKER_BYTES, get_marker_path
from engram.log.disk.pragmas import PAGE_BYTES
from engram.log.disk.rows import entry_to_row
from engram.log.disk.sqlite import SqliteLog
from engram.log.disk.wal import FRAME_HEADER_BYTES, HEADER_BYTES, find_wal_end
from engram.log.disk.write_plan import AppendRequest
from tests.disk.crash_vfs import PATH, mount, mounted, run_sync
from tests.disk.faulty_disk import Disk, Fault
from tests.disk.trial import WAL, Image, Trial, explained
from tests.log.logs import committed, entry, run, snapshot_at
from tests.log.moved_rows import SECRET, History, draw_history, write_as_last_release

FIRST_SEED = int(os.environ.get("DISK_SEED", "1"))
SEEDS_PER_TEST = 40
SEEDS_TRIED = SEEDS_PER_TEST if os.environ.get("THOROUGH") else 10
"""How many of each test's seeds are run. The seeds are always the same, and CI runs all of them."""


@contextmanager
def mounted_disk(seed: int, checkpoint_pages: int = 1000) -> Iterator[Disk]:
    disk = Disk(random.Random(seed), 512)
    with mount(disk, checkpoint_pages=checkpoint_pages, rewrite_entries_max=2):
        yield disk


def opened() -> SqliteLog:
    return run_sync(SqliteLog.open(PATH, store_id="x"))


def ended(disk: Disk, log: SqliteLog) -> None:
    """Simulate a `kill -9` of the process."""
    disk.is_dead = True
    with pytest.raises(StorageError):
        run_sync(log.append([AppendRequest(hard_state=HardState(term=99))]))
    with pytest.raises(StorageError):
        run_sync(log.close())


@pytest.mark.node
@pytest.mark.parametrize("part", range(8))
def test_no_disk_fault_loses_acknowledged_writes(part: int) -> None:
    first = FIRST_SEED + part * SEEDS_PER_TEST
    for seed in range(first, first + SEEDS_TRIED):
        failure = explained(seed)
        assert not failure, failure


@pytest.mark.node
@pytest.mark.parametrize(("seed", "fault"), [(0, Fault.POWER_CUT), (1, Fault.POWER_CUT), (2, Fault.SYNC_FAILS)])
@pytest.mark.parametrize("part", range(4))
def test_log_survives_a_fault_at_each_step(seed: int, fault: Fault, part: int) -> None:
    for step in range(part, 1000, 4):
        trial = Trial(seed, troubles=[(fault, step)])
        trial.run()
        if not trial.struck:
            assert step > 20
            return


def test_a_seed_repeats_a_run_to_the_byte() -> None:
    traces, images = [], []
    for _ in range(2):
        trial = Trial(FIRST_SEED)
        trial.run()
        traces.append(trial.trace)
        images.append(trial.disk.snapshot_files())

    assert traces[0] == traces[1]
    assert images[0] == images[1]


@pytest.mark.parametrize("step", range(30))
def test_failed_sync_during_opening_is_reported(step: int) -> None:
    """Regression: a pragma's own commit failed silently, and the log then reported every operation as locked."""
    with mounted_disk(step) as disk:
        disk.start_process(Fault.SYNC_FAILS, step)
        message = ""
        try:
            log = opened()
        except StorageError as error:
            message = str(error)
        else:
            with suppress(StorageError):
                run_sync(log.append(committed(run(1, 3))))
            try:
                run_sync(log.rewrite({2: b""}))
            except StorageError as error:
                message = str(error)
            run_sync(log.close())

    assert "FSYNC" in message or not message


@pytest.mark.parametrize("seed", range(10))
def test_what_was_erased_does_not_come_back_in_a_power_cut(seed: int) -> None:
    """SQLite truncates its write-ahead log without syncing the truncation."""
    with mounted_disk(seed) as disk:
        log = opened()
        run_sync(log.append(committed([entry(1, data=b"secret")])))
        run_sync(log.rewrite({1: b"nothing"}))
        ended(disk, log)
        disk.cut_power()

    assert b"secret" not in b"".join(disk.snapshot_files().values())


def erase_with_a_fault(disk: Disk, history: History, fault: Fault, step: int, *, plays_history: bool) -> None:
    """Let one process erase all secrets, unless the fault ends it."""
    disk.start_process(Fault.NONE, 0)
    log = opened()
    if plays_history:
        run_sync(history.play(log))
    disk.start_process(fault, step)
    with suppress(StorageError):
        run_sync(log.rewrite(history.erasure))
    disk.is_dead = True
    with suppress(StorageError):
        run_sync(log.close())


@pytest.mark.node
@pytest.mark.parametrize("fault", [Fault.KILL, Fault.POWER_CUT, Fault.SYNC_FAILS])
@pytest.mark.parametrize(("kind", "is_of_last_release"), [("truncation", False), ("shortening", True)])
def test_no_copy_of_a_moved_row_outlives_an_erasure_that_is_repeated_after_a_fault_at_any_step(
    tmp_path: Path, fault: Fault, kind: str, *, is_of_last_release: bool
) -> None:
    history = draw_history(kind)
    write_as_last_release(tmp_path / "raft.db", history)
    files = {PATH.as_posix(): (tmp_path / "raft.db").read_bytes()} if is_of_last_release else {}
    for step in count():
        disk = Disk(random.Random(step), 4096)
        with mount(disk, checkpoint_pages=1000, rewrite_entries_max=256):
            disk.roll_back(files)
            erase_with_a_fault(disk, history, fault, step, plays_history=not is_of_last_release)
            has_struck = disk.has_struck
            if fault is Fault.POWER_CUT:
                disk.cut_power()

            erase_with_a_fault(disk, history, Fault.NONE, 0, plays_history=False)
            disk.cut_power()

            assert SECRET.findall(b"".join(disk.snapshot_files().values())) == [], step
            disk.start_process(Fault.NONE, 0)
            log = opened()
            assert (run_sync(log.verify()), log.last_index()) == ([], history.last_index)
            run_sync(log.close())
        if not has_struck:
            assert step > 20
            return


@pytest.mark.parametrize("seed", range(40))
def test_a_vote_is_kept_that_was_given_after_a_failed_sync_and_a_restart(seed: int) -> None:
    """Regression: the system marked the failed pages clean, and the new process assumed that they were durable."""
    with mounted_disk(seed) as disk:
        log = opened()
        run_sync(log.append(committed(run(1, 3))))
        disk.start_process(Fault.SYNC_FAILS, 0)
        with pytest.raises(StorageError):
            run_sync(log.append(committed([entry(4, data=b"x" * 9000)])))
        ended(disk, log)
        disk.start_process(Fault.NONE, 0)
        log = opened()
        run_sync(log.append([AppendRequest(hard_state=HardState(term=7, vote=3))]))
        ended(disk, log)
        disk.cut_power()

        disk.start_process(Fault.NONE, 0)
        log = opened()
        assert (log.state.term, log.state.vote) == (7, 3)
        run_sync(log.close())


def test_a_flipped_bit_of_an_entry_is_refused_by_its_index() -> None:
    with mounted_disk(1) as disk:
        log = opened()
        run_sync(log.append(committed([entry(index, data=b"payload-%d" % index) for index in range(1, 9)])))
        run_sync(log.close())
        data = disk.snapshot_files()[PATH.as_posix()]
        disk.flip(PATH.as_posix(), data.index(b"payload-5") * 8)

        with pytest.raises(CorruptionError, match="log entry 5: fails its checksum"):
            opened()


@pytest.mark.parametrize(
    ("statement", "message"),
    [
        ("DELETE FROM entries WHERE idx = 8", "log entry 8: "),
        ("DELETE FROM entries WHERE idx > 4", "log entry 5: "),
        ("UPDATE state SET last_index = 7, commit_index = 7", "state row fails its checksum"),
    ],
)
def test_the_loss_of_the_newest_entries_is_noticed(statement: str, message: str) -> None:
    with mounted_disk(1):
        log = opened()
        run_sync(log.append(committed(run(1, 8))))
        mounted.connection.execute(statement)
        run_sync(log.close())

        with pytest.raises(CorruptionError, match=message):
            opened()


def test_entries_that_the_state_does_not_know_are_noticed() -> None:
    """Simulate a partially written transaction."""
    with mounted_disk(1):
        log = opened()
        run_sync(log.append(committed(run(1, 8))))
        mounted.connection.execute("INSERT INTO entries VALUES (?, ?, ?, ?, ?)", entry_to_row(entry(9)))
        run_sync(log.close())

        with pytest.raises(CorruptionError, match="the recorded last index is 8, the last row is 9"):
            opened()


@pytest.mark.slow
def test_a_snapshot_is_installed_as_a_whole_or_not_at_all_wherever_the_power_goes() -> None:
    for step in range(1000):
        with mounted_disk(step) as disk:
            log = opened()
            run_sync(log.append([AppendRequest(entries=run(1, 6), hard_state=HardState(term=1))]))
            run_sync(log.stage_snapshot_entries(run(1, 9, term=2)))
            disk.start_process(Fault.POWER_CUT, step)
            try:
                run_sync(log.install_snapshot(snapshot_at(9, 2), HardState(term=2, vote=0, commit=9)))
            except StorageError:
                is_acknowledged = False
                ended(disk, log)
                disk.cut_power()
            else:
                is_acknowledged = True
                disk.start_process(Fault.NONE, 0)
                run_sync(log.close())
            disk.start_process(Fault.NONE, 0)
            log = opened()
            actual = (log.last_index(), log.state.base_index, log.state.term)
            run_sync(log.close())
        assert actual in ({(9, 9, 2)} if is_acknowledged else {(6, 0, 1), (9, 9, 2)})
        if is_acknowledged:
            assert step > 3
            return


def test_a_kill_during_a_truncation_is_not_taken_for_a_loss() -> None:
    """The flush marker must not keep the longer log's last index."""
    last_indexes = set()
    for step in range(20):
        with mounted_disk(step) as disk:
            log = opened()
            run_sync(log.append([AppendRequest(entries=run(1, 9), hard_state=HardState(term=1, commit=2))]))
            disk.start_process(Fault.KILL, step)
            with suppress(StorageError):
                run_sync(log.append([AppendRequest(entries=[entry(3, term=2)], hard_state=HardState(term=2))]))
            ended(disk, log)
            disk.start_process(Fault.NONE, 0)

            log = opened()
            last_indexes.add(log.last_index())
            run_sync(log.close())

    assert last_indexes == {3, 9}


def test_limit_rolled_back_folder_is_detectable_only_by_its_epoch() -> None:
    """Rolling back all files gives a state that was once valid. The node's peers see an epoch that they already know."""
    with mounted_disk(1) as disk:
        log = opened()
        run_sync(log.append(committed(run(1, 3))))
        run_sync(log.close())
        snapshot = disk.snapshot_files()
        log = opened()
        run_sync(log.append(committed(run(4, 6))))
        epoch = log.state.boot_epoch
        run_sync(log.close())
        disk.roll_back(snapshot)
        log = opened()
        actual = (log.last_index(), log.state.boot_epoch)
        run_sync(log.close())

    assert actual == (3, epoch)


@pytest.mark.parametrize("step", range(60))
def test_log_continues_normally_after_waiting_for_free_space(step: int) -> None:
    """SQLite rolls back the write that did not fit; its remains beside the database file must count only as leftovers."""
    secret = [entry(index, data=b"secret-%d" % index * 900) for index in range(4, 7)]

    class Cleared(FreeSpaceGuard):
        waited = 0

        async def free_space_for_retry(self, retries: int) -> None:
            assert not retries
            self.waited += 1
            disk.start_process(Fault.NONE, 0)

    guard = Cleared({"log": Path()}, 0)

    with mounted_disk(step) as disk:
        log = opened()
        log.retry_on_full_disk(guard)
        run_sync(log.append(committed(run(1, 3))))
        disk.start_process(Fault.FULL, step // 2)
        run_sync(log.append(committed(secret)))
        run_sync(log.append(committed([entry(7, data=b"x")])))
        run_sync(log.rewrite({4: b"", 6: b"rest"}))
        ended(disk, log)
        if step % 2:
            disk.cut_power()

        disk.start_process(Fault.NONE, 0)
        log = opened()
        payloads = [one.data for one in run_sync(log.read(3, 7))]
        run_sync(log.close())
    assert payloads == [b"", secret[1].data, b"rest", b"x"]
    assert guard.waited == 1 or step > 10


def killed_with_five_entries(disk: Disk) -> bytes:
    """Return the write-ahead log of a node that was killed (`kill -9`) after five entries were acknowledged."""
    log = opened()
    for index in range(1, 6):
        run_sync(log.append(committed([entry(index, data=b"payload-%d" % index)])))
    ended(disk, log)
    disk.start_process(Fault.NONE, 0)
    return disk.snapshot_files()[WAL]


@pytest.mark.parametrize("index", range(1, 6))
def test_a_flipped_bit_in_the_write_ahead_log_is_refused_by_the_index_that_is_lost(index: int) -> None:
    """Regression: SQLite treats the damage as a torn tail, so the log silently ended there."""
    with mounted_disk(1) as disk:
        wal = killed_with_five_entries(disk)
        disk.flip(WAL, wal.index(b"payload-%d" % index) * 8)
        before = disk.snapshot_files()

        for _ in range(2):
            with pytest.raises(CorruptionError, match=rf"frame \d+ .*log entry {index}: cannot be read.* there were 5"):
                opened()
        assert disk.snapshot_files() == before


def test_a_flipped_bit_in_a_vote_is_refused() -> None:
    with mounted_disk(1) as disk:
        killed_with_five_entries(disk)
        log = opened()
        run_sync(log.append([AppendRequest(hard_state=HardState(term=9, vote=2, commit=5))]))
        ended(disk, log)
        disk.start_process(Fault.NONE, 0)
        last = find_wal_end(Image(disk.snapshot_files()[WAL]), Image(b""), None).frames
        disk.flip(WAL, (HEADER_BYTES + last * (FRAME_HEADER_BYTES + PAGE_BYTES) - 100) * 8)

        with pytest.raises(CorruptionError, match="a vote, or what else was written after log entry 5"):
            opened()


@pytest.mark.node
def test_a_write_ahead_log_that_is_read_wrongly_is_noticed_and_left_as_it_is() -> None:
    """Flip a bit in each read of an opening in turn."""
    noticed = 0
    for reads in range(60):
        with mounted_disk(1) as disk:
            killed_with_five_entries(disk)
            disk.flip_read = reads
            try:
                log = opened()
            except CorruptionError, StorageError:
                noticed += 1
                disk.flip_read = None
                log = opened()
            assert log.last_index() == 5
            run_sync(log.close())

    assert noticed > 5


@pytest.mark.parametrize("index", range(1, 6))
def test_limit_flipped_bit_in_the_last_transaction_may_lose_it_after_a_power_cut(index: int) -> None:
    """The flush marker may then be stale or missing, and an unacknowledged frame may be torn. All earlier flips are detected."""
    with mounted_disk(1) as disk:
        wal = killed_with_five_entries(disk)
        disk.flip(WAL, wal.index(b"payload-%d" % index) * 8)
        disk.delete(get_marker_path(PATH).as_posix(), durably=True)

        if index < 5:
            with pytest.raises(CorruptionError, match=f"log entry {index}: cannot be read"):
                opened()
            return
        log = opened()
        assert log.last_index() == 4
        run_sync(log.close())


@pytest.mark.parametrize("bit", range(0, 8 * MARKER_BYTES, 5))
def test_damaged_flush_marker_is_ignored(bit: int) -> None:
    with mounted_disk(1) as disk:
        killed_with_five_entries(disk)
        disk.flip(get_marker_path(PATH).as_posix(), bit)

        log = opened()
        assert log.last_index() == 5
        run_sync(log.close())
