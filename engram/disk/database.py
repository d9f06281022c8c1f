"""All access to SQLite: a file, opened with verified settings, used in a thread of its own through aiosqlite."""

import asyncio
import os
import sqlite3
from collections.abc import Callable, Iterable
from contextlib import closing, suppress
from pathlib import Path
from traceback import clear_frames
from typing import Any, NamedTuple, Self

import aiosqlite

from engram.disk import files as disk
from engram.errors import CorruptionError, FatalError, FlushError, FolderLockedError, NoRoomError, StorageError

Connection = sqlite3.Connection
"""Argument of the functions given to `Database.run`; named here so that callers need not import the driver."""


_CORRUPTION_CODES = frozenset({sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB})
_LOCKED_CODES = frozenset({sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED})
_STORAGE_CODES = frozenset(
    {
        sqlite3.SQLITE_CANTOPEN,
        sqlite3.SQLITE_FULL,
        sqlite3.SQLITE_IOERR,
        sqlite3.SQLITE_NOLFS,
        sqlite3.SQLITE_NOMEM,
        sqlite3.SQLITE_PERM,
        sqlite3.SQLITE_PROTOCOL,
        sqlite3.SQLITE_READONLY,
    }
)
_STORAGE_ERRORS: dict[int, type[StorageError]] = {
    sqlite3.SQLITE_FULL: NoRoomError,
    sqlite3.SQLITE_IOERR_SHMSIZE: NoRoomError,
    sqlite3.SQLITE_IOERR_FSYNC: FlushError,
}
"""SQLITE_IOERR_SHMSIZE: no disk space for the index of the write-ahead log (the -shm file)."""

CACHED_STATEMENTS_MAX = 256
"""Prepared statements cached for each connection: enough for every size of the multi-row statements."""

_MISSING_SCHEMA_MESSAGES = ("no such column", "no such table")
"""SQLite's errors when the stored schema is damaged: all our statements fit the schema that we create."""

_CORRUPTION_MESSAGES = ("unsupported file format", "Could not decode to UTF-8")
"""Errors of SQLite and of Python's driver for corrupt bytes; they come with the generic error code, or none."""

_PRIMARY_CODE_MASK = 0xFF
"""The lower byte of SQLite's extended result codes."""

# Without an adapter, the driver first tries two methods of each such parameter, and fails: 6 % of applying a batch of messages.
sqlite3.register_adapter(type(None), lambda value: value)
sqlite3.register_adapter(bytes, bytes)
sqlite3.register_adapter(bool, int)


class Pragma(NamedTuple):
    """A pragma, and the value that SQLite must return when it is read back."""

    name: str
    value: str | int
    is_required: bool = True
    """False: an existing file may keep another value."""


class FileFormat(NamedTuple):
    """Application id and layout version from the file's header. Both are 0 in a new file."""

    application_id: int
    version: int


