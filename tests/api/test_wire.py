"""What comes over the wire that is hardly HTTP: always a clean answer, never a write."""

import asyncio

import pytest

from engram.api.server import HttpServer
from tests.api.node import Node
from tests.api.wire import exchange, read_response, request

MESSAGE = b'{"role":"user","content":"hello"}'


def head(length: int | None, extra: str = "") -> bytes:
    announced = f"Content-Length: {length}\r\n" if length is not None else ""
    return (
        f"POST /sessions/s1/messages HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n{announced}{extra}\r\n"
    ).encode()


UNREADABLE = [
    (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n", 400, "malformed_request"),
    (b"GET /health HTTP/9.9\r\n\r\n", 400, "malformed_request"),
    (b"FETCH /health HTTP/1.1\r\nHost: x\r\n\r\n", 400, "malformed_request"),
    (b"GET /health HTTP/1.1\r\nHost x\r\n\r\n", 400, "malformed_request"),
    (b"GET /health HTTP/1.1\r\nHost: x\r\nA: b\x00c\r\n\r\n", 400, "malformed_request"),
    (b"GET /health HTTP/1.1\r\nHost: x\r\nContent-Length: -1\r\n\r\n", 400, "malformed_request"),
    (b"GET http://[::1 HTTP/1.1\r\nHost: x\r\n\r\n", 400, "malformed_request"),
    (b"GET /%zz HTTP/1.1\r\nHost: x\r\n\r\n", 400, "invalid_encoding"),
    (b"GET /sessions/%ff HTTP/1.1\r\nHost: x\r\n\r\n", 400, "invalid_encoding"),
    (b"GET /sessions/%00 HTTP/1.1\r\nHost: x\r\n\r\n", 400, "invalid_id"),
    (b"GET /sessions/s%0Aroot HTTP/1.1\r\nHost: x\r\n\r\n", 400, "invalid_id"),
    (b"GET /sessions?limit=%zz HTTP/1.1\r\nHost: x\r\n\r\n", 400, "invalid_encoding"),
    (b"GET /" + b"a" * 9000 + b" HTTP/1.1\r\nHost: x\r\n\r\n", 431, "headers_too_large"),
    (b"GET /health HTTP/1.1\r\nHost: x\r\nA: " + b"a" * 17_000 + b"\r\n\r\n", 431, "headers_too_large"),
    (head(5, "Transfer-Encoding: chunked\r\n") + b"0\r\n\r\n", 400, "malformed_request"),
    (head(None, "Transfer-Encoding: chunked\r\n") + b"zz\r\n\r\n", 400, "malformed_request"),
    (b"OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n", 404, "not_found"),
    (head(33, "Expect: a-miracle\r\n") + MESSAGE, 417, "expectation_failed"),
    (head(33, "Content-Encoding: gzip\r\n") + MESSAGE, 415, "unsupported_media_type"),
]


async def test_a_token_may_name_two_hundred_groups(server: HttpServer) -> None:
    response = await exchange(
        server, b"GET /health HTTP/1.1\r\nHost: x\r\nAuthorization: " + b"a" * 16_000 + b"\r\n\r\n"
    )

    assert response.status == 200


@pytest.mark.parametrize(("data", "status", "code"), UNREADABLE)
async def test_a_malformed_request_gets_a_problem_and_stores_nothing(
    server: HttpServer, node: Node, data: bytes, status: int, code: str
) -> None:
    response = await exchange(server, data)

    assert (response.status, response.json()["code"]) == (status, code)
    assert response.headers["content-type"] == "application/problem+json"
    assert response.headers["x-request-id"] == response.json()["request_id"]
    assert "aiohttp" not in repr(response)
    assert node.entries == []


async def test_a_body_that_does_not_arrive_in_time_is_408(hasty: None, server: HttpServer, node: Node) -> None:
    response = await exchange(server, head(1000) + b'{"role":')

    assert (response.status, response.json()["code"]) == (408, "request_timeout")
    assert response.headers["connection"] == "close"
    assert node.entries == []


async def test_a_body_cut_off_by_a_half_close_is_400(server: HttpServer, node: Node) -> None:
    response = await exchange(server, head(1000) + MESSAGE, half_close=True)

    assert (response.status, response.json()["code"]) == (400, "malformed_request")
    assert node.entries == []


async def test_a_chunked_body_cut_off_by_a_half_close_is_400(server: HttpServer, node: Node) -> None:
    cut = head(None, "Transfer-Encoding: chunked\r\n") + b"21\r\n" + MESSAGE + b"\r\n"

    response = await exchange(server, cut, half_close=True)

    assert (response.status, response.json()["code"]) == (400, "malformed_request")
    assert node.entries == []


async def test_a_complete_request_is_answered_after_a_half_close(server: HttpServer, node: Node) -> None:
    response = await exchange(server, head(len(MESSAGE)) + MESSAGE, half_close=True)

    assert response.status == 204
    assert len(node.entries) == 1


async def test_all_pipelined_requests_are_answered_after_a_half_close(server: HttpServer, node: Node) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    whole = head(len(MESSAGE)) + MESSAGE
    writer.write(request("GET", "/health") + whole + whole[:-1])
    writer.write_eof()

    responses = [await read_response(reader) for _ in range(3)]

    assert [response.status for response in responses] == [200, 204, 400]
    assert [response.headers.get("connection") for response in responses] == [None, None, "close"]
    assert await reader.read() == b""
    assert len(node.entries) == 1
    writer.close()


async def test_a_connection_reset_in_the_middle_of_a_body_stores_nothing(server: HttpServer, node: Node) -> None:
    _, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(head(1000) + b'{"role":"user"')
    await writer.drain()
    writer.transport.abort()

    assert (await exchange(server, request("GET", "/health"))).status == 200
    assert node.entries == []


@pytest.mark.parametrize("size", [8 * 1024 * 1024 + 1, 50_000_000])
async def test_a_body_that_announces_too_much_is_413_before_it_is_sent(
    server: HttpServer, node: Node, size: int
) -> None:
    response = await exchange(server, head(size))

    assert (response.status, response.json()["code"]) == (413, "too_large")
    assert response.json()["detail"] == f"the body has {size} bytes; the limit is 8388608 bytes"
    assert node.entries == []


@pytest.mark.slow
async def test_a_chunked_body_that_grows_too_large_is_413(server: HttpServer, node: Node) -> None:
    chunk = b"10000\r\n" + b" " * 0x10000 + b"\r\n"

    response = await exchange(server, head(None, "Transfer-Encoding: chunked\r\n") + chunk * 129)

    assert (response.status, response.json()["code"]) == (413, "too_large")
    assert node.entries == []


async def test_a_chunked_body_is_accepted(server: HttpServer, node: Node) -> None:
    chunked = b"".join(b"1\r\n%c\r\n" % byte for byte in MESSAGE) + b"0\r\n\r\n"

    response = await exchange(server, head(None, "Transfer-Encoding: chunked\r\n") + chunked)

    assert response.status == 204
    assert len(node.entries) == 1


async def test_expect_continue_gets_100_continue(server: HttpServer) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(head(len(MESSAGE), "Expect: 100-continue\r\n"))

    assert await reader.readuntil(b"\r\n\r\n") == b"HTTP/1.1 100 Continue\r\n\r\n"

    writer.write(MESSAGE)
    assert (await read_response(reader)).status == 204
    writer.close()


async def test_a_client_of_http_1_0_gets_no_interim_answer(server: HttpServer) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(head(len(MESSAGE), "Expect: 100-continue\r\n").replace(b"HTTP/1.1", b"HTTP/1.0"))
    assert (await exchange(server, request("GET", "/health"))).status == 200  # it has read that head by now

    writer.write(MESSAGE)
    assert await reader.readline() == b"HTTP/1.0 204 No Content\r\n"
    writer.close()


async def test_a_connection_is_reusable_after_an_invalid_expect_continue_body(server: HttpServer) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(head(2, "Expect: 100-continue\r\n"))
    await reader.readuntil(b"\r\n\r\n")
    writer.write(b"[]" + request("GET", "/health"))

    assert [(await read_response(reader)).status for _ in range(2)] == [400, 200]
    writer.close()


async def test_a_client_that_announces_too_much_is_not_told_to_continue(server: HttpServer) -> None:
    response = await exchange(server, head(30_000_000, "Expect: 100-continue\r\n"))

    assert response.status == 413


async def test_pipelined_requests_are_answered_in_order(server: HttpServer) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(request("GET", "/health") + request("GET", "/nowhere") + request("GET", "/ready"))

    assert [(await read_response(reader)).status for _ in range(3)] == [200, 404, 200]
    writer.close()


async def test_a_full_url_as_the_target_is_its_path(server: HttpServer) -> None:
    assert (await exchange(server, request("GET", "http://engram.example/health"))).status == 200


async def test_a_connection_goes_on_after_a_refusal(server: HttpServer) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(request("POST", "/sessions/s1/messages", b"[]"))
    assert (await read_response(reader)).status == 400

    writer.write(request("GET", "/health"))
    assert (await read_response(reader)).status == 200
    writer.close()
