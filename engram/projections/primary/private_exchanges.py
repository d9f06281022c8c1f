"""Finds the stored messages that have a mark, and the replies to them, as `replies` defines those.

The usual mark is the app's `private`. Neither such a message nor its replies give a note, an extracted statement or a
line of a summary, or are sent to the chat model for one. That holds for a reply even after the message is forgotten.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import Final, NamedTuple

import numpy as np

from engram.disk.database import Connection
from engram.projections.primary.post_reader import HasMark, MarkedPost, PostReader
from engram.projections.primary.queries import NO_LIMIT, messages_between, snapshot
from engram.projections.primary.replies import DISTANCE_MAX, NO_ROW, Booleans, Replies
from engram.projections.primary.reply_dependencies import read_with_dependencies
from engram.projections.primary.rows import MessageRow
from engram.projections.state_machine.erased_places import hash_speaker
from engram.projections.state_machine.state import NOT_RECALLED

_SESSION_EXISTS: Final = "SELECT 1 FROM sessions WHERE session_key = ?"
_ORDINALS: Final = "SELECT ordinal FROM messages WHERE session_key = ? AND ordinal >= ? AND ordinal < ?"
_FIRST_MARK: Final = """
SELECT min(ordinal) FROM (
  SELECT min(ordinal) AS ordinal FROM messages INDEXED BY messages_private WHERE session_key = ?1 AND marks IS NOT NULL
  UNION ALL
  SELECT min(ordinal) FROM tombstones INDEXED BY tombstones_marked WHERE session_key = ?1 AND is_marked = 1
)
"""
_FIRST_NOT_RECALLED: Final = f"""
SELECT min(ordinal) FROM messages INDEXED BY messages_private WHERE session_key = ? AND marks IS NOT NULL AND marks & {NOT_RECALLED}
"""  # noqa: S608 - a constant


class _PrivatePosts(NamedTuple):
    rows: Sequence[MarkedPost]
    replies: Replies
    marked: Booleans


_NO_POSTS: Final = _PrivatePosts((), Replies.from_posts(()), np.zeros(0, np.bool_))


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


def list_not_recalled(connection: Connection, session_key: int, ordinals: range) -> list[int]:
    """Return those of the ordinals whose messages have `recall: false`, or reply to one that has. All of them are private."""
    (first,) = connection.execute(_FIRST_NOT_RECALLED, (session_key,)).fetchone()
    if first is None or first >= ordinals.stop:
        return []
    ordinals = range(max(ordinals.start, first), ordinals.stop)
    return list_marked(connection, session_key, ordinals, lambda message: not message.recall, counts_erased=False)


def list_marked(
    connection: Connection, session_key: int, ordinals: range, has_mark: HasMark, *, counts_erased: bool
) -> list[int]:
    """Return those of the ordinals whose messages have a mark, or reply to one that has.

    With `counts_erased`, an erased message that was private or off the record has the mark, too.
    """
    rows, replies = _read_posts(connection, session_key, ordinals, has_mark)
    marked = np.array([row.is_marked and (counts_erased or not row.is_erased) for row in rows], np.bool_)
    return _list_reached(rows, replies.spread(marked), ordinals)


def _read_private(connection: Connection, session_key: int, ordinals: range) -> _PrivatePosts:
    with snapshot(connection):
        (first_mark,) = connection.execute(_FIRST_MARK, (session_key,)).fetchone()
        if first_mark is None or first_mark >= ordinals.stop:
            return _NO_POSTS
        ordinals = range(max(ordinals.start, first_mark), ordinals.stop)
        rows, replies = _read_posts(connection, session_key, ordinals, attrgetter("private"))
    # The parent of an erased reply is not found if it lies far back, and it may be a private one.
    may_be_marked = [
        row.is_marked
        or (row.is_erased and row.post.has_parent and parent == NO_ROW and row.post.ordinal - first_mark > DISTANCE_MAX)
        for row, parent in zip(rows, replies.parents.tolist(), strict=True)
    ]
    return _PrivatePosts(rows, replies, np.array(may_be_marked, np.bool_))


def _read_posts(
    connection: Connection, session_key: int, ordinals: range, has_mark: HasMark
) -> tuple[list[MarkedPost], Replies]:
    """Return the rows at the ordinals, after the earlier ones that their replies may belong to."""
    with snapshot(connection):
        rows, starts = read_with_dependencies(PostReader(connection, session_key, has_mark), ordinals)
    return rows, Replies.from_posts([row.post for row in rows], starts)


def _list_reached(rows: Sequence[MarkedPost], reached: Booleans, ordinals: range) -> list[int]:
    return [
        row.post.ordinal
        for row, is_reached in zip(rows, reached.tolist(), strict=True)
        if is_reached and not row.is_erased and row.post.ordinal in ordinals
    ]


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
