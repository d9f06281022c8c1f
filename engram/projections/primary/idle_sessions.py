"""Sessions that nobody has written to for some time."""

# ruff: noqa: S608 - the query is put together from constants; values are always bound

from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.events import LEARNED_COLLECTION, NOTES_COLLECTION
from engram.projections.primary.tables import ITEM_TABLES, RECORDS
from engram.session_ids import is_client_session

_NOT_LEARNED: Final = f"AND collection NOT IN ('{NOTES_COLLECTION}', '{LEARNED_COLLECTION}')"
"""That a model reads an old session is no use of it."""
_LATEST_ITEM_TIMES: Final = ", ".join(
    f"coalesce((SELECT max(at_ms) FROM {kept.table.name} t WHERE t.session_key = s.session_key AND t.session_key > 0"
    f" {_NOT_LEARNED if kept.table is RECORDS else ''}), 0)"
    for kept in ITEM_TABLES.values()
)
_LAST_WRITE_TIMES: Final = f"""
SELECT session_key, tenant, session_id, updated_index, (SELECT user_id FROM profiles p WHERE p.profile_slot = s.profile_slot), max(
  created_at_ms,
  coalesce((SELECT at_ms FROM messages m WHERE m.session_key = s.session_key ORDER BY ordinal DESC LIMIT 1), 0),
  {_LATEST_ITEM_TIMES}
) FROM sessions s WHERE session_key > ? ORDER BY session_key LIMIT ?
"""
"""Not `updated_at_ms`: another embedder, or a summary, changes a session, too."""


class IdleSession(NamedTuple):
    """A session without recent writes."""

    tenant: str
    session_id: str
    updated_index: int
    user_id: str | None


class IdleScan(NamedTuple):
    """One page of a scan for idle sessions."""

    sessions: Sequence[IdleSession]
    after: int | None
    """The session key after which the next page begins; None if this is the last page."""


def find_idle_sessions(connection: Connection, *, after: int, before_ms: int, limit: int) -> IdleScan:
    """Scan up to `limit` sessions after the session key `after` for those last written before `before_ms`.

    Document namespaces and users' home sessions are never included.
    """
    rows = connection.execute(_LAST_WRITE_TIMES, (after, limit)).fetchall()
    idle = [IdleSession(*row[1:5]) for row in rows if row[5] < before_ms and is_client_session(row[2])]
    return IdleScan(idle, rows[-1][0] if len(rows) == limit else None)
