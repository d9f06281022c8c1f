"""The connections between nodes, with the manners of gRPC: see engram/log/wire/grpc_io.py, whose place this takes.

Streams keep their order. Where the network is cut they stand still, and both ends hear of it when the keep-alive has run
out; where a process ends, the other end hears of it at once.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from contextvars import Context, ContextVar
from functools import partial
from unittest.mock import patch

from engram.errors import ConfigError
from engram.log.wire import transport
from engram.log.wire.grpc_io import StreamError, UnsupportedRequestError
from engram.log.wire.handshake import RefusalReason
from tests.simulation.dice import Dice

KEEP_ALIVE_S = 7.0
CONNECT_S = 1.0
RETRY_S = 0.2
"""How often it is looked whether a cut network is whole again."""


class Host:
    """Where a process runs: the end of its connections."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.is_alive = True


HERE: ContextVar[Host] = ContextVar("HERE")
"""The host whose process runs now."""


class _AbortedError(Exception):
    """The handler refused."""


class _Way:
    """One direction of a stream."""

    def __init__(self) -> None:
        self.sent: deque[Callable[[], None]] = deque()
        self.last_s = 0.0
        self.arrived: asyncio.Queue[bytes | None] = asyncio.Queue()


class Link:
    """A stream between two processes; the client's end, as `engram.log.wire.grpc_io.OutgoingStream` has it, is the link itself."""

    def __init__(self, network: "Network", client: Host, address: str, method: str) -> None:
        self.client = client
        self.server: Host | None = None
        self._network = network
        self._address = address
        self._method = method
        self._there, self._back = _Way(), _Way()
        self._task: asyncio.Task[None] | None = None
        self._end: StreamError | None = None
        self._on_end: list[Callable[[], None]] = []
        self.is_over = False

    # The client's end.

    def on_end(self, callback: Callable[[], None]) -> None:
        self._on_end.append(callback)

    async def read(self) -> bytes:
        frame = await self._back.arrived.get()
        if frame is None:
            self._back.arrived.put_nowait(None)  # for whoever reads on
            await self.check()
            raise StreamError("the other end closed the stream")
        return frame

    async def write(self, frame: bytes) -> None:
        if self.server is None and not self.is_over:
            try:
                server = await self._network.connected(self.client, self._address)
            except StreamError as error:
                self.end(error)
                raise
            self.server = server.host
            self._network.links.append(self)
            self._task = server.serve(self._method, Incoming(self))
        if self.is_over:
            await self.check()
            raise StreamError("the other end closed the stream")
        self._carry(self._there, lambda: self._there.arrived.put_nowait(frame))

    async def finish(self) -> None:
        self._carry(self._there, lambda: self._there.arrived.put_nowait(None))

    async def check(self) -> None:
        if self._end is not None:
            raise self._end

    def leave(self) -> None:
        """Close the connection: the server hears of it."""
        if self._task is not None and not self.is_over:
            self._carry(self._there, partial(_cancel, self._task))
        self.end(StreamError("CANCELLED: closed here"))

    # The server's end.

    async def taken(self) -> bytes | None:
        """Return the next frame of the client."""
        return await self._there.arrived.get()

    def answer(self, frame: bytes) -> None:
        """Send a frame to the client."""
        self._carry(self._back, lambda: self._back.arrived.put_nowait(frame))

    def close(self, error: StreamError | None) -> None:
        """End the stream from the server's end; the client hears of it behind all that it was sent."""
        self._carry(self._back, lambda: self.end(error))

    def end(self, error: StreamError | None) -> None:
        """Let the client know that it is over."""
        if self.is_over:
            return
        self.is_over, self._end = True, error
        self._back.arrived.put_nowait(None)
        with suppress(ValueError):
            self._network.links.remove(self)
        for callback in self._on_end:
            asyncio.get_running_loop().call_soon(callback)

    def tear(self) -> None:
        """End it at both ends."""
        if self._task is not None:
            self._task.cancel()
        self.end(StreamError("UNAVAILABLE: the connection broke"))

    def _carry(self, way: _Way, deliver: Callable[[], None]) -> None:
        loop = asyncio.get_running_loop()
        way.last_s = max(loop.time() + self._network.delay_s(), way.last_s)
        way.sent.append(deliver)
        loop.call_at(way.last_s, self._arrive, way)

    def _arrive(self, way: _Way) -> None:
        if self.server is not None and self._network.is_cut(self.client, self.server):
            asyncio.get_running_loop().call_later(RETRY_S, self._arrive, way)
            return
        way.sent.popleft()()


def _cancel(task: asyncio.Task[None]) -> None:
    task.cancel()


class Incoming:
    """The server's end of a link, as `engram.log.wire.grpc_io.IncomingStream` is one."""

    named = None

    def __init__(self, link: Link) -> None:
        self.link = link

    async def read(self) -> bytes | None:
        return await self.link.taken()

    async def write(self, frame: bytes) -> None:
        self.link.answer(frame)

    async def refuse(self, refusal: RefusalReason, detail: str) -> None:
        self.link.close(StreamError(detail, refusal))
        raise _AbortedError


