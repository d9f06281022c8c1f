"""A cache of recently read messages: the next context of a session has mostly the same messages as the last one.

A cached message is valid until it is deleted or edited. Deleted ones are not looked up, because keys
come from indexes that have dropped them. Not thread-safe: used on the event loop only.
"""

import sys
from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from typing import Any, Final, NamedTuple

from engram.projections.primary.conversation import Conversation
from engram.projections.primary.rows import MessageKey, MessageRow, RecordRow, message_key
from engram.projections.primary.session_lists import SessionList
from engram.util.cache_sizes import CACHE_SIZES
from engram.util.lru import LRU

MESSAGE_BYTES: Final = 600
"""Approximate size of a cached message without its texts."""

DERIVED_BYTES: Final = 1_200
ORDINAL_BYTES: Final = 40
"""The same for a value that was derived from a message, and for a number in a list."""


class ConversationCacheKey(NamedTuple):
    """A session, and the number of its messages that was requested."""

    session_id: str
    tenant: str
    limit: int


class MessageExtracts[DerivedT](NamedTuple):
    """The values extracted from a session's messages before `next_ordinal`."""

    next_ordinal: int
    extracts: Sequence[tuple[int, DerivedT]]
    """Each with the ordinal of its message."""


class _Entry(NamedTuple):
    """A derived value, and the sessions whose deletions drop it."""

    value: Any
    session_keys: Collection[int]
    version: object = None


class ResultCache:
    """Values that are derived from several sessions, for one request. After a deletion it takes no more."""

    def __init__(self, entries: LRU[Hashable, _Entry], is_current: Callable[[], bool]) -> None:
        self._entries = entries
        self._is_current = is_current

    def get(self, key: Hashable) -> Any:
        """Return a value, or None."""
        entry = self._entries.get(key)
        return None if entry is None else entry.value

    def put(self, key: Hashable, value: object, session_keys: Collection[int], size_bytes: int) -> None:
        """Cache a value until something is deleted in one of these sessions."""
        if self._is_current():
            self._entries.put(key, _Entry(value, session_keys), size_bytes + ORDINAL_BYTES * len(session_keys))


class ReadCache:
    """Caches of messages and of conversations, each with a maximum size."""

    def __init__(self) -> None:
        self._messages: LRU[MessageKey, MessageRow] = LRU(0)
        self._conversations: LRU[ConversationCacheKey, Conversation] = LRU(0)
        self._derived: LRU[Hashable, _Entry] = LRU(0)
        """Values derived from records, each with the version of these."""
        self._extracts: LRU[tuple[int, Callable[..., Any]], MessageExtracts[Any]] = LRU(0)
        self._from_messages: LRU[Hashable, _Entry] = LRU(0)
        """Values derived from messages, each with its session and version. A long run needs those of some 1 000 at each step."""
        self.session_lists: LRU[Hashable, SessionList] = LRU(0)
        self._results: LRU[Hashable, _Entry] = LRU(0)
        self.generation = 0
        """Incremented by `clear`: data that was read before a deletion must not be cached after it."""
        self.resize(CACHE_SIZES["reads"].bytes_max)

    def resize(self, bytes_max: int) -> None:
        """Divide a limit between the caches. Of 96 MiB, the messages get room for some 8 000 of a few sentences."""
        weights: Sequence[tuple[LRU[Any, Any], int]] = (
            (self._messages, 1),
            (self._conversations, 1),
            (self._derived, 1),
            (self._extracts, 1),
            (self._from_messages, 4),
            (self.session_lists, 2),
            (self._results, 2),
        )
        total_weight = sum(weight for _, weight in weights)
        for cache, weight in weights:
            cache.resize(bytes_max * weight // total_weight)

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
        return _take_version(self._derived.get(key), version)

    def put_derived(self, key: Hashable, version: object, derived: object, rows: Sequence[RecordRow]) -> None:
        """Cache a value that was derived from `rows`."""
        entry = _Entry(derived, {row.session_key for row in rows}, version)
        self._derived.put(key, entry, sum((MESSAGE_BYTES + len(row.value) for row in rows), MESSAGE_BYTES))

    def get_from_messages(self, session_key: int, key: Hashable, version: object) -> Any:
        """Return a value that was derived from a session's messages; None if there is none of this version."""
        return _take_version(self._from_messages.get((session_key, key)), version)

    def put_from_messages(
        self, session_key: int, key: Hashable, version: object, derived: object, size_bytes: int
    ) -> None:
        """Cache a value that was derived from a session's messages."""
        self._from_messages.put(
            (session_key, key), _Entry(derived, (session_key,), version), MESSAGE_BYTES + size_bytes
        )

    def get_extracts[DerivedT](
        self, session_key: int, extract: Callable[[MessageRow], Sequence[DerivedT]]
    ) -> MessageExtracts[DerivedT]:
        """Return what `extract` has returned so far for the first messages of a session."""
        return self._extracts.get((session_key, extract)) or MessageExtracts(0, [])

    def put_extracts[DerivedT](
        self, session_key: int, extract: Callable[[MessageRow], Sequence[DerivedT]], extracts: MessageExtracts[DerivedT]
    ) -> None:
        """Cache what `extract` returned for the first messages of a session."""
        self._extracts.put((session_key, extract), extracts, MESSAGE_BYTES * (1 + len(extracts.extracts)))

    def open_results(self) -> ResultCache:
        """Return the cache of results for a request that begins now."""
        generation = self.generation
        return ResultCache(self._results, lambda: generation == self.generation)

    def clear(self, session_keys: Collection[int] | None = None) -> None:
        """Drop what was read of these sessions, after a deletion in them; with None all, after a switch to another file."""
        self.generation += 1
        erased = set(session_keys or ())

        def is_affected(keys: Iterable[int]) -> bool:
            return session_keys is None or not erased.isdisjoint(keys)

        self._messages.drop_where(lambda key, _: is_affected(key[:1]))
        self._extracts.drop_where(lambda key, _: is_affected(key[:1]))
        self._conversations.drop_where(lambda _, conversation: is_affected([conversation.session.session_key]))
        self.session_lists.drop_where(lambda _, sessions: is_affected(sessions.by_key))
        for entries in (self._derived, self._from_messages, self._results):
            entries.drop_where(lambda _, entry: is_affected(entry.session_keys))


def _take_version(entry: _Entry | None, version: object) -> Any:
    return entry.value if entry is not None and entry.version == version else None


def _size_bytes(messages: Sequence[MessageRow]) -> int:
    texts = (text for message in messages for text in (message.text, message.data, message.original) if text)
    return MESSAGE_BYTES * len(messages) + sum(map(sys.getsizeof, texts))
