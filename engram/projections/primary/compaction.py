"""Copies projections.db without its blanked rows, while the node goes on writing to it.

They cannot be deleted in place: SQLite would move their neighbours, and leave copies that no later erasure finds (see
`schema`). VACUUM would stop all writes, and a rebuild from the log would lose receipts and saved indexes and vectors.

A copy is due when the blanked rows outnumber both `schema.BLANKED_MAX` and the live rows. A deletion during the copy
takes effect, but is answered only afterwards. On Windows, the file is replaced only at a start.
"""

# ruff: noqa: S608 - statements are put together from the schema's own names

import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

from engram.disk.database import Connection, Database, Pragma
from engram.errors import CorruptionError
from engram.projections.primary.db_file import BUSY_TIMEOUT_S, create_or_check_schema
from engram.projections.primary.schema import BLANKED_ROWS

_SETTINGS: Final = (
    Pragma("journal_mode", "memory"),
    Pragma("synchronous", 2),
    Pragma("fullfsync", 1),
    Pragma("secure_delete", 1),
    Pragma("cache_size", -16_000),
)
"""No journal on disk: an unfinished copy is never used."""

_STEP_INSTRUCTIONS: Final = 10_000
"""SQLite's instructions between two checks whether to go on: some hundred rows."""


async def copy_live_rows(source: Path, target: Path, is_stopping: Callable[[], bool]) -> bool:
    """Write one state of `source` to the new file `target`; return False if `is_stopping`, which a thread calls, ended that.

    Raises:
        CorruptionError, StorageError: The source is damaged, or the disk failed.
    """
    cancelled = threading.Event()
    database = await Database.open(target, _SETTINGS, busy_timeout_s=BUSY_TIMEOUT_S)
    try:
        return await database.run(partial(_copy, source=source, must_end=lambda: cancelled.is_set() or is_stopping()))
    finally:
        cancelled.set()
        await database.close()


def _copy(connection: Connection, source: Path, must_end: Callable[[], bool]) -> bool:
    create_or_check_schema(connection)
    connection.execute("ATTACH ? AS source", (f"{source.absolute().as_uri()}?mode=ro",))
    # In the order of their creation: the conditions of BLANKED_ROWS look at the copies of earlier tables.
    tables = connection.execute("SELECT name FROM main.sqlite_schema WHERE type = 'table' ORDER BY rowid").fetchall()
    connection.execute("BEGIN")
    connection.execute("DELETE FROM main.state")
    connection.set_progress_handler(must_end, _STEP_INSTRUCTIONS)
    try:
        for (table,) in tables:
            _copy_table(connection, table)
    except connection.OperationalError:
        if must_end():
            return False
        raise
    except connection.IntegrityError as error:
        raise CorruptionError(f"{source}: {error}") from error
    finally:
        connection.set_progress_handler(None, 0)
    connection.execute("UPDATE main.state SET blanked = 0")
    connection.execute("COMMIT")
    return True


def _copy_table(connection: Connection, table: str) -> None:
    """Read without an index, so in the order of the keys: rows that are only appended never move."""
    columns = ", ".join(f'"{row[1]}"' for row in connection.execute(f"PRAGMA main.table_info({table})"))
    is_blanked = BLANKED_ROWS.get(table, "false")
    connection.execute(
        f"INSERT INTO main.{table} SELECT {columns} FROM source.{table} NOT INDEXED WHERE NOT ({is_blanked})"
    )