class Database(aiosqlite.Connection):
    """One connection to one SQLite file, in autocommit mode, used only from its own thread.

    After a disk failure or corruption, every later call fails with the same error: the state of the handle is unknown, and
    writing again could make a lost write look durable.
    """

    def __init__(self, path: Path, connector: Callable[[], Connection]) -> None:
        super().__init__(connector, iter_chunk_size=1)
        self._thread.daemon = True  # a process that fails must end; to SQLite that is a crash like any other
        self._thread.run = _ignore_closed_loop(self._thread.run)  # type: ignore[method-assign]
        self.path = path
        self._failure: FatalError | None = None
        self._stopped: asyncio.Future[Any] | None = None
        self.survives_full_disk = False
        """Whether it stays usable after a write failed on a full disk: SQLite rolls that back. Only if all writes are retried."""

    @classmethod
    async def open(
        cls,
        path: Path,
        settings: Iterable[Pragma],
        *,
        busy_timeout_s: float = 0,
        read_only: bool = False,
        before: Callable[[], None] = lambda: None,
    ) -> Self:
        """Open `path` with `settings`, applied in order and read back; create it unless `read_only`.

        A new file's name is durable when this returns. A read-only connection changes no table; the file must exist.
        `before` is called in the connection's thread before SQLite reads anything, and may raise.

        Raises:
            FolderLockedError: Another process has it locked.
            StorageError: The disk failed, or SQLite did not accept a setting.
            CorruptionError: It is not a SQLite file.
        """
        pragmas = tuple(settings)
        opened: list[Connection] = []

        def connect() -> Connection:
            before()
            try:
                opened.append(_connect(path, pragmas, busy_timeout_s, read_only=read_only))
            except sqlite3.Error as error:
                translated = _translate_error(path, error)
                if path.is_dir():
                    translated = StorageError(f"{path} is a folder; expected a file, such as {path / 'engram.db'}")
                elif isinstance(translated, StorageError) and not os.access(path.parent, os.W_OK):
                    # SQLite reports "disk I/O error" for a read-only disk
                    translated = StorageError(f"{translated}: {path.parent} does not exist, or is not writable")
                raise translated from error
            return opened[0]

        database = cls(path, connect)
        try:
            _ = await database
        except BaseException:
            if database._stopped is not None:  # the thread must be gone before its loop may close
                await database._stopped
            if opened:  # after a cancellation, aiosqlite drops it without closing it
                await asyncio.to_thread(opened[0].close)
            raise
        return database

    async def run[Result](self, function: Callable[[Connection], Result]) -> Result:
        """Run `function` in the connection's thread, in one hop. Cancelling the caller does not stop it.

        Transactions and cursors that it leaves open end with it.

        Raises:
            StorageError: The disk failed now or earlier, or the file stayed locked.
            CorruptionError: SQLite found the file malformed, now or earlier.
        """
        if self._failure is not None:
            raise self._failure
        return await self._execute(run_and_end_transaction, self._connection, function)

    async def transact[Result](
        self, function: Callable[[Connection], Result], *, after: Callable[[], None] = lambda: None
    ) -> Result:
        """Run `function` in one transaction, in one hop: durable as the settings say, or without effect.

        `after` is called when that is durable, in the same hop.

        Raises:
            StorageError, CorruptionError: As in `run`; nothing of it was committed, unless the disk lies.
        """
        return await self.run(lambda connection: transact(connection, function, after))

    async def release_cache(self) -> None:
        """Free the cached pages. A failure of the file is left for the next call to raise."""
        with suppress(FatalError):
            await self.run(release_cache)

    async def truncate_wal(self, *, within_s: float | None = None) -> bool:
        """Checkpoint the write-ahead log and truncate it to zero bytes, so that no old page remains in it.

        Returns False when a reader blocks it; try again later. All writes wait for it up to `within_s`; None: the busy timeout.
        """
        return await self.run(lambda connection: truncate_wal(connection, self.path, within_s))

    async def sync_wal(self) -> None:
        """Make all commits durable, where the settings do not."""
        await self.run(lambda _: _sync_wal(self.path))

    async def rewrite_and_sync_wal(self) -> None:
        """Rewrite the write-ahead log in place with its own bytes and sync it; only while this process has the file locked.

        After a failed sync, a process that ended may have left pages in it that the kernel takes for clean although they are not
        on the disk. SQLite would read them, and a power cut would lose them and all frames written after them.
        """
        await self.run(lambda _: disk.rewrite_in_place(get_wal_path(self.path)))

    async def close_after(self, close_handles: Callable[[], None]) -> None:
        """Close other handles of its files after the queued calls, and then it: on Windows SQLite can delete no file that is open."""
        try:
            if self._connection is not None:
                await self._execute(close_handles)
        finally:
            await self.close()

    async def close_keeping_wal(self) -> None:
        """Close the file's only connection, without the checkpoint after which SQLite would delete the write-ahead log.

        Raises:
            StorageError: The disk failed.
        """

        def close(connection: Connection) -> None:
            connection.setconfig(sqlite3.SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE)
            connection.close()

        await self._execute(close, self._connection)

    def stop(self) -> asyncio.Future[Any] | None:
        """Stop the thread after the queued calls. Prefer `close`."""
        self._stopped = super().stop()
        return self._stopped

    async def _execute[Result](self, fn: Callable[..., Result], *args: Any, **kwargs: Any) -> Result:
        # Every call of aiosqlite goes through here, so no driver's exception for a bad disk leaves this module.
        try:
            result: Result = await super()._execute(fn, *args, **kwargs)  # type: ignore[no-untyped-call]
        except sqlite3.Error as error:
            translated = _translate_error(self.path, error)
            if isinstance(translated, FatalError) and not _is_locked(error):
                self._record_failure(translated)
            raise translated from error
        except StorageError as error:
            self._record_failure(error)
            raise
        return result

    def _record_failure(self, error: FatalError) -> None:
        is_retryable = self.survives_full_disk and isinstance(error, NoRoomError)
        if not is_retryable:
            self._failure = error


