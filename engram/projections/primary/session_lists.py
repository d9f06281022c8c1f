"""Keeps the list of a scope's sessions up to date by reading only those that changed: a user may have thousands."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.projections.primary.queries import NO_LIMIT, selected_sessions, snapshot
from engram.projections.primary.rows import SessionRow
from engram.projections.primary.session_selection import SessionSelection
from engram.projections.state_machine.state import PRESENT

SESSION_BYTES: Final = 800
"""Approximate size of a row without its metadata."""


class SessionList(NamedTuple):
    """All sessions of a selection at one moment."""

    by_key: Mapping[int, SessionRow] = {}
    """In order of creation."""
    updated_index: int = 0
    """The highest of theirs."""
    visited_count: int = 0
    """`SessionSelection.count_visited` up to that index. It falls when one of them is deleted."""
    size_bytes: int = 0


def refresh_session_list(connection: Connection, selection: SessionSelection, known: SessionList) -> SessionList:
    """Return the present list, given an earlier one of the same selection."""
    with snapshot(connection):
        if known.by_key and selection.count_visited(connection, known.updated_index) != known.visited_count:
            known = SessionList()
        changed = selected_sessions(connection, PRESENT, selection.changed_after(known.updated_index), limit=NO_LIMIT)
        if not changed:
            return known
        updated_index = max(session.updated_index for session in changed)
        visited_count = selection.count_visited(connection, updated_index)
    added_bytes = sum(
        SESSION_BYTES + 4 * len(str(row.metadata)) for row in changed if row.session_key not in known.by_key
    )
    by_key = {**known.by_key, **{session.session_key: session for session in changed}}
    return SessionList(by_key, updated_index, visited_count, known.size_bytes + added_bytes)
