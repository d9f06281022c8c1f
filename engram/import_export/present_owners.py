"""Writes the present owner of each session into an export.

With the former one, an import would give the session to a user who may be forgotten there, and then leave it out.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from engram.disk.database import Connection
from engram.events import Event, SessionCreated
from engram.projections.primary import queries
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.fold import DecodedEntry
from engram.projections.state_machine.state import PRESENT


def apply_present_owners(
    connection: Connection, entries: Sequence[DecodedEntry], created_after: int
) -> list[DecodedEntry]:
    """Return the entries with the present owners of the sessions that were created after a log index."""
    names = {(entry.events[0].session_id, entry.events[0].tenant) for entry in entries}
    sessions = {name: queries.session(connection, PRESENT, *name) for name in names}
    moved = {name: row for name, row in sessions.items() if row and row.owned_at_ms and row.session_key > created_after}
    return [
        entry._replace(events=_name_owner(entry, session))
        if (session := moved.get((entry.events[0].session_id, entry.events[0].tenant)))
        else entry
        for entry in entries
    ]


def _name_owner(entry: DecodedEntry, session: SessionRow) -> Sequence[Event]:
    events = entry.events
    if entry.log_index < session.session_key:
        return events
    if entry.log_index == session.session_key and not any(isinstance(event, SessionCreated) for event in events):
        events = [SessionCreated(tenant=session.tenant, session_id=session.session_id, at_ms=events[0].at_ms), *events]
    return [replace(event, user_id=session.user_id) if isinstance(event, SessionCreated) else event for event in events]
