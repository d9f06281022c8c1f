"""Waiting in drills: for a condition, or for a duration chosen by the seed."""

import asyncio
from collections.abc import Awaitable, Callable

POLL_S = 0.02


class WaitTimeoutError(AssertionError):
    """A condition did not become true in time."""


async def pause(seconds: float) -> None:
    """Let other tasks run for `seconds`: a client's think time, or its delay before a retry."""
    over = asyncio.Event()
    timer = asyncio.get_running_loop().call_later(seconds, over.set)
    try:
        await over.wait()
    finally:
        timer.cancel()


async def wait_until(
    condition: Callable[[], Awaitable[bool]], claim: str, *, within_s: float, every_s: float = POLL_S
) -> None:
    """Poll until `condition` returns true.

    Raises:
        WaitTimeoutError: It does not within `within_s`; the message contains `claim`.
    """
    try:
        async with asyncio.timeout(within_s):
            while not await condition():
                await pause(every_s)
    except TimeoutError:
        raise WaitTimeoutError(f"not within {within_s:g} s: {claim}") from None
