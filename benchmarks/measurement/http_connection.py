"""An HTTP/1.1 client with little overhead, because it shares the machine with the server that it measures.

One connection, kept alive, one request at a time; requests are bytes made beforehand. It reads the status, the
headers and a body by Content-Length, which is all that engram sends, or in chunks, which etcd sends.
"""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import NamedTuple, Self, cast
from urllib.parse import quote

import msgspec

HEAD_END = b"\r\n\r\n"
CONTENT_LENGTH_HEADER = b"\r\ncontent-length:"
CHUNKED_HEADER = b"\r\ntransfer-encoding: chunked\r\n"
CONNECTION_CLOSE_HEADER = b"\r\nconnection: close\r\n"
NO_HEADERS: Mapping[str, str] = {}


class HttpResponse(NamedTuple):
    """A response: `body` as it came."""

    status: int
    head: bytes
    body: bytes


def build_request(method: str, path: str, body: object = None, headers: Mapping[str, str] = NO_HEADERS) -> bytes:
    """Return the bytes of a request; `body` is sent as JSON."""
    data = b"" if body is None else msgspec.json.encode(body)
    lines = [f"{method} {path} HTTP/1.1", "Host: localhost", f"Content-Length: {len(data)}"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    if body is not None:
        lines.append("Content-Type: application/json")
    return "\r\n".join([*lines, "", ""]).encode() + data


def session_path(session_id: str, rest: str = "") -> str:
    """Return the path of a session, or of something below it."""
    return f"/sessions/{quote(session_id, safe='')}{rest}"


class HttpConnection(asyncio.Protocol):
    """A connection to one server."""

    def __init__(self) -> None:
        self._transport: asyncio.Transport | None = None
        self._pending_response: asyncio.Future[HttpResponse] | None = None
        self._received = bytearray()

    @classmethod
    @asynccontextmanager
    async def connect(cls, port: int) -> AsyncIterator[Self]:
        """Connect to 127.0.0.1, and close the connection at the end.

        Raises:
            OSError: Nobody listens there.
        """
        connection = await cls.open(port)
        try:
            yield connection
        finally:
            connection.close()

    @classmethod
    async def open(cls, port: int) -> Self:
        """Connect to 127.0.0.1.

        Raises:
            OSError: Nobody listens there.
        """
        _, connection = await asyncio.get_running_loop().create_connection(cls, "127.0.0.1", port)
        return connection

    @property
    def is_open(self) -> bool:
        """Whether another request can be sent; not after an answer with `Connection: close`."""
        return self._transport is not None and not self._transport.is_closing()

    async def send(self, request: bytes) -> HttpResponse:
        """Send `request` and return its answer.

        Raises:
            ConnectionError: The server closed the connection; whether it processed the request is unknown.
        """
        if self._transport is None or not self.is_open:
            raise ConnectionResetError("the connection is closed")
        self._pending_response = asyncio.get_running_loop().create_future()
        self._transport.write(request)
        return await self._pending_response

    def close(self) -> None:
        """Close the connection."""
        if self._transport is not None:
            self._transport.close()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)  # uvloop's does not inherit from it

    def data_received(self, data: bytes) -> None:
        self._received += data
        response = _parse_response(self._received)
        if response is not None and self._pending_response is not None and not self._pending_response.done():
            self._received.clear()
            self._pending_response.set_result(response)
            if CONNECTION_CLOSE_HEADER in response.head.lower():
                self.close()

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        reason = f": {exc}" if exc else ""
        if self._pending_response is not None and not self._pending_response.done():
            self._pending_response.set_exception(ConnectionResetError(f"the server hung up{reason}"))


def _parse_response(received: bytearray) -> HttpResponse | None:
    """Return the answer; None until it is complete."""
    end = received.find(HEAD_END)
    if end < 0:
        return None
    head = bytes(received[: end + 2])
    body = _parse_body(received, head.lower(), end + len(HEAD_END))
    return None if body is None else HttpResponse(int(head[9:12]), head, body)


def _parse_body(received: bytearray, head: bytes, start: int) -> bytes | None:
    at = head.find(CONTENT_LENGTH_HEADER)
    if at < 0 and CHUNKED_HEADER in head:
        return _decode_chunks(received, start)
    length = int(head[at + len(CONTENT_LENGTH_HEADER) : head.index(b"\r\n", at + 2)]) if at >= 0 else 0
    return None if len(received) < start + length else bytes(received[start : start + length])


def _decode_chunks(received: bytearray, start: int) -> bytes | None:
    """Decode a body with chunked transfer encoding; None until it is complete."""
    body = bytearray()
    while (end := received.find(b"\r\n", start)) >= 0:
        size = int(received[start:end], 16)
        start = end + 2 + size + 2
        if len(received) < start:
            return None
        if size == 0:
            return bytes(body)
        body += received[end + 2 : end + 2 + size]
    return None
