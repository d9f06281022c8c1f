"""Removing rows from a table of LanceDB so that no file keeps them."""

from collections.abc import Sequence
from datetime import timedelta
from typing import Any, Final

from engram.projections.lance.rows import row_ids_filter, same_fragment_filter
from engram.util.allocator import trim_memory

SWEEP_VERSION_AGE: Final = timedelta(milliseconds=1)
"""The smallest age for which LanceDB does not warn that other writers may use the table."""

SWEEPS_MAX: Final = 3

SWEEP_FAILED_MESSAGE: Final = "old versions of the long-term store cannot be removed; was the clock set back?"


def remove_rows(table: Any, row_ids: Sequence[int], column: str) -> None:
    """Delete rows so that no fragment keeps them under a deletion mark: LanceDB might never rewrite it.

    `column` is any column of the table: it is set to what it is in all rows beside them, which rewrites them.
    """
    deleted_filter = row_ids_filter(row_ids)
    neighbours_filter = f"({same_fragment_filter(row_ids)}) AND NOT ({deleted_filter})"
    table.update(where=neighbours_filter, values_sql={column: column})
    table.delete(deleted_filter)


def sweep_old_files(table: Any) -> bool:
    """Delete every file that the current version does not need, leftovers of a crash included; return whether that worked."""
    for _ in range(SWEEPS_MAX):
        table.optimize(cleanup_older_than=SWEEP_VERSION_AGE, delete_unverified=True)
        if len(table.list_versions()) == 1:
            trim_memory()
            return True
    return False
