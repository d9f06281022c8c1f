"""The only place that reads the system's clocks; everything else takes a `Clock`."""

import time
from datetime import UTC, datetime
from typing import Final, Protocol

EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)

DAY_MS: Final = 86_400_000

CLOCK_TICK_S: Final = max(0.002, 3 * time.get_clock_info("time").resolution)
"""After a sleep of this length `now_ms` has advanced."""


class Clock(Protocol):
    """Wall time for records, monotonic time for durations and deadlines."""

    def now_ms(self) -> int:
        """Return milliseconds since the Unix epoch; may go backwards when the clock is set."""

    def monotonic_s(self) -> float:
        """Return seconds from an arbitrary start; never goes backwards."""


class SystemClock:
    """The machine's clocks."""

    def now_ms(self) -> int:
        return time.time_ns() // 1_000_000

    monotonic_s = staticmethod(time.monotonic)
