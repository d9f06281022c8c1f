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
from engram.log.disk.rows import CREATE_STAGED, State, as_row, is_sound, save_state, truncate

_logger = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Staged:
    """Which entries are staged: first..last without a gap, 0..0 when there are none."""

    first: int = 0
    last: int = 0

    def reached(self, commit: int) -> int:
        """Return the last index of a log that is committed up to `commit` and continued by the staged entries."""
        return self.last if self.last > commit and _continues(self.first, commit) else commit


def load(connection: Connection, commit: int) -> Staged:
    """Return what is staged for a log that is committed up to `commit`.

    Useless rows are removed: damaged ones, those after a gap, or all if they are committed here by now.
    """
    staged = Staged()
    for row in connection.execute("SELECT idx, term, kind, data, crc FROM staged ORDER BY idx"):
        if not is_sound(row) or row[0] != (staged.last or row[0] - 1) + 1:
            _logger.warning("the part of a snapshot that was received is damaged at entry %s: it is dropped", row[0])
            staged = Staged()
            break
        staged = Staged(staged.first or row[0], row[0])
    if staged.reached(commit) > commit:
        return staged
    clear(connection)
    return Staged()


def add(connection: Connection, entries: Sequence[Entry], *, anew: bool) -> None:
    """Add `entries` after those that are staged, or, if `anew`, replace them."""
    if anew:
        clear(connection)
    statement = "INSERT INTO staged (idx, term, kind, data, crc) VALUES (?, ?, ?, ?, ?)"
    insert_rows(connection, statement, [as_row(entry) for entry in entries])


def install(connection: Connection, commit: int, installed: State) -> None:
    """Replace all entries after `commit` by the staged ones up to the snapshot's index, and save the state `installed`.

    Nothing is staged then, unless there were entries beyond the snapshot: those of a newer one that is still being received.

    Raises:
        CorruptionError: They do not lead from `commit` to the base of `installed`.
    """
    index, term = installed.base_index, installed.base_term
    (first,) = connection.execute("SELECT min(idx) FROM staged").fetchone()
    (last,) = connection.execute("SELECT max(idx) FROM staged").fetchone()
    newest = connection.execute("SELECT term FROM staged WHERE idx = ?", (index,)).fetchone()
    if newest is None or not _continues(first, commit):
        raise CorruptionError(
            f"the staged entries, {first} to {last}, do not lead from {commit} to the snapshot's {index}"
        )
    if newest != (term,):
        raise CorruptionError(f"the staged entry {index} is of term {newest[0]}, the snapshot of term {term}")
    if commit == 0 and last == index:
        _become_all(connection)
    else:
        truncate(connection, commit + 1)
        _copy(connection, max(first, commit + 1), index)
        if last == index:
            clear(connection)
    save_state(connection, installed)


def clear(connection: Connection) -> None:
    """Remove what is staged."""
    connection.execute("DELETE FROM staged")


def _become_all(connection: Connection) -> None:
    """Make the staged entries the whole log by renaming their table: a new node may get millions, and none is copied."""
    connection.execute("DROP TABLE entries")
    connection.execute("ALTER TABLE staged RENAME TO entries")
    connection.execute(CREATE_STAGED)


def _copy(connection: Connection, first: int, last: int) -> None:
    """Append the staged entries first..last to the log."""
    copied = connection.execute(
        "INSERT INTO entries SELECT idx, term, kind, data, crc FROM staged WHERE idx BETWEEN ? AND ? ORDER BY idx",
        (first, last),
    )
    if copied.rowcount != last + 1 - first:
        raise CorruptionError(f"of the staged entries {first} to {last} there are only {copied.rowcount}")


def _continues(first: int, commit: int) -> bool:
    """Return whether staged entries from `first` on leave no gap after `commit`.

    An empty log may begin at any index: where the sender's history does.
    """
    return first <= commit + 1 or commit == 0
