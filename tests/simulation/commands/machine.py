"""A simulated machine: its disk, its settings and its process, which runs the product's own code from the log upwards.

Only SQLite's thread, the network and the clock are faked: see `FakeDatabase`, wire.py and loop.py.
"""

import asyncio
import sqlite3
import weakref
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextvars import Context
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol, cast

from engram.disk.database import Connection, Database
from engram.errors import ConfigError
from engram.log.address_book import AddressBook, Member
from engram.log.cluster import Cluster
from engram.log.consensus.types import ConfState, Entry
from engram.log.disk import restore, rows, startup
from engram.log.disk.rows import LogState
from engram.log.disk.sqlite import TAIL_CACHE_BYTES_MAX, SqliteLog
from engram.log.members.disaster_recovery import RecoveryResult, recover_cluster
from engram.log.replica import Replica
from engram.log.transport_adapter import TransportAdapter
from tests.log.replicas import Transactions
from tests.simulation.commands.wire import CURRENT_HOST, Host
from tests.simulation.seeded_random import SeededRandom

if TYPE_CHECKING:
    from tests.simulation.commands.world import World


STANDALONE_ID = 1


class LoopClock:
    """The loop's time, which all machines agree on."""

    def now_ms(self) -> int:
        return 1_800_000_000_000 + int(self.monotonic_s() * 1000)

    def monotonic_s(self) -> float:
        return asyncio.get_running_loop().time()


class JoinListener(Protocol):
    """Is notified when a disk joins a cluster."""

    def on_joined(self, before: LogState, after: LogState) -> None:
        """Handle a change of the cluster that a disk belongs to."""


class InMemoryDisk:
    """The data that outlives a machine's process: an in-memory SQLite database."""

    def __init__(self) -> None:
        self.connection = sqlite3.connect(
            ":memory:", isolation_level=None, cached_statements=256, check_same_thread=False
        )
        weakref.finalize(self, self.connection.close)  # a simulation abandons disks

    @property
    def state(self) -> LogState | None:
        """The stored state of the log, or None if there is no log."""
        return None if rows.detect_format(self.connection) is None else rows.load_state(self.connection)

    def copy(self) -> InMemoryDisk:
        """Return a new disk with the same contents."""
        copy = InMemoryDisk()
        self.connection.backup(copy.connection)
        return copy

    def read(self, after: int, up_to: int) -> Sequence[Entry]:
        """Return all rows of (after, up_to]."""
        state = self.state
        assert state is not None
        return rows.read_entries(self.connection, after, up_to, up_to, base_index=state.base_index)


class FakeDatabase:
    """A replacement for `engram.disk.database.Database` that has no thread and adds a random latency to transactions."""

    path = Path("log.db")

    def __init__(self, disk: InMemoryDisk, rng: SeededRandom, latency_s: float) -> None:
        self._connection = disk.connection
        self._rng = rng
        self._latency_s = latency_s
        self._host = CURRENT_HOST.get()

    async def run[T](self, function: Callable[[Connection], T]) -> T:
        return function(self._connection)

    async def transact[T](self, function: Callable[[Connection], T], *, after: Callable[[], None] = lambda: None) -> T:
        latency_s = self._latency_s * self._rng.random()
        if self._rng.chance(0.5):  # a crash meanwhile, and there is nothing of it
            try:
                await asyncio.sleep(latency_s)
            except asyncio.CancelledError:
                if self._host.is_alive:  # as the thread would: nobody stops that
                    self._transact(function)
                raise
            return self._transact(function)
        result = self._transact(function)
        await asyncio.sleep(latency_s)
        return result

    async def truncate_wal(self) -> bool:
        return True

    async def close(self) -> None:
        """Do nothing: the disk outlives the process."""

    def _transact[T](self, function: Callable[[Connection], T]) -> T:
        assert self._host.is_alive, "a dead process writes"
        self._connection.execute("BEGIN IMMEDIATE")
        try:
            result = function(self._connection)
        except BaseException:
            self._connection.execute("ROLLBACK")
            raise
        self._connection.execute("COMMIT")
        return result


