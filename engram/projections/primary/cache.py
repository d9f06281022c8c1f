"""A cache of recently read messages: the next context of a session has mostly the same messages as the last one.

The content of a message never changes, so a cached one is valid until it is deleted. Deleted ones are not looked up, because keys
come from indexes that have dropped them. Not thread-safe: used on the event loop only.
"""

import sys
from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from typing import Any, Final, Generic, NamedTuple, TypeVar

from engram.projections.primary.conversation import Conversation
from engram.projections.primary.rows import MessageKey, MessageRow, RecordRow, message_key
from engram.projections.primary.session_lists import SessionList
from engram.util.lru import LRU

BYTES_MAX: Final = 8 * 1024 * 1024
"""The limit of each cache: some 8 000 messages of a few sentences."""

MESSAGE_BYTES: Final = 600
"""Approximate size of a cached message without its texts."""

DERIVED_BYTES: Final = 1_200
ORDINAL_BYTES: Final = 40
"""The same for a value that was derived from a message, and for a number in a list."""

DerivedT = TypeVar("DerivedT")


class ConversationCacheKey(NamedTuple):
    """A session, and the number of its messages that was requested."""

    session_id: str
    tenant: str
    limit: int


class MessageExtracts(NamedTuple, Generic[DerivedT]):
    """The values extracted from a session's messages before `next_ordinal`."""

    next_ordinal: int
    extracts: Sequence[tuple[int, DerivedT]]
    """Each with the ordinal of its message."""


class ReadCache:
    """Caches of messages and of conversations, each with a maximum size."""

    def __init__(self, bytes_max: int = BYTES_MAX) -> None:
        self._messages: LRU[MessageKey, MessageRow] = LRU(bytes_max)
        self._conversations: LRU[ConversationCacheKey, Conversation] = LRU(bytes_max)
        self._derived: LRU[Hashable, tuple[object, Any]] = LRU(bytes_max)
        """Values derived from records, each with the version of these."""
        self._extracts: LRU[tuple[int, Callable[..., Any]], MessageExtracts[Any]] = LRU(bytes_max)
        self._from_messages: LRU[Hashable, tuple[int, object, Any]] = LRU(4 * bytes_max)
        """Values derived from messages, each with its session and version. A long run needs those of some 1 000 at each step."""
        self.session_lists: LRU[Hashable, SessionList] = LRU(2 * bytes_max)
        self.results: LRU[Hashable, Any] = LRU(2 * bytes_max)
        """Values that are derived from several sessions. `clear` replaces it, so a late value goes into the old one."""
        self._bytes_max = bytes_max
        self.generation = 0
        """Incremented by `clear`: data that was read before a deletion must not be cached after it."""

    def get_messages(self, keys: Iterable[MessageKey]) -> dict[MessageKey, MessageRow]:
        """Return those of the messages that are cached."""
        return {key: message for key in keys if (message := self._messages.get(key)) is not None}

    def put_messages(self, messages: Iterable[MessageRow]) -> None:
        """Cache messages."""
        for message in messages:
            if message.embedding == "done":  # otherwise its status will still change
                self._messages.put(message_key(message), message, _size_bytes([message]))

    def get_conversation(self, key: ConversationCacheKey) -> Conversation | None:
        """Return the last result for the same arguments."""
        return self._conversations.get(key)

    def put_conversation(self, key: ConversationCacheKey, conversation: Conversation) -> None:
        """Cache a result."""
        if all(message.embedding == "done" for message in conversation.recent):
            self._conversations.put(key, conversation, _size_bytes(conversation.recent))

    def get_derived(self, key: Hashable, version: object) -> Any:
        """Return a value that was derived from records; None if there is none, or it is of another version of them."""
        cached_version, derived = self._derived.get(key) or (None, None)
        return derived if cached_version == version else None

    def put_derived(self, key: Hashable, version: object, derived: object, rows: Iterable[RecordRow]) -> None:
        """Cache a value that was derived from `rows`."""
        self._derived.put(key, (version, derived), sum((MESSAGE_BYTES + len(row.value) for row in rows), MESSAGE_BYTES))

    def get_from_messages(self, session_key: int, key: Hashable, version: object) -> Any:
        """Return a value that was derived from a session's messages; None if there is none of this version."""
        _, cached_version, derived = self._from_messages.get((session_key, key)) or (None, None, None)
        return derived if cached_version == version else None

    def put_from_messages(
        self, session_key: int, key: Hashable, version: object, derived: object, size_bytes: int
    ) -> None:
        """Cache a value that was derived from a session's messages."""
        self._from_messages.put((session_key, key), (session_key, version, derived), MESSAGE_BYTES + size_bytes)

    def get_extracts(
        self, session_key: int, extract: Callable[[MessageRow], Sequence[DerivedT]]
    ) -> MessageExtracts[DerivedT]:
        """Return what `extract` has returned so far for the first messages of a session."""
        return self._extracts.get((session_key, extract)) or MessageExtracts(0, [])

    def put_extracts(
        self, session_key: int, extract: Callable[[MessageRow], Sequence[DerivedT]], extracts: MessageExtracts[DerivedT]
    ) -> None:
        """Cache what `extract` returned for the first messages of a session."""
        self._extracts.put((session_key, extract), extracts, MESSAGE_BYTES * (1 + len(extracts.extracts)))

    def clear(self, session_keys: Collection[int] | None = None) -> None:
        """Drop everything, after a switch to another file, or a deletion in these sessions.

        Lists of other sessions stay, and what was derived from their messages: it takes long to read them again.
        """
        self.generation += 1
        self.results.clear()
        self.results = LRU(2 * self._bytes_max)
        self._extracts.clear()
        self._derived.clear()
        for key in self._from_messages.find_keys(lambda entry: session_keys is None or entry[0] in session_keys):
            self._from_messages.drop(key)
        for key in self.session_lists.find_keys(
            lambda each: session_keys is None or not each.by_key.keys().isdisjoint(session_keys)
        ):
            self.session_lists.drop(key)
        self._messages.clear()
        self._conversations.clear()


def _size_bytes(messages: Sequence[MessageRow]) -> int:
    texts = (text for message in messages for text in (message.text, message.data, message.original) if text)
    return MESSAGE_BYTES * len(messages) + sum(map(sys.getsizeof, texts))
