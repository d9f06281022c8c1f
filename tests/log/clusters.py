"""Test clusters with real logs on disk and real gRPC on the loopback interface. All nodes share one event loop."""

import asyncio
import random
import uuid
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

from engram.log.cluster import Cluster
from engram.log.consensus.types import ConfState
from engram.log.disk.sqlite import TAIL_CACHE_BYTES_MAX, SqliteLog
from engram.log.options import ReplicaOptions
from engram.log.replica import Replica
from engram.log.request_batching import LogPosition
from engram.log.transport_adapter import TransportAdapter
from engram.tls.nodes import NodeTls
from engram.util.clock import SystemClock
from tests.log.nodes import until
from tests.log.replicas import Transactions
from tests.server_process import find_free_port

OPTIONS = ReplicaOptions(tick_s=0.01, heartbeat_ticks=2, election_ticks=20)


class ShiftedClock(SystemClock):
    """A clock that is off by `clock_skew_ms`."""

    clock_skew_ms = 0

    def now_ms(self) -> int:
        return super().now_ms() + self.clock_skew_ms


class Node:
    """A node that can be started again on the same folder, as the same node or with another disk."""

    def __init__(self, node_id: int, folder: Path, *, options: ReplicaOptions, window_bytes_max: int) -> None:
        self.id = node_id
        self.address = f"127.0.0.1:{find_free_port()}"
        self.peers: dict[int, str] = {}
        self.is_standalone = False
        self.clock = ShiftedClock()
        self.heals = False
        self.level = 0
        self.tls: NodeTls | None = None
        self._path = folder / f"{node_id}.db"
        self._options = options
        self._window_bytes_max = window_bytes_max
        self._running: AsyncExitStack | None = None

    @property
    def http_address(self) -> str:
        return f"127.0.0.1:{3000 + self.id}"

    @property
    def is_running(self) -> bool:
        return self._running is not None

    async def start(self) -> None:
        stack = AsyncExitStack()
        self.log = await SqliteLog.open(
            self._path,
            node_id=self.id,
            store_id=str(uuid.uuid4()),
            members=None if self.is_standalone else ConfState(),
            cache_bytes_max=self._window_bytes_max,
        )
        stack.push_async_callback(self.log.close)
        self.replica = Replica(
            self.log, clock=SystemClock(), rng=random.Random(self.id), metrics=Transactions(), options=self._options
        )
        self.exchange = TransportAdapter(
            self.replica,
            self.log,
            address=self.address,
            http_address=self.http_address,
            listen=self.address,
            peers=self.peers,
            clock=self.clock,
            rng=random.Random(self.id),
            tls=self.tls,
            level=self.level,
        )
        self.cluster = Cluster(
            self.replica,
            self.log,
            self.exchange,
            peers=self.peers,
            clock=self.clock,
            replaces_lost_disks=self.heals,
        )
        group = await stack.enter_async_context(asyncio.TaskGroup())
        self._tasks = [group.create_task(self.exchange.transport.run())]
        await self.exchange.transport.wait_ready()
        self._tasks += [group.create_task(self.replica.run()), group.create_task(self.cluster.run())]
        self._running = stack

    async def stop(self) -> None:
        """Stop as after SIGTERM, but without handing leadership over."""
        if self._running is not None:
            stack, self._running = self._running, None
            await self.replica.stop()
            await self.exchange.transport.stop()
            self._tasks[-1].cancel()
            await stack.aclose()

    async def crash(self) -> None:
        """Stop abruptly, without writing or sending anything that is pending."""
        if self._running is not None:
            stack, self._running = self._running, None
            for task in self._tasks:
                task.cancel()
            await stack.aclose()

    def wipe(self) -> None:
        """Delete the log's files, to simulate a lost disk."""
        for suffix in ("", "-wal", "-shm", "-mark"):
            self._path.with_name(self._path.name + suffix).unlink(missing_ok=True)

    async def commit(self, *payloads: bytes) -> LogPosition:
        """Propose `payloads`, wait until all are committed on this node, and return the position of the last."""
        positions = [self.replica.propose(payload) for payload in payloads]
        await until(lambda: self.replica.applied_index >= positions[-1].log_index)
        return positions[-1]

    async def payloads(self) -> list[bytes]:
        """Return the application's payloads that are committed on this node."""
        payloads: list[bytes] = []
        after = 0
        while batch := await self.replica.read(after) if after < self.replica.applied_index else ():
            payloads += [entry.data for entry in batch if entry.data and entry.kind == 0]
            after = batch[-1].index
        return payloads


