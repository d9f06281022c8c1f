"""Reads messages as a recall index needs them: there, a link is an ordinal, and the reply to a private message has the mark, too."""

from collections.abc import Iterator, Sequence
from contextlib import closing
from operator import itemgetter
from typing import Final

from engram.chat_formats.links import read_link
from engram.chat_formats.look_ups import list_app_calls
from engram.disk.batches import take_batch
from engram.disk.database import Connection
from engram.projections.primary import queries
from engram.projections.primary.post_reader import find_ordinal
from engram.projections.primary.private_exchanges import mark_private_replies
from engram.projections.primary.rows import MessageRow, RecallDelta
from engram.projections.primary.turns import find_answers

ORDINAL_END: Final = 2**62

_SIZES: Final = """
SELECT ordinal, length(CAST(text AS BLOB)) + coalesce(length(CAST(original AS BLOB)), 0)
FROM messages CROSS JOIN contents USING (slot) WHERE session_key = ? AND ordinal >= ? AND ordinal < ? ORDER BY ordinal
"""


def is_indexed(message: MessageRow) -> bool:
    """Return whether a message has a row in a recall index."""
    return bool(message.text or list_app_calls(message))


def find_page_end(connection: Connection, session_key: int, first: int, end: int) -> int:
    """Return `end`, or the ordinal before it at which the messages from `first` on fill a batch."""
    with closing(connection.execute(_SIZES, (session_key, first, end))) as cursor:
        batch = take_batch(cursor, measure=itemgetter(1))
    return batch[-1][0] + 1 if batch.is_full else end


def recall_page(connection: Connection, session_key: int, first: int, end: int) -> list[MessageRow]:
    """Return the messages with the ordinals [first, end), except for those without a text or a call."""
    with queries.snapshot(connection):
        messages = queries.messages_between(connection, session_key, first, end + 1, queries.NO_LIMIT)
        if any(message.original for message in messages):  # the next message may show that one was no answer
            messages = [_resolve_link(connection, message) for message in _mark_steps(messages)]
        indexed = [message for message in messages if message.ordinal < end and is_indexed(message)]
        return mark_private_replies(connection, session_key, indexed)


def _mark_steps(messages: Sequence[MessageRow]) -> Iterator[MessageRow]:
    answers = set(find_answers(messages))
    for position, message in enumerate(messages):
        yield message._replace(is_step=True) if message.role == "assistant" and position not in answers else message


def _resolve_link(connection: Connection, message: MessageRow) -> MessageRow:
    link = read_link(message.original)
    parent = None if link is None else find_ordinal(connection, message.session_key, link)
    return message if parent is None or parent >= message.ordinal else message._replace(parent_ordinal=parent)


def recall_delta(connection: Connection, session_key: int, *, next_ordinal: int, vectors_index: int) -> RecallDelta:
    """Return such messages from `next_ordinal` on, and the vectors given at log indexes above `vectors_index`."""
    with queries.snapshot(connection):
        messages = recall_page(connection, session_key, next_ordinal, ORDINAL_END)
        return RecallDelta(messages, queries.vectors_after(connection, session_key, vectors_index))


def recall_deltas(connection: Connection, cursors: Sequence[tuple[int, int, int]]) -> list[RecallDelta]:
    """Return the `recall_delta` for each session key, next ordinal and vectors index."""
    with queries.snapshot(connection):
        return [
            recall_delta(connection, session_key, next_ordinal=next_ordinal, vectors_index=vectors_index)
            for session_key, next_ordinal, vectors_index in cursors
        ]
