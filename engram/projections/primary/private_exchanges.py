"""Which messages nothing may be derived from: those that an app marked as private, and their replies.

Neither gives a note, an extracted statement or a line of a summary, or is sent to the chat model for one. That holds
for the reply even after the private message is forgotten.
"""

# ruff: noqa: S608 - queries are put together from constants; values are always bound

from collections.abc import Sequence
from typing import Final

from engram.disk.database import Connection
from engram.projections.primary.queries import NO_LIMIT, messages_between, snapshot
from engram.projections.primary.rows import MessageRow, message_key
from engram.projections.primary.speaker_role import has_user_text
from engram.projections.primary.turns import STARTS_EXCHANGE_SQL

_SESSION_EXISTS: Final = "SELECT 1 FROM sessions WHERE session_key = ?"
_LATEST_MARK: Final = """
SELECT max(ordinal) FROM (
  SELECT max(ordinal) AS ordinal FROM messages INDEXED BY messages_private
  WHERE session_key = ?1 AND ordinal < ?2 AND private = 1
  UNION ALL
  SELECT max(private_ordinal) FROM tombstones INDEXED BY tombstones_private
  WHERE session_key = ?1 AND private_ordinal < ?2
)
"""
_EXCHANGE_SINCE: Final = f"""
SELECT 1 FROM messages WHERE session_key = ? AND ordinal > ? AND ordinal <= ? AND {STARTS_EXCHANGE_SQL} LIMIT 1
"""

_PRIVATE_ORDINALS: Final = """
SELECT ordinal FROM messages INDEXED BY messages_private WHERE session_key = ?1 AND ordinal < ?2 AND private = 1
UNION ALL
SELECT private_ordinal FROM tombstones INDEXED BY tombstones_private WHERE session_key = ?1 AND private_ordinal < ?2
ORDER BY 1
"""


def list_private_ordinals(connection: Connection, _horizon: int, session_key: int, end: int) -> list[int]:
    """Return the ordinals of the marked messages before `end`, also of erased ones."""
    return [ordinal for (ordinal,) in connection.execute(_PRIVATE_ORDINALS, (session_key, end))]


def is_in_private_exchange(connection: Connection, message: MessageRow) -> bool:
    """Return whether a message is private, or part of the reply to a private one, which may be forgotten by now."""
    if message.private:
        return True
    if message.role == "system" or has_user_text(message):
        return False
    (marked_ordinal,) = connection.execute(_LATEST_MARK, message_key(message)).fetchone()
    if marked_ordinal is None:
        return False
    since_mark = (message.session_key, marked_ordinal, message.ordinal)
    return connection.execute(_EXCHANGE_SINCE, since_mark).fetchone() is None


def mark_private_replies(connection: Connection, session_key: int, messages: list[MessageRow]) -> list[MessageRow]:
    """Return messages of a session, in their order, with the mark also on the replies to private ones."""
    if not messages or connection.execute(_LATEST_MARK, (session_key, messages[-1].ordinal)).fetchone()[0] is None:
        return messages
    return [message._replace(private=is_in_private_exchange(connection, message)) for message in messages]


def drop_private_exchanges(
    connection: Connection, session_key: int, messages: Sequence[MessageRow]
) -> list[MessageRow]:
    """Return the other messages of a session; none if it was deleted since they were read, and its marks with it."""
    with snapshot(connection):
        if connection.execute(_SESSION_EXISTS, (session_key,)).fetchone() is None:
            return []
        return [message for message in messages if not is_in_private_exchange(connection, message)]


def read_without_private_exchanges(connection: Connection, session_key: int, first: int, end: int) -> list[MessageRow]:
    """Return the other messages among those with the ordinals [first, end)."""
    messages = messages_between(connection, session_key, first, end, NO_LIMIT)
    return drop_private_exchanges(connection, session_key, messages)
