"""Reads the places of a session's messages, also of erased ones, in any order. Each is read and parsed once."""

from collections.abc import Callable, Iterator
from heapq import merge
from itertools import islice
from operator import attrgetter
from typing import Final, NamedTuple

import numpy as np

from engram.disk.database import Connection
from engram.projections.primary.message_columns import encode_message_id
from engram.projections.primary.queries import decode_place, messages_between
from engram.projections.primary.replies import ANSWER, PERSON, STEP, SYSTEM, Post, describe_post
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.turns import IS_REQUEST_SQL
from engram.projections.state_machine.erased_places import hash_speaker

type HasMark = Callable[[MessageRow], bool]

FIRST_PAGE_MESSAGES: Final = 4
PAGE_MESSAGES_MAX: Final = 256
"""Most exchanges are short, so the pages grow."""

_ERASED: Final = """
SELECT ordinal, message_id, place FROM tombstones INDEXED BY tombstones_by_ordinal
WHERE session_key = ? AND ordinal < ? ORDER BY ordinal DESC LIMIT ?
"""
_ORDINAL_OF_ID: Final = """
SELECT ordinal FROM messages WHERE session_key = ?1 AND stored_id = ?2
UNION ALL
SELECT ordinal FROM tombstones WHERE session_key = ?1 AND message_id = ?3 AND ordinal IS NOT NULL
"""
_LINKED: Final = """
SELECT ordinal FROM messages INDEXED BY messages_by_link WHERE session_key = ?1 AND link_hash = ?2 AND ordinal < ?3
UNION ALL
SELECT ordinal FROM tombstones INDEXED BY tombstones_by_link WHERE session_key = ?1 AND link_hash = ?2 AND ordinal < ?3
ORDER BY ordinal DESC
"""
_LAST_BESIDES_PEOPLE: Final = f"""
SELECT max(ordinal) FROM (
  SELECT * FROM (
    SELECT ordinal FROM messages WHERE session_key = ?1 AND ordinal > ?2 AND ordinal < ?3 AND NOT ({IS_REQUEST_SQL})
    ORDER BY ordinal DESC LIMIT 1
  )
  UNION ALL
  SELECT max(ordinal) FROM tombstones INDEXED BY tombstones_by_ordinal
  WHERE session_key = ?1 AND ordinal > ?2 AND ordinal < ?3
)
"""  # noqa: S608 - a constant
_NEXT_IS_REQUEST: Final = f"""
SELECT {IS_REQUEST_SQL} FROM messages WHERE session_key = ? AND ordinal > ? AND role != 'system' ORDER BY ordinal LIMIT 1
"""  # noqa: S608 - a constant

_get_ordinal: Final = attrgetter("post.ordinal")


class MarkedPost(NamedTuple):
    """The place of a message, and what decides who may see it."""

    post: Post
    is_marked: bool
    speaker_hash: int | None
    """Of a person who has a name."""
    is_erased: bool = False


class Excerpts(NamedTuple):
    """Some stretches of a session."""

    rows: list[MarkedPost]
    """In their order."""
    starts: list[int]
    """The first row of each stretch. Within one, only people's messages may be missing."""


