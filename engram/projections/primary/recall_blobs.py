"""The saved recall indexes of sessions, and the sessions whose indexes are due to be saved."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.disk.bulk import select_by_keys
from engram.disk.database import Connection
from engram.projections.primary.queries import sessions_where
from engram.projections.primary.rows import RecallBlob, SessionRow
from engram.projections.primary.schema import FORGET_BLOB, UNSEALED_ROWS_MIN
from engram.projections.state_machine.state import PRESENT

RESTING_SESSIONS_MAX: Final = 64
"""Of one page. A longer list would go out of date while it is worked off: a search saves the indexes that it builds."""

DOUBLED_ROWS_MIN: Final = 32
"""A session that has doubled by so many messages counts as unsaved: an import may write to each session in turn."""

_BLOBS: Final = """
WITH requested (key) AS (VALUES (?))
SELECT key, next_ordinal, vectors_index, deletions, data
FROM requested CROSS JOIN recall_blobs ON session_key = key AND session_key > 0
"""
_HAS_GROWN: Final = f"""
next_ordinal - sealed_ordinal >= {UNSEALED_ROWS_MIN} AND next_ordinal - sealed_ordinal >= next_ordinal / :divisor
ORDER BY next_ordinal - sealed_ordinal DESC, s.session_key LIMIT :limit
"""
_PAGE_END: Final = "SELECT session_key FROM sessions WHERE session_key > ? ORDER BY session_key LIMIT 1 OFFSET ?"
_IS_MOSTLY_UNSAVED: Final = (
    f"sealed_ordinal = 0 OR next_ordinal - sealed_ordinal >= max(sealed_ordinal, {DOUBLED_ROWS_MIN})"
)
_IS_AT_REST: Final = f"""
s.session_key > :after AND s.session_key <= :up_to AND message_count > 0
AND (next_ordinal - sealed_ordinal) * {UNSEALED_ROWS_MIN} >= next_ordinal
AND updated_index <= iif(({_IS_MOSTLY_UNSAVED}) AND pending_embeddings = 0, :unsaved_index, :saved_index)
ORDER BY s.session_key LIMIT :limit
"""
"""Indexing one message takes about as long as saving the index of UNSEALED_ROWS_MIN."""


class RestIndexes(NamedTuple):
    """The log indexes after which a session at rest has not changed: one whose index is mostly unsaved, and any other."""

    unsaved_index: int
    saved_index: int


class SessionPage(NamedTuple):
    """Some sessions, and the key after which the next page begins; None after the last."""

    sessions: Sequence[SessionRow]
    next_after: int | None


def read_blobs(connection: Connection, session_keys: Sequence[int]) -> dict[int, RecallBlob]:
    """Return the saved indexes of those sessions that have one, by their keys."""
    rows = select_by_keys(connection, _BLOBS, [(key,) for key in session_keys])
    return {row[0]: RecallBlob._make(row[1:]) for row in rows}


def save_blob(connection: Connection, session_key: int, blob: RecallBlob) -> bool:
    """Keep an index, unless its session is gone or has lost messages since; return whether it was kept."""
    changed = connection.execute(
        "UPDATE sessions SET sealed_ordinal = ? WHERE session_key = ? AND deletions = ?",
        (blob.next_ordinal, session_key, blob.deletions),
    ).rowcount
    if changed:
        connection.execute(FORGET_BLOB, (session_key,))
        connection.execute("INSERT INTO recall_blobs VALUES (NULL, ?, ?, ?, ?, ?)", (session_key, *blob))
    return bool(changed)


def find_grown_sessions(connection: Connection, divisor: int, limit: int) -> list[SessionRow]:
    """Return the sessions with the most messages beyond their saved index: UNSEALED_ROWS_MIN, and 1/`divisor` of all."""
    return sessions_where(connection, _HAS_GROWN, {"divisor": divisor, "limit": limit})


def find_resting_sessions(connection: Connection, rest: RestIndexes, after: int, count: int) -> SessionPage:
    """Return the first of the `count` sessions after a key that are at rest, with messages beyond their saved index.

    An index of the table for this would slow every write.
    """
    (last_key,) = connection.execute(_PAGE_END, (after, count - 1)).fetchone() or (None,)
    values = {**rest._asdict(), "after": after, "up_to": last_key or PRESENT, "limit": RESTING_SESSIONS_MAX}
    sessions = sessions_where(connection, _IS_AT_REST, values)
    if len(sessions) == RESTING_SESSIONS_MAX:
        last_key = sessions[-1].session_key
    return SessionPage(sessions, last_key)
