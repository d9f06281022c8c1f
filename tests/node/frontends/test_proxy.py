"""Requests that one process passes on to the HTTP server of another, here in one process."""

import asyncio
import errno
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from aiohttp import web

from engram.api.app import Application
from engram.api.http.connection_limits import ConnectionLimits
from engram.api.routes import ROUTES
from engram.api.server import HttpConnectionRunner, HttpServer
from engram.node.frontends.fd_passing import receive_connections
from engram.node.frontends.proxy import ReverseProxy
from engram.processes.event_loop import new_event_loop
from tests.api.disconnects import HANG_UPS, HangUp, hang_up, run_uncollected, write_large_session
from tests.api.node import Node, running_node
from tests.api.wire import request

pytestmark = pytest.mark.linux("frontends run only there")


class PassingAll(Application):
    """Passes on every request."""

    def __init__(self, node: Node, passage: ReverseProxy) -> None:
        super().__init__(node.services(), ROUTES)
        self._passage = passage

    async def __call__(self, request: web.BaseRequest) -> web.StreamResponse:
        return await self._passage(request)


def pair() -> tuple[socket.socket, socket.socket]:
    """Return the two ends over which connections are handed."""
    ends = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
    for end in ends:
        end.settimeout(0)
    return ends


def server_of(node: Node, passage: ReverseProxy) -> HttpServer:
    return HttpServer(PassingAll(node, passage), host="127.0.0.1", port=0, stop_s=1, limits=ConnectionLimits())


@asynccontextmanager
async def passing(node: Node) -> AsyncIterator[HttpServer]:
    """Serve a node behind another server, which passes on all requests."""
    ours, theirs = pair()
    core = HttpConnectionRunner(Application(node.services(), ROUTES), stop_s=1, limits=ConnectionLimits())
    server = server_of(node, ReverseProxy(ours))

    async def take() -> None:
        async for connection, is_secure in receive_connections(theirs):
            await core.serve_socket(connection, is_secure=is_secure)

    with ours, theirs:
        async with asyncio.TaskGroup() as tasks:
            await core.open()
            await server.start()
            taking = tasks.create_task(take())
            try:
                yield server
            finally:
                await server.stop()
                await core.stop()
                taking.cancel()


@pytest.mark.slow
@pytest.mark.parametrize("how", HANG_UPS, ids=[each.name for each in HANG_UPS])
def test_aborted_request_is_released_at_once(tmp_path: Path, how: HangUp) -> None:
    async def claim() -> None:
        async with running_node(tmp_path) as node, passing(node) as server:
            await write_large_session(server)
            await hang_up(server, how)

    run_uncollected(claim())


async def test_client_is_disconnected_if_no_response_comes(tmp_path: Path) -> None:
    ours, theirs = pair()
    with ours, theirs:
        async with running_node(tmp_path) as node:
            server = server_of(node, ReverseProxy(ours))
            await server.start()
            reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
            writer.write(request("GET", "/health"))
            handed = await anext(receive_connections(theirs))
            handed.connection.close()

            async with asyncio.timeout(10):
                assert await reader.read() == b""

            writer.close()
            await server.stop()


@pytest.mark.parametrize(
    ("error", "status"), [(OSError(errno.EMFILE, "Too many open files"), b"503"), (KeyError("a bug"), b"500")]
)
async def test_a_failure_of_the_node_is_not_the_clients_mistake(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error: Exception, status: bytes
) -> None:
    def fail() -> None:
        raise error

    ours, theirs = pair()
    with ours, theirs:
        async with running_node(tmp_path) as node:
            server = server_of(node, ReverseProxy(ours))
            await server.start()
            reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
            monkeypatch.setattr(socket, "socketpair", fail)
            writer.write(request("GET", "/health"))

            async with asyncio.timeout(10):
                assert (await reader.readline()).split()[1] == status

            writer.close()
            await server.stop()


def test_a_connection_that_the_main_process_has_closed_is_lost_and_no_failure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    open_connection = asyncio.open_unix_connection

    async def open_and_lose(**options):
        reader, writer = await open_connection(**options)
        writer.transport.abort()
        await writer.wait_closed()
        return reader, writer

    async def write() -> bytes:
        ours, theirs = pair()
        with ours, theirs:
            async with running_node(tmp_path) as node:
                server = server_of(node, ReverseProxy(ours))
                await server.start()
                reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
                writer.write(request("POST", "/users/ann/messages", b"{}"))
                answer = await asyncio.wait_for(reader.read(100), 10)
                writer.close()
                await server.stop()
                return answer

    monkeypatch.setattr(asyncio, "open_unix_connection", open_and_lose)
    with asyncio.Runner(loop_factory=new_event_loop) as runner:
        assert runner.run(write()) == b""
