"""SQLite on a simulated `Disk`: an apsw VFS, and the log's own `Database` over an apsw connection.

Python's sqlite3 links its own SQLite, which cannot see this VFS. So all of engram's code above `sqlite3.connect` runs here,
but on a newer SQLite than the system's. There is no thread and no event loop: each coroutine of the log runs to completion
immediately, and a seed reproduces a run byte for byte.
"""

import ctypes
import os
import random
import sqlite3
import sys
from collections.abc import Callable, Coroutine, Generator, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from itertools import islice
from pathlib import PosixPath, PurePath
from typing import Any, Self

import aiosqlite
import apsw
import pytest

import engram.disk.files
import engram.log.disk.pragmas
import engram.log.disk.rows
import engram.log.disk.sqlite
from engram.disk import inline_queries
from engram.disk.database import Database, Pragma
from engram.disk.inline_queries import InlineReader, InlineWriter
from engram.errors import StorageError
from engram.projections.primary import db_file
from tests.disk.faulty_disk import Disk, DiskError, File

_VFS_NAME = "crash"
_CODES: dict[str, int] = {
    "FULL": apsw.SQLITE_FULL,
    "IOERR": apsw.SQLITE_IOERR,
    "IOERR_WRITE": apsw.SQLITE_IOERR_WRITE,
    "IOERR_FSYNC": apsw.SQLITE_IOERR_FSYNC,
}
_SYNCED_WITH_NAME = apsw.SQLITE_OPEN_WAL | apsw.SQLITE_OPEN_MAIN_JOURNAL


class DiskPath(PosixPath):
    """A path on the mounted simulated disk, not on the real file system."""

    def exists(self) -> bool:
        return self.as_posix() in _VFS.disk.files

    def is_dir(self) -> bool:
        return False


PATH = DiskPath("/disk/raft.db")


class _File:
    """An open file. As in SQLite's Unix VFS, the first sync of a journal also makes its directory entry durable."""

    def __init__(self, disk: Disk, file: File, *, syncs_name: bool) -> None:
        self._disk = disk
        self._file = file
        self._syncs_name = syncs_name

    def xRead(self, amount: int, offset: int) -> bytes:  # noqa: N802
        return _translate_disk_errors(self._disk.read, self._file, amount, offset)

    def xWrite(self, data: bytes, offset: int) -> None:  # noqa: N802
        _translate_disk_errors(self._disk.write, self._file, bytes(data), offset)

    def xTruncate(self, newsize: int) -> None:  # noqa: N802
        _translate_disk_errors(self._disk.truncate, self._file, newsize)

    def xSync(self, flags: int) -> None:  # noqa: N802
        _translate_disk_errors(self._disk.sync, self._file)
        if self._syncs_name:
            self._disk.sync_names()
            self._syncs_name = False

    def xFileSize(self) -> int:  # noqa: N802
        return len(self._file.view)

    def xClose(self) -> None:  # noqa: N802
        """Do nothing: there are no resources to release."""

    def xLock(self, level: int) -> None:  # noqa: N802
        """Do nothing: no other connection uses the file."""

    def xUnlock(self, level: int) -> None:  # noqa: N802
        """Do nothing: no other connection uses the file."""

    def xCheckReservedLock(self) -> bool:  # noqa: N802
        return False

    def xFileControl(self, op: int, pointer: int) -> bool:  # noqa: N802
        if op == apsw.SQLITE_FCNTL_MMAP_SIZE:  # the log asks whether it is off
            ctypes.c_int64.from_address(pointer).value = 0
            return True
        return False

    def xSectorSize(self) -> int:  # noqa: N802
        return self._disk.sector_bytes

    def xDeviceCharacteristics(self) -> int:  # noqa: N802
        return apsw.SQLITE_IOCAP_POWERSAFE_OVERWRITE  # what SQLite takes any disk for, on Unix


