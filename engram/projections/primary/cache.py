"""A cache of recently read messages: the next context of a session has mostly the same messages as the last one.

The content of a message never changes, so a cached one is valid until it is deleted. Deleted ones are not looked up, because locations
come from indexes that have dropped them. Not thread-safe: used on the event loop only.
"""

import sys
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final, Generic, NamedTuple, TypeVar

from engram.projections.primary.conversation import Conversation
from engram.projections.primary.rows import MessageRow, RecordRow, SessionRow
from engram.util.lru import LRU

BYTES_MAX: Final = 8 * 1024 * 1024
"""The limit of each cache: some 8 000 messages of a few sentences."""

MESSAGE_BYTES: Final = 600
"""Approximate size of a cached message without its texts."""

Worked = TypeVar("Worked")

Place = tuple[int, int]
"""A session's key and the ordinal of a message in it."""


class ConversationAsked(NamedTuple):
    """A session, and the number of its messages that was requested."""

    session_id: str
    tenant: str
    limit: int


class Found(NamedTuple, Generic[Worked]):
    """The values extracted from a session's messages before `next_ordinal`."""

    next_ordinal: int
    things: Sequence[tuple[int, Worked]]
    """Each with the ordinal of its message."""


class ReadCache:
    """Caches of messages and of conversations, each with a maximum size."""

    def __init__(self, bytes_max: int = BYTES_MAX) -> None:
        self._messages: LRU[Place, MessageRow] = LRU(bytes_max)
        self._conversations: LRU[ConversationAsked, Conversation] = LRU(bytes_max)
        self._worked: LRU[tuple[int, Callable[..., Any]], tuple[int, Any]] = LRU(bytes_max)
        """Values derived from all records of a session, with the log index of its last change."""
        self._found: LRU[tuple[int, Callable[..., Any]], Found[Any]] = LRU(bytes_max)
        self.forgotten = 0
        """Incremented by `clear`: data that was read before a deletion must not be cached after it."""

    def messages(self, places: Iterable[Place]) -> dict[Place, MessageRow]:
        """Return those of the messages that are cached."""
        return {place: message for place in places if (message := self._messages.get(place)) is not None}

    def keep(self, messages: Iterable[MessageRow]) -> None:
        """Cache messages."""
        for message in messages:
            if message.embedding == "done":  # otherwise its status will still change
                self._messages.put(message[:2], message, _size_bytes([message]))

    def conversation(self, asked: ConversationAsked) -> Conversation | None:
        """Return the last result for the same arguments."""
        return self._conversations.get(asked)

    def keep_conversation(self, asked: ConversationAsked, known: Conversation) -> None:
        """Cache a result."""
        if all(message.embedding == "done" for message in known.recent):
            self._conversations.put(asked, known, _size_bytes(known.recent))

    def worked_out(self, session: SessionRow, work: Callable[[Sequence[RecordRow]], Worked]) -> Worked | None:
        """Return the cached result of `derive` for a session's records; None if there is none, or the session has changed."""
        updated_index, worked = self._worked.get((session.session_key, work)) or (0, None)
        return worked if updated_index == session.updated_index else None

    def keep_worked(
        self,
        session: SessionRow,
        work: Callable[[Sequence[RecordRow]], Worked],
        worked: Worked,
        rows: Sequence[RecordRow],
    ) -> None:
        """Cache the result of `derive` for `rows`."""
        size_bytes = sum(MESSAGE_BYTES + len(row.value) for row in rows)
        self._worked.put((session.session_key, work), (session.updated_index, worked), size_bytes)

    def found(self, session_key: int, find: Callable[[MessageRow], Sequence[Worked]]) -> Found[Worked]:
        """Return what `extract` has returned so far for the first messages of a session."""
        return self._found.get((session_key, find)) or Found(0, [])

    def keep_found(
        self, session_key: int, find: Callable[[MessageRow], Sequence[Worked]], found: Found[Worked]
    ) -> None:
        """Cache what `extract` returned for the first messages of a session."""
        self._found.put((session_key, find), found, MESSAGE_BYTES * (1 + len(found.things)))

    def forget(self) -> None:
        """Drop everything, after a deletion or a switch to another file."""
        self.forgotten += 1
        self._found.clear()
        self._worked.clear()
        self._messages.clear()
        self._conversations.clear()


def _size_bytes(messages: Sequence[MessageRow]) -> int:
    texts = (text for message in messages for text in (message.text, message.data, message.original) if text)
    return MESSAGE_BYTES * len(messages) + sum(map(sys.getsizeof, texts))
