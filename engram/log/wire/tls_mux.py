"""One port for connections with and without TLS, while a cluster migrates to TLS: their first byte tells them apart."""

import asyncio
from contextlib import suppress
from typing import Final

from engram.errors import AddressError
from engram.util.addresses import ANY_HOST, WILDCARD_HOSTS, parse_address
from engram.util.listeners import create_listeners

TLS_HANDSHAKE_BYTE: Final = b"\x16"
"""What every TLS connection begins with; one without begins with the `PRI` of HTTP/2."""

FIRST_BYTE_TIMEOUT_S: Final = 10.0
CHUNK_BYTES: Final = 64 * 1024

LOOPBACK_HOST: Final = "127.0.0.1"


class TlsMultiplexer:
    """A proxy that forwards each connection to one of two local ports."""

    def __init__(self, *, plain_port: int, tls_port: int) -> None:
        self._plain_port = plain_port
        self._tls_port = tls_port
        self._servers: list[asyncio.Server] = []
        self._is_stopped = False
        self._connections: set[asyncio.Task[None]] = set()

    async def start(self, address: str) -> int:
        """Listen at `address`, and return the port.

        Raises:
            AddressError: That is not possible.
        """
        bind = parse_address(address)
        host = ANY_HOST if bind.host in WILDCARD_HOSTS else bind.host  # as gRPC does
        try:
            listeners = await asyncio.to_thread(create_listeners, host, bind.port)
        except OSError as error:
            raise AddressError(f"cannot listen at {address}: {error.strerror}") from error
        port = int(listeners[0].getsockname()[1])
        self._servers = [await asyncio.start_server(self._handle_connection, sock=each) for each in listeners]
        return port

    async def stop(self) -> None:
        """Listen no more, and end all connections."""
        servers, self._servers = self._servers, []
        for server in servers:
            for listening in server.sockets:
                asyncio.get_running_loop().remove_reader(listening.fileno())
        await asyncio.sleep(0)  # a connection that was just accepted would be lost with its server, and stay open
        for server in servers:
            server.close()
        self._is_stopped = True
        for connection in self._connections:
            connection.cancel()
        if self._connections:
            await asyncio.wait(self._connections)

    async def _handle_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None, "a server makes one for each connection"
        self._connections.add(task)
        try:
            with suppress(OSError, asyncio.CancelledError):  # one end is gone, or this node stops
                if not self._is_stopped:
                    await self._proxy_connection(reader, writer)
        finally:
            self._connections.discard(task)
            writer.close()

    async def _proxy_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async with asyncio.timeout(FIRST_BYTE_TIMEOUT_S):  # TimeoutError is an OSError
            first_byte = await reader.read(1)
        if not first_byte:
            return
        port = self._tls_port if first_byte == TLS_HANDSHAKE_BYTE else self._plain_port
        inner_reader, inner_writer = await asyncio.open_connection(LOOPBACK_HOST, port)
        try:
            inner_writer.write(first_byte)
            async with asyncio.TaskGroup() as group:
                tasks = [
                    group.create_task(_copy_stream(reader, inner_writer)),
                    group.create_task(_copy_stream(inner_reader, writer)),
                ]
                await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
                for task in tasks:
                    task.cancel()
        finally:
            inner_writer.close()


async def _copy_stream(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Carry what one end sends to the other, until one of them is gone."""
    with suppress(OSError):
        while chunk := await reader.read(CHUNK_BYTES):
            writer.write(chunk)
            await writer.drain()
