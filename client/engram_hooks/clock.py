"""The only module of the hooks that reads the system's clocks."""

import time


def monotonic_s() -> float:
    """Return seconds since some moment, for deadlines."""
    return time.monotonic()  # noqa: TID251


def unix_ns() -> int:
    """Return nanoseconds since 1970."""
    return time.time_ns()  # noqa: TID251


def local_timestamp() -> str:
    """Return the time in RFC 3339, with this machine's offset: it decides what "yesterday" means."""
    now = time.localtime()  # `%z` is the zone's name in some C libraries of Windows
    hours, minutes = divmod(abs(now.tm_gmtoff) // 60, 60)
    return f"{time.strftime('%Y-%m-%dT%H:%M:%S', now)}{'-' if now.tm_gmtoff < 0 else '+'}{hours:02}:{minutes:02}"
