"""Monitors the event loop: measures how late it runs timers, and logs exceptions that no task catches."""

import asyncio
import logging
from typing import Any, Final

from engram.observability.metrics import Metrics
from engram.util.clock import Clock

SWITCH_INTERVAL_S = 0.0001
"""How long a computing thread may hold the GIL while a thread that returns from the disk waits for it. Python's default, 5 ms, is as
long as ten flushes: with 0.5 ms, 8 to 64 clients wrote a third more messages a second. A request takes the GIL about ten times: while
another tenant has long texts processed all the time, it waits less with 0.1 ms."""

LAG_PERIOD_S = 0.25
"""How often the loop's lag is measured: often enough to see a stall of a second, too rare to cost anything."""


async def watch_loop_lag(metrics: Metrics, clock: Clock) -> None:
    """Measure until cancelled how late this loop runs a timer: a blocking call delays all requests by as much."""
    while True:
        due_s = clock.monotonic_s() + LAG_PERIOD_S
        await asyncio.sleep(LAG_PERIOD_S)
        metrics.event_loop_lag_seconds.observe(max(0.0, clock.monotonic_s() - due_s))


HANDLER_CLOSED_MESSAGE: Final = "the handler is closed"
"""uvloop's error message for a connection that it has closed; `is_closing` does not show that."""

_log = logging.getLogger(__name__)


def log_loop_error(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Log an error as the loop's default handler does, except for a failed TLS shutdown.

    When the other side closes first, uvloop still sends its TLS close message, and reports a fatal error of the protocol with a
    traceback. No data is lost, and it happens at many ends of a connection to Redis.
    """
    error = context.get("exception")
    if isinstance(error, RuntimeError) and HANDLER_CLOSED_MESSAGE in str(error) and "SSL" in context.get("message", ""):
        _log.debug("a connection closed before its TLS shutdown", extra={"reason": str(error)})
    else:
        loop.default_exception_handler(context)
