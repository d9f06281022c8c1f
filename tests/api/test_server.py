import asyncio
import socket

import pytest
from aiohttp import ClientConnectionError, ClientSession

from engram.api.app import build_application
from engram.api.server import HttpServer
from tests.api.node import Node
from tests.api.wire import read_response, request
from tests.deadlines import DEADLINE_S
from tests.ipv6 import NO_IPV6, has_ipv6_loopback


def served(node: Node, host: str, *, stop_s: float = 1) -> HttpServer:
    return HttpServer(build_application(node.services()), host=host, port=0, stop_s=stop_s)


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "::1", "[::1]"])
async def test_it_listens_on_names_and_on_addresses_of_both_families(node: Node, host: str) -> None:
    if ":" in host and not socket.has_ipv6:
        pytest.skip(
            "NOT CHECKED: this Python was built without IPv6; try another: make clean test PYTHON=/path/to/python"
        )
    server = served(node, host)
    await server.start()
    try:
        async with ClientSession() as client:
            assert (await client.get(f"{server.url}/health")).status == 200
    finally:
        await server.stop()


@pytest.mark.skipif(not has_ipv6_loopback(), reason=NO_IPV6)
async def test_the_wildcard_of_ipv6_serves_both_families_on_one_port(node: Node) -> None:
    server = served(node, "[::]")
    await server.start()
    urls = [f"http://127.0.0.1:{server.port}", f"http://[::1]:{server.port}"]
    try:
        async with ClientSession() as client:  # without a key, so each must count as this machine
            statuses = [(await client.get(f"{url}/sessions")).status for url in urls]
    finally:
        await server.stop()

    assert statuses == [200, 200]
    assert server.local_url == urls[0]


async def test_a_taken_port_is_an_error_of_the_start(node: Node) -> None:
    first = served(node, "127.0.0.1")
    await first.start()
    second = HttpServer(build_application(node.services()), host="127.0.0.1", port=first.port)

    with pytest.raises(OSError, match=r"(?i)address already in use"):
        await second.start()

    await second.stop()
    await first.stop()


async def test_stopping_finishes_what_is_in_flight_and_accepts_nothing_more(node: Node) -> None:
    server = served(node, "127.0.0.1", stop_s=5)
    await server.start()
    node.may_erase.clear()
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(request("DELETE", "/sessions/s1"))
    await node.waited_on.wait()

    async with asyncio.TaskGroup() as group:
        stopping = group.create_task(server.stop())
        await asyncio.sleep(0)
        async with ClientSession() as client:
            with pytest.raises(ClientConnectionError):
                await client.get(f"{server.url}/health")
        assert not stopping.done()
        node.may_erase.set()

    assert (await read_response(reader)).status == 204
    assert await reader.read() == b""
    writer.close()


async def test_stopping_does_not_wait_for_idle_connections(node: Node) -> None:
    server = served(node, "127.0.0.1", stop_s=60)
    await server.start()
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(request("GET", "/health"))
    assert (await read_response(reader)).status == 200

    async with asyncio.timeout(DEADLINE_S):
        await server.stop()

    assert await reader.read() == b""
    writer.close()


async def test_only_connections_with_a_new_request_count_as_active(node: Node) -> None:
    server = served(node, "127.0.0.1")
    await server.start()
    loop = asyncio.get_running_loop()
    opened_s = loop.time()
    clients = [await asyncio.open_connection("127.0.0.1", server.port) for _ in range(3)]

    async def send(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(request("GET", "/health"))
        assert (await read_response(reader)).status == 200

    for client in clients[1:]:
        await send(*client)
    since_s = loop.time()
    await send(*clients[1])

    assert (server.count_active_connections(opened_s), server.count_active_connections(since_s)) == (2, 1)
    await server.stop()
    for _, writer in clients:
        writer.close()


async def test_a_draining_server_responds_once_more_with_connection_close(node: Node) -> None:
    server = served(node, "127.0.0.1")
    await server.start()
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(request("GET", "/health"))
    before = await read_response(reader)

    async with asyncio.TaskGroup() as group:
        leaving = group.create_task(server.drain(60))
        await asyncio.sleep(0)
        writer.write(request("GET", "/health"))
        last = await read_response(reader)
        rest = await reader.read()
        leaving.cancel()

    assert "connection" not in before.headers
    assert (last.status, last.headers["connection"], rest) == (200, "close", b"")
    writer.close()
    await server.stop()


async def test_a_server_without_connections_does_not_drain(node: Node) -> None:
    server = served(node, "127.0.0.1")
    await server.start()

    async with asyncio.timeout(DEADLINE_S):
        await server.drain(60)

    await server.stop()


async def test_a_server_that_never_started_stops(node: Node) -> None:
    await served(node, "127.0.0.1").stop()
