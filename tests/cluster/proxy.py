"""A proxy network between the nodes that can block traffic from one node to another, in one direction or in both.

Each node's gRPC port is behind an ingress, whose address the node announces. The dialling node is identified by the process
that owns the dialling socket, so the traffic is not inspected and the nodes need not know of the proxy. A cut acts like an
unplugged cable: bytes stop flowing, no connection is closed, and new connections get no response.
"""

import asyncio
import socket
import struct
from collections.abc import Callable
from functools import partial
from time import perf_counter
from types import TracebackType
from typing import Self, cast

HOST = "127.0.0.1"

_LINGER_ZERO = struct.pack("ii", 1, 0)
"""SO_LINGER with a timeout of zero: the peer gets a reset."""

QUEUED_S_MAX = 0.3
"""A connection is reset if its lookup cannot begin by then. A node soon gives up and dials again, so a backlog would never shrink."""

Direction = tuple[int, int]
"""Sender and receiver."""


class ProxyNetwork:
    """The links between nodes.

    Args:
        find_dialler: Returns the node that owns the connection from the first local port to the second, None if none.
            It is called in a thread.
    """

    def __init__(self, find_dialler: Callable[[int, int], int | None]) -> None:
        self._find_dialler = find_dialler
        self._cuts: set[Direction] = set()
        self._links: set[_Link] = set()
        self._servers: dict[int, asyncio.Server] = {}
        self._group = asyncio.TaskGroup()

    async def __aenter__(self) -> Self:
        await self._group.__aenter__()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        for server in self._servers.values():
            server.close()
        for link in list(self._links):
            link.abort()
        await self._group.__aexit__(kind, error, at)

    async def open(self, node_id: int, *, ingress_port: int, port: int) -> None:
        """Start proxying `ingress_port` to `port`, where node `node_id` listens or will listen."""
        factory = partial(self._create_accepting_endpoint, node_id, ingress_port, port)
        self._servers[node_id] = await asyncio.get_running_loop().create_server(factory, HOST, ingress_port)

    def cut(self, sender: int, receiver: int) -> None:
        """Block all traffic from `sender` to `receiver`."""
        self._cuts.add((sender, receiver))
        for link in self._links:
            link.adjust()

    def separate(self, one: int, *others: int) -> None:
        """Block traffic in both directions between `one` and each of `others`."""
        for other in others:
            self.cut(one, other)
            self.cut(other, one)

    def heal(self, *, reset: bool) -> None:
        """Remove all cuts. Buffered bytes are delivered; with `reset`, the connections that were cut are reset instead."""
        cuts, self._cuts = self._cuts, set()
        for link in list(self._links):
            if reset and not cuts.isdisjoint(link.directions):
                link.abort()
            else:
                link.adjust()

    def is_cut(self, direction: Direction) -> bool:
        """Return whether traffic in this direction is blocked."""
        return direction in self._cuts

    def _create_accepting_endpoint(self, node_id: int, ingress_port: int, port: int) -> asyncio.Protocol:
        return _AcceptedEndpoint(partial(self._accept, node_id, ingress_port, port))

    def _accept(self, node_id: int, ingress_port: int, port: int, end: _Endpoint) -> None:
        self._group.create_task(self._admit(node_id, ingress_port, port, end))

    async def _admit(self, node_id: int, ingress_port: int, port: int, end: _Endpoint) -> None:
        accepted_s = perf_counter()

        def find_dialler() -> int | None:
            if perf_counter() - accepted_s > QUEUED_S_MAX:
                return None
            return self._find_dialler(end.peer_port, ingress_port)

        # In a thread: it reads files, and meanwhile the others talk on.
        dialler = await asyncio.to_thread(find_dialler)
        if dialler is None or end.is_closed:  # it hung up while it was looked for
            end.abort()
            return
        link = _Link(self, dialler, node_id, port, end)
        self._links.add(link)
        link.adjust()

    def remove_link(self, link: _Link) -> None:
        """Stop tracking a closed link."""
        self._links.discard(link)

    def connect(self, link: _Link) -> None:
        """Connect a link to its target node."""
        self._group.create_task(link.connect())