class _Vfs(apsw.VFS):
    def __init__(self) -> None:
        # The default one: SQLite draws the seed of its random numbers from that.
        super().__init__(_VFS_NAME, "", makedefault=True)
        self.disk = Disk(random.Random(0), 512)

    def xOpen(self, name: str | apsw.URIFilename | None, flags: list[int]) -> Any:  # noqa: N802
        assert name is not None, "no temporary file is ever needed: it could keep what was to be forgotten"
        path = name if isinstance(name, str) else name.filename()
        if path not in self.disk.files:
            if not flags[0] & apsw.SQLITE_OPEN_CREATE:
                raise apsw.CantOpenError
            _translate_disk_errors(self.disk.create, path)
        flags[1] = flags[0]
        return _File(self.disk, self.disk.files[path], syncs_name=bool(flags[0] & _SYNCED_WITH_NAME))

    def xDelete(self, filename: str, syncdir: bool) -> None:  # noqa: N802, FBT001
        if filename not in self.disk.files:
            raise _build_apsw_error(apsw.SQLITE_IOERR_DELETE_NOENT)
        _translate_disk_errors(lambda: self.disk.delete(filename, durably=syncdir))

    def xAccess(self, pathname: str, flags: int) -> bool:  # noqa: N802
        file = self.disk.files.get(pathname)
        return file is not None and len(file.view) > 0

    def xFullPathname(self, name: str) -> str:  # noqa: N802
        return name

    def xRandomness(self, numbytes: int) -> bytes:  # noqa: N802
        return self.disk.rng.randbytes(numbytes)


_VFS = _Vfs()


def _build_apsw_error(code: int) -> apsw.Error:
    error = apsw.IOError() if code & 0xFF == apsw.SQLITE_IOERR else apsw.FullError()
    error.__dict__.update(result=code & 0xFF, extendedresult=code)
    return error


def _translate_disk_errors[Result](operation: Callable[..., Result], *arguments: object) -> Result:
    try:
        return operation(*arguments)
    except DiskError as error:
        raise _build_apsw_error(_CODES[str(error)]) from None


class Cursor:
    """The result of `execute`: the subset of sqlite3's cursor that engram uses.

    Like that cursor, it reads one row ahead: a statement completes, and raises its errors, when the last row is fetched.
    A statement whose row is never fetched never completes, and the errors of completing it go unreported.
    """

    def __init__(self, cursor: apsw.Cursor, rowcount: int) -> None:
        self._cursor = cursor
        with _as_sqlite3():
            self._row = cursor.fetchone()
        self.rowcount = rowcount

    def fetchone(self) -> Any:
        row = self._row
        if row is not None:
            with _as_sqlite3():
                self._row = self._cursor.fetchone()
        return row

    def fetchall(self) -> list[Any]:
        return list(self)

    def fetchmany(self, rows: int) -> list[Any]:
        return list(islice(self, rows))

    def close(self) -> None:
        self._cursor.close()

    def __iter__(self) -> Iterator[Any]:
        return iter(self.fetchone, None)


class ApswConnection:
    """The subset of `sqlite3.Connection` that engram uses, in autocommit mode."""

    def __init__(self, uri: str) -> None:
        with _as_sqlite3():
            flags = apsw.SQLITE_OPEN_READWRITE | apsw.SQLITE_OPEN_CREATE | apsw.SQLITE_OPEN_URI
            self._connection = apsw.Connection(uri, flags=flags, vfs=_VFS_NAME)

    @property
    def in_transaction(self) -> bool:
        return self._connection.in_transaction

    @property
    def total_changes(self) -> int:
        return self._connection.total_changes()

    def execute(self, statement: str, parameters: Iterable[Any] = ()) -> Cursor:
        with _as_sqlite3():
            cursor = self._connection.execute(statement, tuple(parameters))
            return Cursor(cursor, self._connection.changes())

    def setconfig(self, option: int) -> None:
        self._connection.config(option, 1)

    def executescript(self, script: str) -> None:
        self.execute(script)

    def executemany(self, statement: str, rows: Iterable[Iterable[Any]]) -> None:
        for row in rows:
            self.execute(statement, row)

    def close(self) -> None:
        with _as_sqlite3():
            self._connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        """Do nothing: everything is already committed."""


@contextmanager
def _as_sqlite3() -> Iterator[None]:
    """Translate apsw's errors into those that sqlite3 would raise."""
    try:
        yield
    except UnicodeDecodeError as error:
        raise sqlite3.OperationalError(f"Could not decode to UTF-8 column: {error}") from error
    except apsw.Error as error:
        code = getattr(error, "extendedresult", 0)
        kind = sqlite3.OperationalError
        raised: sqlite3.Error = (
            sqlite3.DatabaseError(str(error))
            if isinstance(error, apsw.CorruptError | apsw.NotADBError)
            else kind(str(error))
        )
        raised.sqlite_errorcode = code
        raised.sqlite_errorname = str(
            apsw.mapping_extended_result_codes.get(
                code, apsw.mapping_result_codes.get(code & 0xFF, type(error).__name__)
            )
        )
        raise raised from error


