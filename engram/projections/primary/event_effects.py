"""Queries for which events of the log have an effect, and for the current state of what they refer to.

Nothing is stored for this: the state machine's decisions are inferred from the read models. An entry that had an effect is in the
timeline of its session, and an accepted message or fact has a row with its entry's index. So the results also hold for a rewritten log.
"""

from array import array
from collections.abc import Sequence
from typing import Final

from engram.disk.database import Connection
from engram.events import SESSION_ENDING_EVENTS, OwnerChanged, RecordPut, SessionDeleted
from engram.projections.primary.load_state import load_batch_state
from engram.projections.primary.queries import snapshot
from engram.projections.state_machine.erasures import record_trace_subject
from engram.projections.state_machine.fold import RULES, DecodedEntry, collect_needs
from engram.projections.state_machine.retention import CurrentEffects
from engram.projections.state_machine.state import TombstoneSubject
from engram.projections.state_machine.users import hash_tombstone_subject

_SESSION_ENTRIES: Final = """
SELECT log_index FROM timeline WHERE session_key = ?1 AND log_index {beyond} ?2
UNION SELECT log_index FROM traces WHERE session_key = ?1 AND log_index {beyond} ?2
ORDER BY log_index {order} LIMIT ?3
"""
_ENTRIES_OF_ID: Final = """
SELECT log_index FROM timeline
WHERE session_key = (SELECT session_key FROM sessions WHERE tenant = ?1 AND session_id = ?2) AND log_index > ?4
UNION SELECT log_index FROM deleted_sessions WHERE session_hash = ?3 AND log_index > ?4
ORDER BY log_index
"""
_SESSION_KEY: Final = "SELECT session_key FROM sessions WHERE tenant = ? AND session_id = ?"
_IN_TIMELINE: Final = "SELECT 1 FROM timeline WHERE session_key = ? AND log_index = ?"

_NEXT_VERSION: Final = """
SELECT min(log_index) FROM (
  SELECT r.log_index FROM traces r JOIN timeline t ON t.session_key = r.session_key AND t.log_index = r.log_index
  WHERE r.session_key = ?1 AND r.subject = ?3 AND r.log_index > ?2
  UNION ALL SELECT slot >> 20 FROM records WHERE session_key = ?1 AND session_key > 0 AND name = ?4 AND slot >> 20 > ?2
)
"""


def effective_event_flags(connection: Connection, entries: Sequence[DecodedEntry]) -> list[list[bool]]:
    """Return for each event of each entry whether it has an effect.

    Events that were refused, duplicates, or too late have none, nor do those whose data was deleted since, even if it is
    still in the log. The deletion of a session always has one.
    """
    effects = load_current_effects(connection, entries)
    return [_entry_event_flags(entry, effects) for entry in entries]


def find_entries_without_effect(connection: Connection, entries: Sequence[DecodedEntry]) -> set[int]:
    """Return the log indexes of `entries`, all of which were folded, that left nothing in the read models.

    They were refused, duplicates, or too late. Entries of a session that was deleted, or created again since, are never
    among them, nor are entries that delete one.
    """
    with snapshot(connection):
        return {entry.log_index for entry in entries if entry.events and _had_no_effect(connection, entry)}


def _had_no_effect(connection: Connection, entry: DecodedEntry) -> bool:
    session_row = connection.execute(_SESSION_KEY, (entry.events[0].tenant, entry.events[0].session_id)).fetchone()
    if (
        session_row is None
        or session_row[0] > entry.log_index
        or any(isinstance(event, SessionDeleted) for event in entry.events)
    ):
        return False
    return connection.execute(_IN_TIMELINE, (session_row[0], entry.log_index)).fetchone() is None


def session_entry_indexes(
    connection: Connection, session_key: int, *, after: int = 0, limit: int, descending: bool = False
) -> list[int]:
    """Return the log indexes of the entries that are about a session, whether they had an effect or not.

    Those after the index `after`, or down from it.
    """
    comparison, order = ("<", "DESC") if descending else (">", "ASC")
    query = _SESSION_ENTRIES.format(beyond=comparison, order=order)
    return [row[0] for row in connection.execute(query, (session_key, after, limit)).fetchall()]


def list_entries_of_session_id(connection: Connection, *, tenant: str, session_id: str, after: int) -> array[int]:
    """Return the log indexes after `after` of the entries that had an effect on a session, and of earlier deletions under its id.

    Those are the deletions of sessions with this id, and of items while there was none. The id is hashed, so others' may be among them.
    """
    values = (tenant, session_id, hash_tombstone_subject(TombstoneSubject(tenant, session_id)), after)
    return array("q", [log_index for (log_index,) in connection.execute(_ENTRIES_OF_ID, values)])


def _entry_event_flags(entry: DecodedEntry, effects: CurrentEffects) -> list[bool]:
    if not entry.events:
        return []
    if isinstance(entry.events[0], OwnerChanged):  # a refused one is erased
        return [True]
    session = effects.sessions.get((entry.events[0].tenant, entry.events[0].session_id))
    if session is None or (session.key, entry.log_index) not in effects.effective:
        is_session_deleted = session is None or session.key > entry.log_index
        return [is_session_deleted and isinstance(event, SESSION_ENDING_EVENTS) for event in entry.events]
    flags: list[bool] = []
    position_by_subject: dict[str, int] = {}
    for event in entry.events:
        rules = RULES[type(event)]
        subject = rules.created_subject(event)
        flags.append(rules.had_effect(session, event, entry.log_index) is True and subject not in position_by_subject)
        if subject and flags[-1]:
            position_by_subject[subject] = len(flags) - 1
        if (earlier := position_by_subject.pop(rules.deleted_subject(event), None)) is not None:
            flags[earlier] = False  # it was made and deleted again by one entry
    return flags


def load_current_effects(connection: Connection, entries: Sequence[DecodedEntry]) -> CurrentEffects:
    """Return the present effects of `entries`, all of which must have been folded."""
    with snapshot(connection):
        sessions = load_batch_state(connection, collect_needs(entries)).sessions
        candidates = {
            (session.key, entry.log_index)
            for entry in entries
            if entry.events
            and (session := sessions.get((entry.events[0].tenant, entry.events[0].session_id))) is not None
        }
        effective = {
            candidate for candidate in candidates if connection.execute(_IN_TIMELINE, candidate).fetchone() is not None
        }
        versions = {
            (session.key, entry.log_index, event.name): index
            for entry in entries
            for event in entry.events
            if isinstance(event, RecordPut)
            and (session := sessions.get((event.tenant, event.session_id))) is not None
            and (index := _next_record_version_index(connection, session.key, entry.log_index, event.name)) is not None
        }
    return CurrentEffects(sessions, frozenset(effective), versions)


def _next_record_version_index(connection: Connection, session_key: int, log_index: int, name: str) -> int | None:
    values = (session_key, log_index, record_trace_subject(name), name)
    index: int | None = connection.execute(_NEXT_VERSION, values).fetchone()[0]
    return index
