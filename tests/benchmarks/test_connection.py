"""The client that the benchmarks and drills share reads an answer as a whole, however it is sent and cut."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse, build_request

LENGTH = b"HTTP/1.1 200 OK\r\nContent-Length: 11\r\n\r\nhello world"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nhello \r\n5\r\nworld\r\n0\r\n\r\n"
EMPTY = b"HTTP/1.1 204 No Content\r\n\r\n"


@asynccontextmanager
async def serving(*parts: bytes) -> AsyncIterator[int]:
    """Answer every request with the same bytes, in these parts; the port is given."""
    opened: list[asyncio.StreamWriter] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        opened.append(writer)
        while await reader.read(4096):
            for part in parts:
                writer.write(part)
                await writer.drain()
                await asyncio.sleep(0)

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        yield server.sockets[0].getsockname()[1]
        for writer in opened:
            writer.close()
            await writer.wait_closed()


async def send_twice(port: int) -> list[HttpResponse]:
    async with HttpConnection.connect(port) as connection:
        return [await connection.send(build_request("GET", "/")) for _ in range(2)]


@pytest.mark.parametrize("sent", [LENGTH, CHUNKED], ids=["by length", "in chunks"])
async def test_a_body_is_read_whole(sent: bytes) -> None:
    async with serving(sent) as port:
        responses = await send_twice(port)

    assert [(response.status, response.body) for response in responses] == [(200, b"hello world")] * 2


@pytest.mark.parametrize("cut", range(1, len(CHUNKED)))
async def test_chunks_may_be_cut_anywhere(cut: int) -> None:
    async with serving(CHUNKED[:cut], CHUNKED[cut:]) as port:
        responses = await send_twice(port)

    assert [response.body for response in responses] == [b"hello world"] * 2


async def test_connection_close_header_closes_the_connection() -> None:
    last = b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n"
    async with serving(last) as port, HttpConnection.connect(port) as connection:
        was_open = connection.is_open
        await connection.send(build_request("GET", "/"))

        assert (was_open, connection.is_open) == (True, False)


async def test_response_without_a_body_is_read() -> None:
    async with serving(EMPTY) as port:
        responses = await send_twice(port)

    assert [(response.status, response.body) for response in responses] == [(204, b"")] * 2
