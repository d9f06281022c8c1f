"""Free disk space: writes are refused while it is low, so that reads, deletions and restarts still work.

A full disk stops SQLite, and with it the node. So some space is kept free (the reserve), and some more is held by a spare file.
That file is deleted when other programs have filled the disk, which frees enough to start, to serve reads, and to delete.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Final, Self, TypeVar

from engram.disk import files as disk
from engram.disk.checkpoint import copy_wal
from engram.disk.database import Database
from engram.errors import DiskFullError, NoRoomError, StorageError

LOOK_S: Final = 1.0
"""How often the free space is checked: a few system calls, in another thread."""

ROOM_S: Final = 0.2
"""Retry interval of a write that failed on a full disk."""

READERS_S: Final = 0.05
"""How long writes wait for readers that block the truncation of a write-ahead log."""

COPIES: Final = 5
"""Copies of each written byte: in the log, the read models, the write-ahead log of each, and the long-term store."""

SPARE_BYTES_MAX: Final = 16 * 1024 * 1024
SPARE_PART: Final = 4
"""The spare file takes 1/SPARE_PART of the reserve, at most SPARE_BYTES_MAX."""

MEBIBYTE: Final = 1024 * 1024

RESERVE_BYTES: Final = 256 * MEBIBYTE
RESERVE_PART: Final = 20
"""Default reserve: RESERVE_BYTES, or 1/RESERVE_PART of a smaller disk, which may never have had as much free."""

START_BYTES: Final = MEBIBYTE
"""Free space needed to open a node's files; a tenth of it was measured."""

ERASE_BYTES: Final = 8 * MEBIBYTE
"""Free space needed to delete something, whatever its size: log and read models are erased in parts."""

SPARE: Final = "spare"

Result = TypeVar("Result")

MakeWay = Callable[[], Awaitable[None]]
"""Transfers leadership to another node, if there is one."""

_log = logging.getLogger(__name__)


