"""Check the file of the read models: SQLite's indexes against its tables, and no text of deleted messages.

On a running node each table is checked separately, on a connection of its own. A long read keeps deleted text in the file,
so an erasure interrupts the check, which is repeated for that table.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Final, NamedTuple

from engram.disk.database import Connection, Database, Pragma, broken_indexes
from engram.errors import CorruptionError
from engram.projections.maintenance.comparison import StoreDifference
from engram.projections.primary.read_only_store import AnyStore
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.row_scan import Forgotten, forgotten_part
from engram.projections.state_machine.state import log_index_of
from engram.util.clock import Clock

OPERATIONS: Final = 10_000
"""Steps of SQLite's virtual machine between two checks for a waiting erasure: about a millisecond."""

CONTENTS: Final = 2_000
"""Texts checked in one query: some milliseconds of the thread that answers readers."""

TRIES: Final = 20
"""Attempts for a table: continuous deletions could make it endless."""

YIELD_TO_ERASER_S: Final = 0.2

_SETTINGS: Final = (Pragma("query_only", 1), Pragma("cache_size", -2_000), Pragma("temp_store", 2))


class Unchecked(NamedTuple):
    """A table that was not checked, because erasures interrupted every attempt."""

    table: str

    def __str__(self) -> str:
        return (
            f"SQLite's indexes of the table {self.table} are not compared with it: erasures interrupted every attempt"
        )


Step = StoreDifference | Unchecked | int
"""A difference, a table that was not checked, or the number of tables checked since."""


async def check_file(stored: PrimaryReads) -> list[StoreDifference]:
    """Return what is wrong with the file of a store without writers."""
    complaints = await stored.ask(broken_indexes)
    found = [_indexes(complaints[0])] if complaints else []
    return found + [each async for each in _forgotten(stored)]


def table_names(connection: Connection) -> list[str]:
    """Return the names of all tables."""
    return [row[0] for row in connection.execute("SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY name")]


async def check_running(
    store: AnyStore, clock: Clock, sleep: Callable[[float], Awaitable[None]]
) -> AsyncIterator[Step]:
    """Yield what is wrong with the file of a store that is in use, table by table, resting as long as it reads.

    Raises:
        CorruptionError: The file cannot be read at all.
    """
    try:
        async for each in _forgotten(store):
            yield each
    except CorruptionError as error:  # the others are looked at all the same
        yield _indexes(str(error))
    for table in await store.ask(table_names):
        started_s = clock.monotonic_s()
        complaints = await _complaints(store, table, sleep)
        if complaints is None:
            yield Unchecked(table)
        elif complaints:
            yield _indexes(complaints[0])
        yield 1
        await sleep(clock.monotonic_s() - started_s)


async def _complaints(store: AnyStore, table: str, sleep: Callable[[float], Awaitable[None]]) -> list[str] | None:
    """Return SQLite's complaints about a table; None when erasures interrupted every attempt."""
    for _ in range(TRIES):
        async with store.opening:
            try:
                complaints = await _asked_alone(store, table)
            except CorruptionError as error:
                return [str(error)]
        if complaints is not None:
            return complaints
        await sleep(YIELD_TO_ERASER_S)
    return None


async def _asked_alone(store: AnyStore, table: str) -> list[str] | None:
    reader = await Database.open(store.path, _SETTINGS, read_only=True)
    try:
        return await reader.run(partial(complaints_unless, table=table, is_in_the_way=lambda: store.is_scrubbing))
    finally:
        await reader.close()


def complaints_unless(connection: Connection, table: str, is_in_the_way: Callable[[], bool]) -> list[str] | None:
    """Return SQLite's complaints about a table and its indexes; None as soon as `is_in_the_way` returns True."""
    gave_way = False

    def look() -> bool:
        nonlocal gave_way
        gave_way = is_in_the_way()
        return gave_way

    connection.set_progress_handler(look, OPERATIONS)
    try:
        complaints = broken_indexes(connection, table)
    finally:
        connection.set_progress_handler(None, 0)
    return None if gave_way else complaints


async def _forgotten(stored: PrimaryReads) -> AsyncIterator[StoreDifference]:
    """Yield the first text of a deleted message."""
    part = Forgotten(None, -1)
    while part.after is not None:
        part = await stored.ask(partial(forgotten_part, after=part.after, limit=CONTENTS))
        if part.slot is not None:
            what = "a deleted message still has its content"
            yield StoreDifference("primary", "contents", None, "", log_index_of(part.slot), what)
            return


def _indexes(complaint: str) -> StoreDifference:
    return StoreDifference("primary", "indexes", None, "", 0, complaint)