def _ignore_closed_loop(work: Callable[[], None]) -> Callable[[], None]:
    """Wrap the main function of a connection's thread to exit quietly if the event loop is closed; call errors go to their callers."""

    def run() -> None:
        with suppress(RuntimeError):
            work()

    return run


async def rename_durably(path: Path, target: Path) -> None:
    """Rename a closed file, durably when this returns; an existing file of that name is replaced."""
    await asyncio.to_thread(disk.move_durably, path, target)


def transact[Result](
    connection: Connection, function: Callable[[Connection], Result], after: Callable[[], None] = lambda: None
) -> Result:
    """Return what `function` returns, run in one transaction; then `after` is called."""

    def write(connection: Connection) -> Result:
        connection.execute("BEGIN IMMEDIATE")
        result = function(connection)
        connection.execute("COMMIT")
        return result

    result = run_and_end_transaction(connection, write)
    after()
    return result


def run_and_end_transaction[Result](connection: Connection, function: Callable[[Connection], Result]) -> Result:
    """Call `function` and return its result; end any transaction or cursor that it leaves open.

    Otherwise the connection would keep reading an old snapshot, and miss later writes of other connections.
    """
    try:
        return function(connection)
    except BaseException as error:
        # The traceback keeps local variables, such as an open cursor, alive until the next garbage collection.
        clear_frames(error.__traceback__)
        raise
    finally:
        if connection.in_transaction:  # SQLite has rolled back by itself after some errors
            connection.execute("ROLLBACK")


def truncate_wal(connection: Connection, path: Path, within_s: float | None = None) -> bool:
    """Do what `Database.truncate_wal` does, in the thread of a connection to the file at `path`."""
    (previous_timeout_ms,) = connection.execute("PRAGMA busy_timeout").fetchone()
    if within_s is not None:
        connection.execute(f"PRAGMA busy_timeout = {1000 * within_s:.0f}")
    try:
        (busy, _, _) = connection.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()
    finally:
        connection.execute(f"PRAGMA busy_timeout = {previous_timeout_ms:d}")
    if int(busy):
        return False
    _sync_wal(path)
    return True


def release_cache(connection: Connection) -> None:
    """Make SQLite forget the pages that it has cached; outside a transaction, that is all of them."""
    connection.execute("PRAGMA shrink_memory").fetchall()


def get_wal_path(path: Path) -> Path:
    """Return the path of the write-ahead log of the database at `path`."""
    return path.with_name(path.name + "-wal")


def sqlite_files(path: Path) -> list[Path]:
    """Return the names that a SQLite database at `path` may occupy, its own first."""
    return [path.with_name(path.name + suffix) for suffix in ("", "-wal", "-shm")]


def count_recovered_frames(connection: Connection) -> int:
    """Checkpoint the write-ahead log; return how many frames SQLite has recovered from it."""
    (_, frames, _) = connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
    return max(int(frames), 0)


def try_read_database[Result](path: Path, function: Callable[[Connection], Result]) -> Result | None:
    """Open the file at `path` read-only and return the result of `function`; None if the file cannot be read.

    Raises:
        FolderLockedError: Another process has it locked.
    """
    try:
        with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", timeout=0, uri=True)) as connection:
            return function(connection)
    except CorruptionError:
        return None
    except sqlite3.Error as error:
        if _is_locked(error):
            raise _translate_error(path, error) from error
        return None


def read_page_bytes(connection: Connection) -> int:
    """Return the size of the file's pages."""
    (page_bytes,) = connection.execute("PRAGMA page_size").fetchone()
    return int(page_bytes)


def read_file_bytes(connection: Connection) -> int:
    """Return the size of the database, with the pages that are still in the write-ahead log."""
    (pages,) = connection.execute("PRAGMA page_count").fetchone()
    return int(pages) * read_page_bytes(connection)


def read_file_format(connection: Connection) -> FileFormat:
    """Return the application id and the layout version from the file's header."""
    (application_id,) = connection.execute("PRAGMA application_id").fetchone()
    (version,) = connection.execute("PRAGMA user_version").fetchone()
    return FileFormat(application_id, version)


