"""Caches of pure functions of messages: one context after another shows the same ones.

They share one limit in bytes. When that is reached, the largest is emptied, so that a hit needs no bookkeeping.
Any thread may use them.
"""

import inspect
import sys
from collections.abc import Callable
from functools import wraps
from operator import attrgetter
from typing import Any, Final, ParamSpec, TypeVar, cast

P = ParamSpec("P")
T = TypeVar("T")

CACHE_SHARE: Final = 8
"""The limit of recall index memory divided by this is their limit, ..."""

DEFAULT_BYTES_MAX: Final = 4 * 1024 * 1024
"""... and this in a process without a searcher."""

KEY_BYTES_MAX: Final = 16_000
"""A longer text is a document, and is not kept."""

ENTRY_BYTES: Final = 60


class _Table(dict[Any, Any]):
    """The results of one function."""

    def __init__(self, compute: Callable[[Any], Any], caches: "TextCaches") -> None:
        self._compute = compute
        self._caches = caches
        self.size_bytes = 0

    def __missing__(self, key: Any) -> Any:
        clear_count = self._caches.clear_count
        value = self._compute(key)
        self._caches.keep(self, key, value, clear_count)
        return value


class TextCaches:
    """The tables of all functions."""

    def __init__(self) -> None:
        self._tables: list[_Table] = []
        self._bytes_max = DEFAULT_BYTES_MAX
        self.size_bytes = 0
        self.clear_count = 0

    def add_table(self, compute: Callable[[Any], Any]) -> _Table:
        """Return a table that computes what it lacks."""
        self._tables.append(table := _Table(compute, self))
        return table

    def keep(self, table: _Table, key: object, value: object, clear_count: int) -> None:
        """Cache a result, unless a message was deleted while it was computed."""
        if (key_bytes := _measure(key)) > KEY_BYTES_MAX:
            return
        size_bytes = ENTRY_BYTES + key_bytes + (0 if value is key else _measure(value))
        table[key] = value
        if clear_count != self.clear_count:  # checked afterwards, so that threads need no lock
            table.pop(key, None)
            return
        table.size_bytes += size_bytes
        self.size_bytes += size_bytes
        if self.size_bytes > self._bytes_max:
            self._shrink_to(self._bytes_max)

    def resize(self, cache_bytes_max: int) -> None:
        """Take their share of a limit."""
        self._bytes_max = cache_bytes_max // CACHE_SHARE
        self._shrink_to(self._bytes_max)

    def clear(self) -> None:
        """Empty them all, because a message was deleted."""
        self.clear_count += 1
        self._shrink_to(0)

    def _shrink_to(self, bytes_max: int) -> None:
        kept_bytes = 0
        for table in sorted(self._tables, key=attrgetter("size_bytes")):
            if kept_bytes + table.size_bytes >= bytes_max:
                table.size_bytes = 0
                table.clear()
            kept_bytes += table.size_bytes
        self.size_bytes = kept_bytes


TEXT_CACHES: Final = TextCaches()


def cache_by_text(function: Callable[P, T]) -> Callable[P, T]:
    """Cache a function whose positional arguments are texts. Its results must not be changed, nor be nested collections."""
    compute: Callable[..., T] = function
    if len(inspect.signature(function).parameters) == 1:
        by_text = TEXT_CACHES.add_table(compute)
        return cast("Callable[P, T]", wraps(function)(lambda text: by_text[text]))
    table = TEXT_CACHES.add_table(lambda key: compute(*key[1:], **dict(key[0])))

    @wraps(function)
    def call(*texts: str, **options: bool) -> Any:
        return table[tuple(options.items()), *texts]

    return cast("Callable[P, T]", call)


def _measure(value: object) -> int:
    if isinstance(value, (tuple, list, set, frozenset)):
        return sum(map(sys.getsizeof, value), sys.getsizeof(value))
    return sys.getsizeof(value)
