"""Caches of pure functions of messages: one context after another shows the same ones.

They share one limit in bytes. When that is reached, the largest is emptied, so that a hit needs no bookkeeping.
An erasure drops the results from its own sessions, and all whose origin is unknown. Any thread may use them.
"""

import inspect
import sys
import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from functools import wraps
from operator import attrgetter
from typing import Any, Final, NamedTuple, cast

from engram.util.cache_sizes import CACHE_SIZES

DEFAULT_BYTES_MAX: Final = 4 * 1024 * 1024
"""Their limit in a process without a searcher."""

KEY_BYTES_MAX: Final = 16_000
"""A longer text is a document, and is not kept."""

ENTRY_BYTES: Final = 68
GROUP_BYTES: Final = 200


class TextScope(NamedTuple):
    """Where the texts come from that a piece of work passes to cached functions."""

    session_keys: frozenset[int] | None
    """None: unknown, so that any erasure drops their results."""
    erasure_count: int
    """That of the caches before the texts were read."""


_scope: ContextVar[TextScope | None] = ContextVar("text_scope", default=None)


@dataclass
class _Group:
    """The entries of a table that were made within the same sessions."""

    keys: list[object]
    size_bytes: int


class _Table(dict[Any, Any]):
    """The results of one function."""

    def __init__(self, compute: Callable[[Any], Any], caches: TextCaches) -> None:
        self._compute = compute
        self._caches = caches
        self._groups: dict[frozenset[int] | None, _Group] = {}
        self.size_bytes = 0

    def __missing__(self, key: Any) -> Any:
        scope = _scope.get() or TextScope(None, self._caches.erasure_count)
        value = self._compute(key)
        self._caches.keep(self, key, value, scope)
        return value

    def add(self, key: object, value: object, size_bytes: int, session_keys: frozenset[int] | None) -> int:
        """Add an entry, and return by how much the table has grown."""
        if session_keys not in self._groups:
            self._groups[session_keys] = _Group([], 0)
            size_bytes += GROUP_BYTES + sys.getsizeof(session_keys)
        group = self._groups[session_keys]
        self[key] = value
        group.keys.append(key)
        group.size_bytes += size_bytes
        self.size_bytes += size_bytes
        return size_bytes

    def forget(self, erased: frozenset[int]) -> None:
        for session_keys in [each for each in self._groups if each is None or not each.isdisjoint(erased)]:
            group = self._groups.pop(session_keys)
            self.size_bytes -= group.size_bytes
            for key in group.keys:
                self.pop(key, None)

    def clear(self) -> None:
        super().clear()
        self._groups.clear()
        self.size_bytes = 0


class TextCaches:
    """The tables of all functions."""

    def __init__(self) -> None:
        self._tables: list[_Table] = []
        self._bytes_max = DEFAULT_BYTES_MAX
        self._lock = threading.Lock()
        """For changes. A hit needs none."""
        self.size_bytes = 0
        self.erasure_count = 0

    def add_table(self, compute: Callable[[Any], Any]) -> _Table:
        """Return a table that computes what it lacks."""
        self._tables.append(table := _Table(compute, self))
        return table

    def keep(self, table: _Table, key: object, value: object, scope: TextScope) -> None:
        """Cache a result, unless something was erased since its text was read."""
        if (key_bytes := _measure(key)) > KEY_BYTES_MAX:
            return
        size_bytes = ENTRY_BYTES + key_bytes + (0 if value is key else _measure(value))
        with self._lock:
            if scope.erasure_count != self.erasure_count:
                return
            self.size_bytes += table.add(key, value, size_bytes, scope.session_keys)
            if self.size_bytes > self._bytes_max:
                self._shrink_to(self._bytes_max)

    def resize(self, cache_bytes_max: int) -> None:
        """Take their share of a limit."""
        with self._lock:
            self._bytes_max = CACHE_SIZES["texts"].compute_bytes(cache_bytes_max)
            self._shrink_to(self._bytes_max)

    def forget(self, session_keys: Collection[int]) -> None:
        """Drop the results that may be of texts of these sessions."""
        erased = frozenset(session_keys)
        with self._lock:
            self.erasure_count += 1
            for table in self._tables:
                table.forget(erased)
            self.size_bytes = sum(table.size_bytes for table in self._tables)

    def clear(self) -> None:
        """Empty them all."""
        with self._lock:
            self.erasure_count += 1
            self._shrink_to(0)

    def _shrink_to(self, bytes_max: int) -> None:
        kept_bytes = 0
        for table in sorted(self._tables, key=attrgetter("size_bytes")):
            if kept_bytes + table.size_bytes >= bytes_max:
                table.clear()
            kept_bytes += table.size_bytes
        self.size_bytes = kept_bytes


TEXT_CACHES: Final = TextCaches()


@contextmanager
def enter_text_scope(scope: TextScope) -> Iterator[None]:
    """Let the results that are cached meanwhile outlive erasures in other sessions. Start no task inside: it would inherit that."""
    token = _scope.set(scope)
    try:
        yield
    finally:
        _scope.reset(token)


def cache_by_text[**P, T](function: Callable[P, T]) -> Callable[P, T]:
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
