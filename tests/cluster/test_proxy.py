"""The proxy network blocks the traffic that was cut, and nothing else."""

import asyncio
import os
import random
from collections.abc import AsyncIterator
from dataclasses import dataclass, field

import pytest

from tests.cluster.proxy import ProxyNetwork
from tests.cluster.sockets import find_dialler
from tests.server_process import find_free_port

pytestmark = pytest.mark.linux("the proxy finds a connection's process in /proc")

WAIT_S = 60.0
SILENCE_S = 0.1
"""Long enough for any bytes in flight to arrive on one machine."""

DIALLER, LISTENER = 1, 2


@dataclass
class Listening:
    """Node 2: an echo server that records what it receives."""

    heard: list[bytes] = field(default_factory=list)

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while data := await reader.read(1 << 16):
            self.heard.append(data)
            writer.write(data)
        writer.close()


@dataclass
class Pair:
    """Two nodes and the network between them: this process dials as node 1."""

    network: ProxyNetwork
    ingress_port: int
    listening: Listening

    async def dial(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        return await asyncio.open_connection("127.0.0.1", self.ingress_port)


@pytest.fixture
async def pair() -> AsyncIterator[Pair]:
    port, ingress_port = find_free_port(), find_free_port()

    def dialler(near: int, to: int) -> int | None:
        return find_dialler([(DIALLER, os.getpid())], from_port=near, to_port=to)

    listening = Listening()
    server = await asyncio.start_server(listening.serve, "127.0.0.1", port)
    async with ProxyNetwork(dialler) as network:
        await network.open(LISTENER, ingress_port=ingress_port, port=port)
        yield Pair(network, ingress_port, listening)
    server.close()


async def read(reader: asyncio.StreamReader, size_bytes: int) -> bytes:
    async with asyncio.timeout(WAIT_S):
        return await reader.readexactly(size_bytes)


async def hears_nothing(reader: asyncio.StreamReader) -> bool:
    try:
        async with asyncio.timeout(SILENCE_S):
            await reader.read(1)
    except TimeoutError:
        return True
    return False


async def test_bytes_pass_in_both_directions(pair: Pair) -> None:
    reader, writer = await pair.dial()
    payload = random.Random(1).randbytes(5_000_000)

    async with asyncio.TaskGroup() as group:
        back = group.create_task(read(reader, len(payload)))
        writer.write(payload)
        await writer.drain()

    assert back.result() == payload
    writer.close()


@pytest.mark.slow
async def test_cut_buffers_bytes_until_healed(pair: Pair) -> None:
    reader, writer = await pair.dial()
    writer.write(b"before")
    await read(reader, 6)

    pair.network.cut(DIALLER, LISTENER)
    writer.write(b"during")

    assert await hears_nothing(reader)
    assert pair.listening.heard == [b"before"]
    pair.network.heal(reset=False)
    assert await read(reader, 6) == b"during"
    writer.close()


@pytest.mark.slow
async def test_a_cut_one_way_lets_the_other_way_through(pair: Pair) -> None:
    reader, writer = await pair.dial()
    writer.write(b"before")
    await read(reader, 6)

    pair.network.cut(LISTENER, DIALLER)
    writer.write(b"during")

    assert await hears_nothing(reader)
    assert b"".join(pair.listening.heard) == b"beforeduring"
    pair.network.heal(reset=False)
    assert await read(reader, 6) == b"during"
    writer.close()


async def test_healing_can_break_the_connections_that_were_cut(pair: Pair) -> None:
    reader, writer = await pair.dial()
    writer.write(b"before")
    await read(reader, 6)
    pair.network.cut(DIALLER, LISTENER)

    pair.network.heal(reset=True)

    async with asyncio.timeout(WAIT_S):
        with pytest.raises(ConnectionResetError):
            await reader.readexactly(1)
    writer.close()


@pytest.mark.slow
async def test_a_connection_made_during_a_cut_is_answered_after_it(pair: Pair) -> None:
    pair.network.cut(LISTENER, DIALLER)
    reader, writer = await pair.dial()
    writer.write(b"hello")

    assert await hears_nothing(reader)
    assert pair.listening.heard == []
    pair.network.heal(reset=False)
    assert await read(reader, 5) == b"hello"
    writer.close()


@pytest.mark.slow
async def test_close_propagates_except_through_a_cut(pair: Pair) -> None:
    reader, writer = await pair.dial()
    other_reader, other_writer = await pair.dial()
    for each in (writer, other_writer):
        each.write(b"hello")
    await read(reader, 5)
    await read(other_reader, 5)

    writer.close()
    assert await reader.read() == b""
    pair.network.cut(DIALLER, LISTENER)
    other_writer.write_eof()

    assert await hears_nothing(other_reader)
    pair.network.heal(reset=False)
    async with asyncio.timeout(WAIT_S):
        assert await other_reader.read() == b""
    other_writer.close()


async def test_connection_from_unknown_process_is_aborted() -> None:
    port, ingress_port = find_free_port(), find_free_port()
    async with ProxyNetwork(lambda near, to: find_dialler([], from_port=near, to_port=to)) as network:
        await network.open(LISTENER, ingress_port=ingress_port, port=port)
        reader, writer = await asyncio.open_connection("127.0.0.1", ingress_port)

        async with asyncio.timeout(WAIT_S):
            with pytest.raises(ConnectionResetError):
                await reader.readexactly(1)
        writer.close()


async def test_a_node_that_does_not_listen_refuses(pair: Pair) -> None:
    port, ingress_port = find_free_port(), find_free_port()
    await pair.network.open(3, ingress_port=ingress_port, port=port)

    reader, writer = await asyncio.open_connection("127.0.0.1", ingress_port)

    async with asyncio.timeout(WAIT_S):
        with pytest.raises(ConnectionResetError):
            await reader.readexactly(1)
    writer.close()
