"""Reads messages as a recall index needs them: there, the reply to a private message has the mark, too."""

from typing import Final

from engram.disk.database import Connection
from engram.projections.primary import queries
from engram.projections.primary.private_exchanges import mark_private_replies
from engram.projections.primary.rows import MessageRow, RecallDelta

ORDINAL_END: Final = 2**62


def recall_page(connection: Connection, session_key: int, first: int, end: int) -> list[MessageRow]:
    """Return the messages with the ordinals [first, end), except for those without a text."""
    with queries.snapshot(connection):
        messages = queries.messages_between(connection, session_key, first, end, queries.NO_LIMIT)
        return mark_private_replies(connection, session_key, [message for message in messages if message.text])


def recall_delta(connection: Connection, session_key: int, *, next_ordinal: int, vectors_index: int) -> RecallDelta:
    """Return such messages from `next_ordinal` on, and the vectors given at log indexes above `vectors_index`."""
    with queries.snapshot(connection):
        messages = recall_page(connection, session_key, next_ordinal, ORDINAL_END)
        return RecallDelta(messages, queries.vectors_after(connection, session_key, vectors_index))
