"""The outline of a session: some of its messages, evenly spaced, and its other events, to browse its history."""

from typing import Final, Literal, NamedTuple

from engram.disk.bulk import select_by_keys
from engram.disk.database import Connection
from engram.events import Role
from engram.projections.primary.message_columns import SAID_INDEX_SQL

_FIRST_MESSAGE_FROM: Final = f"""
WITH wanted (session_key, ordinal) AS (VALUES (?,?))
SELECT m.ordinal, coalesce(m.occurred_at_ms, m.at_ms), {SAID_INDEX_SQL}, m.message_id, m.role, m.tokens FROM wanted w CROSS JOIN messages m ON m.session_key = w.session_key
AND m.ordinal = (SELECT min(ordinal) FROM messages WHERE session_key = w.session_key AND ordinal >= w.ordinal)
"""  # noqa: S608 - a constant
_LAST_ORDINAL: Final = "SELECT max(ordinal) FROM messages WHERE session_key = ? AND ordinal < ?"


_MARKS: Final = """
SELECT 'fact', t.next_ordinal, t.log_index FROM facts f CROSS JOIN timeline t
ON t.session_key = f.session_key AND t.log_index = f.slot >> 20 WHERE f.session_key = ?1 AND f.session_key > 0
UNION ALL SELECT 'summary', t.next_ordinal, t.log_index FROM summaries s CROSS JOIN timeline t
ON t.session_key = s.session_key AND t.log_index = s.slot >> 20 WHERE s.session_key = ?1 AND s.session_key > 0
UNION ALL SELECT 'deletion', t.next_ordinal, min(t.log_index) FROM sessions s CROSS JOIN timeline t USING (session_key)
WHERE s.session_key = ?1 AND s.deletions > 0 AND t.deletions > 0 GROUP BY t.deletions
ORDER BY 3
"""
"""The timeline is joined last: it has a row for each entry of the log about the session."""


class SessionMark(NamedTuple):
    """Something besides messages that happened to a session."""

    kind: Literal["fact", "summary", "deletion"]
    next_ordinal: int
    """The ordinal of the first message after it."""
    log_index: int


class OutlinePoint(NamedTuple):
    """A sampled message of a session."""

    ordinal: int
    when_ms: int
    log_index: int
    message_id: str
    role: Role
    tokens: int


def sample_messages(connection: Connection, session_key: int, next_ordinal: int, parts: int) -> list[OutlinePoint]:
    """Return at most `parts` messages before `next_ordinal`, evenly spaced by their ordinals, the first and the last among them."""
    last = connection.execute(_LAST_ORDINAL, (session_key, next_ordinal)).fetchone()[0]
    if last is None:
        return []
    sample_keys = dict.fromkeys((session_key, last * part // (parts - 1)) for part in range(parts))
    rows = set(
        select_by_keys(connection, _FIRST_MESSAGE_FROM, list(sample_keys))
    )  # where messages were deleted, several times the next one
    return list(map(OutlinePoint._make, sorted(rows)))


def session_marks(connection: Connection, session_key: int, next_ordinal: int, parts: int) -> list[SessionMark]:
    """Return when the present facts were pinned, the present summaries were made, and messages were deleted.

    There is at most one mark of each kind in each of `parts` equal parts of the session.
    """
    seen: dict[tuple[str, int], SessionMark] = {}
    for row in connection.execute(_MARKS, (session_key,)):
        mark = SessionMark(*row)
        seen.setdefault((mark.kind, mark.next_ordinal * parts // max(1, next_ordinal)), mark)
    return list(seen.values())
