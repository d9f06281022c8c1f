"""Builds the indexes of search keys away from the event loop, and keeps the latest one of each owner."""

from collections.abc import Collection
from typing import Final
from weakref import ReferenceType, ref

from engram.recall.index.builtin_vectors import LazyBuiltinEmbedder
from engram.recall.index.index_thread import IndexThread
from engram.recall.ranking.search_keys import KEY_BYTES, KeyIndex, MessageKeys
from engram.util.lru import LRU

CACHE_SHARE: Final = 8
"""The limit of recall index memory divided by this is the limit for the indexes of keys."""


class KeyIndexCache:
    """Only the event loop may use it; an index never changes, so any thread may read that."""

    def __init__(self, thread: IndexThread, embedder: LazyBuiltinEmbedder, cache_bytes_max: int) -> None:
        self._thread = thread
        self._embedder = embedder
        self._indexes: LRU[tuple[str, str], tuple[ReferenceType[MessageKeys], KeyIndex]] = LRU(
            cache_bytes_max // CACHE_SHARE
        )
        """By tenant and owner. The reference is weak, so that no text outlives its deletion here."""
        self._drop_count = 0

    def forget(self, session_keys: Collection[int]) -> None:
        """Drop the indexes that have keys of these sessions."""
        self._drop_count += 1
        self._indexes.drop_where(lambda cached: cached[1].has_any_session(session_keys))

    def clear(self) -> None:
        """Drop all indexes."""
        self._drop_count += 1
        self._indexes.clear()

    async def load(self, tenant: str, keys: MessageKeys) -> KeyIndex:
        """Return the index of `keys`; only those that the owner's previous index lacks are embedded."""
        source, previous = self._indexes.get((tenant, keys.owner)) or (None, None)
        if previous is not None and source is not None and source() is keys:
            return previous
        drop_count = self._drop_count
        index = await self._thread.run([], KeyIndex, keys, await self._embedder.load(), previous)
        if drop_count == self._drop_count:  # else it may have what was deleted meanwhile
            self._indexes.put((tenant, keys.owner), (ref(keys), index), KEY_BYTES * len(keys.by_message), owner=tenant)
        return index
