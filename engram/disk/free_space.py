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
from typing import Final, Self

from engram.disk import files as disk
from engram.disk.checkpoint import checkpoint_wal
from engram.disk.database import Database
from engram.disk.folders import list_lance_tables
from engram.errors import DiskFullError, NoRoomError, StorageError

CHECK_INTERVAL_S: Final = 1.0
"""How often the free space is checked: a few system calls, in another thread."""

FULL_DISK_RETRY_S: Final = 0.2
"""Retry interval of a write that failed on a full disk."""

READER_WAIT_S: Final = 0.05
"""How long writes wait for readers that block the truncation of a write-ahead log."""

WRITE_AMPLIFICATION: Final = 5
"""Copies of each written byte: in the log, the read models, the write-ahead log of each, and the long-term store."""

SPARE_BYTES_MAX: Final = 16 * 1024 * 1024
SPARE_DIVISOR: Final = 4
"""The spare file takes 1/SPARE_DIVISOR of the reserve, at most SPARE_BYTES_MAX."""

MEBIBYTE: Final = 1024 * 1024

RESERVE_BYTES: Final = 256 * MEBIBYTE
RESERVE_DIVISOR: Final = 20
"""Default reserve: RESERVE_BYTES, or 1/RESERVE_DIVISOR of a smaller disk, which may never have had as much free."""

STARTUP_FREE_BYTES: Final = MEBIBYTE
"""Free space needed to open a node's files; a tenth of it was measured."""

ERASE_FREE_BYTES: Final = 8 * MEBIBYTE
"""Free space needed to delete something, whatever its size: log and read models are erased in parts."""

AMPLE_BYTES: Final = 64 * MEBIBYTE
"""Free space beyond twice the reserve from which a disk is unlikely to fill up before the next check."""

SPARE_FILE_NAME: Final = "spare"


type TransferLeadership = Callable[[], Awaitable[None]]
"""Transfers leadership to another node, if there is one."""

_log = logging.getLogger(__name__)


