"""A conversation in projections.db: a session with its latest messages and its facts."""

# ruff: noqa: S608 - the query is put together from constants; values are always bound

from collections.abc import Sequence
from itertools import takewhile
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.projections.primary.queries import facts, messages_between, session, snapshot
from engram.projections.primary.rows import FactRow, MessageRow, SessionRow
from engram.projections.primary.speaker_role import HAS_USER_TEXT_SQL, has_user_text

_LAST_USER_ORDINAL: Final = f"""
SELECT ordinal FROM messages WHERE session_key = ? AND ordinal < ? AND ordinal >= ? AND {HAS_USER_TEXT_SQL}
ORDER BY ordinal DESC LIMIT 1
"""

_FIRST_ROLES: Final = "SELECT role FROM messages WHERE session_key = ? AND ordinal < ? ORDER BY ordinal LIMIT ?"

_TOKENS_BEFORE: Final = """
SELECT token_count - (SELECT coalesce(sum(tokens), 0) FROM messages WHERE session_key = ?1 AND ordinal >= ?2)
FROM sessions WHERE session_key = ?1
"""

OPENING_MESSAGES_MAX: Final = 8
"""An app may write its prompt as several system messages."""

QUESTION_MESSAGES_MAX: Final = 4
"""A question may take several consecutive messages."""

QUESTION_LOOKBACK_MESSAGES: Final = 4_096
"""How many messages before the recent ones are searched for a user's message: two milliseconds at most."""


class Conversation(NamedTuple):
    """A session with its latest messages, oldest first, and its facts in order of pinning."""

    session: SessionRow
    recent: list[MessageRow]
    facts: list[FactRow]
    earlier_question: Sequence[MessageRow] = ()
    """If `recent` has no user text: the last earlier message that has some, with a few messages before it, oldest first."""

    @property
    def messages(self) -> Sequence[MessageRow]:
        """All of its messages, oldest first."""
        return [*self.earlier_question, *self.recent]

    def has_messages_of(self, current: SessionRow) -> bool:
        """Return whether no message was added or deleted between this and a `current` row of the session."""
        return _was_only_appended_to(self.session, current) and self.session.next_ordinal == current.next_ordinal


def read_conversation(
    connection: Connection, horizon: int, session_id: str, tenant: str, limit: int
) -> Conversation | None:
    """Return a session with its last `limit` messages and its facts; None when it is unknown."""
    return refresh_conversation(connection, horizon, session_id, tenant, limit, None)


def refresh_conversation(
    connection: Connection, horizon: int, session_id: str, tenant: str, limit: int, previous: Conversation | None
) -> Conversation | None:
    """Like `read_conversation`, but reuse the messages of `previous`, the last result for the same arguments."""
    with snapshot(connection):
        session_row = session(connection, horizon, session_id, tenant)
        if session_row is None:
            return None
        recent = _read_recent_messages(connection, session_row, limit, previous)
        pinned = facts(connection, horizon, session_row.session_key) if session_row.fact_count else []
        return Conversation(session_row, recent, pinned, read_earlier_question(connection, recent))


def _read_recent_messages(
    connection: Connection, row: SessionRow, limit: int, previous: Conversation | None
) -> list[MessageRow]:
    """Return the last `limit` messages of a session. Those in `previous` are reused unless a message was deleted since."""
    cached: list[MessageRow] = []
    first = 0
    if previous is not None and _was_only_appended_to(previous.session, row):
        cached, first = previous.recent, previous.session.next_ordinal
    if cached and first == row.next_ordinal:
        return cached
    added = messages_between(connection, row.session_key, first, row.next_ordinal, limit, descending=True)[::-1]
    return [*cached, *added][-limit:] if cached else added


def _was_only_appended_to(previous: SessionRow, current: SessionRow) -> bool:
    has_no_new_deletions = (previous.session_key, previous.deletions) == (current.session_key, current.deletions)
    return has_no_new_deletions and previous.next_ordinal <= current.next_ordinal


def read_earlier_question(connection: Connection, recent: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return `Conversation.earlier_question` for `recent`: empty if that has user text."""
    if not recent or any(map(has_user_text, recent)):
        return ()
    session_key, first = recent[0].session_key, recent[0].ordinal
    row = connection.execute(_LAST_USER_ORDINAL, (session_key, first, first - QUESTION_LOOKBACK_MESSAGES)).fetchone()
    if row is None:
        return ()
    return messages_between(connection, session_key, 0, row[0] + 1, QUESTION_MESSAGES_MAX, descending=True)[::-1]


def count_tokens_before(connection: Connection, _horizon: int, session_key: int, ordinal: int) -> int:
    """Return the tokens of a session's texts before an ordinal. It reads only the later messages."""
    row = connection.execute(_TOKENS_BEFORE, (session_key, ordinal)).fetchone()
    return 0 if row is None else int(row[0])


def read_opening_messages(connection: Connection, _horizon: int, session_key: int, end: int) -> list[MessageRow]:
    """Return the system messages that a session begins with, among those before the ordinal `end`."""
    with snapshot(connection):
        roles = connection.execute(_FIRST_ROLES, (session_key, end, OPENING_MESSAGES_MAX)).fetchall()
        count = len(list(takewhile(lambda row: row[0] == "system", roles)))
        return messages_between(connection, session_key, 0, end, count) if count else []
