"""Forks processes that each modify their own copy of a log and kill themselves before one of the SQLite statements.

    python -m tests.log.crasher PATH ACTION

The first dies before the first statement of ACTION, the next before the second, and so on, until one completes.
They leave the files PATH.0, PATH.1, and so on. ACTION is `open`, or `install INDEX TERM`.
"""

import asyncio
import os
import shutil
import signal
import sqlite3
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

from engram.log.consensus.types import HardState
from engram.log.disk.sqlite import SqliteLog
from tests.log.logs import snapshot_at


class Fuse:
    """The number of statements left before the process kills itself. None disables the countdown."""

    statements: int | None = None


class DyingConnection(sqlite3.Connection):
    """A connection that decrements `Fuse.statements` at each statement."""

    def execute(self, *arguments: Any) -> sqlite3.Cursor:
        """Run the statement, or kill the process first if the countdown has reached zero."""
        if Fuse.statements == 0:
            os.kill(os.getpid(), signal.SIGKILL)
        if Fuse.statements is not None:
            Fuse.statements -= 1
        return super().execute(*arguments)


async def act(path: Path, statements: int, action: str, arguments: Sequence[str]) -> None:
    """Run `action`, and kill the process before the statement that follows the first `statements`."""
    if action == "open":
        Fuse.statements = statements
    log = await SqliteLog.open(path)
    if action == "install":
        index, term = map(int, arguments)
        Fuse.statements = statements
        await log.install_snapshot(snapshot_at(index, term), HardState(term=term, vote=2, commit=index))
    Fuse.statements = None
    await log.close()


def survives(path: Path, statements: int, action: str, arguments: Sequence[str]) -> bool:
    """Run `action` in a child process, and return whether the child completed it."""
    child = os.fork()
    if child == 0:
        asyncio.run(act(path, statements, action, arguments))
        os._exit(0)
    _, status = os.waitpid(child, 0)
    if status not in {0, signal.SIGKILL}:
        raise SystemExit(status)
    return status == 0


def main(path: str, action: str, *arguments: str) -> None:
    """Run the action in one child after another, each killed one statement later, until one completes."""
    sqlite3.connect = partial(sqlite3.connect, factory=DyingConnection)  # type: ignore[assignment]
    for statements in range(1000):
        copy = Path(f"{path}.{statements}")
        shutil.copyfile(path, copy)
        if survives(copy, statements, action, arguments):
            return


if __name__ == "__main__":
    main(*sys.argv[1:])