def usual_reserve_bytes(folder: Path) -> int:
    """Return the default reserve for the disk of `folder`."""
    return min(RESERVE_BYTES, disk.total_bytes(folder) // RESERVE_PART)


def make_room(log_folder: Path, dispensable: Path, wanted_bytes: int = START_BYTES) -> None:
    """Free `wanted_bytes` on a full disk: delete the spare file, and if that is not enough, `dispensable`.

    `dispensable` is a folder that can be rebuilt. `wanted_bytes` defaults to what it takes to open the log. Blocks.
    """
    for doomed in (log_folder / SPARE, dispensable):
        if not log_folder.exists() or disk.free_bytes(log_folder) >= wanted_bytes:
            return
        if doomed.exists():
            _log.warning("the disk is full: deleting data that can be rebuilt", extra={"path": str(doomed)})
            disk.remove_all(doomed)


class FreeSpaceGuard:
    """Monitors the free space on the disks of `folders`, which are keyed by purpose; the spare file is in the "log" folder."""

    def __init__(
        self,
        folders: Mapping[str, Path],
        reserve_bytes: int,
        *,
        dispensable: Path | None = None,
        free_bytes: Callable[[Path], int] = disk.free_bytes,
    ) -> None:
        self._folders = folders
        self._reserve_bytes = reserve_bytes
        self._dispensable = dispensable or folders["log"] / SPARE
        self._read = free_bytes
        self._spare = folders["log"] / SPARE
        self._spare_bytes = min(reserve_bytes // SPARE_PART, SPARE_BYTES_MAX)
        self.is_ending = False
        """Whether the node is stopping: writes no longer wait for free space, and the next start completes what is left."""
        self._databases: dict[Path, Database] = {}
        self._written_bytes = 0
        """Bytes written since the last check."""
        self._refusal: str | None = None
        self._is_ample = asyncio.Event()
        """Set once writes have been accepted for the first time."""
        self.free_bytes: Mapping[str, int] = {}
        """Free bytes of each folder at the last check."""

    @classmethod
    async def of(cls, folders: Mapping[str, Path], reserve_bytes: int | None, dispensable: Path | None = None) -> Self:
        """Create a guard for `folders`; without `reserve_bytes`, use the default reserve for the log's disk.

        `dispensable` is a folder that can be rebuilt, and is deleted if a deletion finds no free space.
        """
        if reserve_bytes is None:
            reserve_bytes = await asyncio.to_thread(usual_reserve_bytes, folders["log"])
        return cls(folders, reserve_bytes, dispensable=dispensable)

    @property
    def refusal(self) -> str | None:
        """Why writes are refused; None: they are accepted."""
        return self._refusal

    def check(self, size_bytes: int = 0) -> None:
        """Check that there is enough free space for a write of `size_bytes`, and count it.

        Raises:
            DiskFullError: Less than the reserve is free, or would be, counting what was written since the last check.
        """
        if self._refusal is not None:
            raise DiskFullError(self._refusal)
        taken_bytes = COPIES * (self._written_bytes + size_bytes)
        if taken_bytes > MEBIBYTE and (refusal := self._why_not(taken_bytes)) is not None:
            raise DiskFullError(refusal)
        self._written_bytes += size_bytes

    async def look(self, make_way: MakeWay | None = None) -> None:
        """Check the free space; `make_way` is awaited before writes begin to be refused.

        Raises:
            StorageError: A folder no longer exists.
        """
        written_bytes = self._written_bytes
        self.free_bytes = await asyncio.to_thread(self._measure)
        self._written_bytes -= written_bytes
        refusal = self._why_not()
        if (refusal is None) != (self._refusal is None):
            _log.warning("%s", refusal or "the disk has free space again: writes are accepted")
            if refusal is not None and make_way is not None:
                await make_way()
        self._refusal = refusal
        if refusal is None:
            self._is_ample.set()
        if self._why_not(self._reserve_bytes) is not None:
            await self._settle()

    async def make_for_erasing(self) -> None:
        """Make sure that something can be erased: with too little free space, delete the spare file or what can be rebuilt."""
        await asyncio.to_thread(make_room, self._folders["log"], self._dispensable, ERASE_BYTES)

    def serve(self, database: Database) -> None:
        """Keep a database usable after a write failed on a full disk; all writes to it must go through `outlast` then."""
        database.outlives_full_disk = True
        self._databases[database.path] = database

    async def outlast(self, write: Callable[[], Awaitable[Result]]) -> Result:
        """Return what `write` returns, retried as long as the disk is full; a failed attempt must have no effect.

        Raises:
            NoRoomError: The node stops.
        """
        for tries in count():
            try:
                return await write()
            except NoRoomError as error:
                if self.is_ending:
                    raise
                _log.warning("a write is waiting for free disk space", extra={"error": str(error)})
                await self.make_more(tries)
        raise AssertionError("unreachable: the loop ends only by return or raise")

    async def make_more(self, tries: int) -> None:
        """Free some space, and return when a write may be retried; `tries` is the number of its earlier retries.

        First the write-ahead logs are truncated, which can hold all recent writes. If that was not enough, each call deletes the
        spare file, or else the rebuildable folder.
        """
        for database in list(self._databases.values()):
            with suppress(StorageError):  # the error occurs again in the database's writers, which raise it
                await database.truncate_wal(within_s=READERS_S)
        if tries:
            await asyncio.to_thread(self._give_up_one)
            await asyncio.sleep(ROOM_S)

    async def begin(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run `work` once writes are accepted: it rebuilds what was deleted to open the log."""
        await self._is_ample.wait()
        await work()

    async def run(self, make_way: MakeWay | None = None) -> None:
        """Check the free space every LOOK_S, until cancelled."""
        while True:
            await asyncio.sleep(LOOK_S)
            await self.look(make_way)

    async def _settle(self) -> None:
        """Checkpoint the write-ahead logs while their files can still grow. A deletion can then reuse the space in the logs."""
        for database in list(self._databases.values()):
            with suppress(StorageError):  # the error occurs again in the database's writers, which raise it
                await copy_wal(database)

    def _give_up_one(self) -> None:
        log_folder = self._folders["log"]
        make_room(log_folder, self._dispensable, disk.free_bytes(log_folder) + 1)

    def _measure(self) -> Mapping[str, int]:
        """Return the free bytes of each folder, after deleting or creating the spare file as needed."""
        free_bytes = self._read(self._folders["log"])
        if free_bytes < self._spare_bytes:
            disk.remove(self._spare)
        elif free_bytes >= self._reserve_bytes + 2 * self._spare_bytes > 0 and not self._spare.exists():
            try:
                disk.allocate(self._spare, self._spare_bytes)
            except StorageError as error:
                _log.warning("cannot create the spare file", extra={"error": str(error)})
                disk.remove(self._spare)
        return {name: self._read(folder) for name, folder in self._folders.items()}

    def _why_not(self, taken_bytes: int = 0) -> str | None:
        """Return why writes are refused, counting `taken_bytes` written since the last check; None: they are accepted."""
        for name, folder in self._folders.items():
            free_bytes = max(0, self.free_bytes[name] - taken_bytes) if name in self.free_bytes else self._reserve_bytes
            if free_bytes < self._reserve_bytes:
                return (
                    f"{folder} has {free_bytes // MEBIBYTE} MiB free, and {self._reserve_bytes // MEBIBYTE} MiB "
                    "are kept for reading and deleting (ENGRAM_DISK_RESERVE_MB): free some disk space"
                )
        return None
