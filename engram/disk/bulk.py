"""Multi-row statements: Python's driver releases the GIL at each step, and then waits to get it back."""

import re
from collections.abc import Sequence
from functools import lru_cache
from itertools import chain, repeat
from typing import Any

from engram.disk.database import Connection

STATEMENT_ROW_COUNTS = (128, 64, 32, 16, 8, 4, 2, 1)
"""Row counts of multi-row statements: few, since each must be prepared, and all within SQLite's limit of 32,766 parameters."""

_VALUES_ROW = re.compile(r"VALUES (\([?, 0]+\))")
"""A row of parameters and zeros."""


def insert_rows(connection: Connection, statement: str, rows: Sequence[Sequence[Any]]) -> None:
    """Run `statement`, an INSERT with one row `VALUES (?,...)`, for all of `rows`, many in one step.

    Python's driver releases the GIL at each step and then waits to get it back, which takes ten times as long as the insertion
    when other threads are busy.
    """
    if len(rows) == 1:
        connection.execute(statement, rows[0])
        return
    start = 0
    while start < len(rows):
        rows_per_step = next(size for size in STATEMENT_ROW_COUNTS if size <= len(rows) - start)
        values = chain.from_iterable(rows[start : start + rows_per_step])
        connection.execute(_expand_values_clause(statement, rows_per_step), tuple(values))
        start += rows_per_step


def update_or_delete_rows(connection: Connection, statement: str, rows: Sequence[Sequence[Any]]) -> None:
    """Run `statement`, which changes or deletes rows, for the values in each of `rows`."""
    if rows:
        connection.executemany(statement, rows)


def select_by_keys(connection: Connection, statement: str, keys: Sequence[Sequence[Any]]) -> list[Any]:
    """Run `statement`, a SELECT that joins one row `VALUES (?,...)`, for all of `keys`, and return the rows.

    `keys` must be distinct. Many are looked up in one step, for the same reason as in `insert_rows`.
    """
    if len(keys) == 1:
        return connection.execute(statement, keys[0]).fetchall()
    rows: list[Any] = []
    for start in range(0, len(keys), STATEMENT_ROW_COUNTS[0]):
        chunk = keys[start : start + STATEMENT_ROW_COUNTS[0]]
        size = min(size for size in STATEMENT_ROW_COUNTS if size >= len(chunk))
        values = chain(chain.from_iterable(chunk), repeat(None, (size - len(chunk)) * len(chunk[0])))  # no key is NULL
        rows += connection.execute(_expand_values_clause(statement, size), tuple(values))
    return rows


@lru_cache(maxsize=256)
def _expand_values_clause(statement: str, row_count: int) -> str:
    head, row, tail = _VALUES_ROW.split(statement)
    return f"{head}VALUES {','.join([row] * row_count)}{tail}"
