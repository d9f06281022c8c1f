"""Clients that do not go on lose their connection; those that only take long keep it."""

import asyncio
import resource  # noqa: TID251 - this never runs on Windows
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec
import pytest

from engram.api.app import build_application
from engram.api.http.connection_limits import ConnectionLimits, StallTimer, default_connection_limits
from engram.api.server import HttpServer
from tests.api.disconnects import HANG_UPS, HangUp, connected_to_nobody, hang_up, run_uncollected, write_large_session
from tests.api.node import Node, running_node
from tests.api.wire import exchange, read_response, request
from tests.cluster.waiting import wait_until

QUICK = ConnectionLimits(stalled_s=0.1, head_s=0.1, check_interval_s=0.02)
STORY = msgspec.json.encode({"role": "user", "content": "All work and no play. " * 1500})
"""More than a small buffer of the system holds, and less than a large one of asyncio."""


@asynccontextmanager
async def serving(node: Node, limits: ConnectionLimits) -> AsyncIterator[HttpServer]:
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1, limits=limits)
    await server.start()
    try:
        yield server
    finally:
        await server.stop()


async def read_until_closed(reader: asyncio.StreamReader) -> bytes:
    """Return what comes until the connection is closed, or cut."""
    data = bytearray()
    async with asyncio.timeout(30):
        try:
            while part := await reader.read(65_536):
                data += part
        except ConnectionError:
            pass
    return bytes(data)


@pytest.fixture
async def filled_node(node: Node) -> Node:
    """Return a node with 4 MB in one session."""
    async with serving(node, ConnectionLimits()) as server:
        await write_large_session(server)
    return node


def test_a_standstill_lasts_until_something_changes() -> None:
    standstill = StallTimer()

    assert [standstill.stalled_seconds(mark, now_s) for now_s, mark in enumerate("aabbb")] == [0, 1, 0, 1, 2]
    assert [standstill.stalled_seconds(None, now_s) for now_s in (5, 9)] == [0, 0]
    assert standstill.stalled_seconds("b", 10) == 0


@pytest.mark.slow
@pytest.mark.parametrize("target", ["/sessions/s1/messages", "/export"])
async def test_a_client_that_reads_nothing_is_disconnected(filled_node: Node, target: str) -> None:
    async with serving(filled_node, QUICK) as server:
        reader, writer = await connected_to_nobody(server)
        writer.write(request("GET", target))
        assert (await exchange(server, request("GET", "/health"))).status == 200  # by now it has the connection

        async def is_cut() -> bool:
            return server.connection_count == 0

        await wait_until(is_cut, "the connection is cut", within_s=30)

        received = await read_until_closed(reader)

    assert len(received) < 3_000_000
    writer.close()


@pytest.mark.slow
@pytest.mark.parametrize("how", HANG_UPS, ids=[each.name for each in HANG_UPS])
def test_an_aborted_request_is_released_at_once(tmp_path: Path, how: HangUp) -> None:
    async def claim() -> None:
        async with running_node(tmp_path) as node, serving(node, ConnectionLimits()) as server:
            await write_large_session(server)
            await hang_up(server, how)

    run_uncollected(claim())


@pytest.mark.slow
async def test_a_client_that_keeps_reading_gets_the_whole_response(filled_node: Node) -> None:
    async with serving(filled_node, QUICK._replace(stalled_s=5)) as server:
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port, limit=1000)
        writer.write(request("GET", "/sessions/s1/messages"))

        response = await read_response(reader)

    assert len(response.json()["messages"]) == 16
    writer.close()


@pytest.mark.slow
@pytest.mark.parametrize("sent", [b"", b"GET /health HTTP/1.1\r\nHost: x\r\nA: "])
async def test_a_request_that_does_not_end_ends_the_connection(node: Node, sent: bytes) -> None:
    async with serving(node, QUICK) as server:
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(sent)

        assert await read_until_closed(reader) == b""

        writer.close()


@pytest.mark.slow
async def test_an_idle_connection_outlasts_a_request_that_does_not_end(node: Node) -> None:
    async with serving(node, QUICK._replace(head_s=1)) as server:
        idle_reader, idle = await used(server)
        reader, writer = await used(server)
        writer.write(b"GET /health")
        assert await read_until_closed(reader) == b""

        idle.write(request("GET", "/health"))

        assert (await read_response(idle_reader)).status == 200
        for each in (idle, writer):
            each.close()


async def test_the_longest_idle_connection_is_evicted_at_the_limit(node: Node) -> None:
    async with serving(node, ConnectionLimits(connections=2, idle_s=0)) as server:
        (oldest, first), (newer, second), (newest, third) = [await used(server) for _ in range(3)]

        assert await read_until_closed(oldest) == b""

        for reader, writer in ((newer, second), (newest, third)):
            writer.write(request("GET", "/health"))
            assert (await read_response(reader)).status == 200
        for each in (first, second, third):
            each.close()


@pytest.mark.slow
async def test_an_evicted_connection_is_cut_off_if_its_client_reads_nothing(node: Node) -> None:
    """What closes it waits for that client to take its answer."""
    async with serving(node, ConnectionLimits(stalled_s=0.5, check_interval_s=0.02, connections=1, idle_s=0)) as server:

        async def can_evict() -> bool:
            return (await exchange(server, request("GET", "/health"))).status == 200

        async def are_none() -> bool:
            return server.connection_count == 0

        await exchange(server, request("POST", "/sessions/s1/messages", STORY))
        await wait_until(are_none, "the client has gone", within_s=30)
        client, ours = socket.socketpair()
        for end, option in ((client, socket.SO_RCVBUF), (ours, socket.SO_SNDBUF)):
            end.setsockopt(socket.SOL_SOCKET, option, 4096)
            end.settimeout(0)
        await server.serve_socket(ours)
        client.send(request("GET", "/sessions/s1/messages"))

        await wait_until(can_evict, "its answer is made", within_s=30)
        await wait_until(are_none, "the connection is cut", within_s=30)
        client.close()


async def test_a_new_connection_is_refused_if_all_are_busy(node: Node) -> None:
    async with serving(node, ConnectionLimits(connections=1, idle_s=0)) as server:
        node.may_erase.clear()
        reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(request("DELETE", "/sessions/s1"))
        await node.waited_on.wait()

        refused = await exchange(server, request("POST", "/sessions"))
        node.may_erase.set()

        assert (refused.status, refused.json()["code"], refused.headers["connection"]) == (503, "overloaded", "close")
        assert refused.headers["retry-after"] == "1"
        assert (await read_response(reader)).status == 204
        writer.close()


def test_the_connection_limit_leaves_file_descriptors_for_the_stores() -> None:
    files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)

    assert 0 < default_connection_limits().connections <= 1000
    assert default_connection_limits().connections < files


async def used(server: HttpServer) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Return a connection that has had an answer."""
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(request("GET", "/health"))
    assert (await read_response(reader)).status == 200
    return reader, writer
