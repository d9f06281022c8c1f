"""Lets code tell the request that it works for that it waits for another server, and so needs no processor."""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext
from contextvars import ContextVar
from typing import Final

REMOTE_WAIT_HOOK: Final[ContextVar[Callable[[], AbstractAsyncContextManager[None]]]] = ContextVar(
    "remote_wait_hook", default=nullcontext
)


def remote_wait() -> AbstractAsyncContextManager[None]:
    """Return the context for a call to another server. Leaving it may wait for the request's next turn."""
    return REMOTE_WAIT_HOOK.get()()
