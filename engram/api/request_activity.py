"""Counts the requests of a process, so that a node can tell whether it is idle, and where its caches are needed."""

from typing import Final

COUNTERS: Final = 3
_BEGUN: Final = 0
_IN_FLIGHT: Final = 1
_SEARCHES: Final = 2


class RequestActivity:
    """A context manager around each request. An event stream is in flight until it ends."""

    def __init__(self, counters: memoryview | None = None) -> None:
        """`counters` are `COUNTERS` integers in shared memory, if another process reads them."""
        self._counters = [0] * COUNTERS if counters is None else counters

    def __enter__(self) -> None:
        self._counters[_BEGUN] += 1
        self._counters[_IN_FLIGHT] += 1

    def __exit__(self, *_: object) -> None:
        self._counters[_IN_FLIGHT] -= 1

    @property
    def begun(self) -> int:
        """Requests so far."""
        return self._counters[_BEGUN]

    @property
    def in_flight(self) -> int:
        """Requests that are not answered yet."""
        return self._counters[_IN_FLIGHT]

    @property
    def search_count(self) -> int:
        """Reads so far that used the recall cache: contexts, prompts and searches."""
        return self._counters[_SEARCHES]

    def count_search(self) -> None:
        """Count one more of those."""
        self._counters[_SEARCHES] += 1

    def abandon_requests(self) -> None:
        """Count no request as in flight: their process has ended."""
        self._counters[_IN_FLIGHT] = 0
