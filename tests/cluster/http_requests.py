"""Single HTTP requests with a timeout to any node, as an operator sends them, not as a client does."""

import asyncio
from collections.abc import Mapping
from typing import Any

import msgspec

from benchmarks.measurement.http_connection import NO_HEADERS, HttpConnection, HttpResponse, build_request

REQUEST_TIMEOUT_S = 2.0


class UnexpectedResponseError(AssertionError):
    """A node returned a response that it must not."""


async def send_request(
    port: int,
    method: str,
    path: str,
    body: object = None,
    *,
    timeout_s: float = REQUEST_TIMEOUT_S,
    headers: Mapping[str, str] = NO_HEADERS,
) -> HttpResponse | None:
    """Send one request over a new connection; return None if no response arrives."""
    try:
        async with asyncio.timeout(timeout_s), HttpConnection.connect(port) as connection:
            return await connection.send(build_request(method, path, body, headers))
    except OSError, TimeoutError:
        return None


async def get_json(
    port: int, path: str, *, timeout_s: float = REQUEST_TIMEOUT_S, headers: Mapping[str, str] = NO_HEADERS
) -> dict[str, Any] | None:
    """Return the JSON body of a GET request, or None unless the status is 200."""
    response = await send_request(port, "GET", path, timeout_s=timeout_s, headers=headers)
    if response is None or response.status != 200:
        return None
    content: dict[str, Any] = msgspec.json.decode(response.body)
    return content


def get_header(response: HttpResponse, name: bytes) -> bytes | None:
    """Return a response header; `name` must be lower case."""
    start = response.head.lower().find(b"\r\n" + name + b":")
    if start < 0:
        return None
    start += len(name) + 3
    return response.head[start : response.head.index(b"\r\n", start)].strip()


def format_response(response: HttpResponse | None) -> str:
    """Format a response for an error message."""
    return "no answer" if response is None else f"{response.status}: {response.body[:500].decode(errors='replace')}"
