"""The system's clocks: the one place of the client that reads them."""

import time
from datetime import datetime


def monotonic_s() -> float:
    """Return the monotonic clock, in seconds."""
    return time.monotonic()


def unix_ms() -> int:
    """Return milliseconds since 1970."""
    return time.time_ns() // 1_000_000


def to_local_time(at: datetime) -> datetime:
    """Return the same time in the time zone of this machine, which is also assumed for a time without a zone."""
    try:
        return at.astimezone()
    except OSError:  # Windows knows its offset only from 1970 to 3000
        zone = datetime.now().astimezone().tzinfo
        return at.astimezone(zone) if at.tzinfo else at.replace(tzinfo=zone)
