"""Clients that disconnect mid-request, and checks that their requests are freed without the cyclic garbage collector."""

import asyncio
import gc
import socket
from collections.abc import Coroutine
from typing import Any, NamedTuple

import msgspec
import uvloop
from aiohttp import web

from engram.api.server import HttpServer
from tests.api.wire import exchange, request
from tests.cluster.waiting import wait_until

LONG = "All work and no play. " * 11_000


class HangUp(NamedTuple):
    """What a client sends, and whether it waits for the first byte of the response before it disconnects."""

    name: str
    sent: bytes
    expects_response: bool = True


HANG_UPS = (
    HangUp("page", request("GET", "/sessions/s1/messages")),
    HangUp("export", request("GET", "/export")),
    HangUp("stream", request("GET", "/events", headers="Accept: text/event-stream\r\n")),
    HangUp(
        "half a body",
        request("POST", "/sessions/s1/messages", msgspec.json.encode({"role": "user", "content": LONG}))[:-1],
        expects_response=False,
    ),
)


async def connected_to_nobody(server: HttpServer) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Return a connection with minimal receive buffers, so that not even the operating system drains it."""
    receiver = socket.socket()
    receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    receiver.settimeout(0)
    await asyncio.get_running_loop().sock_connect(receiver, ("127.0.0.1", server.port))
    return await asyncio.open_connection(sock=receiver, limit=1)


async def write_large_session(server: HttpServer) -> None:
    """Write 4 MB into one session."""
    for _ in range(2):
        messages = [{"role": "user", "content": LONG} for _ in range(8)]
        body = msgspec.json.encode({"messages": messages})
        assert (await exchange(server, request("POST", "/sessions/s1/messages", body))).status == 200


def requests() -> set[int]:
    """Return the `id()` of every request object in memory."""
    return {id(each) for each in gc.get_objects() if isinstance(each, web.BaseRequest)}


async def hang_up(server: HttpServer, how: HangUp) -> None:
    """Send a request, disconnect, and wait until the request object is freed."""
    earlier = requests()  # other tests of this process may keep some
    reader, writer = await connected_to_nobody(server)
    writer.write(how.sent)
    if how.expects_response:
        await reader.read(1)
    else:
        await exchange(server, request("GET", "/health"))  # by now the server has it
    writer.transport.abort()

    async def is_let_go_of() -> bool:
        return requests() <= earlier

    await wait_until(is_let_go_of, "the request is let go of", within_s=20)


def run_uncollected(claim: Coroutine[Any, Any, None]) -> None:
    """Run `claim` with garbage collection disabled, since in a node the next collection can be many requests away.

    Use uvloop, as a node does: asyncio's own loop reports less about why a connection was lost.
    """
    gc.collect()
    gc.disable()
    try:
        uvloop.run(claim)
    finally:
        gc.enable()
