"""Reads which replies belong to one message, and whether it is private. `replies` has the rules."""

from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.projections.primary.private_exchanges import list_marked, list_private
from engram.projections.primary.queries import snapshot
from engram.projections.primary.rows import SessionRow

REPLY_DISTANCE_MAX: Final = 2_000
"""So many later messages are searched for replies, which may belong to it through any number of others."""

_IDS: Final = (
    "SELECT ordinal, message_id FROM messages WHERE session_key = ? AND ordinal > ? AND ordinal < ? ORDER BY ordinal"
)


class MessageExchange(NamedTuple):
    """What the messages around a message say of it."""

    reply_ids: list[str]
    """Oldest first."""
    is_complete: bool
    """Whether the session ends within `REPLY_DISTANCE_MAX`."""
    is_private: bool


def read_exchange(connection: Connection, session: SessionRow, ordinal: int) -> MessageExchange:
    """Return the exchange of the message at `ordinal`, without the replies that were stored after `session` was read."""
    key = session.session_key
    end = min(max(session.next_ordinal, ordinal + 1), ordinal + 1 + REPLY_DISTANCE_MAX)
    with snapshot(connection):
        marked = set(
            list_marked(connection, key, range(ordinal, end), lambda row: row.ordinal == ordinal, counts_erased=False)
        )
        later = connection.execute(_IDS, (key, ordinal, end)).fetchall()
        is_private = bool(list_private(connection, key, range(ordinal, ordinal + 1)))
    reply_ids = [message_id for each, message_id in later if each in marked]
    return MessageExchange(reply_ids, is_complete=end >= session.next_ordinal, is_private=is_private)
