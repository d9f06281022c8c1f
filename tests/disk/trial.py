"""One seeded trial: a log is restarted a few times on one failing disk, and its contents are checked at each opening.

The contents must be those after the last acknowledged change, or after a further transaction of the change that was in
progress. No other value is allowed in any field.
"""

import random
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

from engram.disk.database import get_wal_path
from engram.errors import CorruptionError, FatalError, StorageError
from engram.log.consensus.types import ConfState
from engram.log.disk.sqlite import SqliteLog
from engram.log.disk.wal import FRAME_HEADER_BYTES, HEADER_BYTES, find_wal_end
from tests.disk.crash_vfs import PATH, mount, run_sync
from tests.disk.faulty_disk import Disk, Fault
from tests.disk.promises import Contents, describe_difference, read_contents
from tests.disk.scenarios import STARTS, Change, Script, build_initial_contents

WAL = get_wal_path(PATH).as_posix()

STEPS_MAX = 90
"""Roughly the number of disk operations in a process run of about ten changes."""


class Image:
    """A file's contents, readable at any offset."""

    def __init__(self, data: bytes) -> None:
        self._data = data

    def read(self, amount_bytes: int, offset: int) -> bytes:
        """Return `amount_bytes` bytes from `offset`, or fewer at the end."""
        return self._data[offset : offset + amount_bytes]


class BrokenPromiseError(Exception):
    """The log violated one of its guarantees."""


