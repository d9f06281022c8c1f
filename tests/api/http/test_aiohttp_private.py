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

from engram.api.http.aiohttp_private import HttpProtocol, as_last
from engram.node.frontends.server import ListeningSite
from tests.api.wire import read_answer, request
from tests.cluster.waiting import wait_until

IDLE_S = 1000.0

EXTENDED = (web.RequestHandler, web.Server, web.BaseSite, web.StreamResponse)
"""Classes of aiohttp that engram has subclasses of."""


def changed(name: str) -> str:
    return f"aiohttp {aiohttp.__version__} means something else by what `{name}` of aiohttp_private.py reads"


class Line(NamedTuple):
    """A connection between a client and a server of aiohttp's, which answers once `may_answer` is set."""

    protocol: HttpProtocol
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    is_asked: asyncio.Event
    may_answer: asyncio.Event

    async def wait_idle(self) -> None:
        async def is_idle() -> bool:
            return self.protocol.is_waiting

        await wait_until(is_idle, changed("is_waiting"), within_s=5)


@asynccontextmanager
async def connected() -> AsyncIterator[Line]:
    is_asked, may_answer, loop = asyncio.Event(), asyncio.Event(), asyncio.get_running_loop()

    async def answer(_: web.BaseRequest) -> web.Response:
        is_asked.set()
        await may_answer.wait()
        return web.Response()

    def begin(
        message: RawRequestMessage,
        body: aiohttp.StreamReader,
        protocol: web.RequestHandler,
        writer: AbstractStreamWriter,
        task: asyncio.Task[None],
    ) -> web.BaseRequest:
        head = as_last(message) if message.path == "/last" else message
        return web.BaseRequest(head, body, protocol, writer, task, loop)

    protocol = HttpProtocol(web.Server(answer, request_factory=begin), loop=loop, keepalive_timeout=IDLE_S)
    listener = await loop.create_server(lambda: protocol, "127.0.0.1", 0)
    reader, writer = await asyncio.open_connection(*listener.sockets[0].getsockname())
    try:
        yield Line(protocol, reader, writer, is_asked, may_answer)
    finally:
        writer.close()
        listener.close()
        await protocol.shutdown(1)


def private_names(kind: type) -> set[str]:
    """Return those that a class uses of itself, or defines."""
    found = set()
    for node in ast.walk(ast.parse(dedent(inspect.getsource(kind)))):
        match node:
            case ast.Attribute(value=ast.Name(id="self") | ast.Call(func=ast.Name(id="super")), attr=name):
                found.add(name)
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                found.add(name)
            case _:
                pass
    return {name for name in found if name.startswith("_") and not name.endswith("__")}


def subclasses(kind: type) -> Iterator[type]:
    direct: list[type] = type.__subclasses__(kind)
    for each in direct:
        yield each
        yield from subclasses(each)


async def test_aiohttp_has_every_name_that_is_used() -> None:
    async with connected() as line:
        gone = {name for name in private_names(HttpProtocol) if not hasattr(line.protocol, name)}

    assert gone == set(), f"aiohttp {aiohttp.__version__} has no {gone}, which aiohttp_private.py reads"
    assert hasattr(RawRequestMessage, "_replace"), changed("as_last")


async def test_a_connection_waits_but_for_when_a_request_is_answered() -> None:
    async with connected() as line:
        await line.wait_idle()
        line.writer.write(request("GET", "/"))
        await line.is_asked.wait()

        assert not line.protocol.is_waiting, changed("is_waiting")

        line.may_answer.set()
        await read_answer(line.reader)
        await line.wait_idle()


async def test_a_connection_is_idle_from_its_last_answer_on() -> None:
    async with connected() as line:
        line.writer.write(request("GET", "/"))
        await line.is_asked.wait()
        asked_s = asyncio.get_running_loop().time()
        line.may_answer.set()
        await line.wait_idle()

        assert 0 <= line.protocol.idle_until_s - IDLE_S - asked_s < 5, changed("idle_until_s")


async def test_requests_that_came_and_have_not_begun_are_known_by_their_bodies() -> None:
    async with connected() as line:
        line.writer.write(request("GET", "/") + request("POST", "/", b"{}") + request("POST", "/", b"[]")[:-1])
        await line.is_asked.wait()

        queued = line.protocol.queued_bodies

        assert [body.is_eof() for body in queued] == [True, False], changed("queued_bodies")
        assert queued[0].read_nowait() == b"{}", changed("queued_bodies")


async def test_the_answer_to_a_last_request_says_so_and_ends_the_connection() -> None:
    async with connected() as line:
        line.may_answer.set()
        line.writer.write(request("GET", "/") + request("GET", "/last"))

        told = [(await read_answer(line.reader)).headers.get("connection") for _ in range(2)]

        assert told == [None, "close"], changed("as_last")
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


def test_all_such_classes_are_looked_at() -> None:
    assert ListeningSite in subclasses(web.BaseSite)