class ObservedLog(SqliteLog):
    """The product's log, extended to notify `join_listener` when it joins or bootstraps a cluster."""

    join_listener: JoinListener

    async def join_cluster(self, cluster_id: str) -> None:
        before = self.state
        await super().join_cluster(cluster_id)
        self.join_listener.on_joined(before, self.state)

    async def bootstrap(self, cluster_id: str, members: ConfState, address_book: AddressBook) -> None:
        before = self.state
        await super().bootstrap(cluster_id, members, address_book)
        self.join_listener.on_joined(before, self.state)


class _LeaderObserver(Transactions):
    """Notifies the checker when its process becomes the leader."""

    def __init__(self, process: SimulatedProcess) -> None:
        super().__init__()
        self._process = process

    def count_leader_change(self, leader_id: int, **_: bool) -> None:
        status = self._process.replica.status()
        if leader_id == status.node_id:
            self._process.machine.world.checker.on_elected(self._process, status.term)


class SimulatedProcess(Host):
    """One run of engram on a machine."""

    def __init__(self, machine: SimulatedMachine) -> None:
        super().__init__(machine.number)
        self.machine = machine
        self.node_id = machine.node_id
        self.peers = dict(machine.peers)
        self.address = machine.address
        self.cluster: Cluster | None = None
        """None if the node runs standalone."""
        self.log: ObservedLog
        self.replica: Replica
        self.adapter: TransportAdapter
        self.is_ready = asyncio.Event()
        """Set once startup has succeeded or failed."""
        self.refusal = ""
        """The error that prevented startup; empty if there was none."""
        self._stopping = asyncio.Event()
        self._tasks: list[asyncio.Task[Any]] = []
        self.context = Context()
        self.context.run(CURRENT_HOST.set, self)
        self.task = self.spawn(self._run())

    @property
    def is_serving(self) -> bool:
        return self.is_alive and self.is_ready.is_set() and not self.refusal and not self.task.done()

    @property
    def takes_writes(self) -> bool:
        """Whether this node would attempt a client's write, by the same rule as the API."""
        return self.is_serving and (self.replica.is_leader if self.cluster is None else self.cluster.is_leader)

    def spawn[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Run `work` as a task of this process, which is cancelled when the process exits."""
        task = asyncio.get_running_loop().create_task(work, context=self.context)
        self._tasks = [one for one in self._tasks if not one.done()]
        self._tasks.append(task)
        return task

    async def stop(self) -> None:
        """Shut down gracefully, as on SIGTERM."""
        self._stopping.set()
        await asyncio.wait([self.task])
        self.kill()

    def kill(self) -> None:
        """Kill the process immediately."""
        self.machine.world.network.kill(self)
        for work in self._tasks:
            work.cancel()

    async def _run(self) -> None:
        try:
            self.log = self._open_log()
        except ConfigError as error:
            self.refusal = str(error)
            self.is_ready.set()
            return
        world = self.machine.world
        self.replica = Replica(
            self.log, clock=LoopClock(), rng=world.new_random(), metrics=_LeaderObserver(self), options=world.options
        )
        async with asyncio.TaskGroup() as group:
            if self.node_id is None:
                group.create_task(self.replica.run())
                self.is_ready.set()
                await self._stopping.wait()
            else:
                await self._serve(self.node_id, group)
            await self.replica.stop()
            if self.node_id is not None:
                await self.adapter.transport.stop()

    async def _serve(self, node_id: int, group: asyncio.TaskGroup) -> None:
        machine, world = self.machine, self.machine.world
        self.adapter = TransportAdapter(
            self.replica,
            self.log,
            address=self.address,
            http_address=machine.http_address,
            listen=self.address,
            peers=self.peers,
            clock=LoopClock(),
            rng=world.new_random(),
        )
        self.cluster = Cluster(
            self.replica,
            self.log,
            self.adapter,
            peers=self.peers,
            clock=LoopClock(),
            replaces_lost_disks=world.replaces_lost_disks,
        )
        group.create_task(self.adapter.transport.run())
        try:
            await self.adapter.wait_ready()
        except ConfigError as error:
            self.refusal = str(error)
            self.is_ready.set()
            await self.adapter.transport.stop()
            return
        group.create_task(self.replica.run())
        background = group.create_task(self.cluster.run())
        self.is_ready.set()
        await self._stopping.wait()
        await self.cluster.hand_over_leadership()
        background.cancel()

    def _open_log(self) -> ObservedLog:
        """Open the log, as `SqliteLog.open` and `engram.node.storage.open_log` do."""
        machine, is_alone = self.machine, self.node_id is None
        own_id = self.node_id or STANDALONE_ID
        members = ConfState(voters=(own_id,)) if is_alone else ConfState()
        new = LogState(store_id=machine.world.new_store_id(), node_id=own_id, base_members=members)
        opened = startup.load_for_writing(machine.disk.connection, new, TAIL_CACHE_BYTES_MAX)
        if is_alone and opened.state.cluster_id:
            raise ConfigError("the log belongs to a cluster: set NODE_ID and RAFT_ADDR")
        log = ObservedLog(
            cast("Database", FakeDatabase(machine.disk, machine.world.rng, machine.world.flush_s)), opened, None
        )
        log.join_listener = machine.world.checker
        return log


class SimulatedMachine:
    """A machine with a disk, settings and at most one running process."""

    def __init__(self, number: int, world: World) -> None:
        self.number = number
        self.world = world
        self.disk = InMemoryDisk()
        self.node_id: int | None = number
        """NODE_ID, or None if it is unset and the node runs standalone."""
        self.address = f"10.0.0.{number}:4000"
        self.peers: Mapping[int, str] = {}
        self.process: SimulatedProcess | None = None

    @property
    def http_address(self) -> str:
        return f"10.0.0.{self.number}:3000"

    @property
    def running(self) -> SimulatedProcess | None:
        """The process that serves, if there is one."""
        process = self.process
        return process if process is not None and process.is_serving else None

    async def start(self) -> str:
        """Start engram unless it is running; return the startup error, or an empty string."""
        if self.process is not None and self.process.is_alive:
            return ""
        process = self.process = SimulatedProcess(self)
        await process.is_ready.wait()
        if process.refusal:
            process.kill()
        return process.refusal

    async def stop(self) -> None:
        """Stop engram if it is running."""
        if self.process is not None and self.process.is_alive:
            await self.process.stop()

    def kill(self) -> None:
        if self.process is not None and self.process.is_alive:
            self.process.kill()

    async def restore(self, entries: Sequence[Entry]) -> None:
        """Restore a backup onto the empty disk, as `engram restore` does."""
        host = Host(self.number)
        await self._run_offline(host, partial(self._restore, entries))

    async def recover(self) -> RecoveryResult:
        """Run the equivalent of `engram cluster recover`, which may raise `ConfigError`."""
        return await self._run_offline(Host(self.number), self._recover)

    async def _restore(self, entries: Sequence[Entry]) -> None:
        async def batches() -> Any:
            yield entries

        database = cast("Database", FakeDatabase(self.disk, self.world.rng, 0))
        await restore.write_entries(database, restore.build_initial_state(self.node_id or STANDALONE_ID), batches())

    async def _recover(self) -> RecoveryResult:
        state = self.disk.state
        if self.node_id is None or state is None:
            raise ConfigError("NODE_ID and RAFT_ADDR are not set: recover a node with the settings that it ran with")
        opened = startup.load_for_writing(self.disk.connection, state, TAIL_CACHE_BYTES_MAX)
        log = SqliteLog(cast("Database", FakeDatabase(self.disk, self.world.rng, 0)), opened, None)
        own = Member(address=self.address, http_address=self.http_address, store_id=state.store_id)
        return await recover_cluster(log, own, self.peers)

    @staticmethod
    async def _run_offline[T](host: Host, command: Callable[[], Coroutine[Any, Any, T]]) -> T:
        context = Context()
        context.run(CURRENT_HOST.set, host)
        return await asyncio.get_running_loop().create_task(command(), context=context)