@dataclass(slots=True)
class Trial:
    """The trial of one seed. `troubles` has the fault of each process run; a last run without a fault follows them."""

    seed: int
    troubles: Sequence[tuple[Fault, int]] = ()
    trace: list[str] = field(default_factory=list)
    disk: Disk = field(init=False)
    allowed: list[Contents] = field(init=False)
    """The contents that the log may have now."""
    promised: list[Contents] = field(default_factory=list)
    """All contents that the log has ever had, or may have had briefly."""
    erased: set[bytes] = field(default_factory=set)
    """The payloads whose erasure was acknowledged."""
    struck: int = 0
    """The number of process runs in which the fault occurred."""
    _file_snapshots: list[dict[str, bytes]] = field(default_factory=list)
    _epoch: int = 0
    _has_lost_power: bool = False
    """Whether the last process run ended with a power cut."""
    _rng: random.Random = field(init=False)
    _script: Script = field(init=False)

    def __post_init__(self) -> None:
        self._rng = rng = random.Random(self.seed)
        self.disk = Disk(rng, rng.choice([512, 4096]))
        self._script = Script(rng)
        if not self.troubles:
            self.troubles = [self._draw_fault() for _ in range(rng.choice([1, 2, 2, 3]))]

    def run(self) -> None:
        """Run the trial.

        Raises:
            BrokenPromiseError: The log lost or invented data, or did not open when it should have.
        """
        rng = self._rng
        with mount(
            self.disk,
            checkpoint_pages=rng.choice([3, 8, 20, 1000]),
            rewrite_entries_max=rng.choice([1, 2, 4]),
            reclaims_space=self._reclaims_space,
        ):
            kind = rng.choice(STARTS)
            members, new = build_initial_contents(kind, rng)
            self._log_step(f"{kind}, sectors of {self.disk.sector_bytes}")
            self.allowed = [new]
            self.promised = [new]
            self.disk.settle()
            for fault, steps in (*self.troubles, (Fault.NONE, 0)):
                self._log_step(f"a life with {fault.name} after {steps} steps")
                self.disk.start_process(fault, steps)
                self._live(members)
                self._die()
            if self._rng.random() < 0.4:
                self._damage(members)
            self._log_step("sound to the end")

    @property
    def _reclaims_space(self) -> bool:
        return self.seed % 2 == 1

    def _possible_after_opening(self, candidates: Sequence[Contents]) -> list[Contents]:
        """Return the possible contents after opening a log that held one of `candidates`."""
        return [one.opened() for one in candidates]

    def _damage(self, members: ConfState | None) -> None:
        """Flip a bit in a file or in one read, or restore older files; the log must then be intact or refuse to open.

        Two cases are undetectable, and leave the log in an earlier state. A flipped bit in the last transaction of the
        write-ahead log looks like a crash after a power cut, when the mark may be stale. A rollback of all files looks like
        the past state itself.
        """
        self.disk.start_process(Fault.NONE, 0)
        older = self._rng.choice([self._flip_in_file, self._flip_in_wal, self._flip_in_read, self._restore_old_files])()
        for _ in range(2):  # what was read wrongly may have been written
            try:
                log = run_sync(SqliteLog.open(PATH, store_id="x", members=members))
            except FatalError as error:  # the latter where the schema's own words are damaged
                self._log_step(f"  refused: {error}")
                return
            try:
                contents = read_contents(log)
            finally:
                run_sync(log.close())
            possible = [*self.allowed, *older]
            possible += [
                replace(one, staged={}) for one in possible
            ]  # what is staged may be dropped: it is asked for again
            if all(describe_difference(one, contents) for one in self._possible_after_opening(possible)):
                raise BrokenPromiseError(f"damage is not noticed: {describe_difference(self.allowed[0], contents)}")
            self.allowed = [contents]

    def _flip_in_file(self) -> Sequence[Contents]:
        """Flip a bit in a file; return the additional contents that the log may then have."""
        name = self._rng.choice([name for name, file in sorted(self.disk.files.items()) if file.view])
        bit = self._rng.randrange(len(self.disk.files[name].view) * 8)
        self._log_step(f"bit {bit} of {name} is flipped")
        self.disk.flip(name, bit)
        return self._before_the_last() if name == WAL and self._has_lost_power else []

    def _flip_in_wal(self) -> Sequence[Contents]:
        """Flip a bit in a WAL frame that SQLite needs, often the last; return the additional contents that are then allowed."""
        image = self.disk.snapshot_files()
        wal = self.disk.files.get(WAL)
        frames = 0 if wal is None else find_wal_end(Image(image[WAL]), Image(image[PATH.as_posix()]), None).frames
        if not frames:
            return self._flip_in_file()
        frame = self._rng.choice([frames - 1, self._rng.randrange(frames)])
        frame_bytes = FRAME_HEADER_BYTES + int.from_bytes(
            image[WAL][8:12]
        )  # logs of released versions have smaller pages
        bit = (HEADER_BYTES + frame * frame_bytes) * 8 + self._rng.choice(
            [self._rng.randrange(FRAME_HEADER_BYTES * 8), self._rng.randrange(frame_bytes * 8)]
        )
        self._log_step(f"bit {bit} of {WAL}, in frame {frame + 1} of {frames}, is flipped")
        self.disk.flip(WAL, bit)
        return self._before_the_last() if self._has_lost_power else []

    def _before_the_last(self) -> Sequence[Contents]:
        """Return the log's contents before its last transaction; the list is short if that transaction changed nothing."""
        return self.promised[-2:-1]

    def _flip_in_read(self) -> Sequence[Contents]:
        """Make one of the next reads return a flipped bit."""
        self.disk.flip_read = self._rng.randrange(40)
        self._log_step(f"after {self.disk.flip_read} reads one is wrong by a bit")
        return []

    def _restore_old_files(self) -> Sequence[Contents]:
        """Roll all files back to an earlier snapshot; return all contents that the log may have had then.

        Rolling back a single file beside newer ones can produce a mixed state that no check of either file detects.
        """
        snapshot = self._rng.choice(self._file_snapshots)
        self._log_step(f"{sorted(snapshot)} as they were before")
        self.disk.roll_back(snapshot)
        return self.promised

    def _draw_fault(self) -> tuple[Fault, int]:
        kinds = [Fault.POWER_CUT, *Fault]
        return self._rng.choice(kinds), int(STEPS_MAX * self._rng.random() ** 1.5)

    def _live(self, members: ConfState | None) -> None:
        try:
            log = run_sync(SqliteLog.open(PATH, store_id="x", members=members, cache_bytes_max=2000))
        except FatalError as error:
            self._expect_injected_fault("open", error)
            return
        try:
            self._check(log)
            self._use(log)
        finally:
            self._close(log)

    def _use(self, log: SqliteLog) -> None:
        for _ in range(self._rng.randint(3, 14)):
            (now,) = self.allowed
            if self._rng.random() < 0.2:
                log.trim_cache(now.commit)
            if self._rng.random() < 0.3 and not self._checkpoint(log):
                return
            change = self._script.change(now)
            if not self._do(log, change):
                return

    def _checkpoint(self, log: SqliteLog) -> bool:
        """Let the log checkpoint and scrub, which changes no contents; return whether it is still usable."""
        try:
            run_sync(log.checkpoint_if_due())
        except FatalError as error:
            self._expect_injected_fault("checkpoint", error)
            return False
        return True

    def _do(self, log: SqliteLog, change: Change) -> bool:
        """Apply `change`; return whether the log is still usable."""
        self._log_step(change.name)
        (now,) = self.allowed
        self.promised.extend(change.after)
        try:
            run_sync(change.act(log))
        except FatalError as error:
            self.allowed = [now, *change.after]
            self._expect_injected_fault(change.name, error)
            self._expect_the_same(log, error)
            return False
        if self.disk.is_dead:
            raise BrokenPromiseError(f"{change.name} was acknowledged by the dead")
        self.allowed = [change.after[-1]]
        self._log_step(f"  acknowledged, step {self.disk.steps}")
        if change.forgotten:
            self.erased.update(change.forgotten)
            self._check_erased()
        return True

    def _check(self, log: SqliteLog) -> None:
        """Check the opened log against all allowed contents."""
        try:
            contents = read_contents(log)
        except FatalError as error:
            if self.disk.is_dead or self.disk.has_struck:
                return
            raise BrokenPromiseError(f"it starts, and cannot be read: {error}") from error
        complaints = [describe_difference(one, contents) for one in self._possible_after_opening(self.allowed)]
        if "" not in complaints:
            raise BrokenPromiseError("; or ".join(complaints))
        self.allowed = [contents]
        self.promised.append(contents)
        if log.state.boot_epoch <= self._epoch:
            raise BrokenPromiseError(f"epoch {log.state.boot_epoch} after {self._epoch}")
        self._epoch = log.state.boot_epoch
        self._log_step(f"  opened: last {contents.last}, staged {contents.reached}, step {self.disk.steps}")
        self._check_erased()

    def _check_erased(self) -> None:
        disk_bytes = b"".join(file.view for file in self.disk.files.values())
        for data in sorted(self.erased):
            if data and data in disk_bytes:
                raise BrokenPromiseError(f"{data[:16]!r} was erased, and is in a file")

    def _close(self, log: SqliteLog) -> None:
        if self._rng.random() < 0.3:  # it just ends: SQLite puts nothing in order
            self._log_step("it ends without closing")
            self.disk.is_dead = True
        try:
            run_sync(log.close())
        except FatalError as error:
            self._log_step(f"  closing: {error}")

    def _die(self) -> None:
        """Finish a process run, possibly with a simultaneous or later power cut."""
        self.struck += self.disk.has_struck
        self._has_lost_power = False
        has_power = self.disk.fault is not Fault.POWER_CUT or not self.disk.has_struck
        self._file_snapshots.append(self.disk.snapshot_files())
        if self._rng.random() < (0.3 if has_power else 1.0):
            self.disk.cut_power()
            self._has_lost_power = True
            self._log_step("the power is cut")

    def _expect_injected_fault(self, what: str, error: FatalError) -> None:
        self._log_step(f"  {what}: {error}")
        if not self.disk.has_struck or isinstance(error, CorruptionError):
            raise BrokenPromiseError(f"{what}: {error}") from error

    def _expect_the_same(self, log: SqliteLog, error: FatalError) -> None:
        """Check that the failed log acknowledges nothing more and repeats the same error."""
        try:
            run_sync(log.append([]))
        except StorageError as repeated:
            if str(repeated) == str(error):
                return
        raise BrokenPromiseError(f"it goes on after {error}")

    def _log_step(self, what: str) -> None:
        self.trace.append(what)


def explained(seed: int) -> str:
    """Run `seed` again; return its trace and error, or an empty string if it passes."""
    trial = Trial(seed)
    try:
        trial.run()
    except Exception as error:  # noqa: BLE001  whatever it is, the seed is named
        steps = "\n".join(trial.trace)
        return f"{steps}\n{type(error).__name__}: {error}\nREPRODUCE: python -m tests.disk.run --seed {seed}"
    return ""
