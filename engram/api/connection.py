"""The connection of one client, with its limits on sizes, rates and times."""

import asyncio
import logging
import math
from http import HTTPStatus

from aiohttp import StreamReader, http_exceptions, web
from aiohttp.abc import AbstractStreamWriter
from aiohttp.http import RawRequestMessage

from engram.api.app import Application
from engram.api.http.aiohttp_private import HttpProtocol, with_connection_close
from engram.api.http.body_rate_limit import COUNTED_CHUNK_BYTES_MIN, BodyRateLimiter
from engram.api.http.connection_limits import (
    HALF_CLOSED_KEY,
    ConnectionLimits,
    StallTimer,
    abort_connection,
    unsent_bytes,
)
from engram.api.http.errors import MalformedRequestError
from engram.api.http.open_streams import ENDLESS_STREAM_KEY
from engram.errors import EngramError, FatalError

_log = logging.getLogger(__name__)

LINGER_S = 2.0
"""How long the rest of a refused body is read, so that its sender receives the response."""

REQUEST_LINE_BYTES_MAX = 8190
"""The request line: enough for two ids in percent-encoding."""

HEADER_BYTES_MAX = 16 * 1024
"""Each header. A token of Microsoft Entra ID names up to 200 groups, which takes 13 000 bytes."""


