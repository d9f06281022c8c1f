"""Counts and limits the open event streams, and ends them at shutdown or at a logout."""

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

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


@dataclass(eq=False, slots=True)
class OpenStream:
    """One stream."""

    login_tokens: frozenset[str]
    """The tokens in the cookies of its request."""
    is_logged_out: bool = False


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
        self._open: set[OpenStream] = set()

    @property
    def count(self) -> int:
        """How many are open."""
        return len(self._open)

    @contextmanager
    def track_stream(self, login_tokens: Collection[str] = ()) -> Iterator[OpenStream]:
        """Count one more stream while the context is entered.

        Raises:
            OverloadedError: The limit is reached.
        """
        if self.count >= self._limit:
            raise OverloadedError(f"{self.count} streams of events are open; the limit is {self._limit}")
        stream = OpenStream(frozenset(login_tokens))
        self._open.add(stream)
        try:
            yield stream
        finally:
            self._open.remove(stream)

    def end_login(self, login_tokens: Collection[str]) -> None:
        """End the streams that were opened with one of these tokens: a logout only deletes the cookie, and other tabs stay open."""
        for stream in self._open:
            stream.is_logged_out |= not stream.login_tokens.isdisjoint(login_tokens)

    def end_all(self) -> None:
        """End all streams; new ones end at once."""
        self.is_ending = True
