"""The main process's pool of frontends: keeps them running, hands each connection to the one with the fewest, and notifies them of changes.

This was measured against a port on which all frontends listen. That spreads connections at random, and with eight keep-alive clients one
of two frontends often gets a third of the work. Here each gets four clients.
"""

import asyncio
import logging
import random
import socket
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Final, Never, Protocol

from engram.api.auth.authenticator import Authenticator
from engram.api.server import HttpConnections
from engram.errors import EngramError
from engram.inference.builtin import own_weights
from engram.node.frontends import rpc_methods
from engram.node.frontends.autoscale import wait_needed
from engram.node.frontends.fd_passing import handed_over, send
from engram.node.frontends.main_handlers import MainHandlers
from engram.node.frontends.metrics_aggregation import AggregatedMetrics
from engram.node.frontends.rpc_methods import Embedding, FrontPlan
from engram.node.frontends.shared_state import SharedState
from engram.processes.rpc import Channel, connected
from engram.processes.rpc_method import Asked, RpcMethod, Told
from engram.processes.supervisor import supervise
from engram.util.clock import Clock

TARGET: Final = "engram.node.frontends.process:serve"

ANSWER_S: Final = 10.0
"""Timeout for a frontend to forget deleted data, or to open a new file. After it the frontend is stopped, as it would show deleted data."""

COUNT_S: Final = 2.0
"""How long a scrape waits for the metrics of a frontend; after that those of the previous scrape are shown."""

BEGIN_S: Final = 120.0
"""How long the main process serves all clients itself when not all frontends start; after that it uses those that run."""

_log = logging.getLogger(__name__)


class Leading(Protocol):
    """Tells whether this node leads; the replica implements it."""

    async def wait_leading(self, *, leading: bool) -> None:
        """Return when the node leads, or when it does not, as `leading` says."""


class _Front:
    """The main process's handle to a running frontend."""

    def __init__(self, number: int, channel: Channel, handing: socket.socket) -> None:
        self.number = number
        self.channel = channel
        self.handing = handing
        self.handed = 0
        """How many connections it was given since it started."""
        self.serves = False
        self.has_certificate = False


