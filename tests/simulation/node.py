"""A simulated node: the real Raft core, driven as `RaftDriver` drives it, but by the simulation's clock instead of tasks."""

from collections import deque
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from engram.log.address_book import ClusterMembership
from engram.log.consensus.rawnode import RawNode, Ready
from engram.log.consensus.types import (
    LOCAL_APPEND_THREAD,
    LOCAL_APPLY_THREAD,
    NO_NODE,
    ConfState,
    Entry,
    EntryKind,
    HardState,
    Message,
    MessageRefusedError,
    ProposalDroppedError,
    Role,
    decode_conf_change,
)
from engram.log.disk.write_plan import AppendRequest
from tests.simulation.clients import PendingRequests
from tests.simulation.disk import SimulatedDisk
from tests.simulation.machine import NodeStateMachine
from tests.simulation.network import NewerDisk
from tests.simulation.scenario import ELECTION_TICKS, TICK_US

if TYPE_CHECKING:
    from tests.simulation.clients import RequestAttempt
    from tests.simulation.world import World

HUNG_US = 1_000_000
"""As in the product, a node whose disk write takes longer than this must not lead."""

RESTART_US = 200_000

Step = Callable[[], None]
Write = Callable[[Step], None]
"""Starts a transaction, and calls its argument once the transaction is durable."""


