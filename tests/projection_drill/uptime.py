"""Tracks when the node was deliberately down. At any other time, a missing response or an error is a failure."""

from collections.abc import Iterator
from contextlib import contextmanager
from time import perf_counter


class DowntimeTracker:
    """Records the intervals in which the drill had taken the node down."""

    def __init__(self) -> None:
        self._intervals: list[tuple[float, float]] = []
        self._down_since: float | None = None

    @contextmanager
    def down(self) -> Iterator[None]:
        """Count the block as downtime; the node must be up and ready again when it exits."""
        assert self._down_since is None, "it is down already"
        self._down_since = perf_counter()
        try:
            yield
        finally:
            self._intervals.append((self._down_since, perf_counter()))
            self._down_since = None

    def was_down_between(self, from_s: float, to_s: float) -> bool:
        """Return whether the node was down at any time between `from_s` and `to_s`."""
        if self._down_since is not None and self._down_since <= to_s:
            return True
        return any(since <= to_s and from_s <= until for since, until in self._intervals)
