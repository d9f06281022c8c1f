"""Caches of pure functions of messages: one context after another shows the same ones."""

from collections.abc import Callable
from functools import lru_cache, wraps
from typing import Final, ParamSpec, TypeVar, cast

P = ParamSpec("P")
T = TypeVar("T")

ENTRIES_MAX: Final = 1_024
CHARACTERS_MAX: Final = 2_500

_clear_functions: Final[list[Callable[[], None]]] = []


def cache_by_text(function: Callable[P, T]) -> Callable[P, T]:
    """Cache a function whose positional arguments are texts, unless they are long. Its results must not be changed."""
    cached = lru_cache(ENTRIES_MAX)(function)
    _clear_functions.append(cached.cache_clear)

    @wraps(function)
    def call(*texts: str, **options: bool) -> T:
        choice: Callable[..., T] = cached if len(texts[0]) + len(texts[-1]) <= CHARACTERS_MAX else function
        return choice(*texts, **options)

    return cast("Callable[P, T]", call)


def clear_text_caches() -> None:
    """Empty them all, because a message was deleted."""
    for clear in _clear_functions:
        clear()