def default_reserve_bytes(folder: Path) -> int:
    """Return the default reserve for the disk of `folder`."""
    return min(RESERVE_BYTES, disk.total_bytes(folder) // RESERVE_DIVISOR)


def free_disk_space(log_folder: Path, rebuildable_folder: Path, needed_bytes: int = STARTUP_FREE_BYTES) -> None:
    """Free `needed_bytes` on a full disk: delete the spare file, and if that is not enough, the node's tables of LanceDB.

    These are in `rebuildable_folder`. `needed_bytes` defaults to what it takes to open the log. Blocks.
    """
    if not log_folder.exists() or disk.free_bytes(log_folder) >= needed_bytes:
        return
    _remove_rebuildable(log_folder / SPARE_FILE_NAME)
    tables = list_lance_tables(rebuildable_folder)
    # In a folder of several nodes, only the log would tell which tables are this one's.
    if len(tables) == 1 and disk.free_bytes(log_folder) < needed_bytes:
        for path in tables[0]:
            _remove_rebuildable(path)
        with suppress(OSError):  # it has other files
            rebuildable_folder.rmdir()


def _remove_rebuildable(path: Path) -> None:
    if path.exists():
        _log.warning("the disk is full: deleting data that can be rebuilt", extra={"path": str(path)})
        disk.remove_all(path)


class FreeSpaceGuard:
    """Monitors the free space on the disks of `folders`, which are keyed by purpose; the spare file is in the "log" folder."""

    def __init__(
        self,
        folders: Mapping[str, Path],
        reserve_bytes: int,
        *,
        rebuildable_folder: Path | None = None,
        free_bytes: Callable[[Path], int] = disk.free_bytes,
    ) -> None:
        self._folders = folders
        self._reserve_bytes = reserve_bytes
        self._rebuildable_folder = rebuildable_folder or folders["log"] / SPARE_FILE_NAME
        self._read_free_bytes = free_bytes
        self._spare_path = folders["log"] / SPARE_FILE_NAME
        self._spare_bytes = min(reserve_bytes // SPARE_DIVISOR, SPARE_BYTES_MAX)
        self.is_stopping = False
        """Whether the node is stopping: writes no longer wait for free space, and the next start completes what is left."""
        self._databases: dict[Path, Database] = {}
        self._written_bytes = 0
        """Bytes written since the last check."""
        self._refusal_reason: str | None = None
        self._accepts_writes = asyncio.Event()
        """Set once writes have been accepted for the first time."""
        self.free_bytes: Mapping[str, int] = {}
        """Free bytes of each folder at the last check."""
        self.has_ample_space = False
        """Whether all disks were far from full at the last check."""

    @classmethod
    async def create(
        cls, folders: Mapping[str, Path], reserve_bytes: int | None, rebuildable_folder: Path | None = None
    ) -> Self:
        """Create a guard for `folders`; without `reserve_bytes`, use the default reserve for the log's disk.

        `rebuildable_folder` has the tables of LanceDB, which are deleted if a deletion finds no free space.
        """
        if reserve_bytes is None:
            reserve_bytes = await asyncio.to_thread(default_reserve_bytes, folders["log"])
        return cls(folders, reserve_bytes, rebuildable_folder=rebuildable_folder)

    @property
    def refusal_reason(self) -> str | None:
        """Why writes are refused; None: they are accepted."""
        return self._refusal_reason

    @property
    def ample_bytes(self) -> int:
        """The free space from which a disk is far from full."""
        return 2 * self._reserve_bytes + AMPLE_BYTES

    def check_write(self, size_bytes: int = 0) -> None:
        """Check that there is enough free space for a write of `size_bytes`, and count it.

        Raises:
            DiskFullError: Less than the reserve is free, or would be, counting what was written since the last check.
        """
        if self._refusal_reason is not None:
            raise DiskFullError(self._refusal_reason)
        used_bytes = WRITE_AMPLIFICATION * (self._written_bytes + size_bytes)
        if used_bytes > MEBIBYTE and (refusal := self._find_refusal_reason(used_bytes)) is not None:
            raise DiskFullError(refusal)
        self._written_bytes += size_bytes

    async def refresh(self, transfer_leadership: TransferLeadership | None = None) -> None:
        """Check the free space; `transfer_leadership` is awaited before writes begin to be refused.

        Raises:
            StorageError: A folder no longer exists.
        """
        written_bytes = self._written_bytes
        self.free_bytes = await asyncio.to_thread(self._measure_free_bytes)
        self._written_bytes -= written_bytes
        self.has_ample_space = min(self.free_bytes.values()) >= self.ample_bytes
        refusal = self._find_refusal_reason()
        if (refusal is None) != (self._refusal_reason is None):
            _log.warning("%s", refusal or "the disk has free space again: writes are accepted")
            if refusal is not None and transfer_leadership is not None:
                await transfer_leadership()
        self._refusal_reason = refusal
        if refusal is None:
            self._accepts_writes.set()
        if self._find_refusal_reason(self._reserve_bytes) is not None:
            await self._checkpoint_databases()

    async def free_space_for_erase(self) -> None:
        """Make sure that something can be erased: with too little free space, delete the spare file or what can be rebuilt."""
        await asyncio.to_thread(free_disk_space, self._folders["log"], self._rebuildable_folder, ERASE_FREE_BYTES)

    def register_database(self, database: Database) -> None:
        """Keep a database usable after a write failed on a full disk; all writes to it must go through `retry_while_full` then."""
        database.survives_full_disk = True
        self._databases[database.path] = database

    async def retry_while_full[Result](self, write: Callable[[], Awaitable[Result]]) -> Result:
        """Return what `write` returns, retried as long as the disk is full; a failed attempt must have no effect.

        Raises:
            NoRoomError: The node stops.
        """
        for retries in count():
            try:
                return await write()
            except NoRoomError as error:
                if self.is_stopping:
                    raise
                _log.warning("a write is waiting for free disk space", extra={"error": str(error)})
                await self.free_space_for_retry(retries)
        raise AssertionError("unreachable: the loop ends only by return or raise")

    async def free_space_for_retry(self, retries: int) -> None:
        """Free some space, and return when a write may be retried; `retries` is the number of its earlier retries.

        First the write-ahead logs are truncated, which can hold all recent writes. If that was not enough, each call deletes the
        spare file, or else the rebuildable folder.
        """
        for database in list(self._databases.values()):
            with suppress(StorageError):  # the error occurs again in the database's writers, which raise it
                await database.truncate_wal(within_s=READER_WAIT_S)
        if retries:
            await asyncio.to_thread(self._delete_spare_or_rebuildable)
            await asyncio.sleep(FULL_DISK_RETRY_S)

    async def run_when_writable(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run `work` once writes are accepted: it rebuilds what was deleted to open the log."""
        await self._accepts_writes.wait()
        await work()

    async def run(self, transfer_leadership: TransferLeadership | None = None) -> None:
        """Check the free space every CHECK_INTERVAL_S, until cancelled."""
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            await self.refresh(transfer_leadership)

    async def _checkpoint_databases(self) -> None:
        """Checkpoint the write-ahead logs while their files can still grow. A deletion can then reuse the space in the logs."""
        for database in list(self._databases.values()):
            with suppress(StorageError):  # the error occurs again in the database's writers, which raise it
                await checkpoint_wal(database)

    def _delete_spare_or_rebuildable(self) -> None:
        log_folder = self._folders["log"]
        free_disk_space(log_folder, self._rebuildable_folder, disk.free_bytes(log_folder) + 1)

    def _measure_free_bytes(self) -> Mapping[str, int]:
        """Return the free bytes of each folder, after deleting or creating the spare file as needed."""
        free_bytes = self._read_free_bytes(self._folders["log"])
        if free_bytes < self._spare_bytes:
            disk.remove(self._spare_path)
        elif free_bytes >= self._reserve_bytes + 2 * self._spare_bytes > 0 and not self._spare_path.exists():
            try:
                disk.allocate(self._spare_path, self._spare_bytes)
            except StorageError as error:
                _log.warning("cannot create the spare file", extra={"error": str(error)})
                disk.remove(self._spare_path)
        return {name: self._read_free_bytes(folder) for name, folder in self._folders.items()}

    def _find_refusal_reason(self, used_bytes: int = 0) -> str | None:
        """Return why writes are refused, counting `used_bytes` written since the last check; None: they are accepted."""
        for name, folder in self._folders.items():
            free_bytes = max(0, self.free_bytes[name] - used_bytes) if name in self.free_bytes else self._reserve_bytes
            if free_bytes < self._reserve_bytes:
                return (
                    f"{folder} has {free_bytes // MEBIBYTE} MiB free, and {self._reserve_bytes // MEBIBYTE} MiB "
                    "are kept for reading and deleting (ENGRAM_DISK_RESERVE_MB): free some disk space"
                )
        return None
