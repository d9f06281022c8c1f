"""Reverse proxy from a frontend to the main process's own HTTP server; requests and answers are streamed.

The request line and headers are passed on as the client sent them. Each request has a connection of its own, which ends when the
client's does, so the main process notices slow and disconnected clients as if they were its own.
"""

import asyncio
import socket
from asyncio import StreamReader, StreamWriter
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Final, NamedTuple

from aiohttp import hdrs, web
from multidict import CIMultiDict

from engram.api.auth.login import CLIENT_ADDRESS_HEADER
from engram.api.http.bodies import BODY_KEY, send_100_continue
from engram.api.http.connection_limits import HALF_CLOSED_KEY
from engram.api.http.open_streams import ENDLESS_STREAM_KEY, POLL_INTERVAL_S
from engram.api.http.request_age import AGE_HEADER
from engram.errors import OverloadedError, unwrap_exception_group
from engram.node.frontends.fd_passing import send_fd

HEAD_BYTES_MAX: Final = 1024 * 1024
"""Limit for the head of an answer; the main process never writes nearly as much."""

PIECE_BYTES: Final = 256 * 1024

CONTINUE: Final = 100
BODYLESS_STATUSES: Final = frozenset({204, 304})

_CLIENT: Final = CLIENT_ADDRESS_HEADER.lower().encode()
_DROPPED_HEADERS: Final = frozenset({b"connection", b"keep-alive", b"upgrade"})
"""Headers about the client's own connection."""


class _ResponseHead(NamedTuple):
    status: int
    reason: str
    headers: CIMultiDict[str]


class ReverseProxy:
    """The proxy to the main process: `stop` is the socket over which the main process takes connections."""

    def __init__(self, fd_socket: socket.socket) -> None:
        self._fd_socket = fd_socket

    async def __call__(
        self, request: web.BaseRequest, *, close_connection: bool = False, age_ms: int | None = None
    ) -> web.StreamResponse:
        """Answer `request` with what the main process answers; `close_connection` ends the connection after it.

        `age_ms` is how long ago the work of a request began that this process has tried itself.

        Raises:
            OverloadedError: The main process takes no more connections now.
            ConnectionError: The client is gone, or the answer broke off.
        """
        reader, writer = await self._connect(is_secure=request.secure)
        if request.path.endswith("/mentions/search"):  # like a stream, it ends when its client has gone
            request[ENDLESS_STREAM_KEY] = True
        watcher = _DisconnectWatcher(request, writer)
        try:
            async with asyncio.TaskGroup() as tasks:
                head = _format_request_head(request, age_ms)
                response = await _forward_request(
                    request, head, reader, writer, tasks, close_connection=close_connection
                )
        except BaseExceptionGroup as errors:
            raise unwrap_exception_group(errors) from None
        finally:
            watcher.stop()
            writer.transport.abort()
        if response is None:
            raise ConnectionError("the client is gone, or the answer broke off")
        return response

    async def _connect(self, *, is_secure: bool) -> tuple[StreamReader, StreamWriter]:
        try:
            ours = self._send_connection(is_secure=is_secure)
        except OSError as error:  # it takes no more, or this process has no file descriptor left
            raise OverloadedError("too many requests wait for the node's main process") from error
        return await asyncio.open_unix_connection(sock=ours, limit=HEAD_BYTES_MAX)  # type: ignore[attr-defined, no-any-return, unused-ignore]  # not on Windows

    def _send_connection(self, *, is_secure: bool) -> socket.socket:
        """Hand one end of a new connection to the main process, and return the other."""
        ours, theirs = socket.socketpair()
        with theirs:
            try:
                send_fd(self._fd_socket, theirs.fileno(), is_secure=is_secure)
            except OSError:
                ours.close()
                raise
        return ours


class _DisconnectWatcher:
    """Ends the connection to the main process when the client is gone, as soon as a stream in the main process would notice."""

    def __init__(self, request: web.BaseRequest, writer: StreamWriter) -> None:
        self._request = request
        self._writer = writer
        self._loop = asyncio.get_running_loop()
        self._timer = self._loop.call_later(POLL_INTERVAL_S, self._check_client)

    def stop(self) -> None:
        """Stop looking."""
        self._timer.cancel()

    def _check_client(self) -> None:
        transport = self._request.transport
        if transport is None or transport.is_closing():
            self._writer.transport.abort()
            return
        if HALF_CLOSED_KEY in self._request and self.is_request_sent and not self._writer.is_closing():
            self._writer.write_eof()
        self._timer = self._loop.call_later(POLL_INTERVAL_S, self._check_client)

    @property
    def is_request_sent(self) -> bool:
        """Whether the main process surely has the whole body. The end of a chunked one is written later."""
        return self._request.content.at_eof() and hdrs.TRANSFER_ENCODING not in self._request.headers


