"""The port that takes connections with TLS and without."""

import asyncio
import socket
from contextlib import suppress

import pytest

from engram.log.wire.tls_mux import TlsMultiplexer
from tests.deadlines import DEADLINE_S
from tests.server_process import find_free_port


@pytest.mark.parametrize("turns", range(6))
async def test_stopping_the_multiplexer_closes_just_accepted_connections(turns: int) -> None:
    """`turns` of the loop lie between the connection and the end."""
    sorter = TlsMultiplexer(plain_port=find_free_port(), tls_port=find_free_port())
    port = await sorter.start("127.0.0.1:0")
    with socket.create_connection(("127.0.0.1", port)) as client:
        for _ in range(turns):
            await asyncio.sleep(0)
        await sorter.stop()

        client.settimeout(0)
        async with asyncio.timeout(DEADLINE_S):
            with suppress(ConnectionResetError):
                assert await asyncio.get_running_loop().sock_recv(client, 1) == b""
