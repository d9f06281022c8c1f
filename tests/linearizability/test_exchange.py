"""How a client classifies an operation from its response, or from the lack of one."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import pytest

from tests.linearizability.exchange import LOCAL, OperationClient
from tests.linearizability.history import (
    AddedReply,
    AddMessages,
    DeleteMessage,
    DoneReply,
    FactListReply,
    FactPinnedReply,
    MessageListReply,
    MessageReply,
    Operation,
    Outcome,
    PinFact,
    ReadFacts,
    ReadMessage,
    ReadMessages,
    RefusedReply,
    Reply,
    Request,
    UnpinFact,
)

TIMEOUT_S = 0.2
ADD = AddMessages((("m 1", "hello"),))

Node = Callable[[bytes], bytes | None]
"""A fake node: returns its response to a request, b"" to abort the connection, or None to stay silent."""


class _FakeNodeProtocol(asyncio.Protocol):
    """The node's end of one connection."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._heard = b""
        self.transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self._heard += data
        head, end, body = self._heard.partition(b"\r\n\r\n")
        if not end or len(body) < int(head.lower().partition(b"content-length: ")[2].partition(b"\r\n")[0]):
            return
        response, self._heard = self._node(self._heard), b""
        assert self.transport is not None
        if response == b"":
            self.transport.abort()
        elif response is not None:
            self.transport.write(response)
            if b"Connection: close" in response:
                self.transport.close()


@asynccontextmanager
async def serving(node: Node) -> AsyncIterator[int]:
    """Serve one fake node and yield its port."""
    protocols: list[_FakeNodeProtocol] = []

    def listen() -> _FakeNodeProtocol:
        protocols.append(_FakeNodeProtocol(node))
        return protocols[-1]

    server = await asyncio.get_running_loop().create_server(listen, "127.0.0.1", 0)
    try:
        yield server.sockets[0].getsockname()[1]
    finally:
        server.close()
        for ear in protocols:
            if ear.transport is not None:
                ear.transport.abort()
        await server.wait_closed()


def build_response(status: int, body: str = "", **headers: str) -> bytes:
    lines = [f"HTTP/1.1 {status} .", f"Content-Length: {len(body)}", "Engram-Index: 12"]
    lines += [f"{name.replace('_', '-')}: {value}" for name, value in headers.items()]
    return "\r\n".join([*lines, "", body]).encode()


def responding_with(status: int, body: str = "", **headers: str) -> Node:
    return lambda _: build_response(status, body, **headers)


async def perform(request: Request, *ports: int) -> Operation:
    exchange = OperationClient(dict(enumerate(ports, start=1)), TIMEOUT_S)
    try:
        return await exchange.perform(0, 0, "a session", request, 1)
    finally:
        exchange.close()


ANSWERS: dict[str, tuple[Request, Node, Reply]] = {
    "created": (
        ADD,
        responding_with(200, '{"messages":[{"id":"m 1","index":12,"status":"created"}]}'),
        AddedReply((("created", 12),)),
    ),
    "conflict": (ADD, responding_with(409, '{"code":"message_conflict"}'), RefusedReply("message_conflict")),
    "deleted": (DeleteMessage("m 1"), responding_with(204), DoneReply()),
    "pinned": (PinFact("f", "x"), responding_with(204, Engram_Fact_Id="other%20one"), FactPinnedReply("other one")),
    "unpinned": (UnpinFact("f"), responding_with(204), DoneReply()),
    "listed": (
        ReadMessages(),
        responding_with(200, '{"messages":[{"id":"a","content":"x","index":3}],"next_cursor":null}'),
        MessageListReply((("a", "x", 3),)),
    ),
    "no such session": (ReadMessages(), responding_with(404, "{}"), MessageListReply(())),
    "read": (ReadMessage("a"), responding_with(200, '{"content":"x"}'), MessageReply("x")),
    "not there": (ReadMessage("a"), responding_with(404, "{}"), MessageReply(None)),
    "facts": (ReadFacts(), responding_with(200, '{"facts":[{"id":"f","fact":"x"}]}'), FactListReply((("f", "x"),))),
}


