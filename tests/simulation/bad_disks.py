"""Runs in which a disk is set back to an older copy, or stays full for longer than a member may stall.

A disk that is set back breaks what Raft assumes, so `invariants` does not hold here, and acknowledged writes may be lost. These claims do:

* No node replaces an entry that it has applied. It stops instead.
* A linearizable read sees the history of the leader that confirmed it.
* A member that lacks entries and takes none is not ready for long. Once the faults end, every member that runs is ready.
* No node stops unless a disk was set back.

Entries are compared by identity: the simulated network passes them on as they are, and nothing is erased.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from engram.errors import DivergedLogError, FatalError, LostEntriesError
from engram.log.consensus.types import Entry, Message, MessageType
from engram.log.disk.rows import LogState
from engram.node.catch_up import STALL_S, ProgressWatch, Target
from tests.simulation.disk import SimulatedDisk
from tests.simulation.faults import ELECTION_US, Nemesis
from tests.simulation.healing import ELECTIONS_MAX
from tests.simulation.invariants import InvariantViolation
from tests.simulation.node import Node
from tests.simulation.world import World

SECOND_US = 1_000_000
POLL_US = 200_000
STUCK_US_MAX = int(STALL_S * SECOND_US) + 2 * SECOND_US
"""A read index that was asked for just before a member got stuck may still count as its progress."""

FAULT_NAMES = ("crash", "isolate", "split", "heal", "transfer", "snapshot", "burst", "burst", "burst", "copy_disk")


def is_prefix(entries: Sequence[Entry], log: Sequence[Entry]) -> bool:
    pairs = zip(entries[1:], log[1:], strict=False)  # each founder makes its own first entry
    return len(entries) <= len(log) and all(one is other for one, other in pairs)


class DiskCopy(NamedTuple):
    """A snapshot of a node's disk, which has its read models, too."""

    state: LogState
    rows: list[Entry]
    applied: list[Entry]


class StoppingDisk(SimulatedDisk):
    """A disk whose node stops when the rows of a snapshot continue another history."""

    def _stage(self, entries: Sequence[Entry]) -> None:
        try:
            super()._stage(entries)
        except DivergedLogError as error:
            self._world.schedule(0, self._world.nodes[self.node_id].stop, error)

    def restore(self, disk_copy: DiskCopy) -> None:
        self.state, self.rows, self._staged = disk_copy.state, list(disk_copy.rows), []


class Probe:
    """A member's request for a read index, as `CatchUpMonitor` makes it."""

    def __init__(self, node: WatchedNode, context: bytes, asked_s: float) -> None:
        self._node, self._context, self._asked_s = node, context, asked_s
        self.index = 0

    def on_read_index(self, index: int) -> None:
        self.index = index
        self._node.watch.target = self._node.watch.target or Target(index, self._asked_s)

    def on_read_served(self, node: WatchedNode) -> None:
        history = node.world.checker.read_histories.pop((self._context, node.raw.term), None)
        if history is not None and not is_prefix(history[: self.index], node.applied):
            raise InvariantViolation(
                f"node {node.id} answers a linearizable read from another history than its leader's"
            )


class WatchedNode(Node):
    """A node that judges its own readiness, and does not start again after a fatal error."""

    def __init__(self, node_id: int, world: World) -> None:
        super().__init__(node_id, StoppingDisk(node_id, world.new_store_id(node_id), world), world)
        self.world = world
        self.applied: list[Entry] = []
        """What its read models were made from."""
        self.failure: FatalError | None = None
        self.watch = ProgressWatch(0.0)
        self._stuck_since: tuple[int, int] | None = None
        """The applied index that is behind the leader's commit index, and since when."""

    @property
    def is_ready(self) -> bool:
        has_leader = self.is_up and bool(self.raw.raft.leader_id)
        return has_leader and self.watch.has_caught_up and not self.watch.explain_stall(self.world.now_us / SECOND_US)

    def read_log(self) -> list[Entry]:
        unstable = self.raw.raft.log.unstable
        return [*self.disk.rows[: unstable.offset - 1], *unstable.entries]

    def boot(self) -> None:
        if self.failure is not None:
            return
        self.disk.record_commit(len(self.applied))
        self.applied = self.disk.rows[: self.disk.state.commit]
        self.watch, self._stuck_since = ProgressWatch(self.world.now_us / SECOND_US), None
        super().boot()
        self.world.schedule(POLL_US, self._poll, self.incarnation)

    def receive(self, message: Message) -> None:
        try:
            super().receive(message)
        except (DivergedLogError, LostEntriesError) as error:
            self.stop(error)

    def stop(self, error: FatalError) -> None:
        if not self.world.nemesis.has_set_back:
            raise error
        self.failure = error
        self.crash()

    def _poll(self, incarnation: int) -> None:
        if incarnation != self.incarnation:
            return
        world = self.world
        now_s, staged_count = world.now_us / SECOND_US, self.disk.staged_index - self.disk.state.commit
        self.watch.observe(now_s, applied_index=self.applied_index, staged_count=staged_count)
        self._check_readiness()
        if self.watch.target is None:
            context = b"%d" % world.next_number()
            self.read(context, Probe(self, context, now_s))
        world.schedule(POLL_US, self._poll, incarnation)

    def _check_readiness(self) -> None:
        leader, now_us = self.world.leader(), self.world.now_us
        if self._stuck_since is None or self._stuck_since[0] != self.applied_index:
            is_behind = leader is not None and leader.raw.committed > self.applied_index
            self._stuck_since = (self.applied_index, now_us) if is_behind else None
        elif self.is_ready and self.is_hung and now_us - self._stuck_since[1] > STUCK_US_MAX:
            raise InvariantViolation(
                f"node {self.id} is ready, and has been stuck at entry {self.applied_index} for long"
            )


