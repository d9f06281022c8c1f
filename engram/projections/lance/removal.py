"""Removing rows from a table of LanceDB so that no file keeps them."""

from collections.abc import Sequence
from datetime import timedelta
from typing import Any, Final

from engram.projections.lance.rows import beside_rows, of_rows
from engram.util.allocator import trim_memory

VERSIONS_GONE: Final = timedelta(milliseconds=1)
"""The smallest age for which LanceDB does not warn that other writers may use the table."""

SWEEPS_MAX: Final = 3

UNSWEPT: Final = "old versions of the long-term store cannot be removed; was the clock set back?"


def remove(table: Any, row_ids: Sequence[int], column: str) -> None:
    """Delete rows so that no fragment keeps them under a deletion mark: LanceDB might never rewrite it.

    `column` is any column of the table: it is set to what it is in all rows beside them, which rewrites them.
    """
    doomed = of_rows(row_ids)
    others = f"({beside_rows(row_ids)}) AND NOT ({doomed})"
    table.update(where=others, values_sql={column: column})
    table.delete(doomed)


def sweep(table: Any) -> bool:
    """Delete every file that the current version does not need, leftovers of a crash included; return whether that worked."""
    for _ in range(SWEEPS_MAX):
        table.optimize(cleanup_older_than=VERSIONS_GONE, delete_unverified=True)
        if len(table.list_versions()) == 1:
            trim_memory()
            return True
    return False