async def _forward_request(
    request: web.BaseRequest,
    request_head: bytes,
    reader: StreamReader,
    writer: StreamWriter,
    tasks: asyncio.TaskGroup,
    *,
    close_connection: bool,
) -> web.StreamResponse | None:
    """Return the answer when all of it is passed on; None: the client is gone, or the answer broke off.

    It raises no error for that: an exception that leaves a task group stays in memory until the next garbage collection.
    """
    uploading = None
    try:
        _write(writer, request_head)
        if hdrs.EXPECT not in request.headers or BODY_KEY in request:
            uploading = tasks.create_task(_forward_request_body(request, writer))
        head = await _read_response_head(reader)
        while head.status == CONTINUE:
            await send_100_continue(request)
            uploading = tasks.create_task(_forward_request_body(request, writer))
            head = await _read_response_head(reader)
        return await _stream_response(request, head, reader, close_connection=close_connection)
    except ConnectionError, asyncio.IncompleteReadError, asyncio.LimitOverrunError:
        return None
    finally:
        if uploading is not None:
            uploading.cancel()  # the main process has answered without the rest


def _write(writer: StreamWriter, data: bytes) -> None:
    """Raise ConnectionError if the main process has closed the connection, as it does beyond its limit."""
    try:
        writer.write(data)
    except RuntimeError as error:  # uvloop's, for a closed transport
        raise ConnectionError(str(error)) from None


def _format_request_head(request: web.BaseRequest, age_ms: int | None) -> bytes:
    """Return the head as the client sent it, without headers about its own connection, and with the client's address."""
    added = {_CLIENT: (request.remote or "").encode()}
    if age_ms is not None:
        added[AGE_HEADER.lower().encode()] = b"%d" % age_ms
    dropped = {*_DROPPED_HEADERS, *added}
    if BODY_KEY in request:  # the client has sent its body already
        dropped.add(b"expect")
    headers = [(name, value) for name, value in request.raw_headers if name.lower() not in dropped]
    headers += added.items()
    target = request.raw_path.encode("utf-8", "surrogateescape")
    request_line = b"%s %s HTTP/1.1" % (request.method.encode(), target)
    return b"\r\n".join([request_line, *(b"%s: %s" % header for header in headers), b"", b""])


async def _forward_request_body(request: web.BaseRequest, writer: StreamWriter) -> None:
    content, is_chunked = request.content, hdrs.TRANSFER_ENCODING in request.headers
    try:
        read_part = request.get(BODY_KEY, b"")
        while part := read_part or await content.readany():
            read_part = b""
            _write(writer, b"%x\r\n%s\r\n" % (len(part), part) if is_chunked else part)
            await writer.drain()
        if is_chunked:
            _write(writer, b"0\r\n\r\n")
    except web.RequestPayloadError:  # the body ends too early: the main process answers with the error
        with suppress(RuntimeError):
            writer.write_eof()
    except ConnectionError:
        pass  # the main process has answered, and reads no more


async def _read_response_head(reader: StreamReader) -> _ResponseHead:
    lines = (await reader.readuntil(b"\r\n\r\n")).decode("utf-8", "surrogateescape").split("\r\n")
    _, status, *reason = lines[0].split(" ", 2)
    fields = (line.partition(":") for line in lines[1:] if line)
    return _ResponseHead(int(status), "".join(reason), CIMultiDict((name, value.strip()) for name, _, value in fields))


async def _stream_response(
    request: web.BaseRequest, head: _ResponseHead, reader: StreamReader, *, close_connection: bool
) -> web.StreamResponse:
    headers = head.headers
    is_chunked = headers.pop(hdrs.TRANSFER_ENCODING, None) is not None
    close_connection = headers.pop(hdrs.CONNECTION, "").lower() == "close" or close_connection
    response = web.StreamResponse(status=head.status, reason=head.reason, headers=headers)
    if close_connection:
        response.force_close()
    if headers.get(hdrs.CONTENT_TYPE, "").startswith("text/event-stream"):
        request[ENDLESS_STREAM_KEY] = True
    await response.prepare(request)
    if request.method != hdrs.METH_HEAD and head.status not in BODYLESS_STATUSES:
        parts = (
            _read_chunked_body(reader)
            if is_chunked
            else _read_sized_body(reader, int(headers.get(hdrs.CONTENT_LENGTH, "0")))
        )
        async for part in parts:
            await response.write(part)
    await response.write_eof()
    return response


async def _read_sized_body(reader: StreamReader, length: int) -> AsyncIterator[bytes]:
    while length:
        part = await reader.read(min(length, PIECE_BYTES))
        if not part:
            raise ConnectionError("the answer broke off")
        length -= len(part)
        yield part


async def _read_chunked_body(reader: StreamReader) -> AsyncIterator[bytes]:
    while length := int(await reader.readuntil(b"\r\n"), 16):
        async for part in _read_sized_body(reader, length):
            yield part
        await reader.readexactly(2)
