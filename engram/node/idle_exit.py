"""Waits until a node has been idle for long enough to exit."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from engram.api.request_activity import RequestActivity
from engram.util.clock import Clock

CHECKS_PER_PERIOD: Final = 10
CHECK_INTERVAL_S_MAX: Final = 5.0


async def wait_until_idle(
    idle_s: float, processes: Sequence[RequestActivity], has_work: Callable[[], Awaitable[bool]], clock: Clock
) -> None:
    """Return once none of the `processes` has had a request for `idle_s`, and `has_work` returns False."""
    last_begun, was_in_flight, active_at_s = 0, False, clock.monotonic_s()
    while True:
        await asyncio.sleep(min(idle_s / CHECKS_PER_PERIOD, CHECK_INTERVAL_S_MAX))
        # Asked before the counters are read, as a request may arrive meanwhile.
        may_exit = clock.monotonic_s() - active_at_s >= idle_s and not await has_work()
        begun = sum(each.begun for each in processes)
        if begun != last_begun or was_in_flight:
            active_at_s = clock.monotonic_s()
        elif may_exit:
            return
        last_begun, was_in_flight = begun, any(each.in_flight for each in processes)