class FrontendPool:
    """The frontends of a node."""

    def __init__(
        self,
        count: int,
        plan: Callable[[int], FrontPlan],
        embedding: Callable[[], Embedding],
        answering: MainHandlers,
        together: AggregatedMetrics,
        leading: Leading,
        clock: Clock,
        *,
        only_needed: bool = False,
        on_begin: Callable[[], None] = lambda: None,
    ) -> None:
        """`make_config` returns a frontend's settings by its number, `embedding_state` the embedders in use; `handlers` answer its calls.

        With `on_demand`, frontends are started only once clients keep this process busy. `on_start` is called before they start.
        """
        self._count = count
        self._plan = plan
        self._embedding = embedding
        self._answering = answering
        self._together = together
        self._leading = leading
        self._clock = clock
        self._only_needed = only_needed
        self._on_begin = on_begin
        self._entrance = Authenticator()
        self._board = SharedState.make()
        self._running: list[_Front] = []
        self._has_begun = asyncio.Event()
        """Set when all frontends serve, or after STARTUP_TIMEOUT_S: any sooner, the first would get all waiting clients."""
        self._is_next = asyncio.Event()
        """Set when a frontend serves, so that the next one may start."""
        self._opening = asyncio.Lock()
        """Held while a frontend opens the file, and while the file is replaced: SQLite must not see half of it."""

    @property
    def connections(self) -> int:
        """Number of open connections of all frontends."""
        return sum(map(self._open_connections, self._running))

    @property
    def take_secure(self) -> bool:
        """Whether any frontend can serve clients over TLS."""
        return any(front.serves and front.has_certificate for front in self._running)

    async def run(self, passed: HttpConnections, waiting: Callable[[], int]) -> Never:
        """Keep the frontends running until cancelled; `passed` serves the requests that they pass on.

        `waiting` returns how many connections this process serves itself until frontends run.
        """
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._follow_leading())
            if self._only_needed:
                await wait_needed(waiting)
                _log.info("several clients keep this process busy: starting frontends", extra={"fronts": self._count})
            self._on_begin()
            tasks.create_task(self._begin())
            for number in range(self._count):
                self._is_next.clear()
                tasks.create_task(self._keep(number, passed))
                if self._only_needed:  # one by one: clients need the CPU, too
                    await self._is_next.wait()
            await asyncio.Event().wait()
        raise AssertionError("it was cancelled")

    async def wait_begun(self) -> None:
        """Return when connections can be handed over."""
        await self._has_begun.wait()

    def hand_over(self, connection: socket.socket, *, is_secure: bool = False) -> bool:
        """Give a connection to the frontend with the fewest; return whether one took it.

        `is_secure`: the client begins with a TLS handshake.
        """
        serving = self._running if self._has_begun.is_set() else []
        ready = [front for front in serving if front.serves and (front.has_certificate or not is_secure)]
        for front in sorted(ready, key=self._open_connections):
            with suppress(OSError):
                send(front.handing, connection.fileno(), is_secure=is_secure)
                front.handed += 1
                connection.close()
                return True
        return False

    def applied(self, index: int, shrunk: Sequence[int]) -> None:
        """Publish the applied index, and let frontends forget deleted data of the sessions `shrunk`: a `Follower` of the store."""
        self._judge()  # before the request that made or ended a key is answered
        self._board.applied_index = index
        if shrunk:
            for front in self._running:
                front.channel.tell(rpc_methods.FORGET, list(shrunk))

    def judge_by(self, entrance: Authenticator) -> None:
        """Publish the version of the keys in `entrance`, and whether all requests have the same rights."""
        self._entrance = entrance
        self._judge()

    async def wait_forgotten(self) -> None:
        """Return when no frontend has data in memory that was deleted before the call."""
        await self._ask_all(rpc_methods.FORGET, [])

    def tell_use(self) -> None:
        """Tell every frontend which embedders are in use."""
        for front in self._running:
            front.channel.tell(rpc_methods.USE, self._embedding())

    @asynccontextmanager
    async def exchanging(self) -> AsyncIterator[None]:
        """Replace the file of the read models inside this context; on exit every frontend has opened the new one."""
        async with self._opening:
            try:
                yield
            finally:
                await self._ask_all(rpc_methods.OPEN)

    async def count(self) -> int:
        """Ask every frontend for its metrics, and return how many take connections."""
        for front, samples in await self._ask_all(rpc_methods.COUNT, timeout_s=COUNT_S, must=False):
            self._together.note(front.number, samples)
        return sum(front.serves for front in self._running)

    def drain(self) -> None:
        """Let every frontend send `Connection: close` with its answers."""
        for front in self._running:
            front.channel.tell(rpc_methods.DRAIN)

    async def stop(self, timeout_s: float) -> None:
        """Return when the requests in flight are answered and all connections are closed, or after `timeout_s`."""
        await self._ask_all(rpc_methods.STOP, timeout_s=timeout_s, must=False)
        for front in self._running:
            front.serves = False

    def _judge(self) -> None:
        self._board.keys_index = self._entrance.keyring.keys_index
        self._board.is_open = self._entrance.is_open_to_all

    async def _begin(self) -> None:
        """Stop waiting for frontends after STARTUP_TIMEOUT_S."""
        await asyncio.sleep(BEGIN_S)
        self._is_next.set()
        self._has_begun.set()

    async def _follow_leading(self) -> Never:
        while True:
            await self._leading.wait_leading(leading=True)
            self._board.leads = True
            await self._leading.wait_leading(leading=False)
            self._board.leads = False

    async def _keep(self, number: int, passed: HttpConnections) -> Never:
        async def work(sockets: Sequence[socket.socket], pid: int) -> None:
            talking, handing = sockets
            self._board.reopen(number)
            self._board.show(handing)
            send(handing, (await asyncio.to_thread(own_weights)).number)
            handing.settimeout(0)
            async with (
                connected(talking, self._answering.answers()) as channel,
                asyncio.TaskGroup() as tasks,
            ):
                taking = tasks.create_task(_take(handing, passed))
                await self._serve(_Front(number, channel, handing), pid)
                taking.cancel()

        rng = random.SystemRandom()
        await supervise(f"frontend {number}", TARGET, work, clock=self._clock, rng=rng, sockets=2)

    async def _serve(self, front: _Front, pid: int) -> None:
        """Start to use a frontend, and return when it has ended."""
        try:
            front.has_certificate = await front.channel.ask(rpc_methods.BEGIN, self._plan(front.number))
            async with self._opening:
                await front.channel.ask(rpc_methods.OPEN)
                self._running.append(front)  # from here on it is told what changes
                await front.channel.ask(rpc_methods.USE, self._embedding())
            front.serves = True
            self._is_next.set()
            if sum(each.serves for each in self._running) == self._count:
                self._has_begun.set()
            _log.info("a frontend is serving", extra={"front": front.number, "pid": pid})
            await front.channel.ended.wait()
        except EngramError as error:
            _log.error("a frontend failed to start: %s", error, extra={"front": front.number})
        finally:
            self._running = [each for each in self._running if each is not front]
            self._together.end(front.number)

    async def _ask_all(
        self,
        topic: RpcMethod[Asked, Told],
        question: Asked | None = None,
        *,
        timeout_s: float = ANSWER_S,
        must: bool = True,
    ) -> list[tuple[_Front, Told]]:
        """Return the answers of all frontends. With `must`, a frontend that does not answer is stopped."""
        fronts = [front for front in self._running if front.serves]  # a starting one has no data yet
        answers = await asyncio.gather(*(self._ask(front, topic, question, timeout_s, must=must) for front in fronts))
        return [answer for answer in answers if answer is not None]

    async def _ask(
        self, front: _Front, topic: RpcMethod[Asked, Told], question: Asked | None, timeout_s: float, *, must: bool
    ) -> tuple[_Front, Told] | None:
        try:
            async with asyncio.timeout(timeout_s):
                return front, await front.channel.ask(topic, question)
        except (EngramError, TimeoutError) as error:
            if must and not front.channel.ended.is_set():
                reason = str(error) or f"no answer within {timeout_s:g} s"
                _log.error("stopping a frontend: %s", reason, extra={"front": front.number, "asked": topic.name})
                front.channel.close()
            return None

    def _open_connections(self, front: _Front) -> int:
        return front.handed - self._board.closed(front.number)


async def _take(handing: socket.socket, passed: HttpConnections) -> None:
    """Serve the connections over which a frontend passes on requests."""
    async for connection, is_secure in handed_over(handing):
        await passed.take(connection, is_secure=is_secure)
