"""Creates a log file from given entries, atomically.

The file is written under a temporary name, closed, and only then renamed. So a crash leaves no log, and the next attempt removes
the partial file.
"""

import asyncio
import uuid
from collections.abc import AsyncIterator, Sequence
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from engram.disk.database import Connection, Database, rename_durably
from engram.errors import CorruptionError, StorageError
from engram.log.consensus.types import ConfState, Entry
from engram.log.disk import rows
from engram.log.disk.pragmas import SETTINGS
from engram.log.disk.rows import State

UNFINISHED = ".restoring"
"""Suffix of a log file that is not complete yet."""


def unfinished_files(path: Path) -> list[Path]:
    """Return the files that a failed attempt to make the log at `path` may have left."""
    return [path.with_name(f"{path.name}{UNFINISHED}{suffix}") for suffix in ("", "-wal", "-shm", "-journal")]


async def make_log(path: Path, entries: AsyncIterator[Sequence[Entry]], *, node_id: int) -> State:
    """Make a log at `path` that holds `entries`, at least one, all committed; return its state.

    It belongs to no cluster, node `node_id` is the only voter, and its store id is new. There must be nothing at `path`, and
    nothing of an earlier attempt. If `entries` raises, there is no log.

    Raises:
        CorruptionError: There are no entries.
        StorageError: The disk failed.
    """
    unfinished = unfinished_files(path)[0]
    try:
        state = await _write(unfinished, first_state(node_id), entries)
        await rename_durably(unfinished, path)
    except BaseException:
        await asyncio.to_thread(discard_unfinished, path)
        raise
    return state


def discard_unfinished(path: Path) -> None:
    """Remove what an attempt to make the log at `path` has left."""
    for left in unfinished_files(path):
        left.unlink(missing_ok=True)


async def _write(unfinished: Path, state: State, entries: AsyncIterator[Sequence[Entry]]) -> State:
    database = await Database.open(unfinished, SETTINGS)
    try:
        return await fill(database, state, entries)
    finally:
        await database.close()


def first_state(node_id: int) -> State:
    """Return the state of an empty log whose node is the only voter, with a new store id."""
    return State(store_id=str(uuid.uuid4()), node_id=node_id, base_members=ConfState(voters=(node_id,)))


async def fill(database: Database, state: State, entries: AsyncIterator[Sequence[Entry]]) -> State:
    """Write a log of `entries` into an empty file, starting from `state`; return the final state. Raises what `make_log` does."""
    await database.transact(partial(rows.create, state=state))
    async for batch in entries:
        await database.transact(partial(rows.insert, entries=batch))
        state = _ending_in(state, batch[-1])
    if state.last_index == 0:
        raise CorruptionError("it contains no entries to create a log from")
    await database.transact(partial(rows.save_state, state=state))
    await database.run(partial(_check, state=state))
    if not await database.truncate_wal():
        raise StorageError(f"{database.path}: its write-ahead log could not be emptied")
    return state


def _ending_in(state: State, last: Entry) -> State:
    """Return the state of a log that ends in `last`: all of it is history."""
    index, term = last.index, last.term
    return replace(state, term=term, commit=index, last_index=index, base_index=index, base_term=term)


def _check(connection: Connection, state: State) -> None:
    for problem in rows.problems(connection, state):
        raise StorageError(f"the log that was written cannot be read back: {problem}")