class _Endpoint(asyncio.Protocol):
    """One socket of a link. It forwards incoming bytes to the other endpoint, unless that direction is cut."""

    def __init__(self) -> None:
        self.transport: asyncio.Transport | None = None
        self.other: _Endpoint | None = None
        self.on_lost: Callable[[], None] = lambda: None
        self.is_closed = False
        self._buffer = bytearray()
        self._is_cut = True
        """True until the other endpoint exists and no cut separates them."""
        self._is_full = False
        """Whether the other endpoint currently accepts no more data."""

    @property
    def peer_port(self) -> int:
        assert self.transport is not None
        port: int = self.transport.get_extra_info("peername")[1]
        return port

    def adjust(self, *, is_cut: bool) -> None:
        """Buffer incoming bytes if `is_cut`, otherwise forward them."""
        self._is_cut = is_cut
        self._update_reading()
        if not is_cut and self.other is not None and self.other.transport is not None:
            if self._buffer and not self.other.transport.is_closing():
                self.other.transport.write(bytes(self._buffer))
            self._buffer.clear()
            if self.is_closed:
                self.other.transport.close()

    def abort(self) -> None:
        """Reset the connection instead of closing it cleanly."""
        if self.transport is not None and not self.is_closed:
            self.transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _LINGER_ZERO)
            self.transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        self._update_reading()

    def data_received(self, data: bytes) -> None:
        if self._is_cut or self.other is None or self.other.transport is None:
            self._buffer += data
        elif not self.other.transport.is_closing():
            self.other.transport.write(data)

    def pause_writing(self) -> None:
        if self.other is not None:
            self.other.throttle(is_full=True)

    def resume_writing(self) -> None:
        if self.other is not None:
            self.other.throttle(is_full=False)

    def throttle(self, *, is_full: bool) -> None:
        """Pause reading while the other endpoint's write buffer is full."""
        self._is_full = is_full
        self._update_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        self.is_closed = True
        if not self._is_cut and self.other is not None and self.other.transport is not None:
            if exc is None:
                self.other.transport.close()
            else:
                self.other.abort()
        self.on_lost()

    def _update_reading(self) -> None:
        if self.transport is None or self.is_closed or self.transport.is_closing():
            return
        wants = not (self._is_cut or self._is_full)
        if wants and not self.transport.is_reading():
            self.transport.resume_reading()
        elif not wants and self.transport.is_reading():
            self.transport.pause_reading()


class _AcceptedEndpoint(_Endpoint):
    """The endpoint of a connection accepted at an ingress."""

    def __init__(self, accept: Callable[[_Endpoint], None]) -> None:
        super().__init__()
        self._accept = accept

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        self._accept(self)


class _Link:
    """One connection from node to node, in two halves."""

    def __init__(self, network: ProxyNetwork, dialler: int, dialled: int, port: int, near: _Endpoint) -> None:
        self.directions: frozenset[Direction] = frozenset({(dialler, dialled), (dialled, dialler)})
        self._network = network
        self._forth, self._back = (dialler, dialled), (dialled, dialler)
        self._port = port
        self._near = near
        self._far: _Endpoint | None = None
        self._is_connecting = False
        near.on_lost = self._on_connection_lost

    def adjust(self) -> None:
        """Apply the network's current cuts."""
        forth, back = self._network.is_cut(self._forth), self._network.is_cut(self._back)
        if self._far is not None:
            self._near.adjust(is_cut=forth)
            self._far.adjust(is_cut=back)
        elif not (forth or back or self._is_connecting):  # a handshake needs both ways
            self._is_connecting = True
            self._network.connect(self)

    async def connect(self) -> None:
        """Connect to the target node; reset the dialler's connection if that fails."""
        try:
            _, far = await asyncio.get_running_loop().create_connection(_Endpoint, HOST, self._port)
        except OSError:
            self.abort()
            return
        far.on_lost = self._on_connection_lost
        far.other, self._near.other = self._near, far
        self._far = far
        self.adjust()
        if self._near.is_closed:
            far.abort()

    def abort(self) -> None:
        """Reset both halves."""
        self._near.abort()
        if self._far is not None:
            self._far.abort()
        self._network.remove_link(self)

    def _on_connection_lost(self) -> None:
        if self._near.is_closed and (self._far is None or self._far.is_closed):
            self._network.remove_link(self)
