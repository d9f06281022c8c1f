"""A conversation in projections.db: a session with its latest messages and its facts."""

# ruff: noqa: S608 - the query is put together from constants; values are always bound

from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.projections.primary.queries import facts, messages_between, session, snapshot
from engram.projections.primary.rows import FactRow, MessageRow, SessionRow
from engram.projections.primary.speaker import USER_SPEAKS, user_speaks

_ASKED: Final = f"""
SELECT ordinal FROM messages WHERE session_key = ? AND ordinal < ? AND ordinal >= ? AND {USER_SPEAKS}
ORDER BY ordinal DESC LIMIT 1
"""

ASKED_MESSAGES_MAX: Final = 4
"""A question may take several consecutive messages."""

ASKED_REACH: Final = 4_096
"""How many messages before the recent ones are searched for a user's message: two milliseconds at most."""


class Conversation(NamedTuple):
    """A session with its latest messages, oldest first, and its facts in order of pinning."""

    session: SessionRow
    recent: list[MessageRow]
    facts: list[FactRow]
    asked: Sequence[MessageRow] = ()
    """If `recent` has no user text: the last earlier message that has some, with a few messages before it, oldest first."""


def conversation(connection: Connection, horizon: int, session_id: str, tenant: str, limit: int) -> Conversation | None:
    """Return a session with its last `limit` messages and its facts; None when it is unknown."""
    return conversation_now(connection, horizon, session_id, tenant, limit, None)


def conversation_now(
    connection: Connection, horizon: int, session_id: str, tenant: str, limit: int, earlier: Conversation | None
) -> Conversation | None:
    """Like `read_conversation`, but reuse the messages of `previous`, the last result for the same arguments."""
    with snapshot(connection):
        found = session(connection, horizon, session_id, tenant)
        if found is None:
            return None
        recent = _latest(connection, found, limit, earlier)
        pinned = facts(connection, horizon, found.session_key) if found.fact_count else []
        return Conversation(found, recent, pinned, asked_before(connection, recent))


def _latest(connection: Connection, row: SessionRow, limit: int, earlier: Conversation | None) -> list[MessageRow]:
    """Return the last `limit` messages of a session. Those in `previous` are reused unless a message was deleted since."""
    known: list[MessageRow] = []
    first = 0
    if earlier is not None and _only_grew(earlier.session, row):
        known, first = earlier.recent, earlier.session.next_ordinal
    if known and first == row.next_ordinal:
        return known
    added = messages_between(connection, row.session_key, first, row.next_ordinal, limit, descending=True)[::-1]
    return [*known, *added][-limit:] if known else added


def _only_grew(earlier: SessionRow, now: SessionRow) -> bool:
    is_whole = (earlier.session_key, earlier.deletions) == (now.session_key, now.deletions)
    return is_whole and earlier.next_ordinal <= now.next_ordinal


def asked_before(connection: Connection, recent: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return `Conversation.earlier_question` for `recent`: empty if that has user text."""
    if not recent or any(map(user_speaks, recent)):
        return ()
    session_key, first = recent[0].session_key, recent[0].ordinal
    row = connection.execute(_ASKED, (session_key, first, first - ASKED_REACH)).fetchone()
    if row is None:
        return ()
    return messages_between(connection, session_key, 0, row[0] + 1, ASKED_MESSAGES_MAX, descending=True)[::-1]
