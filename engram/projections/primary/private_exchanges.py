"""Finds the stored messages that have a mark, and the replies to them, as `replies` defines those.

The usual mark is the app's `private`. Neither such a message nor its replies give a note, an extracted statement or a
line of a summary, or are sent to the chat model for one. That holds for a reply even after the message is forgotten.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from heapq import merge
from itertools import takewhile
from operator import attrgetter
from typing import Final, NamedTuple

import msgspec
import numpy as np

from engram.chat_formats.links import hash_link
from engram.disk.database import Connection
from engram.projections.primary.message_columns import encode_message_id
from engram.projections.primary.queries import NO_LIMIT, messages_between, snapshot
from engram.projections.primary.replies import (
    ANSWER,
    DISTANCE_MAX,
    NO_ROW,
    PERSON,
    STEP,
    SYSTEM,
    WAIT_DISTANCE_MAX,
    Booleans,
    Post,
    Replies,
    describe_post,
)
from engram.projections.primary.rows import MessageRow
from engram.projections.state_machine.erased_places import hash_speaker
from engram.projections.state_machine.state import ErasedMessage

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
  SELECT min(ordinal) FROM tombstones INDEXED BY tombstones_marked WHERE session_key = ?1 AND is_marked = 1
)
"""
_ERASED: Final = """
SELECT ordinal, message_id, place FROM tombstones INDEXED BY tombstones_by_ordinal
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
    speaker_hash: int | None
    """Of a person who has a name."""
    is_erased: bool = False


class _PrivatePosts(NamedTuple):
    rows: Sequence[_MarkedPost]
    replies: Replies
    marked: Booleans


_NO_POSTS: Final = _PrivatePosts((), Replies.from_posts(()), np.zeros(0, np.bool_))

_decode_place: Final = msgspec.msgpack.Decoder(ErasedMessage).decode


@dataclass(frozen=True)
class OtherSpeakersFinder:
    """Lists what is private to other people than one speaker. Equal finders share their entries in the cache.

    That is a named person's private message with its replies, and a private reply to any message of such a person.
    """

    speaker_hash: int | None
    """None for a speaker without a name, who may be anybody."""

    @classmethod
    def for_speaker_of(cls, message: MessageRow | None) -> OtherSpeakersFinder:
        """Return the finder for the person who has said a message."""
        return cls(None if message is None else hash_speaker(message.name))

    def __call__(self, connection: Connection, session_key: int, ordinals: range) -> list[int]:
        """Return those of the ordinals."""
        rows, replies, marked = _read_private(connection, session_key, ordinals)
        is_other = np.array([row.speaker_hash not in {None, self.speaker_hash} for row in rows], np.bool_)
        if not is_other.any():
            return []
        return _list_reached(rows, replies.spread(marked & replies.spread(is_other)), ordinals)


def list_private(connection: Connection, session_key: int, ordinals: range) -> list[int]:
    """Return those of the ordinals whose messages are private, or reply to a private one, which may be forgotten by now."""
    rows, replies, marked = _read_private(connection, session_key, ordinals)
    return _list_reached(rows, replies.spread(marked), ordinals) if rows else []


def list_marked(
    connection: Connection, session_key: int, ordinals: range, has_mark: HasMark, *, counts_erased: bool
) -> list[int]:
    """Return those of the ordinals whose messages have a mark, or reply to one that has.

    With `counts_erased`, an erased message that was private or off the record has the mark, too.
    """
    rows = _read_posts(connection, session_key, ordinals, has_mark)
    marked = np.array([row.is_marked and (counts_erased or not row.is_erased) for row in rows], np.bool_)
    return _list_reached(rows, Replies.from_posts([row.post for row in rows]).spread(marked), ordinals)


def _read_private(connection: Connection, session_key: int, ordinals: range) -> _PrivatePosts:
    with snapshot(connection):
        (first_mark,) = connection.execute(_FIRST_MARK, (session_key,)).fetchone()
        if first_mark is None or first_mark >= ordinals.stop:
            return _NO_POSTS
        ordinals = range(max(ordinals.start, first_mark), ordinals.stop)
        rows = _read_posts(connection, session_key, ordinals, attrgetter("private"))
    replies = Replies.from_posts([row.post for row in rows])
    # The parent of an erased reply is not found if it lies far back, and it may be a private one.
    may_be_marked = [
        row.is_marked
        or (row.is_erased and row.post.has_parent and parent == NO_ROW and row.post.ordinal - first_mark > DISTANCE_MAX)
        for row, parent in zip(rows, replies.parents.tolist(), strict=True)
    ]
    return _PrivatePosts(rows, replies, np.array(may_be_marked, np.bool_))


def _read_posts(connection: Connection, session_key: int, ordinals: range, has_mark: HasMark) -> list[_MarkedPost]:
    """Return the rows at the ordinals, after the earlier ones that their replies may belong to."""
    with snapshot(connection), closing(_iter_backwards(connection, session_key, ordinals, has_mark)) as backwards:
        return list(takewhile(_Dependencies(connection, session_key, ordinals.start).add, backwards))[::-1]


def _list_reached(rows: Sequence[_MarkedPost], reached: Booleans, ordinals: range) -> list[int]:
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
        self._calls: set[int] = set()
        self._lowest_call = first
        self._needs_exchange = False
        self._next_person: int | None = None

    def add(self, row: _MarkedPost) -> bool:
        """Add the row before the last one. Return False if neither it nor an earlier one decides anything."""
        post = row.post
        if post.kind == ANSWER and self._next_person is not None:
            if self._needs_exchange and post.has_parent:  # somebody else may still have waited
                self._lowest = min(self._lowest, self._next_person - WAIT_DISTANCE_MAX)
            self._needs_exchange = False
        if post.kind != SYSTEM:
            self._next_person = post.ordinal if post.kind == PERSON else None
        needs_call = bool(self._calls) and post.ordinal >= self._lowest_call
        if post.ordinal < self._lowest and not self._needs_exchange and not needs_call:
            return False
        if post.is_reply and (row.is_marked or self._decides_later_reply(post)):
            self._follow(post)
        return True

    def _decides_later_reply(self, reply: Post) -> bool:
        is_in_thread = not self._parent_hashes.isdisjoint((reply.parent_hash, hash_link(reply.message_id)))
        is_call = not self._calls.isdisjoint(reply.hash_calls())
        return reply.ordinal >= self._first or self._needs_exchange or is_in_thread or is_call

    def _follow(self, reply: Post) -> None:
        parent = None if reply.link is None else find_ordinal(self._connection, self._session_key, reply.link)
        if parent is not None and parent < reply.ordinal:
            self._lowest = min(self._lowest, parent)
        else:
            self._needs_exchange = True
        if (parent_hash := reply.parent_hash) is not None:
            self._parent_hashes.add(parent_hash)
        if reply.link_hash is not None:
            self._lowest = min(self._lowest, reply.ordinal - DISTANCE_MAX)
        self._calls.difference_update(reply.hash_calls())
        if (result_hash := reply.hash_result()) is not None:
            self._calls.add(result_hash)
            self._lowest_call = reply.ordinal - DISTANCE_MAX


def _iter_backwards(
    connection: Connection, session_key: int, ordinals: range, has_mark: HasMark
) -> Generator[_MarkedPost]:
    """Yield all rows before the end of `ordinals`, the latest first."""
    with closing(connection.execute(_ERASED, (session_key, ordinals.stop))) as tombstones:
        erased = (
            _describe_erased(ordinal, message_id, _decode_place(place)) for ordinal, message_id, place in tombstones
        )
        stored = (
            _describe_stored(connection, message, is_marked=has_mark(message))
            for message in _iter_messages_backwards(connection, session_key, ordinals.stop)
        )
        yield from merge(stored, erased, key=attrgetter("post.ordinal"), reverse=True)


def _describe_stored(connection: Connection, message: MessageRow, *, is_marked: bool) -> _MarkedPost:
    post = describe_post(message)
    if post.kind == ANSWER and post.link is not None:
        parent = find_ordinal(connection, message.session_key, post.link)
        post = post._replace(has_parent=parent is not None and parent < post.ordinal)
    return _MarkedPost(post, is_marked, hash_speaker(message.name) if post.kind == PERSON else None)


def _describe_erased(ordinal: int, message_id: str, place: ErasedMessage) -> _MarkedPost:
    """Up to 0.8.0, a message left no role."""
    kind = ANSWER if place.answer else {None: PERSON, "user": PERSON, "system": SYSTEM}.get(place.role, STEP)
    post = Post(
        ordinal,
        message_id,
        kind,
        link_hash=place.link_hash,
        call_hashes=place.call_hashes,
        result_hash=place.result_hash,
        has_parent=kind >= STEP and place.link_hash is not None,
    )
    return _MarkedPost(post, place.private or place.off_the_record, place.speaker_hash, is_erased=True)


def _iter_messages_backwards(connection: Connection, session_key: int, end: int) -> Iterator[MessageRow]:
    limit = FIRST_PAGE_MESSAGES
    while page := messages_between(connection, session_key, 0, end, limit, descending=True):
        yield from page
        end, limit = page[-1].ordinal, min(2 * limit, PAGE_MESSAGES_MAX)