@pytest.mark.parametrize("name", ANSWERS)
async def test_response_is_parsed_into_reply(name: str) -> None:
    request, node, reply = ANSWERS[name]

    async with serving(node) as port:
        operation = await perform(request, port)

    assert (operation.outcome, operation.reply) == (Outcome.ANSWERED, reply)
    assert operation.log_index == 12
    assert operation.called_ns < operation.returned_ns


NO_ANSWERS: dict[str, tuple[Node, Outcome]] = {
    "silence": (lambda _: None, Outcome.UNKNOWN),
    "a connection that breaks": (lambda _: b"", Outcome.UNKNOWN),
    "504": (responding_with(504, "{}"), Outcome.UNKNOWN),
    "500": (responding_with(500, "{}"), Outcome.UNKNOWN),
    "503": (responding_with(503, "{}"), Outcome.FAILED),
    "a redirect to nobody": (responding_with(307, Location="http://127.0.0.1:1/"), Outcome.FAILED),
}


@pytest.mark.parametrize("name", NO_ANSWERS)
async def test_outcome_is_unknown_unless_a_node_refuses(name: str) -> None:
    node, outcome = NO_ANSWERS[name]

    async with serving(node) as port:
        operation = await perform(ADD, port)

    assert operation.outcome is outcome
    assert operation.reply is None


async def test_unsent_request_counts_as_failed(free_port: int) -> None:
    operation = await perform(ADD, free_port)

    assert operation.outcome is Outcome.FAILED


async def test_a_redirect_is_followed_within_the_operation() -> None:
    async with (
        serving(responding_with(204)) as leader,
        serving(responding_with(307, Location=f"http://127.0.0.1:{leader}/x")) as other,
    ):
        operation = await perform(DeleteMessage("m"), other, leader)

    assert operation.nodes == (1, 2)
    assert operation.outcome is Outcome.ANSWERED


@pytest.mark.slow
async def test_redirect_to_silent_node_leaves_outcome_unknown() -> None:
    async with (
        serving(lambda _: None) as leader,
        serving(responding_with(307, Location=f"http://127.0.0.1:{leader}/")) as other,
    ):
        operation = await perform(ADD, other, leader)

    assert operation.outcome is Outcome.UNKNOWN


async def test_nodes_that_redirect_in_a_circle_have_written_nothing() -> None:
    location: dict[str, str] = {}
    async with serving(lambda _: build_response(307, **location)) as port:
        location["Location"] = f"http://127.0.0.1:{port}/"
        operation = await perform(ADD, port)

    assert operation.outcome is Outcome.FAILED
    assert len(operation.nodes) == 4


async def test_connection_lost_while_idle_is_reopened() -> None:
    async with serving(responding_with(204, Connection="close")) as port:
        exchange = OperationClient({1: port}, TIMEOUT_S)
        first = await exchange.perform(0, 0, "s", DeleteMessage("m"), 1)
        for _ in range(10):  # the end of the connection arrives
            await asyncio.sleep(0)
        second = await exchange.perform(1, 0, "s", DeleteMessage("m"), 1)
        exchange.close()

    assert (first.outcome, second.outcome) == (Outcome.ANSWERED, Outcome.ANSWERED)


async def test_reads_request_the_configured_consistency() -> None:
    heard: list[bytes] = []

    def node(request: bytes) -> bytes:
        heard.append(request.partition(b" HTTP")[0])
        return build_response(404)

    async with serving(node) as port:
        for level in ("linearizable", LOCAL):
            exchange = OperationClient({1: port}, TIMEOUT_S, level)
            for request in (ReadMessages(), ReadMessage("a"), ReadFacts(), ReadMessages(min_index=9)):
                await exchange.perform(0, 0, "s", request, 1)
            exchange.close()

    assert [line.count(b"consistency=linearizable") for line in heard] == [1, 1, 1, 0, 0, 0, 0, 0]
    assert [line.count(b"min_index=9") for line in heard] == [0, 0, 0, 1, 0, 0, 0, 1]
