"""A cache with a size limit: the least recently used value is dropped first.

cachetools takes almost twice as long for each call, and refuses a value that is larger than the limit.
"""

from collections import Counter, OrderedDict
from collections.abc import Callable, Hashable, Iterator


class LRU[Key: Hashable, Value]:
    """Values by key, up to `size_max` in all. Belongs to one thread."""

    def __init__(self, size_max: int) -> None:
        self._size_max = size_max
        self._entries: OrderedDict[Key, tuple[Value, int, str]] = OrderedDict()
        self._size_by_owner: Counter[str] = Counter()
        """Sums of the sizes by owner."""
        self.size = 0
        """Sum of the sizes that were given with the values."""

    def __len__(self) -> int:
        return len(self._entries)

    def __iter__(self) -> Iterator[Key]:
        return iter(self._entries)

    def get(self, key: Key) -> Value | None:
        """Return the value of a key, which now counts as used."""
        entry = self._entries.get(key)
        if entry is None:
            return None
        self._entries.move_to_end(key)
        return entry[0]

    def put(self, key: Key, value: Value, size: int = 1, *, owner: str = "") -> None:
        """Keep a value, even if it alone is larger than the limit; drop others to make room.

        If an owner has more than half of the cache, that owner's values are dropped first.
        """
        self.drop(key)
        self._entries[key] = (value, size, owner)
        self._size_by_owner[owner] += size
        self.size += size
        self._evict_to_fit()

    def resize(self, size_max: int) -> None:
        """Keep up to `size_max` in all from now on."""
        self._size_max = size_max
        self._evict_to_fit()

    def clear(self) -> None:
        """Drop all values."""
        self._entries.clear()
        self._size_by_owner.clear()
        self.size = 0

    def drop(self, key: Key) -> None:
        """Drop the value of a key, if there is one."""
        entry = self._entries.pop(key, None)
        if entry is not None:
            _, size, owner = entry
            self.size -= size
            self._size_by_owner[owner] -= size
            if not self._size_by_owner[owner]:
                del self._size_by_owner[owner]

    def find_keys(self, matches: Callable[[Value], bool]) -> list[Key]:
        """Return the keys of the values that match."""
        return [key for key, (value, _, _) in self._entries.items() if matches(value)]

    def drop_where(self, matches: Callable[[Key, Value], bool]) -> None:
        """Drop the values that match."""
        for key in [key for key, (value, _, _) in self._entries.items() if matches(key, value)]:
            self.drop(key)

    def _evict_to_fit(self) -> None:
        while self.size > self._size_max and len(self._entries) > 1:
            self.drop(self._next_key_to_evict())

    def _next_key_to_evict(self) -> Key:
        """Return the least recently used key: of the owner with more than half, unless it was put just now; else of all."""
        if len(self._size_by_owner) > 1:
            dominant_owner = next((owner for owner, size in self._size_by_owner.items() if 2 * size > self.size), None)
            if dominant_owner is not None:
                oldest = next(key for key, (_, _, owner) in self._entries.items() if owner == dominant_owner)
                if oldest != next(reversed(self._entries)):
                    return oldest
        return next(iter(self._entries))