def write_file_format(connection: Connection, file_format: FileFormat) -> None:
    """Write the file's format into its header; part of the transaction, if one is open."""
    connection.execute(f"PRAGMA application_id = {file_format.application_id:d}")
    connection.execute(f"PRAGMA user_version = {file_format.version:d}")


def has_no_tables(connection: Connection) -> bool:
    """Return whether the file has no table yet."""
    return connection.execute("SELECT 1 FROM sqlite_schema LIMIT 1").fetchone() is None


def run_quick_check(connection: Connection) -> list[str]:
    """Return the structural problems that SQLite's quick check reports, at most 100; empty if the file is intact."""
    return _run_check_pragma(connection, "PRAGMA quick_check(100)")


def run_integrity_check(connection: Connection, table: str | None = None) -> list[str]:
    """Return the problems that SQLite's integrity check reports for the file or one table; it also compares indexes with tables.

    If the check is interrupted, that is the last problem.
    """
    return _run_check_pragma(connection, f"PRAGMA integrity_check({'100' if table is None else table})")


def _run_check_pragma(connection: Connection, pragma: str) -> list[str]:
    problems: list[str] = []
    try:
        problems.extend(str(row[0]) for row in connection.execute(pragma))
    except sqlite3.DatabaseError as error:
        if error.sqlite_errorcode & _PRIMARY_CODE_MASK not in _CORRUPTION_CODES | {sqlite3.SQLITE_INTERRUPT}:
            raise
        return [*problems, str(error)]  # too damaged for the whole check
    return [] if problems == ["ok"] else problems


def _connect(path: Path, settings: Iterable[Pragma], busy_timeout_s: float, *, read_only: bool) -> Connection:
    is_new = not path.exists()
    mode = "ro" if read_only else "rwc"
    connection = sqlite3.connect(
        f"{path.absolute().as_uri()}?mode={mode}",
        timeout=busy_timeout_s,
        isolation_level=None,
        uri=True,
        cached_statements=CACHED_STATEMENTS_MAX,
        check_same_thread=False,  # `Reader` uses it in two, one after the other
    )
    try:
        for setting in settings:
            _apply_pragma(connection, setting)
        connection.execute("SELECT count(*) FROM sqlite_schema").fetchone()  # a lock or a foreign file shows here
        if is_new:
            disk.sync(path.parent)
    except BaseException:
        connection.close()
        raise
    return connection


def _apply_pragma(connection: Connection, setting: Pragma) -> None:
    connection.execute(f"PRAGMA {setting.name} = {setting.value}").fetchall()  # its commit comes last, and may fail
    row = connection.execute(f"PRAGMA {setting.name}").fetchone()
    actual = None if row is None else row[0]
    if setting.is_required and str(actual).lower() != str(setting.value).lower():
        raise StorageError(f"SQLite keeps {setting.name} at {actual!r}, but {setting.value!r} is required")


def _sync_wal(path: Path) -> None:
    """Flush the write-ahead log. SQLite does not after a truncation, so a power cut would bring old pages back."""
    if (wal := get_wal_path(path)).exists():
        disk.sync(wal)


def _is_locked(error: sqlite3.Error) -> bool:
    return getattr(error, "sqlite_errorcode", 0) & _PRIMARY_CODE_MASK in _LOCKED_CODES


def _translate_error(path: Path, error: sqlite3.Error) -> Exception:
    """Map a driver error to ours if the disk or the file is at fault; return it unchanged if it is a bug in our SQL."""
    code = getattr(error, "sqlite_errorcode", 0) & _PRIMARY_CODE_MASK
    name = getattr(error, "sqlite_errorname", type(error).__name__)
    if _is_locked(error):
        return FolderLockedError(path)
    if code in _CORRUPTION_CODES:
        return CorruptionError(f"{path}: {error} ({name})")
    if str(error).startswith(_CORRUPTION_MESSAGES):
        return CorruptionError(f"{path}: {error}")
    if str(error).startswith(_MISSING_SCHEMA_MESSAGES):
        return CorruptionError(f"{path}: {error}: the stored schema is damaged")
    if code in _STORAGE_CODES:
        return _STORAGE_ERRORS.get(getattr(error, "sqlite_errorcode", 0), StorageError)(f"{path}: {error} ({name})")
    return error
