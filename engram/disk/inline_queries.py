"""SQLite connections that run small queries on the event loop instead of in their thread.

A hop to a connection's thread and back costs more than most queries, which read a few cached rows or write a few. So these run on
the event loop while the thread is idle. The loop is never blocked for long:

* SQLite aborts a small query at its limits, after about a millisecond. It is run again in the thread.
* After a query had to read the disk, or a write was slow, the next SPARED calls go to the thread. So a slow disk delays the loop
  by only one small call in that many.
* Checkpoints run on another connection, so that no write waits for them.
"""

import asyncio
import sqlite3
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import count
from pathlib import Path
from resource import RUSAGE_THREAD, getrusage
from typing import Any, Final, TypeVar

from engram.disk.checkpoint import copy_wal
from engram.disk.database import Connection, Database, Pragma, alone, transact
from engram.errors import FatalError

STEPS_MAX: Final = 10_000
"""SQLite VM instructions after which a small query is aborted, or after twice as many: some hundred rows."""

VALUE_BYTES_MAX: Final = 16 * 1024
"""Longer texts are read in the thread."""

SPARED: Final = 1_000
"""Calls that go to the thread after one that had to wait for the disk."""

WRITE_S_MAX: Final = 0.05
"""A small write that takes longer counts as slow; without load on the disk or the machine it takes half a millisecond."""

COPY_ROWS: Final = 4_000
"""Rows written between two checkpoints, about 10 MB of write-ahead log. More frequent ones would copy the same pages repeatedly."""

COPY_BYTES: Final = 8 * 1024 * 1024
"""Bytes of long texts between two checkpoints, since few rows can be large. After a checkpoint the log's disk space is reused."""

CHECKPOINT_PAGES: Final = 16_000
"""Log size, 64 MB, at which the thread checkpoints by itself: the other connection failed, or does not keep up."""

WRITES_MAX: Final = 64
"""Consecutive small writes on the loop. The next one goes to the thread, where SQLite may checkpoint."""

READERS_S: Final = 0.01
"""How often `wait_for_readers` checks for readers of older snapshots."""

Answer = TypeVar("Answer")


class _Inline(Database):
    """A connection that knows whether its thread is busy. All calls come from one event loop."""

    def __init__(self, path: Path, connector: Callable[[], Connection]) -> None:
        super().__init__(path, connector)
        self._given = 0
        """Calls handed to the thread, counted by the loop."""
        self._done = 0
        """Calls finished by the thread, counted by the thread. While both are equal, the connection is idle."""
        self._spared = 0
        """How many more calls go to the thread."""

    def _free_connection(self) -> Connection | None:
        """Return the connection if the loop may use it now."""
        if self._spared:
            self._spared -= 1
            return None
        return self._connection if self._given == self._done and self._failure is None else None

    async def _execute(self, fn: Callable[..., Answer], *args: Any, **kwargs: Any) -> Answer:
        self._given += 1
        return await super()._execute(partial(self._counted, fn), *args, **kwargs)

    def _counted(self, fn: Callable[..., Answer], *args: Any, **kwargs: Any) -> Answer:
        try:
            return fn(*args, **kwargs)
        finally:
            self._done += 1


class Reader(_Inline):
    """A read connection that runs small queries on the event loop."""

    async def run_small(self, question: Callable[[Connection], Answer]) -> Answer:
        """Run a query that reads little and changes nothing; like `run`, but mostly on the event loop.

        `question` may be called twice.
        """
        connection = self._free_connection()
        if connection is not None:
            try:
                return self._answer_here(connection, question)
            except (
                sqlite3.Error,
                FatalError,
            ):  # over a limit; any other error occurs again in the thread, which raises it
                pass
        return await self.run(question)

    def _answer_here(self, connection: Connection, question: Callable[[Connection], Answer]) -> Answer:
        read_before = getrusage(RUSAGE_THREAD).ru_inblock
        try:
            return alone(connection, partial(_within_limits, question))
        finally:
            if getrusage(RUSAGE_THREAD).ru_inblock != read_before:
                self._spared = SPARED


