"""A deadline for Redis that a busy node does not miss through its own work."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

TICK_S: Final = 0.002

BUSY_TICK_SHARE: Final = 1 / 8
"""What a tick counts if it comes late: the event loop had other work then, and may not have looked at the response."""


@asynccontextmanager
async def idle_timeout(seconds: float) -> AsyncIterator[None]:
    """Like `asyncio.timeout`, but time in which the event loop is busy hardly counts."""
    loop = asyncio.get_running_loop()
    timer: asyncio.TimerHandle

    def tick(remaining_s: float, began_s: float) -> None:
        nonlocal timer
        now_s = loop.time()
        remaining_s -= TICK_S * (BUSY_TICK_SHARE if now_s - began_s > 2 * TICK_S else 1)
        if remaining_s > 0:
            timer = loop.call_later(TICK_S, tick, remaining_s, now_s)
        else:
            timeout.reschedule(now_s)

    async with asyncio.timeout(None) as timeout:
        timer = loop.call_later(TICK_S, tick, seconds, loop.time())
        try:
            yield
        finally:
            timer.cancel()
