"""Check the file of the read models: SQLite's indexes against its tables, and no text of deleted messages.

On a running node each table is checked separately, on a connection of its own. A long read keeps deleted text in the file,
so an erasure interrupts the check, which is repeated for that table.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Final, NamedTuple

from engram.disk.database import Connection, Database, Pragma, run_integrity_check
from engram.errors import CorruptionError
from engram.projections.maintenance.comparison import StoreDifference
from engram.projections.primary.read_only_store import AnyStore
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.row_scan import UnerasedContentScan, scan_for_unerased_content
from engram.projections.state_machine.state import slot_log_index
from engram.util.clock import Clock

PROGRESS_VM_STEPS: Final = 10_000
"""Steps of SQLite's virtual machine between two checks for a waiting erasure: about a millisecond."""

SCAN_PAGE_ROWS: Final = 2_000
"""Texts checked in one query: some milliseconds of the thread that answers readers."""

TRIES: Final = 20
"""Attempts for a table: continuous deletions could make it endless."""

YIELD_TO_ERASER_S: Final = 0.2

_SETTINGS: Final = (Pragma("query_only", 1), Pragma("cache_size", -2_000), Pragma("temp_store", 2))


class UncheckedTable(NamedTuple):
    """A table that was not checked, because erasures interrupted every attempt."""

    table: str

    def __str__(self) -> str:
        return (
            f"SQLite's indexes of the table {self.table} are not compared with it: erasures interrupted every attempt"
        )


type CheckStep = StoreDifference | UncheckedTable | int
"""A difference, a table that was not checked, or the number of tables checked since."""


async def check_file(stored: PrimaryReads) -> list[StoreDifference]:
    """Return what is wrong with the file of a store without writers."""
    problems = await stored.run_query(run_integrity_check)
    differences = [_index_difference(problems[0])] if problems else []
    return differences + [difference async for difference in _find_unerased_content(stored)]


def table_names(connection: Connection) -> list[str]:
    """Return the names of all tables."""
    return [row[0] for row in connection.execute("SELECT name FROM sqlite_schema WHERE type = 'table' ORDER BY name")]


async def check_live_store(
    store: AnyStore, clock: Clock, sleep: Callable[[float], Awaitable[None]]
) -> AsyncIterator[CheckStep]:
    """Yield what is wrong with the file of a store that is in use, table by table, resting as long as it reads.

    Raises:
        CorruptionError: The file cannot be read at all.
    """
    try:
        async for difference in _find_unerased_content(store):
            yield difference
    except CorruptionError as error:  # the others are looked at all the same
        yield _index_difference(str(error))
    for table in await store.run_query(table_names):
        started_s = clock.monotonic_s()
        problems = await _check_table_with_retries(store, table, sleep)
        if problems is None:
            yield UncheckedTable(table)
        elif problems:
            yield _index_difference(problems[0])
        yield 1
        await sleep(clock.monotonic_s() - started_s)


async def _check_table_with_retries(
    store: AnyStore, table: str, sleep: Callable[[float], Awaitable[None]]
) -> list[str] | None:
    """Return SQLite's complaints about a table; None when erasures interrupted every attempt."""
    for _ in range(TRIES):
        async with store.open_lock:
            try:
                problems = await _check_table_on_own_connection(store, table)
            except CorruptionError as error:
                return [str(error)]
        if problems is not None:
            return problems
        await sleep(YIELD_TO_ERASER_S)
    return None


async def _check_table_on_own_connection(store: AnyStore, table: str) -> list[str] | None:
    reader = await Database.open(store.path, _SETTINGS, read_only=True)
    try:
        return await reader.run(
            partial(check_table_interruptibly, table=table, should_abort=lambda: store.is_scrubbing)
        )
    finally:
        await reader.close()


def check_table_interruptibly(connection: Connection, table: str, should_abort: Callable[[], bool]) -> list[str] | None:
    """Return SQLite's complaints about a table and its indexes; None as soon as `should_abort` returns True."""
    was_aborted = False

    def on_progress() -> bool:
        nonlocal was_aborted
        was_aborted = should_abort()
        return was_aborted

    connection.set_progress_handler(on_progress, PROGRESS_VM_STEPS)
    try:
        problems = run_integrity_check(connection, table)
    finally:
        connection.set_progress_handler(None, 0)
    return None if was_aborted else problems


async def _find_unerased_content(stored: PrimaryReads) -> AsyncIterator[StoreDifference]:
    """Yield the first text of a deleted message."""
    part = UnerasedContentScan(None, -1)
    while part.after is not None:
        part = await stored.run_query(partial(scan_for_unerased_content, after=part.after, limit=SCAN_PAGE_ROWS))
        if part.slot is not None:
            what = "a deleted message still has its content"
            yield StoreDifference("primary", "contents", None, "", slot_log_index(part.slot), what)
            return


def _index_difference(problem: str) -> StoreDifference:
    return StoreDifference("primary", "indexes", None, "", 0, problem)
