"""What all caches of recall have in common, and their one owner in a process. Only the event loop may use them."""

import asyncio
from collections import deque
from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from contextlib import suppress
from typing import Any, Final
from weakref import WeakValueDictionary

from engram.recall.text.text_cache import TEXT_CACHES
from engram.util.cache_sizes import CACHE_SIZES
from engram.util.lru import LRU

FORGET_TIMEOUT_S: Final = 2.0
"""Values from which deleted data cannot be removed within this time are dropped: the deleting request is waiting."""


class Build:
    """Taken before the data for a value is read. A deletion revokes it, and the value is then not cached."""


class RecallCache[Key: Hashable, Value]:
    """Values that are derived from sessions, up to a size in bytes. Subclasses build them, and may remove deleted data from them."""

    def __init__(self, cache_bytes_max: int) -> None:
        self._values: LRU[Key, Value] = LRU(self._compute_size_limit(cache_bytes_max))
        self._builds: WeakValueDictionary[Key, Build] = WeakValueDictionary()
        self._locks: WeakValueDictionary[Key, asyncio.Lock] = WeakValueDictionary()
        self._forget_lock = asyncio.Lock()
        self.clear_count = 0
        """How often all values were dropped, because the read models were replaced."""

    @property
    def size_bytes(self) -> int:
        """Memory that the values held when they were cached."""
        return self._values.size

    def get(self, key: Key) -> Value | None:
        """Return the cached value of a key, which may be out of date."""
        return self._values.get(key)

    def evict(self, key: Key) -> None:
        """Free the room of a value that is valid, but unlikely to be needed again."""
        self._values.drop(key)

    def resize(self, cache_bytes_max: int) -> None:
        """Take this cache's share of another limit."""
        self._values.resize(self._compute_size_limit(cache_bytes_max))

    def clear(self) -> None:
        """Drop all values, also those that are being built."""
        self._values.clear()
        self._builds.clear()
        self.clear_count += 1

    async def forget(self, session_keys: Collection[int]) -> None:
        """Return when no cached value has anything that was deleted by now, from these sessions or in an earlier call."""
        pending = deque(self._find_keys(set(session_keys)))
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(FORGET_TIMEOUT_S), self._forget_lock:
                    while pending:
                        await self._remove_deleted_or_drop(pending[0])
                        pending.popleft()
        finally:
            for key in pending:
                self._drop(key)

    def _share_room(self, other: RecallCache[Any, Any]) -> None:
        """Keep the values among those of another cache, whose keys are of another type, under one limit."""
        self._values = other._values

    def _compute_size_limit(self, cache_bytes_max: int) -> int:
        """Return this cache's limit, given the process's part of ENGRAM_RECALL_CACHE_MB."""
        return CACHE_SIZES["indexes"].compute_bytes(cache_bytes_max)

    def _find_keys(self, session_keys: Collection[int]) -> Iterable[Key]:
        """Return the keys whose values, cached or being built, may have data of these sessions."""
        raise NotImplementedError

    async def _remove_deleted(self, key: Key, value: Value) -> bool:  # noqa: ARG002
        """Remove deleted data from a cached value, whose lock is held; return False to have it dropped instead."""
        return False

    def _lock(self, key: Key) -> asyncio.Lock:
        """Return the lock for changing the value of a key."""
        return self._locks.setdefault(key, asyncio.Lock())

    def _begin_build(self, key: Key) -> Build:
        return self._builds.setdefault(key, Build())

    def _is_valid(self, key: Key, build: Build) -> bool:
        return self._builds.get(key) is build

    def _keep(self, key: Key, build: Build, value: Value, size_bytes: int, tenant: str = "") -> bool:
        """Cache a value, unless there was a deletion since `build` began; return whether it was cached."""
        if is_valid := self._is_valid(key, build):
            self._values.put(key, value, size_bytes, owner=tenant)
        return is_valid

    def _drop(self, key: Key) -> None:
        self._values.drop(key)
        self._builds.pop(key, None)

    async def _remove_deleted_or_drop(self, key: Key) -> None:
        if self.get(key) is not None:  # else the lock may be held for a whole first build
            async with self._lock(key):
                self._builds.pop(key, None)
                if (value := self.get(key)) is not None and await self._remove_deleted(key, value):
                    self._builds.pop(key, None)
                    return
        self._drop(key)


class SessionCache[Value](RecallCache[int, Value]):
    """One value for each session, by its key."""

    def _find_keys(self, session_keys: Collection[int]) -> Iterable[int]:
        return sorted(session_keys)


class RecallCaches:
    """All caches of recall in one process."""

    def __init__(
        self, caches: Sequence[RecallCache[Any, Any]], clear_texts: Callable[[], None], cache_bytes_max: int
    ) -> None:
        """`clear_texts` empties the small caches besides `TEXT_CACHES` whose texts cannot be traced to a session."""
        self.members = caches
        self._clear_other_texts = clear_texts
        TEXT_CACHES.resize(cache_bytes_max)

    async def forget(self, session_keys: Collection[int]) -> None:
        """Return when no cache has anything that was deleted by now, from these sessions or in an earlier call."""
        if session_keys:
            TEXT_CACHES.forget(session_keys)
            self._clear_other_texts()
        await asyncio.gather(*(cache.forget(session_keys) for cache in self.members))

    def clear(self) -> None:
        """Drop everything, as after the read models were replaced."""
        TEXT_CACHES.clear()
        self._clear_other_texts()
        for cache in self.members:
            cache.clear()

    def resize(self, cache_bytes_max: int) -> None:
        """Give each cache its share of another limit."""
        TEXT_CACHES.resize(cache_bytes_max)
        for cache in self.members:
            cache.resize(cache_bytes_max)