class Nodes:
    """All nodes of a test."""

    def __init__(self, folder: Path, options: ReplicaOptions, window_bytes_max: int) -> None:
        self._folder = folder
        self._options = options
        self._window_bytes_max = window_bytes_max
        self._nodes: dict[int, Node] = {}

    def __getitem__(self, node_id: int) -> Node:
        return self._nodes[node_id]

    @property
    def running(self) -> list[Node]:
        return [node for node in self._nodes.values() if node.is_running]

    @property
    def leader(self) -> Node:
        """The node that leads in the highest term."""
        leaders = [node for node in self.running if node.replica.is_leader]
        return max(leaders, key=lambda node: node.replica.status().term)

    def make(self, node_id: int) -> Node:
        node = self._nodes[node_id] = Node(
            node_id, self._folder, options=self._options, window_bytes_max=self._window_bytes_max
        )
        return node

    async def start(self, *node_ids: int) -> None:
        """Start nodes that are to form a cluster."""
        nodes = [self.make(node_id) for node_id in node_ids]
        for node in nodes:
            node.peers = {other.id: other.address for other in nodes if other is not node}
            await node.start()

    async def with_memories(self, node_id: int, *payloads: bytes) -> Node:
        """Start a node that ran alone before and holds `payloads`; it has no peers yet."""
        node = self.make(node_id)
        node.is_standalone = True
        await node.start()
        await node.replica.wait_ready()
        await node.commit(*payloads)
        await node.stop()
        node.is_standalone = False
        await node.start()
        await node.replica.wait_ready()
        return node

    def know_each_other(self) -> None:
        """Add all other running nodes to the CLUSTER_PEERS of each running node."""
        for node in self.running:
            node.peers.update({other.id: other.address for other in self.running if other is not node})

    async def until_led(self) -> Node:
        """Wait until all nodes follow one leader, and return it."""
        await until(lambda: len({node.replica.leader_id for node in self.running} - {0}) == 1 and self._all_led())
        return self.leader

    async def until_equal(self, nodes: Sequence[Node] = ()) -> None:
        """Wait until all running nodes, or `nodes`, have applied the leader's last entry."""
        last = self.leader.replica.status().last_index
        await until(lambda: all(node.replica.applied_index >= last for node in nodes or self.running))

    def _all_led(self) -> bool:
        return all(node.replica.leader_id for node in self.running) and any(n.replica.is_leader for n in self.running)


@asynccontextmanager
async def nodes(
    folder: Path, *, options: ReplicaOptions = OPTIONS, window_bytes_max: int = TAIL_CACHE_BYTES_MAX
) -> AsyncIterator[Nodes]:
    """Yield an empty set of nodes, and on exit crash those that are still running."""
    cluster = Nodes(folder, options, window_bytes_max)
    try:
        yield cluster
    except TimeoutError as error:  # what the nodes thought is gone with them
        for node in cluster.running:
            error.add_note(f"node {node.id}: {node.cluster.status()}")
        raise
    finally:
        for node in cluster.running:
            await node.crash()


@asynccontextmanager
async def formed(
    folder: Path, *node_ids: int, options: ReplicaOptions = OPTIONS, window_bytes_max: int = TAIL_CACHE_BYTES_MAX
) -> AsyncIterator[Nodes]:
    """Yield an initialized cluster of three nodes, or of `node_ids`."""
    async with nodes(folder, options=options, window_bytes_max=window_bytes_max) as cluster:
        await cluster.start(*(node_ids or (1, 2, 3)))
        await cluster[min(node_ids or (1,))].cluster.initialize()
        await cluster.until_led()
        await cluster.until_equal()
        yield cluster