class ClientConnection(HttpProtocol):
    """The connection of one client; answers unreadable requests with a problem document."""

    __slots__ = (
        "_application",
        "_closes_after_response",
        "_event_loop",
        "_is_buffer_full",
        "_is_half_closed",
        "_is_reading_head",
        "_is_secure",
        "_is_throttled",
        "_last_request",
        "_rate_limiter",
        "_raw_transport",
        "_stall_timer",
        "_written_bytes",
        "active_at_s",
    )  # fmt: skip

    def __init__(
        self,
        application: Application,
        server: web.Server,
        limits: ConnectionLimits,
        rate_limiter: BodyRateLimiter,
        *,
        is_secure: bool,
    ) -> None:
        """`is_secure`: another process terminates TLS for this connection."""
        self._event_loop = asyncio.get_running_loop()  # cached: looking it up for each request is slower
        super().__init__(
            server,
            loop=self._event_loop,
            keepalive_timeout=limits.keep_alive_s,
            lingering_time=LINGER_S,
            access_log=None,  # type: ignore[arg-type]  # the documented way to switch it off
            auto_decompress=False,
            max_line_size=REQUEST_LINE_BYTES_MAX,
            max_field_size=HEADER_BYTES_MAX,
        )
        self._application = application
        self._is_secure = is_secure
        self._rate_limiter = rate_limiter
        self._is_throttled = False
        """Whether receiving is paused by the rate limit of `BodyRateLimiter`."""
        self._is_buffer_full = False
        """Whether receiving is paused until more of a body is read."""
        self._closes_after_response = False
        self._is_half_closed = False
        """Whether the client has closed its side, and waits for responses."""
        self._last_request: web.BaseRequest | None = None
        self.active_at_s = -math.inf
        """When the latest request began, by the event loop's clock. A connection that another process hands over may be idle."""
        self._is_reading_head = False
        self._stall_timer = StallTimer()
        self._written_bytes = 0
        self._raw_transport: asyncio.Transport | None = None
        """The transport. aiohttp drops its own reference as soon as it begins to close, when there may still be unsent bytes."""

    @property
    def is_between_requests(self) -> bool:
        """Whether at least one request was received, and all of them are answered."""
        return self.is_awaiting_request and not self._is_reading_head and self._last_request is not None

    def close_after_next_response(self) -> None:
        """Close the connection after the next response, which has `Connection: close`: the client then opens another one."""
        self._closes_after_response = True

    def abort(self) -> None:
        """Close the connection at once, and drop unsent data."""
        if self._raw_transport is not None:
            abort_connection(self._raw_transport)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Begin to serve a client."""
        super().connection_made(transport)
        self._raw_transport = self.transport

    def data_received(self, data: bytes) -> None:
        """Parse what the client sent."""
        super().data_received(data)
        self._is_reading_head = self.is_awaiting_request
        if len(data) >= COUNTED_CHUNK_BYTES_MIN and (
            wait_s := self._rate_limiter.consume(len(data), self._event_loop.time())
        ):
            self._is_throttled = True
            self._pause_transport()
            self._event_loop.call_later(wait_s, self._end_throttling)

    def _pause_transport(self) -> None:
        if self.transport is not None and self.transport.is_reading():
            self.transport.pause_reading()

    def _end_throttling(self) -> None:
        self._is_throttled = False
        if not self._is_buffer_full:
            super().resume_reading(resume_parser=False)  # unless aiohttp has another reason not to

    def pause_reading(self) -> None:
        """Receive nothing until `resume_reading`: the buffer of a body is full."""
        self._is_buffer_full = True
        super().pause_reading()

    def resume_reading(self, resume_parser: bool = True) -> None:  # noqa: FBT001, FBT002 - as aiohttp has it
        """Receive more of a body, unless the rate limit still pauses that."""
        self._is_buffer_full = False
        super().resume_reading(resume_parser)
        if self._is_throttled:
            self._pause_transport()

    def connection_lost(self, exc: BaseException | None) -> None:  # noqa: ARG002
        """Release a closed connection.

        The reason is dropped: its traceback would keep the whole response in memory until the next garbage collection.
        """
        super().connection_lost(None)
        self._last_request = self._raw_transport = None

    def find_stall_reason(self, limits: ConnectionLimits, now_s: float) -> str | None:
        """Return why the client counts as stalled; None if it does not."""
        unsent = 0 if self._raw_transport is None else unsent_bytes(self._raw_transport)
        written = self._written_bytes + (0 if self._last_request is None else self._last_request.writer.output_size)
        if unsent:
            is_stalled = self._stall_timer.stalled_seconds(("taken", written - unsent), now_s) >= limits.stalled_s
            return "it does not read its response" if is_stalled else None
        is_reading_head = self.is_awaiting_request and (self._is_reading_head or self._last_request is None)
        progress = ("asked", written) if is_reading_head else None  # it grows with every response
        return (
            "its request is incomplete" if self._stall_timer.stalled_seconds(progress, now_s) >= limits.head_s else None
        )

    def make_request(
        self, message: RawRequestMessage, payload: StreamReader, writer: AbstractStreamWriter, task: asyncio.Task[None]
    ) -> web.BaseRequest:
        """Return the request that is served next on this connection."""
        self.active_at_s = self._event_loop.time()
        if self._last_request is not None:
            self._written_bytes += self._last_request.writer.output_size
        if self._closes_after_response or (self._is_half_closed and not self.queued_bodies):
            message = with_connection_close(message)
        request = web.BaseRequest(message, payload, self, writer, task, self._event_loop)
        self._last_request = request.clone(scheme="https") if self._is_secure else request
        if self._is_half_closed:
            self._last_request[HALF_CLOSED_KEY] = True
        return self._last_request

    def eof_received(self) -> bool:  # type: ignore[override]  # asyncio takes a bool, aiohttp says None
        """Keep the connection for the responses when the client has only closed its own side.

        A body that will never be complete is an error of its request, not a connection lost.
        """
        if self.is_awaiting_request or self.ssl_context is not None:  # a TLS connection cannot be half-closed
            return False
        last_request, queued = self._last_request, self.queued_bodies
        if last_request is None and not queued:
            return False
        if last_request is not None and ENDLESS_STREAM_KEY in last_request:
            return False  # the client of an endless stream closes its side only when it disconnects
        self._is_half_closed = True
        if not queued:
            self.close()  # after the response
        if last_request is not None:
            last_request[HALF_CLOSED_KEY] = True
            _end_body(last_request.content, has_reader=last_request.writer.output_size == 0)
        for body in queued:
            _end_body(body, has_reader=True)
        return True

    def handle_error(
        self,
        request: web.BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,  # noqa: ARG002 - ours says more
    ) -> web.StreamResponse:
        """Answer a request that aiohttp could not parse, or whose handler has raised outside the application."""
        error: EngramError
        if status == HTTPStatus.BAD_REQUEST:
            _log.debug("unreadable request", extra={"reason": type(exc).__name__})
            error = _describe_parse_error(exc)
        elif isinstance(exc, EngramError):
            error = exc
        else:
            _log.error("request failed", exc_info=exc)
            error = FatalError(type(exc).__name__)
        if request.writer.output_size > 0:
            raise ConnectionError("the answer had begun")
        return self._application.reject_unparsed_request(error)


def _end_body(body: StreamReader, *, has_reader: bool) -> None:
    """End a body after its client has closed its side. If it is incomplete and has a reader, the reader gets an error."""
    if not body.is_eof():
        if has_reader:
            body.set_exception(web.RequestPayloadError("closed before its end"))
        body.feed_eof()


def _describe_parse_error(exc: BaseException | None) -> MalformedRequestError:
    match exc:
        case http_exceptions.LineTooLong():
            return MalformedRequestError(
                f"the request line has more than {REQUEST_LINE_BYTES_MAX} bytes, or a header more than {HEADER_BYTES_MAX}",
                code="headers_too_large",
            )
        case http_exceptions.InvalidHeader():
            return MalformedRequestError("a header is not well-formed", code="malformed_request")
        case http_exceptions.InvalidURLError():
            return MalformedRequestError("the request target is not a URL", code="malformed_request")
        case http_exceptions.BadHttpMethod():
            return MalformedRequestError("the method is unknown, or this is not HTTP", code="malformed_request")
        case _:
            return MalformedRequestError("this is not an HTTP/1.1 request", code="malformed_request")