class _Inline(aiosqlite.Connection):
    """An aiosqlite connection that runs each call inline instead of in a thread."""

    def __await__(self) -> Generator[Any, None, Self]:
        self._connection = self._connector()
        mounted.connection = self._connection  # type: ignore[assignment]
        return self
        yield  # type: ignore[unreachable]  # never: it makes this a generator

    async def _execute[Result](self, fn: Callable[..., Result], *args: Any, **kwargs: Any) -> Result:
        return fn(*args, **kwargs)

    def stop(self) -> None:
        self._connection = None

    def __del__(self) -> None:
        """Do not warn: a process that dies closes nothing."""


class DiskDatabase(Database, _Inline):  # type: ignore[misc]  # a thread's end is waited for, this one's is not
    """engram's own `Database`, including its error translation, but without its thread."""


class _Mounted:
    connection: ApswConnection


mounted = _Mounted()
"""Holds the most recently opened connection."""


@contextmanager
def mount(
    disk: Disk, *, checkpoint_pages: int, rewrite_entries_max: int, reclaims_space: bool = False
) -> Iterator[None]:
    """Run engram's log on `disk`, at PATH, with a smaller WAL and smaller erasure steps than usual.

    With `reclaims_space`, opening the log rebuilds even small files.
    """
    _VFS.disk = disk
    apsw.randomness(0)  # and so drawn anew, from the disk's generator
    settings = [
        Pragma(setting.name, checkpoint_pages) if setting.name == "wal_autocheckpoint" else setting
        for setting in engram.log.disk.pragmas.SETTINGS
    ]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "unraisablehook", _ignore_sqlite)
        patch.setattr(sqlite3, "connect", lambda name, **_: _connect(disk, str(name)))
        patch.setattr(engram.disk.files, "sync", lambda path: _sync(disk, path))
        patch.setattr(engram.disk.files, "rewrite_in_place", lambda path: _rewrite_in_place(disk, path))
        patch.setattr(engram.disk.files, "move", partial(_move, disk))
        patch.setattr(engram.disk.files, "open_file", partial(_open_file, disk))
        patch.setattr(engram.disk.files, "free_bytes", lambda _: 1 << 40)
        patch.setattr(engram.disk.files, "file_size_bytes", partial(_file_size_bytes, disk))
        if reclaims_space:
            patch.setattr(engram.log.disk.rows, "REBUILD_FILE_BYTES_MIN", 0)
        patch.setattr(engram.log.disk.sqlite, "Database", DiskDatabase)
        patch.setattr(engram.log.disk.sqlite, "SETTINGS", tuple(settings))
        patch.setattr(engram.log.disk.sqlite, "CHECKPOINT_FRAMES", 2)
        patch.setattr(engram.log.disk.sqlite, "_REWRITE_ENTRIES_MAX", rewrite_entries_max)
        yield


class _SharedConnection(ApswConnection):
    """The one connection that stands for all those of the read models, since this VFS has no shared memory."""

    def __init__(self, uri: str) -> None:
        super().__init__(uri)
        self.execute("PRAGMA locking_mode = exclusive")

    def setlimit(self, category: int, limit: int) -> int:
        return limit

    def set_progress_handler(self, handler: object, steps: int) -> None:
        """Do nothing: no query is too large for the event loop."""

    def close(self) -> None:
        """Do nothing: `mount_read_models` closes it."""


class _DiskWriter(InlineWriter, _Inline):  # type: ignore[misc]
    """engram's own writer, without its thread."""


class _DiskReader(InlineReader, _Inline):  # type: ignore[misc]
    """engram's own reader, without its thread."""


@contextmanager
def mount_read_models(disk: Disk) -> Iterator[DiskPath]:
    """Run one process of the read models on `disk`, with frequent checkpoints; yield the path of their file."""
    with mount(disk, checkpoint_pages=0, rewrite_entries_max=0), pytest.MonkeyPatch.context() as patch:
        connections: list[_SharedConnection] = []

        def connect(uri: str, /, **_: object) -> _SharedConnection:
            if not connections:
                connections.append(_SharedConnection(uri))
            return connections[0]

        def remove(path: PurePath) -> None:
            while connections:
                with suppress(sqlite3.Error):
                    ApswConnection.close(connections.pop())
            if path.as_posix() in disk.files:
                with _as_storage():
                    disk.delete(path.as_posix(), durably=False)

        patch.setattr(sqlite3, "connect", connect)
        patch.setattr(os, "access", lambda *_: True)  # a failed open asks, and here it runs on the event loop
        patch.setattr(engram.disk.files, "remove", remove)
        patch.setattr(db_file, "InlineWriter", _DiskWriter)
        patch.setattr(db_file, "InlineReader", _DiskReader)
        patch.setattr(db_file, "_READER_SETTINGS", ())
        patch.setattr(inline_queries, "Database", DiskDatabase)
        patch.setattr(inline_queries, "CHECKPOINT_ROWS", 60)
        patch.setattr(inline_queries, "RESTART_PAGES", 40)
        try:
            yield DiskPath("/disk/projections.db")
        finally:
            disk.is_dead = True  # SQLite must not tidy up
            for connection in connections:
                with suppress(sqlite3.Error):
                    ApswConnection.close(connection)


