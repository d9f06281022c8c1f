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
from engram.log.disk.flush_marker import create_marker
from engram.log.disk.pragmas import SETTINGS
from engram.log.disk.rows import LogState

UNFINISHED_SUFFIX = ".restoring"
"""Suffix of a log file that is not complete yet."""


def list_unfinished_files(path: Path) -> list[Path]:
    """Return the files that a failed attempt to make the log at `path` may have left."""
    return [path.with_name(f"{path.name}{UNFINISHED_SUFFIX}{suffix}") for suffix in ("", "-wal", "-shm", "-journal")]


async def create_log_file(path: Path, entries: AsyncIterator[Sequence[Entry]], *, node_id: int) -> LogState:
    """Make a log at `path` that holds `entries`, at least one, all committed; return its state.

    It belongs to no cluster, node `node_id` is the only voter, and its store id is new. There must be nothing at `path`, and
    nothing of an earlier attempt. If `entries` raises, there is no log.

    Raises:
        CorruptionError: There are no entries.
        StorageError: The disk failed.
    """
    unfinished = list_unfinished_files(path)[0]
    try:
        state = await _write_log_file(unfinished, build_initial_state(node_id), entries)
        await rename_durably(unfinished, path)
        await asyncio.to_thread(create_marker, path, state.last_index, state.term)
    except BaseException:
        await asyncio.to_thread(discard_unfinished, path)
        raise
    return state


def discard_unfinished(path: Path) -> None:
    """Remove what an attempt to make the log at `path` has left."""
    for leftover in list_unfinished_files(path):
        leftover.unlink(missing_ok=True)


async def _write_log_file(unfinished: Path, state: LogState, entries: AsyncIterator[Sequence[Entry]]) -> LogState:
    database = await Database.open(unfinished, SETTINGS)
    try:
        return await write_entries(database, state, entries)
    finally:
        await database.close()


def build_initial_state(node_id: int) -> LogState:
    """Return the state of an empty log whose node is the only voter, with a new store id."""
    return LogState(store_id=str(uuid.uuid4()), node_id=node_id, base_members=ConfState(voters=(node_id,)))


async def write_entries(database: Database, state: LogState, entries: AsyncIterator[Sequence[Entry]]) -> LogState:
    """Write a log of `entries` into an empty file, starting from `state`; return the final state. Raises what `create_log_file` does."""
    await database.transact(partial(rows.create_tables, state=state))
    async for batch in entries:
        await database.transact(partial(rows.insert_entries, entries=batch))
        state = _advance_state_to(state, batch[-1])
    if state.last_index == 0:
        raise CorruptionError("it contains no entries to create a log from")
    await database.transact(partial(rows.save_state, state=state))
    await database.run(partial(_verify_written_log, state=state))
    if not await database.truncate_wal():
        raise StorageError(f"{database.path}: its write-ahead log could not be emptied")
    return state


def _advance_state_to(state: LogState, last: Entry) -> LogState:
    """Return the state of a log that ends in `last`: all of it is history."""
    index, term = last.index, last.term
    return replace(state, term=term, commit=index, last_index=index, base_index=index, base_term=term)


def _verify_written_log(connection: Connection, state: LogState) -> None:
    for problem in rows.iter_problems(connection, state):
        raise StorageError(f"the log that was written cannot be read back: {problem}")
