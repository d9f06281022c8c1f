"""Wraps the private names of aiohttp that engram needs. No other module uses any.

A version of aiohttp may change them: then `tests/api/http/test_aiohttp_private.py` says which.
"""

from collections.abc import Sequence

from aiohttp import StreamReader, web
from aiohttp.http import RawRequestMessage


class HttpProtocol(web.RequestHandler):
    """aiohttp's protocol for the connection of a client, with public names for its private state."""

    __slots__ = ()

    @property
    def is_awaiting_request(self) -> bool:
        """Whether it waits for the next head: every request that came is answered."""
        return self._waiter is not None and not self._waiter.done()

    @property
    def idle_until_s(self) -> float:
        """When it will have been idle for too long, by the clock of the loop; of no meaning while a request is answered."""
        return self._next_keepalive_close_time

    @property
    def queued_bodies(self) -> Sequence[StreamReader]:
        """The bodies of pipelined requests that are not being served yet."""
        return [body for _, body in self._messages]


def with_connection_close(message: RawRequestMessage) -> RawRequestMessage:
    """Return the head of a request as if it had `Connection: close`, so that the response has it, too."""
    return message._replace(should_close=True)
