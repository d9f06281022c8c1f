"""Entries of a snapshot that is being received: staged in a table of their own, then added to the log in one transaction.

Everything here runs in the database's thread. Staged entries were committed elsewhere, so they are valid whichever node sent them.
They are only a cache: the snapshot can be requested again.

The table is always emptied as a whole. That zeroes every page of it; deleting some of its rows would make SQLite move
others and leave copies (see `engram.log.disk.rows`).
"""

import logging
from collections.abc import Sequence
from dataclasses import dataclass

from engram.disk.bulk import insert_rows
from engram.disk.database import Connection
from engram.errors import CorruptionError
from engram.log.consensus.types import Entry
from engram.log.disk.rows import CREATE_STAGED, LogState, entry_to_row, has_valid_checksum, save_state, truncate_entries

_logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class StagedRange:
    """Which entries are staged: first..last without a gap, 0..0 when there are none."""

    first: int = 0
    last: int = 0
    last_term: int = 0

    def last_contiguous_index(self, commit: int) -> int:
        """Return the last index of a log that is committed up to `commit` and continued by the staged entries."""
        return self.last if self.last > commit and _is_contiguous(self.first, commit) else commit


def load_staged_range(connection: Connection, commit: int) -> StagedRange:
    """Return what is staged for a log that is committed up to `commit`.

    Useless rows are removed: damaged ones, those after a gap, or all if they are committed here by now.
    """
    staged = StagedRange()
    for row in connection.execute("SELECT idx, term, kind, data, crc FROM staged ORDER BY idx"):
        if not has_valid_checksum(row) or row[0] != (staged.last or row[0] - 1) + 1:
            _logger.warning("the part of a snapshot that was received is damaged at entry %s: it is dropped", row[0])
            staged = StagedRange()
            break
        staged = StagedRange(staged.first or row[0], row[0], row[1])
    if staged.last_contiguous_index(commit) > commit:
        return staged
    clear_staged(connection)
    return StagedRange()


def stage_entries(connection: Connection, entries: Sequence[Entry], *, replace_existing: bool) -> None:
    """Add `entries` after those that are staged, or, if `replace_existing`, replace them."""
    if replace_existing:
        clear_staged(connection)
    statement = "INSERT INTO staged (idx, term, kind, data, crc) VALUES (?, ?, ?, ?, ?)"
    insert_rows(connection, statement, [entry_to_row(entry) for entry in entries])


def install_snapshot(connection: Connection, commit: int, new_state: LogState) -> None:
    """Replace all entries after `commit` by the staged ones up to the snapshot's index, and save the state `new_state`.

    Nothing is staged then, unless there were entries beyond the snapshot: those of a newer one that is still being received.

    Raises:
        CorruptionError: They do not lead from `commit` to the base of `new_state`.
    """
    index, term = new_state.base_index, new_state.base_term
    (first,) = connection.execute("SELECT min(idx) FROM staged").fetchone()
    (last,) = connection.execute("SELECT max(idx) FROM staged").fetchone()
    term_row = connection.execute("SELECT term FROM staged WHERE idx = ?", (index,)).fetchone()
    if term_row is None or not _is_contiguous(first, commit):
        raise CorruptionError(
            f"the staged entries, {first} to {last}, do not lead from {commit} to the snapshot's {index}"
        )
    if term_row != (term,):
        raise CorruptionError(f"the staged entry {index} is of term {term_row[0]}, the snapshot of term {term}")
    if commit == 0 and last == index:
        _rename_staged_to_entries(connection)
    else:
        truncate_entries(connection, commit + 1)
        _copy_staged_to_log(connection, max(first, commit + 1), index)
        if last == index:
            clear_staged(connection)
    save_state(connection, new_state)


def clear_staged(connection: Connection) -> None:
    """Remove what is staged."""
    connection.execute("DELETE FROM staged")


def _rename_staged_to_entries(connection: Connection) -> None:
    """Make the staged entries the whole log by renaming their table: a new node may get millions, and none is copied."""
    connection.execute("DROP TABLE entries")
    connection.execute("ALTER TABLE staged RENAME TO entries")
    connection.execute(CREATE_STAGED)


def _copy_staged_to_log(connection: Connection, first: int, last: int) -> None:
    """Append the staged entries first..last to the log."""
    cursor = connection.execute(
        "INSERT INTO entries SELECT idx, term, kind, data, crc FROM staged WHERE idx BETWEEN ? AND ? ORDER BY idx",
        (first, last),
    )
    if cursor.rowcount != last + 1 - first:
        raise CorruptionError(f"of the staged entries {first} to {last} there are only {cursor.rowcount}")


def _is_contiguous(first: int, commit: int) -> bool:
    """Return whether staged entries from `first` on leave no gap after `commit`.

    An empty log may begin at any index: where the sender's history does.
    """
    return first <= commit + 1 or commit == 0
