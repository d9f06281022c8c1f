"""Simulated connections between nodes that behave like gRPC. They replace engram/log/wire/grpc_io.py.

Streams preserve order. Across a cut link they stall, and both ends get an error when the keep-alive expires. When a
process exits, the other end gets an error immediately.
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
from tests.simulation.seeded_random import SeededRandom

KEEP_ALIVE_S = 7.0
CONNECT_S = 1.0
RETRY_S = 0.2
"""The interval between checks whether a cut link has healed."""


class Host:
    """The network endpoint of one process."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.is_alive = True


CURRENT_HOST: ContextVar[Host] = ContextVar("HERE")
"""The host of the process that is currently running."""


class _AbortedError(Exception):
    """The handler refused the stream."""


class _StreamDirection:
    """One direction of a stream."""

    def __init__(self) -> None:
        self.sent: deque[Callable[[], None]] = deque()
        self.last_s = 0.0
        self.arrived: asyncio.Queue[bytes | None] = asyncio.Queue()


class FakeOutgoingStream:
    """A stream between two processes. It also acts as the client's end, like `engram.log.wire.grpc_io.OutgoingStream`."""

    def __init__(self, network: FakeGrpcNetwork, client: Host, address: str, method: str) -> None:
        self.client = client
        self.server: Host | None = None
        self._network = network
        self._address = address
        self._method = method
        self._to_server, self._to_client = _StreamDirection(), _StreamDirection()
        self._task: asyncio.Task[None] | None = None
        self._end: StreamError | None = None
        self._on_end: list[Callable[[], None]] = []
        self.is_closed = False

    # The client's end.

    def on_close(self, callback: Callable[[], None]) -> None:
        self._on_end.append(callback)

    async def read(self) -> bytes:
        frame = await self._to_client.arrived.get()
        if frame is None:
            self._to_client.arrived.put_nowait(None)  # for whoever reads on
            await self.raise_for_status()
            raise StreamError("the other end closed the stream")
        return frame

    async def write(self, frame: bytes) -> None:
        if self.server is None and not self.is_closed:
            try:
                server = await self._network.connect(self.client, self._address)
            except StreamError as error:
                self.end(error)
                raise
            self.server = server.host
            self._network.links.append(self)
            self._task = server.serve(self._method, FakeIncomingStream(self))
        if self.is_closed:
            await self.raise_for_status()
            raise StreamError("the other end closed the stream")
        self._schedule_delivery(self._to_server, lambda: self._to_server.arrived.put_nowait(frame))

    async def close_send(self) -> None:
        self._schedule_delivery(self._to_server, lambda: self._to_server.arrived.put_nowait(None))

    async def raise_for_status(self) -> None:
        if self._end is not None:
            raise self._end

    def close_from_client(self) -> None:
        """Close the stream from the client's end, and notify the server."""
        if self._task is not None and not self.is_closed:
            self._schedule_delivery(self._to_server, partial(_cancel, self._task))
        self.end(StreamError("CANCELLED: closed here"))

    # The server's end.

    async def read_from_client(self) -> bytes | None:
        """Return the next frame from the client."""
        return await self._to_server.arrived.get()

    def write_to_client(self, frame: bytes) -> None:
        """Send a frame to the client."""
        self._schedule_delivery(self._to_client, lambda: self._to_client.arrived.put_nowait(frame))

    def close(self, error: StreamError | None) -> None:
        """Close the stream from the server's end. The client is notified after all frames that were already sent."""
        self._schedule_delivery(self._to_client, lambda: self.end(error))

    def end(self, error: StreamError | None) -> None:
        """Mark the stream as closed, and notify the client."""
        if self.is_closed:
            return
        self.is_closed, self._end = True, error
        self._to_client.arrived.put_nowait(None)
        with suppress(ValueError):
            self._network.links.remove(self)
        for callback in self._on_end:
            asyncio.get_running_loop().call_soon(callback)

    def abort(self) -> None:
        """Break the stream at both ends."""
        if self._task is not None:
            self._task.cancel()
        self.end(StreamError("UNAVAILABLE: the connection broke"))

    def _schedule_delivery(self, direction: _StreamDirection, deliver: Callable[[], None]) -> None:
        loop = asyncio.get_running_loop()
        direction.last_s = max(loop.time() + self._network.delay_s(), direction.last_s)
        direction.sent.append(deliver)
        loop.call_at(direction.last_s, self._deliver, direction)

    def _deliver(self, direction: _StreamDirection) -> None:
        if self.server is not None and self._network.is_cut(self.client, self.server):
            asyncio.get_running_loop().call_later(RETRY_S, self._deliver, direction)
            return
        direction.sent.popleft()()


def _cancel(task: asyncio.Task[None]) -> None:
    task.cancel()


class FakeIncomingStream:
    """The server's end of a stream, like `engram.log.wire.grpc_io.IncomingStream`."""

    certificate_node_ids = None

    def __init__(self, link: FakeOutgoingStream) -> None:
        self.link = link

    async def read(self) -> bytes | None:
        return await self.link.read_from_client()

    async def write(self, frame: bytes) -> None:
        self.link.write_to_client(frame)

    async def refuse(self, refusal: RefusalReason, detail: str) -> None:
        self.link.close(StreamError(detail, refusal))
        raise _AbortedError


