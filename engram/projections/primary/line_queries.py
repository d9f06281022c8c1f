"""Queries for the facts, statements and notes of all sessions, which the long-term store copies."""

# ruff: noqa: S608 - queries are put together from constants; values are always bound

from typing import Final

from engram.disk.batches import Batch
from engram.disk.bulk import select_by_keys
from engram.disk.database import Connection
from engram.events import NOTES_COLLECTION, STATEMENTS_COLLECTION
from engram.projections.primary.embeddings import fetch_whole_entries
from engram.projections.primary.message_columns import encode_message_id
from engram.projections.primary.queries import snapshot
from engram.projections.primary.rows import EmbeddedRow
from engram.projections.primary.schema import decode_metadata
from engram.projections.state_machine.state import ENTRY_BITS, first_slot

_LINES: Final = f"""
SELECT slot, session_key, 'facts/' || fact_id AS id, text, at_ms, slot >> {ENTRY_BITS} AS begun_index, '' AS message_id
FROM facts WHERE {{condition}}
UNION ALL SELECT slot, session_key, iif(collection = '{NOTES_COLLECTION}', 'notes/', 'statements/') || name, value, created_at_ms,
  begun_index, message_id
FROM records WHERE +collection IN ('{NOTES_COLLECTION}', '{STATEMENTS_COLLECTION}') AND {{condition}}
"""
_LINES_AFTER: Final = f"""
{_LINES.format(condition="slot >= ?1 AND slot < ?2 AND +session_key IN (SELECT session_key FROM sessions)")} ORDER BY slot
"""
_SESSIONS: Final = """
WITH wanted (session_key) AS (VALUES (?))
SELECT s.session_key, tenant, session_id, agent_id, user_id
FROM wanted CROSS JOIN sessions s USING (session_key) LEFT JOIN profiles p ON p.profile_slot = s.profile_slot
"""
"""A query of its own: joined with the lines, it would make SQLite sort them."""
_WITH_NEW_LINES: Final = f"""
SELECT DISTINCT session_id FROM ({_LINES.format(condition="slot >= ?1")}) l
CROSS JOIN sessions s ON s.session_key = l.session_key WHERE +tenant = ?2 LIMIT ?3
"""
_VERSIONS: Final = f"""
SELECT id, slot >> {ENTRY_BITS} FROM ({_LINES.format(condition="session_key = ?1 AND session_key > 0")})
"""
_NOTED_MESSAGE: Final = """
SELECT role, name, coalesce(occurred_at_ms, at_ms), metadata FROM messages CROSS JOIN contents USING (slot)
WHERE session_key = ? AND stored_id = ?
"""


def read_lines_after(connection: Connection, cursor: int, limit: int) -> Batch[EmbeddedRow]:
    """Return those that were written after a log index, in log order and without vectors; an entry is never cut.

    `message_id` is the kind, a slash and an id. The `text` of a statement or a note is its JSON. A note has the role, name, time and
    metadata of its message.
    """
    with snapshot(connection):
        rows = fetch_whole_entries(connection, _LINES_AFTER, cursor, limit)
        session_keys = sorted({(row[1],) for row in rows})
        sessions = {key: columns for key, *columns in select_by_keys(connection, _SESSIONS, session_keys)}
        lines = Batch[EmbeddedRow](is_full=rows.is_full)
        for slot, session_key, line_id, text, at_ms, begun_index, message_id in rows:
            session, labels = sessions[session_key], None
            if line_id.startswith("notes/"):
                labels = connection.execute(_NOTED_MESSAGE, (session_key, encode_message_id(message_id))).fetchone()
            role, name, when_ms, metadata = labels or ("user", None, at_ms, None)
            row = (*session, line_id, 0, 0, 0, 0, role, name, when_ms, text, "", b"", slot >> ENTRY_BITS, begun_index)
            lines.append(EmbeddedRow._make((*row, decode_metadata(metadata))))
    return lines


def find_sessions_with_new_lines(connection: Connection, tenant: str, cursor: int, limit: int) -> list[str]:
    """Return the ids of a tenant's sessions that got lines after a log index, `limit` at most."""
    return [row[0] for row in connection.execute(_WITH_NEW_LINES, (first_slot(cursor + 1), tenant, limit)).fetchall()]


def read_line_versions(connection: Connection, session_key: int) -> set[tuple[str, int]]:
    """Return the `message_id` and the `log_index` of each row that `read_lines_after` has for a session."""
    return set(connection.execute(_VERSIONS, (session_key,)).fetchall())