class Server:
    """What listens at an address, as `engram.log.wire.grpc_io.Server` does."""

    def __init__(
        self,
        network: "Network",
        streams: Mapping[str, Callable[[Incoming], Awaitable[None]]],
        answers: Mapping[str, Callable[[bytes], Awaitable[bytes | None]]],
    ) -> None:
        self.host = HERE.get()
        self._network = network
        self._streams = streams
        self._answers = answers
        self._address = ""
        self._works: dict[asyncio.Task[None], None] = {}

    async def start(self, address: str) -> int:
        if address in self._network.listening:
            raise ConfigError(f"cannot listen at {address}: it is taken")
        self._address = address
        self._network.listening[address] = self
        return int(address.rpartition(":")[2])

    async def stop(self) -> None:
        if self._network.listening.get(self._address) is self:
            del self._network.listening[self._address]
        for link in [link for link in self._network.links if link.server is self.host]:
            link.tear()
        works = list(self._works)
        for work in works:
            work.cancel()
        if works:
            await asyncio.wait(works)

    def serve(self, method: str, incoming: Incoming) -> asyncio.Task[None]:
        """Let a stream be taken, in this process."""
        task = asyncio.get_running_loop().create_task(
            self._handled(self._streams[method], incoming), context=self._context()
        )
        self._works[task] = None
        task.add_done_callback(lambda _: self._works.pop(task, None))
        return task

    async def answered(self, method: str, request: bytes) -> bytes:
        """Return the answer of this process to a request."""
        answer = await asyncio.get_running_loop().create_task(
            self._answer(self._answers[method], request), context=self._context()
        )
        if answer is None:
            raise UnsupportedRequestError("UNIMPLEMENTED: not yet")
        return answer

    def _context(self) -> Context:
        context = Context()
        context.run(HERE.set, self.host)
        return context

    @staticmethod
    async def _answer(answer: Callable[[bytes], Awaitable[bytes | None]], request: bytes) -> bytes | None:
        return await answer(request)

    @staticmethod
    async def _handled(serve: Callable[[Incoming], Awaitable[None]], incoming: Incoming) -> None:
        try:
            await serve(incoming)
        except _AbortedError:
            return
        except Exception as error:  # noqa: BLE001 - as gRPC does; the transport has noted it, and ends
            incoming.link.close(StreamError(f"UNKNOWN: {error!r}"))
        else:
            incoming.link.close(None)


class Network:
    """All connections, and what is cut."""

    def __init__(self, dice: Dice, latency_s: float) -> None:
        self.listening: dict[str, Server] = {}
        self.links: list[Link] = []
        self._dice = dice
        self._latency_s = latency_s
        self._cut: dict[frozenset[int], int] = {}
        self._cuts = 0

    def delay_s(self) -> float:
        """Return how long something is on its way."""
        return self._latency_s * (0.5 + self._dice.random())

    def is_cut(self, one: Host, other: Host) -> bool:
        """Return whether nothing gets from one to the other."""
        return frozenset({one.number, other.number}) in self._cut

    def cut(self, one: int, other: int) -> None:
        """Let nothing through between two places."""
        self._cuts += 1
        pair = frozenset({one, other})
        self._cut[pair] = self._cuts
        asyncio.get_running_loop().call_later(KEEP_ALIVE_S, self._tear, pair, self._cuts)

    def mend(self) -> None:
        """Let everything through again."""
        self._cut.clear()

    def kill(self, host: Host) -> None:
        """Break what a process had open, which is no more."""
        host.is_alive = False
        for address in [address for address, server in self.listening.items() if server.host is host]:
            del self.listening[address]
        for link in [link for link in self.links if host in {link.client, link.server}]:
            link.tear()

    async def connected(self, client: Host, address: str) -> Server:
        """Return who listens at an address; raises StreamError if nobody does."""
        try:
            async with asyncio.timeout(CONNECT_S):
                await asyncio.sleep(self.delay_s())
                while (server := self.listening.get(address)) is not None and self.is_cut(client, server.host):  # noqa: ASYNC110 - its time costs nothing
                    await asyncio.sleep(RETRY_S)
        except TimeoutError:
            raise StreamError(f"UNAVAILABLE: {address}: timed out") from None
        if server is None:
            raise StreamError(f"UNAVAILABLE: {address}: connection refused")
        return server

    @asynccontextmanager
    async def dial(self, address: str, method: str, _node_id: int, _tls: None) -> AsyncIterator[Link]:
        """Open a stream, as `engram.log.wire.grpc_io.dial` does."""
        link = Link(self, HERE.get(), address, method)
        try:
            yield link
        finally:
            link.leave()

    async def ask(
        self, address: str, method: str, request: bytes, timeout_s: float, _node_id: int, _tls: None
    ) -> bytes:
        """Return the answer to a request, as `engram.log.wire.grpc_io.call_unary` does."""
        client = HERE.get()
        try:
            async with asyncio.timeout(timeout_s):
                server = await self.connected(client, address)
                answer = await server.answered(method, request)
                await asyncio.sleep(self.delay_s())
                while self.is_cut(client, server.host):  # noqa: ASYNC110 - its time costs nothing
                    await asyncio.sleep(RETRY_S)
                return answer
        except TimeoutError:
            raise StreamError("DEADLINE_EXCEEDED: no answer") from None

    @contextmanager
    def in_place_of_grpc(self) -> Iterator[None]:
        """Let nodes talk over this network."""
        with ExitStack() as stack:
            stack.enter_context(patch.object(transport, "dial", self.dial))
            stack.enter_context(patch.object(transport, "ask", self.ask))
            stack.enter_context(
                patch.object(transport, "GrpcServer", lambda streams, answers, _tls: Server(self, streams, answers))
            )
            yield

    def _tear(self, pair: frozenset[int], cut: int) -> None:
        if self._cut.get(pair) != cut:
            return
        for link in list(self.links):
            if link.server is not None and frozenset({link.client.number, link.server.number}) == pair:
                link.tear()
