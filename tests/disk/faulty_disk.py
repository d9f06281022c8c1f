"""An in-memory disk that keeps synced data and may lose or tear the rest, per sector and per directory entry."""

import random
from dataclasses import dataclass, field
from enum import Enum, auto


class Fault(Enum):
    """A fault that hits a process at one of its disk operations."""

    NONE = auto()
    POWER_CUT = auto()
    """Everything stops. Each unsynced sector is independently kept, lost or torn."""
    KILL = auto()
    """The process dies; the system still writes out the data that it has received."""
    SYNC_FAILS = auto()
    """EIO. The system marks the dirty pages clean: reads return the written data, but it may never reach the disk."""
    WRITE_FAILS = auto()
    """EIO, and nothing is written."""
    WRITE_IS_SHORT = auto()
    """Part of the data is written, then EIO."""
    FULL = auto()
    """ENOSPC: no file can grow any more. The last write may be partial."""


class DiskError(Exception):
    """The operation failed, or the process is dead; the message is the name of SQLite's result code."""


class Fate(Enum):
    """What happens to unsynced sectors."""

    LOST = auto()
    KEPT = auto()
    MIXED = auto()
    """Each sector keeps any one of the versions that it has had since the last sync."""
    TORN = auto()
    """Like MIXED, but half of the sectors revert to their old contents from a random byte on."""


@dataclass(slots=True)
class Written:
    """The changes to a file between its last sync and some later moment."""

    cut_bytes: int | None = None
    """The smallest size that the file was truncated to; the data beyond it is lost."""
    sectors: dict[int, list[bytes]] = field(default_factory=dict)
    """Every version of each written sector."""
    sizes: list[int] = field(default_factory=list)

    def copied(self) -> Written:
        """Return a copy, which later writes do not change."""
        return Written(
            self.cut_bytes, {sector: list(versions) for sector, versions in self.sectors.items()}, list(self.sizes)
        )