def _within_limits(question: Callable[[Connection], Answer], connection: Connection) -> Answer:
    length = connection.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, VALUE_BYTES_MAX)
    # The handler returns 0 (continue) at its first call and then 1 (abort): SQLite counts the steps of a statement over all its
    # runs, so the first call can come at any time. The aborted statement can be a BEGIN or COMMIT that has already taken effect.
    connection.set_progress_handler(count().__next__, STEPS_MAX)
    try:
        return question(connection)
    finally:
        connection.set_progress_handler(None, 0)
        connection.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, length)


class Writer(_Inline):
    """The only write connection of a file. It does not wait for the disk, and runs small transactions on the event loop."""

    def __init__(self, path: Path, connector: Callable[[], Connection]) -> None:
        super().__init__(path, connector)
        self._written = 0
        """Transactions on the loop since the thread's last one."""
        self._copier: Database | None = None
        self._opening = asyncio.Lock()
        self._copying: asyncio.Task[None] | None = None
        self.added_bytes = 0
        """Size of the texts written since the last checkpoint; the code that writes them adds it."""
        self._rows_copied = 0
        """Rows that had been written at the last checkpoint."""

    async def close(self) -> None:
        """Close it and the connection for checkpoints."""
        if self._copying is not None:
            await self._copying
        if self._copier is not None:
            await self._copier.close()
        await super().close()

    async def transact_small(self, function: Callable[[Connection], Answer]) -> Answer:
        """Run `function`, which writes a few rows, in one transaction; like `transact`, but mostly on the event loop.

        `function` may be called twice; the first call has no effect then.
        """
        connection = self._free_connection() if self._written < WRITES_MAX else None
        if connection is not None:
            try:
                return self._transact_here(connection, function)
            except sqlite3.Error:  # the error occurs again in the thread, which raises it
                pass
        return await self.transact(function)

    async def transact(
        self, function: Callable[[Connection], Answer], *, after: Callable[[], None] = lambda: None
    ) -> Answer:
        """Run `function` in one transaction in the thread."""
        copies_log, self._written = self._written > 0, 0

        def write(connection: Connection) -> Answer:
            if copies_log:
                _copy_log_at(connection, CHECKPOINT_PAGES)
            return function(connection)

        answer = await super().transact(write, after=after)
        self._copy_when_long()
        return answer

    async def wait_for_readers(self, within_s: float) -> None:
        """Return when no connection reads an older snapshot than the current one, or after `within_s`. Others can write meanwhile."""
        clock = asyncio.get_running_loop().time
        until_s, frames = clock() + within_s, None
        with suppress(FatalError):  # the error occurs again in the writer, which raises it
            while True:
                copied = await copy_wal(await self._opened_copier())
                frames = (
                    copied.frames if frames is None else min(frames, copied.frames)
                )  # fewer after the log was restarted
                if copied.in_file >= frames or clock() >= until_s:
                    return
                await asyncio.sleep(READERS_S)

    def _copy_when_long(self) -> None:
        rows = self.total_changes
        is_long = rows - self._rows_copied >= COPY_ROWS or self.added_bytes >= COPY_BYTES
        if self._copying is None and is_long:
            self._rows_copied, self.added_bytes = rows, 0
            self._copying = asyncio.get_running_loop().create_task(self._copy())

    async def _copy(self) -> None:
        """Checkpoint the write-ahead log while others read and write."""
        try:
            with suppress(FatalError):  # the error occurs again in the writer, which raises it
                await copy_wal(await self._opened_copier())
        finally:
            self._copying = None

    async def _opened_copier(self) -> Database:
        async with self._opening:
            if self._copier is None:
                self._copier = await Database.open(self.path, [Pragma("synchronous", 0)])
        return self._copier

    def _transact_here(self, connection: Connection, function: Callable[[Connection], Answer]) -> Answer:
        began_s = asyncio.get_running_loop().time()
        if not self._written:
            _copy_log_at(connection, 0)
        self._written += 1
        try:
            return transact(connection, function)
        finally:
            if asyncio.get_running_loop().time() - began_s > WRITE_S_MAX:
                self._spared = SPARED
            self._copy_when_long()


def _copy_log_at(connection: Connection, pages: int) -> None:
    """Set the size in pages at which SQLite checkpoints the write-ahead log automatically; 0: never."""
    connection.execute(f"PRAGMA wal_autocheckpoint = {pages:d}")