class HistoryChecker:
    """Takes the place of `InvariantChecker`."""

    def __init__(self) -> None:
        self.read_histories: dict[tuple[bytes, int], list[Entry]] = {}
        """By the context of a follower's read, and the term: the leader's log up to the read index. A later leader may lack that."""

    def on_send(self, node: WatchedNode, message: Message) -> None:
        if message.type is MessageType.READ_INDEX_RESPONSE:
            self.read_histories[message.entries[0].data, message.term] = node.read_log()[: message.index]

    def on_apply(self, node: WatchedNode, entry: Entry) -> None:
        node.applied.append(entry)
        if not is_prefix(node.applied, node.disk.rows):
            raise InvariantViolation(f"node {node.id} has replaced an entry that it had applied")

    def on_snapshot_installed(self, node: WatchedNode) -> None:
        if not is_prefix(node.applied, node.disk.rows):
            raise InvariantViolation(f"node {node.id} has replaced an entry that it had applied by a snapshot")
        node.applied = node.disk.rows[: node.applied_index]

    def _ignore(self, *_: object) -> None:
        """Check nothing."""

    on_bootstrap = on_boot = on_ready = on_staged = on_state_recorded = _ignore
    on_skipped_by_snapshot = on_members_changed = check_node = _ignore


class DiskNemesis(Nemesis):
    """Adds the faults of disks."""

    def __init__(self, world: World) -> None:
        super().__init__(world)
        self._copies: dict[int, DiskCopy] = {}
        self.has_set_back = False

    def copy_disk(self) -> None:
        node = self._pick_node()
        self._copies.setdefault(node.id, DiskCopy(node.disk.state, list(node.disk.rows), list(node.applied)))

    def set_disk_back(self) -> None:
        """Start a node from its copy, mostly while the nodes that have the most are down."""
        if not self._copies:
            return
        world = self._world
        node = world.nodes[self._rng.pick(sorted(self._copies))]
        disk_copy = self._copies.pop(node.id)
        node.crash()
        node.disk.restore(disk_copy)
        node.applied, self.has_set_back = disk_copy.applied, True
        world.schedule(ELECTION_US, node.restart)
        others = sorted(
            (other for other in world.nodes.values() if other is not node), key=lambda other: -len(other.applied)
        )
        for other in others[: len(others) // 2] if self._rng.chance(0.8) else ():
            other.crash()
            world.schedule(self._rng.between(4, 12) * ELECTION_US, other.restart)
        self.heal()

    def fill_disk(self) -> None:
        """Let the writes of a node wait, as they do on a full disk, unless another disk is full."""
        world = self._world
        if all(node.disk.hung_until_us <= world.now_us for node in world.nodes.values()):
            self._pick_node().disk.hung_until_us = world.now_us + STUCK_US_MAX + self._rng.below(4 * SECOND_US)


class BadDiskWorld(World):
    """A cluster of three or five voters without clients; its entries come from the nemesis."""

    def __init__(self, seed: int, **options) -> None:
        super().__init__(seed, **options)
        size = self.rng.pick((3, 3, 5))
        disk_faults = self.rng.pick((("set_disk_back",), ("set_disk_back",), ("set_disk_back", "fill_disk")))
        fault_names = (*FAULT_NAMES, *disk_faults)
        if self.rng.chance(0.15):  # no crash or election makes the stuck member forget its leader
            fault_names = ("burst", "fill_disk")
        # As in the product, links keep their order, and appends arrive whole while a member catches up on hundreds of entries.
        shortening = 0.0 if "fill_disk" in fault_names else self.scenario.shortening
        self.scenario = replace(
            self.scenario, size=size, spares=0, starts_on_one_node=False, fault_names=fault_names, term_us=50_000,
            clock_rate_min=1.0, clock_rate_max=1.0, is_apply_slow=False, is_ordered=True, shortening=shortening, uncommitted_bytes_max=10**9,
        )  # fmt: skip
        self.duration_us = (20 if "fill_disk" in fault_names else 8) * SECOND_US
        self.ids, self.clients = tuple(range(1, size + 1)), []
        self.checker, self.nemesis = HistoryChecker(), DiskNemesis(self)

    def new_node(self, node_id: int) -> Node:
        return WatchedNode(node_id, self)


def run_with_bad_disks(world: BadDiskWorld) -> None:
    """Run the faults, end them, and check that the members that have not stopped agree."""
    world.start()
    world.schedule(3600 * SECOND_US, lambda _: None)  # all nodes may stop
    while world.now_us < world.duration_us:
        world.run_for(ELECTION_US)
    full_until_us = max(node.disk.hung_until_us for node in world.nodes.values())
    world.nemesis.stop()
    while world.now_us < full_until_us:  # the write that waits ends then
        world.run_for(ELECTION_US)
    for _ in range(ELECTIONS_MAX):
        world.run_for(ELECTION_US)
        problem = _find_problem(world)
        if problem is None:
            return
    raise InvariantViolation(f"after {ELECTIONS_MAX} election timeouts without any trouble {problem}")


def _find_problem(world: BadDiskWorld) -> str | None:
    running = [node for node in world.nodes.values() if node.failure is None]
    leader = world.leader()
    if leader is None:
        return "nobody leads" if 2 * len(running) > len(world.ids) else None
    for node in running:
        if not (node.is_ready and len(node.applied) == len(leader.read_log())):
            return f"node {node.id} has neither stopped nor caught up with leader {leader.id}"
        if not is_prefix(node.applied, leader.read_log()):
            raise InvariantViolation(f"node {node.id} is ready with another history than that of leader {leader.id}")
    return None
