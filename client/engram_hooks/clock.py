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
    text = time.strftime("%Y-%m-%dT%H:%M:%S%z")
    return f"{text[:-2]}:{text[-2:]}"
