"""Raw HTTP, for requests that no client library would send."""

import asyncio
from typing import Any, NamedTuple
from urllib.parse import quote

import msgspec

from engram.api.server import HttpServer
from tests.deadlines import DEADLINE_S


def encode_segment(text: str) -> str:
    """Return `text` as one path segment."""
    return quote(text, safe="-._~!$&'()*+,;=:@")


class RawResponse(NamedTuple):
    """An HTTP response as read from the socket."""

    status: int
    headers: dict[str, str]
    body: bytes

    def json(self) -> Any:
        return msgspec.json.decode(self.body)


async def exchange(server: HttpServer, data: bytes, *, half_close: bool = False) -> RawResponse:
    """Send `data` and return the first response."""
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    try:
        writer.write(data)
        if half_close:
            writer.write_eof()
        async with asyncio.timeout(DEADLINE_S):
            return await read_response(reader)
    finally:
        writer.close()


async def read_response(reader: asyncio.StreamReader) -> RawResponse:
    """Return the next response, skipping interim (1xx) responses."""
    head = await reader.readuntil(b"\r\n\r\n")
    status_line, *lines = head.decode("latin-1").split("\r\n")[:-2]
    status = int(status_line.split()[1])
    if status < 200:
        return await read_response(reader)
    headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
    return RawResponse(status, headers, await reader.readexactly(int(headers.get("content-length", 0))))


def request(method: str, target: str, body: bytes = b"", *, headers: str = "", host: str = "engram") -> bytes:
    """Return the bytes of a request with a JSON body."""
    about = f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n" if body else ""
    return f"{method} {target} HTTP/1.1\r\nHost: {host}\r\n{about}{headers}\r\n".encode() + body
