"""Counts and limits the open event streams, and ends them at shutdown."""

from collections.abc import Iterator
from contextlib import contextmanager

from aiohttp import web

from engram.errors import OverloadedError

ENDLESS_STREAM_KEY = web.RequestKey("endless", bool)
"""Marks a request that ends when its client closes its side of the connection: a stream, or long work."""

STREAMS_MAX = 64
"""Each holds a batch of the log, some 8 MiB at most, and reads every entry for itself."""

POLL_INTERVAL_S = 0.5
"""How often an idle stream checks whether its client is gone or the node stops."""

HEARTBEAT_S = 15.0
"""Some proxies close a connection that is silent for longer."""


class OpenStreams:
    """Counts the streams of a node."""

    def __init__(
        self, *, limit: int = STREAMS_MAX, poll_interval_s: float = POLL_INTERVAL_S, heartbeat_s: float = HEARTBEAT_S
    ) -> None:
        self.poll_interval_s = poll_interval_s
        self.polls_per_heartbeat = max(1, round(heartbeat_s / poll_interval_s))
        self.is_ending = False
        """Set: every stream ends as soon as it has sent what it holds."""
        self._limit = limit
        self._open_count = 0

    @property
    def count(self) -> int:
        """How many are open."""
        return self._open_count

    @contextmanager
    def track_stream(self) -> Iterator[None]:
        """Count one more stream while the context is entered.

        Raises:
            OverloadedError: The limit is reached.
        """
        if self._open_count >= self._limit:
            raise OverloadedError(f"{self._open_count} streams of events are open; the limit is {self._limit}")
        self._open_count += 1
        try:
            yield
        finally:
            self._open_count -= 1

    def end_all(self) -> None:
        """End all streams; new ones end at once."""
        self.is_ending = True