class FakeGrpcServer:
    """A server that listens at an address, like `engram.log.wire.grpc_io.GrpcServer`."""

    def __init__(
        self,
        network: FakeGrpcNetwork,
        streams: Mapping[str, Callable[[FakeIncomingStream], Awaitable[None]]],
        unary_handlers: Mapping[str, Callable[[bytes], Awaitable[bytes | None]]],
    ) -> None:
        self.host = CURRENT_HOST.get()
        self._network = network
        self._streams = streams
        self._unary_handlers = unary_handlers
        self._address = ""
        self._tasks: dict[asyncio.Task[None], None] = {}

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
            link.abort()
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.wait(tasks)

    def serve(self, method: str, incoming: FakeIncomingStream) -> asyncio.Task[None]:
        """Start the handler of an incoming stream in the server's process."""
        task = asyncio.get_running_loop().create_task(
            self._run_stream_handler(self._streams[method], incoming), context=self._context()
        )
        self._tasks[task] = None
        task.add_done_callback(lambda _: self._tasks.pop(task, None))
        return task

    async def handle_unary(self, method: str, request: bytes) -> bytes:
        """Handle a unary request in the server's process and return the response."""
        response = await asyncio.get_running_loop().create_task(
            self._call_handler(self._unary_handlers[method], request), context=self._context()
        )
        if response is None:
            raise UnsupportedRequestError("UNIMPLEMENTED: not yet")
        return response

    def _context(self) -> Context:
        context = Context()
        context.run(CURRENT_HOST.set, self.host)
        return context

    @staticmethod
    async def _call_handler(handler: Callable[[bytes], Awaitable[bytes | None]], request: bytes) -> bytes | None:
        return await handler(request)

    @staticmethod
    async def _run_stream_handler(
        serve: Callable[[FakeIncomingStream], Awaitable[None]], incoming: FakeIncomingStream
    ) -> None:
        try:
            await serve(incoming)
        except _AbortedError:
            return
        except Exception as error:  # noqa: BLE001 - as gRPC does; the transport has noted it, and ends
            incoming.link.close(StreamError(f"UNKNOWN: {error!r}"))
        else:
            incoming.link.close(None)


class FakeGrpcNetwork:
    """All connections, and the links that are cut."""

    def __init__(self, rng: SeededRandom, latency_s: float) -> None:
        self.listening: dict[str, FakeGrpcServer] = {}
        self.links: list[FakeOutgoingStream] = []
        self._rng = rng
        self._latency_s = latency_s
        self._cut: dict[frozenset[int], int] = {}
        self._cuts = 0

    def delay_s(self) -> float:
        """Return a random one-way latency."""
        return self._latency_s * (0.5 + self._rng.random())

    def is_cut(self, one: Host, other: Host) -> bool:
        """Return whether the link between two hosts is cut."""
        return frozenset({one.number, other.number}) in self._cut

    def cut(self, one: int, other: int) -> None:
        """Block all traffic between two machines."""
        self._cuts += 1
        pair = frozenset({one, other})
        self._cut[pair] = self._cuts
        asyncio.get_running_loop().call_later(KEEP_ALIVE_S, self._abort_cut_links, pair, self._cuts)

    def heal(self) -> None:
        """Restore all links."""
        self._cut.clear()

    def kill(self, host: Host) -> None:
        """Mark a process as dead, remove its listeners and abort its streams."""
        host.is_alive = False
        for address in [address for address, server in self.listening.items() if server.host is host]:
            del self.listening[address]
        for link in [link for link in self.links if host in {link.client, link.server}]:
            link.abort()

    async def connect(self, client: Host, address: str) -> FakeGrpcServer:
        """Return the server that listens at `address`; raise `StreamError` if there is none or it is unreachable."""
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
    async def dial(self, address: str, method: str, _node_id: int, _tls: None) -> AsyncIterator[FakeOutgoingStream]:
        """Open a stream, as `engram.log.wire.grpc_io.dial` does."""
        link = FakeOutgoingStream(self, CURRENT_HOST.get(), address, method)
        try:
            yield link
        finally:
            link.close_from_client()

    async def call_unary(
        self, address: str, method: str, request: bytes, timeout_s: float, _node_id: int, _tls: None
    ) -> bytes:
        """Send a request and return the response, as `engram.log.wire.grpc_io.call_unary` does."""
        client = CURRENT_HOST.get()
        try:
            async with asyncio.timeout(timeout_s):
                server = await self.connect(client, address)
                response = await server.handle_unary(method, request)
                await asyncio.sleep(self.delay_s())
                while self.is_cut(client, server.host):  # noqa: ASYNC110 - its time costs nothing
                    await asyncio.sleep(RETRY_S)
                return response
        except TimeoutError:
            raise StreamError("DEADLINE_EXCEEDED: no answer") from None

    @contextmanager
    def patch_transport(self) -> Iterator[None]:
        """Patch the product's transport to use this network."""
        with ExitStack() as stack:
            stack.enter_context(patch.object(transport, "dial", self.dial))
            stack.enter_context(patch.object(transport, "call_unary", self.call_unary))
            stack.enter_context(
                patch.object(
                    transport,
                    "GrpcServer",
                    lambda streams, unary_handlers, _tls: FakeGrpcServer(self, streams, unary_handlers),
                )
            )
            yield

    def _abort_cut_links(self, pair: frozenset[int], cut: int) -> None:
        if self._cut.get(pair) != cut:
            return
        for link in list(self.links):
            if link.server is not None and frozenset({link.client.number, link.server.number}) == pair:
                link.abort()
