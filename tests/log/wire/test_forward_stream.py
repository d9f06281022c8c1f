"""Requests that one node forwards to another, over real sockets."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from engram.errors import OverloadedError
from engram.log.wire import forward_stream
from engram.log.wire.forward_stream import STREAMED_REQUEST_BYTES_MAX, NotSentError
from engram.log.wire.grpc_io import MESSAGE_BYTES_MAX, GrpcServer, IncomingStream, StreamError
from engram.log.wire.transport import Transport
from tests.cluster.waiting import pause
from tests.deadlines import DEADLINE_S
from tests.log.nodes import HOST, Mailbox, get_address, make_transport, running, until

pytestmark = pytest.mark.usefixtures("channels_end_here")


class Leader:
    """Answers a request with itself in upper case. One that begins with `hold` waits for `released`."""

    def __init__(self) -> None:
        self.requests: list[bytes] = []
        self.released = asyncio.Event()
        self.transport = make_transport(2, Mailbox())
        self.transport.set_forwarded_request_handler(self.handle)

    async def handle(self, request: bytes) -> bytes:
        self.requests.append(request)
        if request.startswith(b"hold"):
            await self.released.wait()
        if request == b"raise":
            raise RuntimeError("a bug")
        return bytes(MESSAGE_BYTES_MAX + 1) if request == b"answer too much" else request.upper()


@pytest.fixture
async def leader() -> AsyncIterator[Leader]:
    leader = Leader()
    async with running(leader.transport):
        yield leader


@pytest.fixture
async def follower() -> AsyncIterator[Transport]:
    transport = make_transport(1, Mailbox())
    async with running(transport):
        yield transport


@pytest.fixture
def dialled(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The method of each connection that is opened."""
    methods: list[str] = []
    for name in ("dial", "call_unary"):

        def record(address: str, method: str, *others: object, original=getattr(forward_stream, name)):  # noqa: B008
            methods.append(method)
            return original(address, method, *others)

        monkeypatch.setattr(forward_stream, name, record)
    return methods


def forward(
    follower: Transport, to: Leader | str, request: bytes, timeout_s: float = DEADLINE_S
) -> asyncio.Task[bytes]:
    address = to if isinstance(to, str) else get_address(to.transport)
    return asyncio.get_running_loop().create_task(follower.forwarder.forward(2, address, request, timeout_s))


async def test_requests_share_one_stream_and_each_gets_its_answer(
    follower: Transport, leader: Leader, dialled: list[str]
) -> None:
    requests = [b"request %d " % number * number * 20 for number in range(1, 300)]
    held = forward(follower, leader, b"hold")

    responses = await asyncio.gather(*(forward(follower, leader, request) for request in requests))
    leader.released.set()

    assert (responses, await held) == ([request.upper() for request in requests], b"HOLD")
    assert (len(leader.requests), dialled) == (300, ["Forward"])


async def test_a_large_request_gets_a_call_of_its_own(follower: Transport, leader: Leader, dialled: list[str]) -> None:
    request = b"x" * (STREAMED_REQUEST_BYTES_MAX + 1)

    assert (await forward(follower, leader, request), dialled) == (request.upper(), ["PassOn"])


async def test_a_request_on_a_broken_stream_has_an_unknown_outcome_and_is_not_repeated(follower: Transport) -> None:
    first, second = Leader(), Leader()
    async with running(first.transport):
        held = forward(follower, first, b"hold")
        await until(lambda: first.requests == [b"hold"])
    with pytest.raises(StreamError) as broken:
        await held
    with pytest.raises(NotSentError):
        await forward(follower, first, b"while it is down")
    second.transport = make_transport(2, Mailbox(), port=first.transport.port)
    second.transport.set_forwarded_request_handler(second.handle)

    async with running(second.transport):
        response = await forward(follower, first, b"later")

    assert (type(broken.value), response, second.requests) == (StreamError, b"LATER", [b"later"])


@pytest.mark.slow
async def test_nothing_is_sent_to_a_leader_that_does_not_open_the_stream(
    follower: Transport, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(forward_stream, "OPEN_TIMEOUT_S", 0.2)
    frames: list[bytes | None] = []

    async def only_read(stream: IncomingStream) -> None:
        frames.append(await stream.read())

    server = GrpcServer({"Forward": only_read}, {})
    address = f"{HOST}:{await server.start(f'{HOST}:0')}"

    with pytest.raises(NotSentError, match=r"no stream within 0\.2 s"):
        await forward(follower, address, b"a")
    await server.stop()

    assert not any(frames)


@pytest.mark.parametrize("request_", [b"hold", b"raise", b"answer too much"])
async def test_a_request_without_an_answer_does_not_end_the_stream(
    request_: bytes, follower: Transport, leader: Leader, dialled: list[str]
) -> None:
    await forward(follower, leader, b"open")

    with pytest.raises(StreamError) as failed:
        await forward(follower, leader, request_, 0.2 if request_ == b"hold" else DEADLINE_S)

    assert (type(failed.value), await forward(follower, leader, b"a"), dialled) == (StreamError, b"A", ["Forward"])


async def test_requests_beyond_the_limit_are_refused(
    follower: Transport, leader: Leader, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(forward_stream, "REQUESTS_IN_FLIGHT_MAX", 3)
    held = [forward(follower, leader, b"hold") for _ in range(3)]

    with pytest.raises(OverloadedError, match="3 forwarded writes"):
        await forward(follower, leader, b"one too many")
    leader.released.set()
    await asyncio.gather(*held)

    assert (await forward(follower, leader, b"a"), leader.requests) == (b"A", [b"hold"] * 3 + [b"a"])


@pytest.mark.slow
async def test_closing_idle_streams_fails_no_request(
    follower: Transport, leader: Leader, dialled: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(forward_stream, "IDLE_S", 0.002)

    while len(dialled) < 10:
        assert await forward(follower, leader, b"a") == b"A"
        await pause(0.001 * (len(leader.requests) % 10))
        assert len(leader.requests) < 1_000, "no stream is closed"
