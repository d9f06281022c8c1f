"""Finds the stored messages that have a mark, and the replies to them, as `replies` defines those.

The usual mark is the app's `private`. Neither such a message nor its replies give a note, an extracted statement or a
line of a summary, or are sent to the chat model for one. That holds for a reply even after the message is forgotten.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing
from heapq import merge
from itertools import takewhile
from operator import attrgetter
from typing import Final, NamedTuple

import numpy as np

from engram.chat_formats.links import hash_link
from engram.disk.database import Connection
from engram.projections.primary.message_columns import encode_message_id
from engram.projections.primary.queries import NO_LIMIT, messages_between, snapshot
from engram.projections.primary.replies import ANSWER, DISTANCE_MAX, PERSON, SYSTEM, Post, Replies, describe_post
from engram.projections.primary.rows import MessageRow

type HasMark = Callable[[MessageRow], bool]

FIRST_PAGE_MESSAGES: Final = 4
PAGE_MESSAGES_MAX: Final = 256
"""Most exchanges are short, so the pages grow."""

_SESSION_EXISTS: Final = "SELECT 1 FROM sessions WHERE session_key = ?"
_ORDINALS: Final = "SELECT ordinal FROM messages WHERE session_key = ? AND ordinal >= ? AND ordinal < ?"
_FIRST_MARK: Final = """
SELECT min(ordinal) FROM (
  SELECT min(ordinal) AS ordinal FROM messages INDEXED BY messages_private WHERE session_key = ?1 AND private = 1
  UNION ALL
  SELECT min(private_ordinal) FROM tombstones INDEXED BY tombstones_private
  WHERE session_key = ?1 AND private_ordinal IS NOT NULL
)
"""
_ERASED: Final = """
SELECT ordinal, message_id, is_answer, link_hash, private_ordinal IS NOT NULL FROM tombstones INDEXED BY tombstones_by_ordinal
WHERE session_key = ? AND ordinal < ? ORDER BY ordinal DESC
"""
_ORDINAL_OF_ID: Final = """
SELECT ordinal FROM messages WHERE session_key = ?1 AND stored_id = ?2
UNION ALL
SELECT ordinal FROM tombstones WHERE session_key = ?1 AND message_id = ?3 AND ordinal IS NOT NULL
"""


class _MarkedPost(NamedTuple):
    post: Post
    is_marked: bool
    is_erased: bool = False


def list_private(connection: Connection, session_key: int, ordinals: range) -> list[int]:
    """Return those of the ordinals whose messages are private, or reply to a private one, which may be forgotten by now."""
    with snapshot(connection):
        (first_mark,) = connection.execute(_FIRST_MARK, (session_key,)).fetchone()
        if first_mark is None or first_mark >= ordinals.stop:
            return []
        ordinals = range(max(ordinals.start, first_mark), ordinals.stop)
        return list_marked(connection, session_key, ordinals, attrgetter("private"), counts_erased=True)


def list_marked(
    connection: Connection, session_key: int, ordinals: range, has_mark: HasMark, *, counts_erased: bool
) -> list[int]:
    """Return those of the ordinals whose messages have a mark, or reply to one that has.

    With `counts_erased`, an erased message that was private has the mark, too.
    """
    with snapshot(connection), closing(_iter_backwards(connection, session_key, ordinals, has_mark)) as backwards:
        rows = list(takewhile(_Dependencies(connection, session_key, ordinals.start).add, backwards))[::-1]
    marked = np.array([row.is_marked and (counts_erased or not row.is_erased) for row in rows], np.bool_)
    reached = Replies.from_posts([row.post for row in rows]).spread(marked)
    return [
        row.post.ordinal
        for row, is_reached in zip(rows, reached.tolist(), strict=True)
        if is_reached and not row.is_erased and row.post.ordinal in ordinals
    ]


def find_ordinal(connection: Connection, session_key: int, message_id: str) -> int | None:
    """Return the ordinal of a message, also of an erased one that replies still depend on."""
    row = connection.execute(_ORDINAL_OF_ID, (session_key, encode_message_id(message_id), message_id)).fetchone()
    return None if row is None else int(row[0])


def is_in_private_exchange(connection: Connection, message: MessageRow) -> bool:
    """Return whether a message is private, or a reply to a private one."""
    return bool(list_private(connection, message.session_key, _span([message])))


def mark_private_replies(connection: Connection, session_key: int, messages: list[MessageRow]) -> list[MessageRow]:
    """Return messages of a session, in their order, with the mark also on the replies to private ones."""
    private = set(list_private(connection, session_key, _span(messages)))
    if not private:
        return messages
    return [message._replace(private=message.ordinal in private) for message in messages]


def drop_private_exchanges(
    connection: Connection, session_key: int, messages: Sequence[MessageRow], has_mark: HasMark | None = None
) -> list[MessageRow]:
    """Return the other messages of a session, but none that was deleted since it was read: its mark may be gone with it.

    The messages that `has_mark` accepts count as private, too.
    """
    span = _span(messages)
    with snapshot(connection):
        if connection.execute(_SESSION_EXISTS, (session_key,)).fetchone() is None:
            return []
        kept = {ordinal for (ordinal,) in connection.execute(_ORDINALS, (session_key, span.start, span.stop))}
        kept.difference_update(list_private(connection, session_key, span))
        if has_mark is not None:
            kept.difference_update(list_marked(connection, session_key, span, has_mark, counts_erased=False))
    return [message for message in messages if message.ordinal in kept]


def read_without_private_exchanges(connection: Connection, session_key: int, first: int, end: int) -> list[MessageRow]:
    """Return the other messages among those with the ordinals [first, end)."""
    messages = messages_between(connection, session_key, first, end, NO_LIMIT)
    return drop_private_exchanges(connection, session_key, messages)


def _span(messages: Sequence[MessageRow]) -> range:
    return range(messages[0].ordinal, messages[-1].ordinal + 1) if messages else range(0)


class _Dependencies:
    """What the replies that were read so far may belong to. It is given a session's rows from the last one backwards."""

    def __init__(self, connection: Connection, session_key: int, first: int) -> None:
        """The replies from the ordinal `first` on are to be decided."""
        self._connection = connection
        self._session_key = session_key
        self._first = first
        self._lowest = first
        self._parent_hashes: set[int] = set()
        self._calls: set[str] = set()
        self._lowest_call = first
        self._needs_exchange = False
        self._precedes_person = False

    def add(self, row: _MarkedPost) -> bool:
        """Add the row before the last one. Return False if neither it nor an earlier one decides anything."""
        post = row.post
        if post.kind == ANSWER and self._precedes_person:
            self._needs_exchange = False
        if post.kind != SYSTEM:
            self._precedes_person = post.kind == PERSON
        needs_call = bool(self._calls) and post.ordinal >= self._lowest_call
        if post.ordinal < self._lowest and not self._needs_exchange and not needs_call:
            return False
        if post.is_reply and (row.is_marked or self._decides_later_reply(post)):
            self._follow(post)
        return True

    def _decides_later_reply(self, reply: Post) -> bool:
        is_in_thread = not self._parent_hashes.isdisjoint((_hash_parent(reply), hash_link(reply.message_id)))
        return reply.ordinal >= self._first or self._needs_exchange or is_in_thread or bool(reply.calls & self._calls)

    def _follow(self, reply: Post) -> None:
        parent = None if reply.link is None else find_ordinal(self._connection, self._session_key, reply.link)
        if parent is not None and parent < reply.ordinal:
            self._lowest = min(self._lowest, parent)
        else:
            self._needs_exchange = True
        if (parent_hash := _hash_parent(reply)) is not None:
            self._parent_hashes.add(parent_hash)
        if reply.link_hash is not None:
            self._lowest = min(self._lowest, reply.ordinal - DISTANCE_MAX)
        self._calls -= reply.calls
        if reply.results:
            self._calls |= reply.results
            self._lowest_call = reply.ordinal - DISTANCE_MAX


