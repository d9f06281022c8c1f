"""Lets an adapter cut short the waits of the calls that it makes, without a second client."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from threading import Event
from typing import Final, ParamSpec, TypeVar

from engram_client.http.retry import SLOW_NODE_BYTES_PER_S

P = ParamSpec("P")
T = TypeVar("T")

_limit_s: Final[ContextVar[float | None]] = ContextVar("engram_wait_limit_s", default=None)
_cancellation: Final[ContextVar[Event | None]] = ContextVar("engram_cancellation", default=None)


@contextmanager
def limit_waits(limit_s: float) -> Iterator[None]:
    """Give each call within this block so long, if the client's own timeout is longer."""
    token = _limit_s.set(limit_s)
    try:
        yield
    finally:
        _limit_s.reset(token)


def choose_timeout_s(own_timeout_s: float, body: bytes | None) -> float:
    """Return how long a call may take. A limit grows with its body, which the node counts and embeds before it answers."""
    limit_s = _limit_s.get()
    if limit_s is None:
        return own_timeout_s
    return min(own_timeout_s, round(limit_s + len(body or b"") / SLOW_NODE_BYTES_PER_S, 1))


async def run_in_thread(work: Callable[P, T], *arguments: P.args, **options: P.kwargs) -> T:
    """Run calls of the synchronous client in a thread. If the caller is cancelled, they are not tried again."""
    cancellation = Event()
    token = _cancellation.set(cancellation)
    try:
        return await asyncio.to_thread(work, *arguments, **options)
    finally:
        cancellation.set()
        _cancellation.reset(token)


def stop_if_cancelled() -> None:
    """Raise CancelledError in a thread of `run_in_thread` whose caller no longer waits."""
    if (cancellation := _cancellation.get()) and cancellation.is_set():
        raise asyncio.CancelledError