def _connect(disk: Disk, uri: str) -> ApswConnection:
    """Open the log on `disk`. A read-only connection gets a copy: this VFS has no shared memory, so it allows no reader."""
    return _CopyConnection(disk, uri) if "mode=ro" in uri else ApswConnection(uri)


class _CopyConnection(ApswConnection):
    """A connection to a copy of a disk's current contents; the original stays unchanged."""

    def __init__(self, disk: Disk, uri: str) -> None:
        self._copy = Disk(random.Random(0), disk.sector_bytes)
        self._copy.roll_back(disk.snapshot_files())
        with self._mounted():
            super().__init__(uri)
            try:
                self.execute("PRAGMA locking_mode = exclusive")
                self.execute("SELECT count(*) FROM sqlite_schema").fetchall()  # all files are open now
            except sqlite3.Error:
                super().close()  # not later, when another disk is there
                raise

    def close(self) -> None:
        with self._mounted():  # it removes the write-ahead log by its name
            super().close()

    @contextmanager
    def _mounted(self) -> Iterator[None]:
        disk, _VFS.disk = _VFS.disk, self._copy
        try:
            yield
        finally:
            _VFS.disk = disk


class _PlainFile:
    """The counterpart of engram's plain file on the simulated disk."""

    def __init__(self, disk: Disk, file: File) -> None:
        self._disk = disk
        self._file = file

    def sync(self) -> None:
        with _as_storage():
            self._disk.sync(self._file)

    def read(self, amount_bytes: int, offset: int) -> bytes:
        with _as_storage():
            return self._disk.read(self._file, amount_bytes, offset)

    def write(self, data: bytes, offset: int) -> None:
        with _as_storage():
            self._disk.write(self._file, data, offset)

    def close(self) -> None:
        """Do nothing: there are no resources to release."""


def _open_file(disk: Disk, path: PurePath, *, create: bool = False) -> _PlainFile | None:
    name = path.as_posix()
    if name not in disk.files:
        if not create:
            return None
        with _as_storage():
            disk.create(name)
    return _PlainFile(disk, disk.files[name])


def _file_size_bytes(disk: Disk, path: PurePath) -> int:
    file = disk.files.get(path.as_posix())
    return 0 if file is None else len(file.view)


def _move(disk: Disk, path: PurePath, target: PurePath) -> None:
    with _as_storage():
        disk.move(path.as_posix(), target.as_posix())


def _sync(disk: Disk, path: PurePath) -> None:
    """Simulate `fsync` of a file or a folder."""
    with _as_storage():
        if path.as_posix() in disk.files:
            disk.sync(disk.files[path.as_posix()])
        else:
            disk.sync_names()


def _rewrite_in_place(disk: Disk, path: PurePath) -> None:
    """Simulate `engram.disk.files.rewrite_in_place` on `disk`."""
    file = disk.files.get(path.as_posix())
    if file is None or not file.view:
        return
    with _as_storage():
        disk.write(file, bytes(file.view), 0)
        disk.sync(file)


@contextmanager
def _as_storage() -> Iterator[None]:
    try:
        yield
    except DiskError as error:
        raise StorageError(f"the disk of this test: {error}") from error


def _ignore_sqlite(unraisable: sys.UnraisableHookArgs) -> None:
    """Ignore the errors of discarded statements, as sqlite3 does."""
    if not isinstance(unraisable.exc_value, apsw.Error):
        sys.__unraisablehook__(unraisable)


def run_sync[Result](work: Coroutine[Any, Any, Result]) -> Result:
    """Run a coroutine that never suspends, and return its result."""
    try:
        work.send(None)
    except StopIteration as stop:
        result: Result = stop.value
        return result
    raise AssertionError("it waits")