@dataclass(slots=True)
class File:
    """A file's contents, both as readers see them and as they would survive a power cut."""

    sector_bytes: int
    view: bytearray = field(default_factory=bytearray)
    durable: bytearray = field(default_factory=bytearray)
    written: Written = field(default_factory=Written)
    before_cuts: list[Written] = field(default_factory=list)
    """The unsynced changes before each truncation: a file system applies truncations atomically and in order."""
    has_phantoms: bool = False
    """Set after a failed sync: reads may return data that is not on the disk, and that no later sync will write."""

    def write(self, offset: int, data: bytes) -> None:
        """Write `data` at `offset`; fill any gap after the old end with zeros."""
        start, end = min(offset, len(self.view)), offset + len(data)
        if end > len(self.view):
            self.view.extend(bytes(end - len(self.view)))
            self.written.sizes.append(end)
        self.view[offset:end] = data
        for sector in range(start // self.sector_bytes, -(-end // self.sector_bytes)):
            sector_offset = sector * self.sector_bytes
            contents = bytes(self.view[sector_offset : sector_offset + self.sector_bytes])
            self.written.sectors.setdefault(sector, []).append(contents.ljust(self.sector_bytes, b"\0"))

    def truncate(self, size: int) -> None:
        """Truncate the file to `size` bytes."""
        self.before_cuts.append(self.written.copied())
        del self.view[size:]
        written = self.written
        written.sizes[:] = [size]
        written.cut_bytes = size if written.cut_bytes is None else min(size, written.cut_bytes)
        for sector in [sector for sector in written.sectors if sector * self.sector_bytes >= size]:
            del written.sectors[sector]

    def sync(self) -> None:
        """Make durable what was written since the last sync."""
        if self.has_phantoms:
            self._cut_durable(self.durable, self.written)
            _resize(self.durable, len(self.view))
            for sector in self.written.sectors:
                start = sector * self.sector_bytes
                self.durable[start : start + self.sector_bytes] = self.view[start : start + self.sector_bytes]
        else:
            self.durable[:] = self.view
        self._forget_written()

    def fail_to_sync(self, rng: random.Random, fate: Fate) -> None:
        """Make only some of the unsynced data durable, but mark all of it as synced."""
        self.durable = self.survivor(rng, fate)
        self._forget_written()
        self.has_phantoms = True

    def cut_power(self, rng: random.Random, fate: Fate) -> None:
        """Keep only what reached the disk."""
        self.durable = self.survivor(rng, fate)
        self.view = bytearray(self.durable)
        self._forget_written()
        self.has_phantoms = False

    def survivor(self, rng: random.Random, fate: Fate) -> bytearray:
        """Return the contents that would survive a power cut."""
        image = bytearray(self.durable)
        if fate is Fate.LOST:
            return image
        written = self.written if fate is Fate.KEPT else rng.choice([*self.before_cuts, self.written])
        self._cut_durable(image, written)
        size = len(self.view) if fate is Fate.KEPT else rng.choice([len(image), *written.sizes])
        _resize(image, max(len(image), *written.sizes, size))
        for sector, versions in written.sectors.items():
            start = sector * self.sector_bytes
            was = bytes(image[start : start + self.sector_bytes])
            now = versions[-1] if fate is Fate.KEPT else rng.choice([was, *versions])
            if fate is Fate.TORN and rng.random() < 0.5:
                torn_at = rng.randrange(self.sector_bytes)
                now = now[:torn_at] + was[torn_at:]
            image[start : start + len(now)] = now
        _resize(image, size)
        return image

    def _cut_durable(self, image: bytearray, written: Written) -> None:
        if written.cut_bytes is not None:
            del image[written.cut_bytes :]

    def _forget_written(self) -> None:
        self.written = Written()
        self.before_cuts.clear()


class Disk:
    """One folder of files. All its randomness comes from one generator.

    `fault` is injected after `steps_left` modifying operations, at the first operation that it applies to.
    """

    def __init__(self, rng: random.Random, sector_bytes: int) -> None:
        self.rng = rng
        self.sector_bytes = sector_bytes
        self.files: dict[str, File] = {}
        self.steps = 0
        """The number of modifying operations so far: writes, truncations, syncs, deletions."""
        self._durable_names: dict[str, File] = {}
        self.is_dead = False
        """Whether the process that uses the disk has died; its further operations have no effect."""
        self.has_struck = False
        """Whether the fault has occurred since the process started."""
        self.fault = Fault.NONE
        self._steps_left = 0
        self._capacity_bytes: int | None = None
        self.flip_read: int | None = None
        """The number of reads left before a single read returns a flipped bit."""

    def start_process(self, fault: Fault, steps_left: int) -> None:
        """Simulate the start of a process, and schedule `fault` for after `steps_left` steps."""
        self.is_dead = self.has_struck = False
        self.fault, self._steps_left = fault, steps_left
        self._capacity_bytes = None
        self.flip_read = None

    def cut_power(self) -> None:
        """Simulate a power cut, which may lose any or all of the unsynced changes."""
        fate = self.rng.choice(list(Fate))
        for name in sorted(self.files.keys() | self._durable_names.keys()):
            before, now = self._durable_names.get(name), self.files.get(name)
            survivor = now if fate is Fate.KEPT else before if fate is Fate.LOST else self.rng.choice([before, now])
            if survivor is None:
                self.files.pop(name, None)
            else:
                survivor.cut_power(self.rng, fate)
                self.files[name] = survivor
        self._durable_names = dict(self.files)

    def settle(self) -> None:
        """Make everything durable, as background writeback does eventually, except what a failed sync has lost."""
        for file in self.files.values():
            file.sync()
        self.sync_names()

    def sync_names(self) -> None:
        """Make the directory entries durable."""
        self._durable_names = dict(self.files)

    def create(self, name: str) -> File:
        """Create an empty file."""
        self._step()
        return self.files.setdefault(name, File(self.sector_bytes))

    def delete(self, name: str, *, durably: bool) -> None:
        """Delete a file; unless `durably` is set, it may reappear after a power cut."""
        self._step()
        del self.files[name]
        if durably:
            self._durable_names.pop(name, None)

    def move(self, name: str, target: str) -> None:
        """Rename a file; a power cut may bring back the old name until `sync_names` is called."""
        self._step()
        self.files[target] = self.files.pop(name)

    def read(self, file: File, amount_bytes: int, offset: int) -> bytes:
        """Return `amount_bytes` bytes from `offset`, or fewer at the end of the file."""
        self._check_alive()
        data = bytes(file.view[offset : offset + amount_bytes])
        if self.flip_read is not None and data:
            self.flip_read -= 1
            if self.flip_read < 0:
                self.flip_read = None
                self.has_struck = True
                return flipped(data, self.rng.randrange(len(data) * 8))
        return data

    def write(self, file: File, data: bytes, offset: int) -> None:
        """Write `data`, or as much of it as the injected fault allows."""
        fault = self._step(Fault.WRITE_FAILS, Fault.WRITE_IS_SHORT, Fault.FULL, Fault.POWER_CUT, Fault.KILL)
        if fault is Fault.FULL:
            self._capacity_bytes = self._used_bytes()
        growth = max(0, offset + len(data) - len(file.view))
        if self._capacity_bytes is not None and growth and self._used_bytes() + growth > self._capacity_bytes:
            self.has_struck = True
            if self.rng.random() < 0.5:
                file.write(offset, data[: self.rng.randrange(len(data))])
            raise DiskError("FULL")
        if fault in {Fault.NONE, Fault.FULL}:
            file.write(offset, data)
            return
        if fault is not Fault.WRITE_FAILS:
            file.write(offset, data[: self.rng.randrange(len(data) + (fault is not Fault.WRITE_IS_SHORT))])
        raise DiskError("IOERR_WRITE")

    def truncate(self, file: File, size: int) -> None:
        """Truncate a file to `size` bytes."""
        self._step()
        if size < len(file.view):
            file.truncate(size)

    def sync(self, file: File) -> None:
        """Make a file's writes durable, unless the injected fault makes the sync fail."""
        fault = self._step(Fault.SYNC_FAILS, Fault.POWER_CUT, Fault.KILL)
        if fault is Fault.SYNC_FAILS:
            file.fail_to_sync(self.rng, self.rng.choice(list(Fate)))
        if fault is not Fault.NONE:
            raise DiskError("IOERR_FSYNC")
        file.sync()

    def flip(self, name: str, bit: int) -> None:
        """Flip one bit of a file, in both its visible and its durable contents."""
        file = self.files[name]
        file.view[:] = file.durable[:] = flipped(bytes(file.view), bit)

    def snapshot_files(self) -> dict[str, bytes]:
        """Return the contents of every file, for `roll_back`."""
        return {name: bytes(file.view) for name, file in self.files.items()}

    def roll_back(self, snapshot: dict[str, bytes]) -> None:
        """Replace all files with those of `snapshot`."""
        self.files.clear()
        for name, data in snapshot.items():
            self.files[name] = File(self.sector_bytes, bytearray(data), bytearray(data))
        self.sync_names()

    def _used_bytes(self) -> int:
        return sum(len(file.view) for file in self.files.values())

    def _check_alive(self) -> None:
        if self.is_dead:
            raise DiskError("IOERR")

    def _step(self, *possible: Fault) -> Fault:
        """Count a step, and return the fault that is due at it if that is among `possible`."""
        self._check_alive()
        self.steps += 1
        self._steps_left -= 1
        if self._steps_left >= 0 or self.has_struck or self.fault is Fault.NONE:
            return Fault.NONE
        if self.fault in {Fault.POWER_CUT, Fault.KILL}:
            self.is_dead = self.has_struck = True
            if not possible:
                raise DiskError("IOERR")
            return self.fault
        if self.fault not in possible:
            return Fault.NONE
        fault = self.fault
        if fault is Fault.FULL:  # it has struck when something does not fit
            self.fault = Fault.NONE
        else:
            self.has_struck = True
        return fault


def flipped(data: bytes, bit: int) -> bytes:
    """Return `data` with one bit changed."""
    changed = bytearray(data)
    changed[bit // 8] ^= 1 << bit % 8
    return bytes(changed)


def _resize(data: bytearray, size: int) -> None:
    if size < len(data):
        del data[size:]
    else:
        data.extend(bytes(size - len(data)))
