"""The nemesis, which injects the kinds of fault that the scenario allows, one after the other."""

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from engram.log.address_book import Member, encode_address_book
from engram.log.consensus.types import Change, ChangeKind, ConfChange, ConfState, Entry, EntryKind, Transition
from tests.simulation.clients import RequestAttempt
from tests.simulation.disk import SimulatedDisk
from tests.simulation.scenario import ELECTION_TICKS, TICK_US

if TYPE_CHECKING:
    from tests.simulation.node import Node
    from tests.simulation.world import World

ELECTION_US = ELECTION_TICKS * TICK_US
VOTERS_MIN = 2
"""Membership changes keep this many voters: an operator who goes below it accepts losing the cluster."""


class Nemesis:
    """Injects faults. Each method named in a scenario's `fault_names` is one kind of fault, and needs no arguments."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._rng = world.rng
        self._is_stopped = False
        self._bursts = 0
        self._awaits_successor = False

    def start(self) -> None:
        """Start injecting faults."""
        self._world.schedule(self._rng.below(2 * self._world.scenario.fault_interval_us), self._inject_fault)

    def _inject_fault(self, _: object) -> None:
        if not self._is_stopped:
            getattr(self, self._rng.pick(self._world.scenario.fault_names))()
            self.start()

    def stop(self) -> None:
        """Stop and clear all faults: links and disks work, clocks are roughly accurate, and all processes run."""
        self._is_stopped = True
        world = self._world
        world.network.cut.clear()
        world.network.is_calm = True
        for node in world.nodes.values():
            disk = node.disk
            disk.write_us = 500
            disk.hung_until_us = disk.full_until_us = 0
            disk.is_failing = False
            node.clock_rate = 0.9 + 0.2 * self._rng.random()
            node.paused_until_us = min(node.paused_until_us, world.now_us)
            node.restart()

    # Processes.

    def crash(self) -> None:
        self._kill([self._pick_node()])

    def crash_many(self) -> None:
        ids = self._world.ids
        self._kill([self._world.nodes[node_id] for node_id in self._rng.sample(ids, 1 + self._rng.below(len(ids)))])

    def _kill(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            node.crash()
            self._world.schedule(self._rng.below(6 * ELECTION_US), node.restart)
            if self._rng.chance(0.7):
                self._break_connections(node)

    def pause(self) -> None:
        node = self._pick_node()
        node.paused_until_us = self._world.now_us + self._rng.below(4 * ELECTION_US)

    def pause_between_reads(self) -> None:
        """Pause the leader during a read, and give it another as it wakes, before the messages that wait in its socket.

        It may have been replaced by then. Clients avoid a paused node, so they seldom ask it in that moment.
        """
        world, leader = self._world, self._world.leader()
        if leader is None:
            return
        self._read_from(leader)
        pause_us = self._rng.below(4 * ELECTION_US)
        leader.paused_until_us = world.now_us + pause_us
        world.schedule(pause_us, lambda _: self._run_if_up(leader, self._read_from))

    def _read_from(self, node: Node) -> None:
        """Send a read that is checked as any other. Its number is new, so the client does not take the response for its own."""
        world = self._world
        number = world.next_number()
        node.read(b"%d" % number, RequestAttempt(world.clients[0], number, len(world.checker.committed)))

    def clock(self) -> None:
        node = self._pick_node()
        node.clock_rate = 0.5 + 1.5 * self._rng.random()

    # Links.

    def split(self) -> None:
        """Cut the cluster in two."""
        ids = self._world.ids
        part = set(self._rng.sample(ids, 1 + self._rng.below(len(ids) - 1)))
        self._cut({(one, other) for one in ids for other in ids if (one in part) is not (other in part)})

    def isolate(self) -> None:
        node = self._world.leader() if self._rng.chance(0.6) else None
        alone = self._pick_node().id if node is None else node.id
        self._cut({(one, other) for one in self._world.ids for other in self._world.ids if alone in {one, other}})

    def one_way(self) -> None:
        """Cut links in one direction: all outgoing links of a node, all its incoming links, or random ones."""
        ids = self._world.ids
        alone = self._pick_node().id
        kinds = (
            {(alone, other) for other in ids},
            {(other, alone) for other in ids},
            {(one, other) for one in ids for other in ids if self._rng.chance(0.3)},
        )
        self._cut(self._rng.pick(kinds))

    def bridge(self) -> None:
        """Cut the cluster in two, except for one node that both halves can reach."""
        ids = self._rng.sample(self._world.ids, len(self._world.ids))
        middle, half = ids[0], set(ids[1 : 1 + len(ids) // 2])
        self._cut(
            {
                (one, other)
                for one in ids
                for other in ids
                if middle not in {one, other} and (one in half) is not (other in half)
            }
        )

    def _cut(self, links: set[tuple[int, int]]) -> None:
        if self._rng.chance(0.7):
            self._world.network.cut.clear()
        self._world.network.cut |= {link for link in links if link[0] != link[1]}
        if self._rng.chance(0.3):
            for node_id in self._world.ids:
                self._break_connections(self._world.nodes[node_id], only_cut=True)

    def strand(self) -> None:
        """Isolate the leader with too few other nodes, make it append entries that will be replaced, and heal later."""
        world, leader = self._world, self._world.leader()
        if leader is None:
            return
        others = [node_id for node_id in world.ids if node_id != leader.id]
        stranded = {leader.id, *self._rng.sample(others, self._rng.below(2 + len(others) // 2))}
        world.network.cut = {
            (one, other) for one in world.ids for other in world.ids if (one in stranded) is not (other in stranded)
        }
        if self._rng.chance(0.5):
            for node_id in sorted(stranded):
                world.nodes[node_id].disk.write_us = self._rng.pick((10_000, 100_000))
        self.burst()
        if self._rng.chance(0.5):
            for node_id in world.ids:
                self._break_connections(world.nodes[node_id], only_cut=True)
        world.schedule(self._rng.below(6 * ELECTION_US), lambda _: self.heal())

    def leave_stale_tail(self) -> None:
        """Isolate the leader, make it append entries, and heal as soon as a successor has committed others in their place.

        `strand` heals at a random time, which is mostly before the election, or so late that a snapshot replaces the tail.
        """
        world, leader = self._world, self._world.leader()
        if leader is None or self._awaits_successor:
            return
        world.network.cut = {
            link for other in world.ids if other != leader.id for link in ((leader.id, other), (other, leader.id))
        }
        self.burst()
        self._break_connections(leader)
        self._awaits_successor = True
        self._heal_after_successor_commits(leader.raw.term, world.now_us + 3 * ELECTION_US)

    def _heal_after_successor_commits(self, term: int, deadline_us: int) -> None:
        world = self._world
        if self._is_stopped:
            return
        if world.checker.committed[-1].term <= term and world.now_us < deadline_us:
            world.schedule(TICK_US, lambda _: self._heal_after_successor_commits(term, deadline_us))
            return
        self._awaits_successor = False
        self.heal()
        if self._rng.chance(0.3):  # an election, in which the longest log is not the newest
            self.lose_connection()
            self.step_down()

    def heal(self) -> None:
        self._world.network.cut.clear()

    def lose_connection(self) -> None:
        self._break_connections(self._world.leader() or self._pick_node())

    def _break_connections(self, node: Node, *, only_cut: bool = False) -> None:
        """Notify the other nodes, after a short random delay, that their connection to `node` is lost."""
        for other_id in self._world.ids:
            if other_id != node.id and (not only_cut or (node.id, other_id) in self._world.network.cut):
                self._world.schedule(self._rng.below(50_000), self._report_connection_lost, (other_id, node.id))

    def _report_connection_lost(self, pair: tuple[int, int]) -> None:
        node = self._world.nodes[pair[0]]
        if node.is_up and node.paused_until_us <= self._world.now_us:
            node.on_connection_lost(pair[1])

    # Disks.

    def slow_disk(self) -> None:
        self._pick_node().disk.write_us = self._rng.pick((500, 10_000, 100_000, 400_000))

    def hung_disk(self) -> None:
        self._pick_node().disk.hung_until_us = self._world.now_us + self._rng.below(3_000_000)

    def failing_sync(self) -> None:
        self._pick_node().disk.is_failing = True

    def full_disk(self) -> None:
        self._pick_node().disk.full_until_us = self._world.now_us + self._rng.below(4 * ELECTION_US)

    def replace_disk(self) -> None:
        """Give a non-member a new disk. If all nodes are members, propose to remove one instead."""
        world = self._world
        non_members = [node_id for node_id in world.ids if node_id not in _member_ids(world.checker.members)]
        if not non_members:
            self._propose([Change(ChangeKind.REMOVE, self._pick_node().id)])
            return
        self._replace_disk(self._rng.pick(non_members))

    def come_back(self, node_id: int = 0) -> None:
        """Remove a node, give it a new disk and add it again, within one term if all goes well."""
        node_id = node_id or self._pick_node().id
        members = self._world.checker.members
        if node_id in _member_ids(members):
            self._propose([Change(ChangeKind.REMOVE, node_id)])
        elif self._replace_disk(node_id):
            self._propose([Change(self._rng.pick((ChangeKind.ADD_LEARNER, ChangeKind.ADD_VOTER)), node_id)])
            return
        if self._rng.chance(0.9) and not self._is_stopped:
            self._world.schedule(self._rng.below(ELECTION_US), lambda _: self.come_back(node_id))

    def _replace_disk(self, node_id: int) -> bool:
        world = self._world
        if not self._is_permanently_removed(node_id):
            return False
        node = world.nodes[node_id]
        node.crash()
        node.disk = SimulatedDisk(node.id, world.new_store_id(node.id), world)
        node.applied_ever = 0
        if node.machine is not None:
            node.machine.on_wipe()
        world.schedule(self._rng.below(ELECTION_US), node.restart)
        return True

    def _is_permanently_removed(self, node_id: int) -> bool:
        """Return whether all members durably know that the node is removed, and no pending change could add it again.

        Otherwise its disk might be the only one to record that the removal is committed, and replacing it would lose that.
        """
        world = self._world
        logs: list[Sequence[Entry]] = [world.checker.committed, *(node.disk.rows for node in world.nodes.values())]
        logs += [node.raw.raft.log.unstable.entries for node in world.nodes.values() if node.is_up]
        logs += [message.entries for message in world.network.messages_in_flight()]
        members_index = world.checker.members_index
        members = _member_ids(world.checker.members)
        if node_id in members or any(world.nodes[member].disk.state.commit < members_index for member in members):
            return False
        return not any(
            entry.kind is not EntryKind.NORMAL and entry.index > members_index for entries in logs for entry in entries
        )

    # What an administrator does, and what may go wrong with it.

    def transfer(self) -> None:
        to = self._pick_node().id
        node = self._world.leader() or self._pick_node()
        self._run_if_up(node, lambda node: node.run_action(lambda raw: raw.transfer_leadership(to)))

    def change_members(self) -> None:
        """Add a learner, promote a learner, remove a member, or demote a voter to a learner."""
        node_id = self._pick_node().id
        members = self._world.checker.members
        if node_id in members.learners:
            kinds = (ChangeKind.ADD_VOTER, ChangeKind.ADD_VOTER, ChangeKind.REMOVE)
        elif node_id in members.voters:
            kinds = (ChangeKind.REMOVE, ChangeKind.REMOVE, ChangeKind.ADD_LEARNER)
        else:
            kinds = (ChangeKind.ADD_LEARNER, ChangeKind.ADD_LEARNER, ChangeKind.ADD_VOTER)
        changes = [Change(self._rng.pick(kinds), node_id)]
        self._propose(changes)
        if self._rng.chance(0.2):  # and back again, at once, in the same term
            self._world.schedule(self._rng.below(100_000), lambda _: self._propose([Change(kinds[0], node_id)]))

    def joint_change(self) -> None:
        kinds = (ChangeKind.ADD_VOTER, ChangeKind.ADD_VOTER, ChangeKind.ADD_LEARNER, ChangeKind.REMOVE)
        ids = self._rng.sample(self._world.ids, 1 + self._rng.below(3))
        transition = self._rng.pick((Transition.AUTO, Transition.JOINT_IMPLICIT, Transition.JOINT_EXPLICIT))
        self._propose([Change(self._rng.pick(kinds), node_id) for node_id in ids], transition)
        if transition is Transition.JOINT_EXPLICIT:
            self._world.schedule(self._rng.below(500_000), self.leave_joint)
        if self._rng.chance(0.5):  # no time is worse for another leader, or for a handover that comes to nothing
            fault = self._rng.pick((self.strand, self.isolate, self.transfer, self.rivals))
            self._world.schedule(self._rng.below(50_000), lambda _: None if self._is_stopped else fault())

    def leave_joint(self, _: object = None) -> None:
        """Leave a joint configuration that is not left automatically."""
        leader = self._world.leader()
        if leader is not None and leader.raw.raft.tracker.members.is_joint:
            self._run_if_up(leader, lambda node: node.run_action(lambda raw: raw.propose_conf_change(ConfChange())))

    def _propose(self, changes: list[Change], transition: Transition = Transition.AUTO) -> None:
        leader = self._world.leader()
        if leader is None or not _keeps_enough_voters(leader.raw.raft.tracker.members.incoming, changes):
            return
        address_book = {
            change.node_id: Member(
                address=f"node-{change.node_id}",
                store_id=self._world.nodes[change.node_id].disk.state.store_id,
            )
            for change in changes
            if change.kind in {ChangeKind.ADD_LEARNER, ChangeKind.ADD_VOTER}
        }
        change = ConfChange(tuple(changes), transition, encode_address_book(address_book))
        self._run_if_up(leader, lambda node: node.run_action(lambda raw: raw.propose_conf_change(change)))

    def step_down(self) -> None:
        self._run_if_up(
            self._world.leader() or self._pick_node(), lambda node: node.run_action(lambda raw: raw.step_down())
        )

    def rivals(self) -> None:
        """Make some nodes campaign at the same time, even if they know a leader."""
        for node_id in self._rng.sample(self._world.ids, 1 + self._rng.below(3)):
            node = self._world.nodes[node_id]
            if self._rng.chance(0.7):
                self._run_if_up(node, lambda node: node.run_action(lambda raw: raw.forget_leader()))
            self._run_if_up(node, lambda node: node.run_action(lambda raw: raw.campaign()))

    def report(self) -> None:
        about = self._pick_node().id
        leader = self._world.leader() or self._pick_node()
        if about == leader.id:
            return
        if self._rng.chance(0.5):
            self._run_if_up(leader, lambda node: node.run_action(lambda raw: raw.report_unreachable(about)))
        else:
            self._run_if_up(leader, lambda node: node.run_action(lambda raw: raw.report_snapshot(about, ok=False)))

    def snapshot(self) -> None:
        self._run_if_up(self._pick_node(), lambda node: node.take_snapshot())

    def burst(self) -> None:
        """Propose many commands at once, with no client waiting for them."""
        leader = self._world.leader()
        if leader is None:
            return
        numbers = [self._world.next_number() for _ in range(1 + self._rng.below(20))]
        payloads = [self._world.model.build_command(number, self._rng) for number in numbers]
        if self._rng.chance(0.3):
            self._run_if_up(leader, lambda node: node.run_action(lambda raw: raw.propose(*payloads)))
            return
        for data in payloads:
            self._run_if_up(leader, lambda node, data=data: node.run_action(lambda raw: raw.propose(data)))  # type: ignore[misc]

    def _pick_node(self) -> Node:
        return self._world.nodes[self._rng.pick(self._world.ids)]

    def _run_if_up(self, node: Node, action: Callable[[Node], object]) -> None:
        if node.is_up and node.paused_until_us <= self._world.now_us:
            action(node)


def _member_ids(members: ConfState) -> set[int]:
    return {*members.voters, *members.voters_outgoing, *members.learners, *members.learners_next}


def _keeps_enough_voters(voters: frozenset[int], changes: Sequence[Change]) -> bool:
    after = set(voters)
    for change in changes:
        (after.add if change.kind is ChangeKind.ADD_VOTER else after.discard)(change.node_id)
    return len(after) >= min(VOTERS_MIN, len(voters))