class PostReader:
    """Reads one session, within one snapshot."""

    def __init__(self, connection: Connection, session_key: int, has_mark: HasMark) -> None:
        self._connection = connection
        self._session_key = session_key
        self._has_mark = has_mark
        self._rows: dict[int, MarkedPost] = {}
        self._previous: dict[int, MarkedPost | None] = {}
        """The last row before an ordinal; None at the session's start."""
        self._skipped: list[range] = []
        """Ordinals that only people have."""

    def read_at(self, ordinal: int) -> MarkedPost:
        """Return the row at an ordinal that this reader has given."""
        return self._rows.get(ordinal) or next(self.iter_before(ordinal + 1))

    def iter_before(self, end: int) -> Iterator[MarkedPost]:
        """Yield all rows before an ordinal, the latest first."""
        limit = FIRST_PAGE_MESSAGES
        while True:
            if end not in self._previous:
                self._read_page(end, limit)
                limit = min(2 * limit, PAGE_MESSAGES_MAX)
            row = self._previous[end]
            if row is None:
                return
            yield row
            end = row.post.ordinal

    def iter_skipping_people(self, after: int, end: int) -> Iterator[MarkedPost]:
        """Yield the rows between two ordinals, the latest first. Of several people in a row, all but the last may be missing."""
        while (row := next(self.iter_before(end), None)) is not None and row.post.ordinal > after:
            yield row
            end = row.post.ordinal
            if row.post.kind == PERSON and end not in self._previous:
                (last,) = self._connection.execute(_LAST_BESIDES_PEOPLE, (self._session_key, after, end)).fetchone()
                if last is None:
                    return
                self._skipped.append(range(last + 1, end))
                end = last + 1

    def find_parent(self, post: Post) -> int | None:
        """Return the ordinal of the earlier message that a stored one links to."""
        parent = None if post.link is None else find_ordinal(self._connection, self._session_key, post.link)
        return parent if parent is not None and parent < post.ordinal else None

    def list_linked(self, link_hash: int, end: int) -> list[MarkedPost]:
        """Return the rows before an ordinal whose links have this hash, the latest first."""
        found = self._connection.execute(_LINKED, (self._session_key, link_hash, end)).fetchall()
        return [self.read_at(ordinal) for (ordinal,) in found]

    def collect(self) -> Excerpts:
        """Return all rows that were read."""
        rows = sorted(self._rows.values(), key=_get_ordinal)
        ordinals = np.array(list(map(_get_ordinal, rows)), np.int64)
        has_previous = np.isin(ordinals, list(self._previous))
        has_previous[1:] |= np.diff(ordinals) == 1
        for skipped in self._skipped:
            has_previous[ordinals.searchsorted(skipped.start) : ordinals.searchsorted(skipped.stop, "right")] = True
        has_previous[:1] = False
        return Excerpts(rows, np.flatnonzero(~has_previous).tolist())

    def _read_page(self, end: int, limit: int) -> None:
        messages = messages_between(self._connection, self._session_key, 0, end, limit, descending=True)
        tombstones = self._connection.execute(_ERASED, (self._session_key, end, limit)).fetchall()
        stored = (self._rows.get(message.ordinal) or self._describe_stored(message) for message in messages)
        erased = (self._reopen_exchange(_describe_erased(*tombstone)) for tombstone in tombstones)
        page = list(islice(merge(stored, erased, key=_get_ordinal, reverse=True), limit))
        for row in page:
            self._previous[end] = row
            end = row.post.ordinal
            self._rows[end] = row
        if len(page) < limit:
            self._previous[end] = None

    def _reopen_exchange(self, erased: MarkedPost) -> MarkedPost:
        """Return an erased answer as a step if the next stored message is a reply: a rewind may have asked again for it."""
        post = erased.post
        if post.kind != ANSWER or post.link_hash is not None:
            return erased
        next_message = self._connection.execute(_NEXT_IS_REQUEST, (self._session_key, post.ordinal)).fetchone()
        precedes_reply = next_message is not None and not next_message[0]
        return erased._replace(post=post._replace(kind=STEP)) if precedes_reply else erased

    def _describe_stored(self, message: MessageRow) -> MarkedPost:
        post = describe_post(message)
        if post.kind == ANSWER and self.find_parent(post) is not None:
            post = post._replace(has_parent=True)
        return MarkedPost(post, self._has_mark(message), hash_speaker(message.name) if post.kind == PERSON else None)


def find_ordinal(connection: Connection, session_key: int, message_id: str) -> int | None:
    """Return the ordinal of a message, also of an erased one that replies still depend on."""
    row = connection.execute(_ORDINAL_OF_ID, (session_key, encode_message_id(message_id), message_id)).fetchone()
    return None if row is None else int(row[0])


def _describe_erased(ordinal: int, message_id: str, encoded_place: bytes) -> MarkedPost:
    """Up to 0.8.0, a message left no role."""
    place = decode_place(encoded_place)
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
    return MarkedPost(post, place.private or place.off_the_record, place.speaker_hash, is_erased=True)