def _hash_parent(post: Post) -> int | None:
    return post.link_hash if post.link is None else hash_link(post.link)


def _iter_backwards(
    connection: Connection, session_key: int, ordinals: range, has_mark: HasMark
) -> Generator[_MarkedPost]:
    """Yield all rows before the end of `ordinals`, the latest first."""
    with closing(connection.execute(_ERASED, (session_key, ordinals.stop))) as tombstones:
        erased = (
            _MarkedPost(
                Post(ordinal, message_id, ANSWER if is_answer else PERSON, link_hash=link_hash),
                bool(is_private),
                is_erased=True,
            )
            for ordinal, message_id, is_answer, link_hash, is_private in tombstones
        )
        stored = (
            _MarkedPost(describe_post(message), has_mark(message))
            for message in _iter_messages_backwards(connection, session_key, ordinals.stop)
        )
        yield from merge(stored, erased, key=attrgetter("post.ordinal"), reverse=True)


def _iter_messages_backwards(connection: Connection, session_key: int, end: int) -> Iterator[MessageRow]:
    limit = FIRST_PAGE_MESSAGES
    while page := messages_between(connection, session_key, 0, end, limit, descending=True):
        yield from page
        end, limit = page[-1].ordinal, min(2 * limit, PAGE_MESSAGES_MAX)
