"""Waiting in drills: for a condition, or for a duration chosen by the seed."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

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


@asynccontextmanager
async def deadline(claim: str, *, within_s: float) -> AsyncIterator[None]:
    """Cancel the block after `within_s`.

    Raises:
        WaitTimeoutError: It has not ended by then; the message contains `claim`.
    """
    try:
        async with asyncio.timeout(within_s):
            yield
    except TimeoutError:
        raise WaitTimeoutError(f"not within {within_s:g} s: {claim}") from None


async def wait_until(
    condition: Callable[[], Awaitable[bool]], claim: str, *, within_s: float, every_s: float = POLL_S
) -> None:
    """Poll until `condition` returns true.

    Raises:
        WaitTimeoutError: It does not within `within_s`; the message contains `claim`.
    """
    async with deadline(claim, within_s=within_s):
        while not await condition():
            await pause(every_s)
