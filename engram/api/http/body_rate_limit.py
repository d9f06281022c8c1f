"""A rate limit on receiving long bodies: many at once would block the event loop for other requests."""

from typing import Final

COUNTED_CHUNK_BYTES_MIN: Final = 16 * 1024
"""Only chunks of at least this size count: long bodies arrive in such. Shorter requests are not delayed."""

RATE_BYTES_PER_S: Final = 100_000_000
"""Receiving at this rate takes a third of the event loop's time, measured."""

BURST_S: Final = 0.02
"""The allowed burst, as time at that rate: a single batch is not delayed."""


class BodyRateLimiter:
    """Limits what all connections of a process receive together."""

    def __init__(self) -> None:
        self._until_s = 0.0
        """When all bytes so far would have arrived at exactly that rate."""

    def consume(self, size_bytes: int, now_s: float) -> float:
        """Count bytes that came; return for how many seconds their sender has to wait before it sends more."""
        self._until_s = max(self._until_s, now_s - BURST_S) + size_bytes / RATE_BYTES_PER_S
        return max(0.0, self._until_s - now_s)
