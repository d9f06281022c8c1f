"""What engram uses of aiohttp's private names is still there, and still means the same.

Where a test here fails, aiohttp has changed: put right what `engram/api/http/aiohttp_private.py` reads. All else is public.
"""

import ast
import asyncio
import inspect
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from itertools import chain
from textwrap import dedent
from typing import NamedTuple

import aiohttp
import pytest
from aiohttp import web
from aiohttp.abc import AbstractStreamWriter
from aiohttp.http import RawRequestMessage

from engram.api.http.aiohttp_private import HttpProtocol, with_connection_close
from engram.api.http.sites import ListeningSite
from tests.api.wire import read_response, request
from tests.cluster.waiting import wait_until
from tests.deadlines import DEADLINE_S

IDLE_S = 1000.0

EXTENDED = (web.RequestHandler, web.Server, web.BaseSite, web.StreamResponse)
"""Classes of aiohttp that engram has subclasses of."""


def describe_change(name: str) -> str:
    return f"aiohttp {aiohttp.__version__} means something else by what `{name}` of aiohttp_private.py reads"


class Connection(NamedTuple):
    """A connection between a client and a server of aiohttp's, which answers once `may_respond` is set."""

    protocol: HttpProtocol
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    request_received: asyncio.Event
    may_respond: asyncio.Event

    async def wait_idle(self) -> None:
        async def is_idle() -> bool:
            return self.protocol.is_awaiting_request

        await wait_until(is_idle, describe_change("is_awaiting_request"), within_s=DEADLINE_S)


@asynccontextmanager
async def connected() -> AsyncIterator[Connection]:
    request_received, may_respond, loop = asyncio.Event(), asyncio.Event(), asyncio.get_running_loop()

    async def handle(_: web.BaseRequest) -> web.Response:
        request_received.set()
        await may_respond.wait()
        return web.Response()

    def begin(
        message: RawRequestMessage,
        body: aiohttp.StreamReader,
        protocol: web.RequestHandler,
        writer: AbstractStreamWriter,
        task: asyncio.Task[None],
    ) -> web.BaseRequest:
        head = with_connection_close(message) if message.path == "/last" else message
        return web.BaseRequest(head, body, protocol, writer, task, loop)

    protocol = HttpProtocol(web.Server(handle, request_factory=begin), loop=loop, keepalive_timeout=IDLE_S)
    listener = await loop.create_server(lambda: protocol, "127.0.0.1", 0)
    reader, writer = await asyncio.open_connection(*listener.sockets[0].getsockname())
    try:
        yield Connection(protocol, reader, writer, request_received, may_respond)
    finally:
        writer.close()
        listener.close()
        await protocol.shutdown(1)


def private_names(kind: type) -> set[str]:
    """Return those that a class uses of itself, or defines."""
    names = set()
    for node in ast.walk(ast.parse(dedent(inspect.getsource(kind)))):
        match node:
            case ast.Attribute(value=ast.Name(id="self") | ast.Call(func=ast.Name(id="super")), attr=name):
                names.add(name)
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                names.add(name)
            case _:
                pass
    return {name for name in names if name.startswith("_") and not name.endswith("__")}


def subclasses(kind: type) -> Iterator[type]:
    direct: list[type] = type.__subclasses__(kind)
    for each in direct:
        yield each
        yield from subclasses(each)


async def test_aiohttp_has_every_name_that_is_used() -> None:
    async with connected() as line:
        missing = {name for name in private_names(HttpProtocol) if not hasattr(line.protocol, name)}

    assert missing == set(), f"aiohttp {aiohttp.__version__} has no {missing}, which aiohttp_private.py reads"
    assert hasattr(RawRequestMessage, "_replace"), describe_change("with_connection_close")


async def test_a_connection_is_waiting_except_while_it_handles_a_request() -> None:
    async with connected() as line:
        await line.wait_idle()
        line.writer.write(request("GET", "/"))
        await line.request_received.wait()

        assert not line.protocol.is_awaiting_request, describe_change("is_awaiting_request")

        line.may_respond.set()
        await read_response(line.reader)
        await line.wait_idle()


async def test_a_connection_is_idle_since_its_last_response() -> None:
    async with connected() as line:
        line.writer.write(request("GET", "/"))
        await line.request_received.wait()
        requested_s = asyncio.get_running_loop().time()
        line.may_respond.set()
        await line.wait_idle()

        assert 0 <= line.protocol.idle_until_s - IDLE_S - requested_s < 5, describe_change("idle_until_s")


@pytest.mark.slow
async def test_queued_requests_are_detected_by_their_bodies() -> None:
    async with connected() as line:
        line.writer.write(request("GET", "/") + request("POST", "/", b"{}") + request("POST", "/", b"[]")[:-1])
        await line.request_received.wait()

        queued = line.protocol.queued_bodies

        assert [body.is_eof() for body in queued] == [True, False], describe_change("queued_bodies")
        assert queued[0].read_nowait() == b"{}", describe_change("queued_bodies")


async def test_the_last_response_announces_and_closes_the_connection() -> None:
    async with connected() as line:
        line.may_respond.set()
        line.writer.write(request("GET", "/") + request("GET", "/last"))

        connection_headers = [(await read_response(line.reader)).headers.get("connection") for _ in range(2)]

        assert connection_headers == [None, "close"], describe_change("with_connection_close")
        assert await line.reader.read() == b""


@pytest.mark.parametrize(
    "kind",
    [each for each in chain.from_iterable(map(subclasses, EXTENDED)) if each.__module__.startswith("engram.")],
    ids=lambda kind: kind.__name__,
)
def test_no_other_class_has_a_private_name_that_aiohttp_has(kind: type) -> None:
    """Neither on purpose nor by accident, as where a later version adds one: each would write over the other's."""
    theirs = {name for each in kind.__mro__ if each.__module__.startswith("aiohttp") for name in private_names(each)}

    assert theirs
    assert kind is HttpProtocol or private_names(kind) & theirs == set()


def test_all_aiohttp_subclasses_are_checked() -> None:
    assert ListeningSite in subclasses(web.BaseSite)