class Node:
    """The node with one id. Its disk persists across crashes and restarts of its process."""

    def __init__(self, node_id: int, disk: SimulatedDisk, world: World) -> None:
        self.id = node_id
        self.disk = disk
        self.machine: NodeStateMachine | None = None
        self.incarnation = 0
        """Incremented on each start and crash, to recognize events left over from an earlier process."""
        self.is_up = False
        self.paused_until_us = 0
        self.clock_rate = 1.0
        self.applied_ever = 0
        """The highest index that a process of this node has applied with this disk."""
        self.raw: RawNode
        self.membership = ClusterMembership(ConfState())
        self.applied_index = 0
        self._pending = PendingRequests()
        self.members_seen: object = None
        self.led_term = self.term_seen = self.vote_seen = self.committed_seen = self.last_seen = self.last_term_seen = 0
        self.elected_at = 0
        self._world = world
        self._scenario = world.scenario
        self._hard_state = HardState()
        self._appends: list[Message] = []
        self._must_sync = False
        self._base_due = False
        self._write_started_us: int | None = None
        self._writing: Generator[Write] | None = None
        self._released: list[Message] = []
        self._applies: deque[Message] = deque()
        self.newer_disks: dict[int, NewerDisk] = {}
        """The disks that members reported for themselves, based on entries that this node has not applied yet."""
        self._covered_index = 0
        """The index of the last snapshot received. Entries up to it are no longer applied."""

    @property
    def is_leader(self) -> bool:
        return self.is_up and self.raw.raft.role is Role.LEADER

    @property
    def is_hung(self) -> bool:
        """Whether a disk write has been pending for so long that another node should lead."""
        started_us = self._write_started_us
        if started_us is None or self._world.now_us - started_us <= HUNG_US:
            return False
        return self.membership.voters != {self.id}

    # The process.

    def boot(self) -> None:
        """Start a process from the contents of the disk."""
        self.incarnation += 1
        self.is_up = True
        self.paused_until_us = 0
        disk, scenario = self.disk, self._scenario
        incarnation = self.incarnation
        disk.open(lambda: self._fail(incarnation))
        self._hard_state, members = disk.initial_state()
        self.membership = ClusterMembership(members, disk.state.base_book)
        self.applied_index = self._hard_state.commit
        self._appends, self._released = [], []
        self._applies = deque()
        self._covered_index = 0
        self.newer_disks = {}
        self._must_sync = self._base_due = False
        self._write_started_us = self._writing = None
        self._pending = PendingRequests()
        self.raw = RawNode(scenario.build_raft_config(self.id, disk, self._world.rng, applied=self.applied_index))
        self._world.checker.on_boot(self)
        for entry in disk.membership_changes(self.applied_index):
            self._change_members(entry)
            self._base_due = True  # a snapshot from before is worth nothing to whoever was added
        if self.machine is not None:
            self.machine.on_restart(self)
        self._raise_term_floor()
        if self.membership.voters == {self.id}:
            self.raw.campaign()
        self.settle()
        self._world.schedule(self._world.rng.below(TICK_US), self.tick, incarnation)

    def crash(self) -> None:
        """Kill the process immediately."""
        if not self.is_up:
            return
        self.is_up = False
        self.incarnation += 1
        self.disk.crash()

    def _fail(self, incarnation: int) -> None:
        """Crash the process after a disk failure, and retry starting it until that succeeds, as a supervisor would."""
        if incarnation != self.incarnation:
            return
        self.crash()
        self._world.schedule(RESTART_US, self.restart, None)

    def restart(self, _: object = None) -> None:
        if self.is_up:
            return
        if self.disk.full_until_us > self._world.now_us:  # the start must record its epoch
            self._world.schedule(RESTART_US, self.restart, None)
            return
        self.boot()

    # What reaches it.

    def tick(self, incarnation: int) -> None:
        if incarnation != self.incarnation:
            return
        world = self._world
        if self.paused_until_us > world.now_us:
            world.schedule(self.paused_until_us - world.now_us, self.tick, incarnation)
            return
        self._raise_term_floor()
        if self.is_hung:  # neither lead nor stand until a write succeeds
            self.raw.step_down()
        else:
            self.raw.tick()
        self.settle()
        world.schedule(int(TICK_US * self.clock_rate), self.tick, incarnation)

    def _raise_term_floor(self) -> None:
        if term_us := self._scenario.term_us:
            self.raw.set_term_floor(int(self._world.now_us * self.clock_rate) // term_us)

    def receive(self, message: Message) -> None:
        """Handle a message from another node."""
        if self.is_hung:
            return
        with suppress(MessageRefusedError, ProposalDroppedError):
            self.raw.step(message)
        self.settle()

    def run_action(self, action: Callable[[RawNode], None]) -> bool:
        """Run `action` on the Raft core; return False if it was a proposal that was dropped."""
        is_taken = True
        try:
            action(self.raw)
        except ProposalDroppedError:
            is_taken = False
        self.settle()
        return is_taken

    def propose(self, data: bytes, attempt: RequestAttempt) -> bool:
        """Append `data` if this node leads, and notify `attempt` when it is applied; return False if nothing is appended."""
        if self.is_hung:
            return False
        raw = self.raw
        try:
            raw.propose(data)
        except ProposalDroppedError:
            return False
        self._pending.add_write(raw.last_index, raw.term, attempt)
        self.settle()
        return True

    def read(self, context: bytes, attempt: RequestAttempt) -> None:
        """Request a read index, and notify `attempt` once that index is applied."""
        self._pending.add_read(context, attempt)
        self.raw.read_index(context)
        self.settle()

    def on_connection_lost(self, node_id: int) -> None:
        """Handle a broken connection to `node_id`. If that node was the leader, schedule a campaign."""
        raft = self.raw.raft
        self.raw.report_unreachable(node_id)
        if raft.leader_id == node_id and raft.role is Role.FOLLOWER:
            self.raw.forget_leader()
            others = sorted(self.membership.voters - {node_id})
            if self.id in others:
                delay_us = others.index(self.id) * ELECTION_TICKS * TICK_US // 3
                self._world.schedule(delay_us, self._campaign_if_leaderless, self.incarnation)
        self.settle()

    def _campaign_if_leaderless(self, incarnation: int) -> None:
        if incarnation != self.incarnation or self.paused_until_us > self._world.now_us:
            return
        raft = self.raw.raft
        if raft.leader_id == NO_NODE and raft.role is Role.FOLLOWER and not self.is_hung:
            self.raw.campaign()
            self.settle()

    def take_snapshot(self) -> None:
        """Move the base as soon as the disk is idle."""
        self._base_due = True
        self.settle()

    def rewrite(self, payloads: Mapping[int, bytes], done: Step) -> None:
        """Erase payloads from the log on disk, then call `done`."""
        incarnation = self.incarnation
        self.disk.rewrite(payloads, lambda: done() if incarnation == self.incarnation else None)

    # One settled state to the next.

    def settle(self) -> None:
        """Run the Raft core as far as it gets without the disk, and start the next write if none is in progress."""
        raw = self.raw
        while True:
            if self._released:
                released, self._released = self._released, []
                for message in released:
                    with suppress(MessageRefusedError):  # its own answer, of a node that is no member any more
                        raw.step(message)
            if raw.has_ready():
                self._handle_ready(raw.ready())
            elif (self._appends or self._base_due) and self._write_started_us is None:
                self._dispatch()
            elif not self._released:
                break
        self._world.checker.check_node(self)
        self.disk.window.trim(self.applied_index)

    def _handle_ready(self, ready: Ready) -> None:
        world = self._world
        world.checker.on_ready(self, ready)
        for message in ready.messages:
            to = message.to
            if to == LOCAL_APPEND_THREAD:
                self._queue_append(message)
            elif to == LOCAL_APPLY_THREAD:
                self._begin_apply(message)
            else:
                world.checker.on_send(self, message)
                world.network.send(self, message)
        if ready.read_states:
            self._pending.on_read_states(ready.read_states)
            self._pending.serve_reads(self)

    def _queue_append(self, message: Message) -> None:
        if message.term:
            previous = self._hard_state
            self._hard_state = HardState(message.term, message.vote, message.commit)
            if message.term != previous.term or message.vote != previous.vote:
                self._must_sync = True
        if message.entries or message.snapshot is not None:
            self._must_sync = True
        if message.snapshot is not None:
            self._covered_index = message.snapshot.meta.index
        self._appends.append(message)

    def _dispatch(self) -> None:
        batch, self._appends = self._appends, []
        if not (self._must_sync or self._base_due):  # at most a higher commit index, for the next transaction to take
            self._release(batch)
            return
        self._must_sync = False
        self._write_started_us = self._world.now_us
        self._writing = self._write(batch, self._hard_state)
        self._continue_write(self.incarnation)

    def _continue_write(self, incarnation: int) -> None:
        """Start the next transaction of the current write, now that the previous one is durable."""
        if incarnation != self.incarnation:
            return
        world = self._world
        if self.paused_until_us > world.now_us:
            world.schedule(self.paused_until_us - world.now_us, self._continue_write, incarnation)
            return
        assert self._writing is not None
        write = next(self._writing, None)
        if write is not None:
            write(lambda: self._continue_write(incarnation))
            if self._released:  # what the transaction before it promised
                self.settle()
            return
        self._write_started_us = self._writing = None
        self.settle()

    def _write(self, batch: Sequence[Message], hard_state: HardState) -> Generator[Write]:
        disk = self.disk
        first = 0
        for position, message in enumerate(batch):
            if message.snapshot is None:
                continue
            before = batch[first:position]
            if any(one.entries for one in before):
                state = HardState(hard_state.term, hard_state.vote)  # the commit index is the snapshot's
                appends = [*_build_append_requests(before), AppendRequest(hard_state=state)]
                yield lambda done, appends=appends, before=before: disk.append(appends, before, done)  # type: ignore[misc]
            yield lambda done, snapshot=message.snapshot: disk.install(snapshot, hard_state, done)  # type: ignore[misc]
            self._on_snapshot_installed()
            first = position
        rest = batch[first:]
        appends = [*_build_append_requests(rest), AppendRequest(hard_state=hard_state)]
        yield lambda done: disk.append(appends, rest, done)
        self._release(batch)
        if self._base_due or disk.needs_base_move(self.applied_index, self._scenario.snapshot_threshold):
            self._base_due = False
            if self.applied_index > disk.state.base_index:
                index, members, address_book = (
                    self.applied_index,
                    self.membership.members,
                    self.membership.snapshot_address_book,
                )
                yield lambda done: disk.move_base(index, members, address_book, done)

    def _release(self, batch: Sequence[Message]) -> None:
        """Send the responses that were waiting for `batch` to be durable."""
        world = self._world
        for message in batch:
            for response in message.responses:
                world.checker.on_send(self, response)
                if response.to == self.id:
                    self._released.append(response)
                else:
                    world.network.send(self, response)

    # What is committed.

    def _begin_apply(self, message: Message) -> None:
        if not self._scenario.is_apply_slow:
            self._apply(message)
            return
        self._applies.append(message)
        if len(self._applies) == 1:
            self._world.schedule(self._world.rng.below(self._scenario.write_us), self._apply_next, self.incarnation)

    def _apply_next(self, incarnation: int) -> None:
        if incarnation != self.incarnation:
            return
        world = self._world
        if self.paused_until_us > world.now_us:
            world.schedule(self.paused_until_us - world.now_us, self._apply_next, incarnation)
            return
        self._apply(self._applies.popleft())
        if self._applies:
            world.schedule(world.rng.below(self._scenario.write_us), self._apply_next, incarnation)
        self.settle()

    def _apply(self, message: Message) -> None:
        checker = self._world.checker
        for entry in message.entries:
            if entry.index <= max(self.applied_index, self._covered_index):
                checker.on_skipped_by_snapshot(self, entry)
                continue
            checker.on_apply(self, entry)
            self.applied_index = entry.index
            if entry.kind is not EntryKind.NORMAL:
                self._change_members(entry)
                self._base_due = True
            self._pending.on_applied(self, entry)
        if self.machine is not None:
            self.machine.on_applied(self)
        self._pending.serve_reads(self)
        self._released.extend(message.responses)

    def _on_snapshot_installed(self) -> None:
        state = self.disk.state
        self.applied_index = state.base_index
        self.membership.replace(state.base_members, state.base_book)
        self._world.checker.on_snapshot_installed(self)
        if self.machine is not None:
            self.machine.on_applied(self)

    def _change_members(self, entry: Entry) -> None:
        change = decode_conf_change(entry)
        members = self.raw.apply_conf_change(change)
        self.membership.apply(change, members)
        self._world.checker.on_members_changed(self, entry.index, members)


def _build_append_requests(batch: Sequence[Message]) -> list[AppendRequest]:
    return [AppendRequest(entries=message.entries) for message in batch if message.entries]
