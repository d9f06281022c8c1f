"""The invariants that must hold after every step, checked with access to every node's memory and disk.

The cost of each check is independent of the log's length. Log Matching (two entries with the same index and term are
identical, and so are the logs before them) follows by induction from the check on each append: the entry equals the one
first seen with that index and term, and its predecessor has the same term as it had then. So the term at an index
identifies the whole log up to that index, and comparing two terms compares the logs.
"""

from bisect import bisect_right
from collections.abc import Sequence
from typing import TYPE_CHECKING

from engram.log.consensus.confchange import check_configuration
from engram.log.consensus.raft import Raft
from engram.log.consensus.rawnode import Ready
from engram.log.consensus.tracker import ProgressState
from engram.log.consensus.types import NO_NODE, ConfState, Entry, Message, MessageType, Role
from engram.log.disk.rows import LogState

if TYPE_CHECKING:
    from tests.simulation.machine import ReferenceModel
    from tests.simulation.node import Node
    from tests.simulation.world import World

_TERM_BITS = 24
_FROM_LEADER = frozenset({MessageType.APPEND, MessageType.HEARTBEAT, MessageType.SNAPSHOT, MessageType.TIMEOUT_NOW})


class InvariantViolation(Exception):  # noqa: N818 - the usual term
    """An invariant does not hold."""


class InvariantChecker:
    """Tracks what the nodes have promised, and raises `InvariantViolation` when a promise is broken."""

    def __init__(self, world: World, model: ReferenceModel) -> None:
        self.committed: list[Entry] = []
        """All entries that any node has committed: entry n is at position n - 1."""
        self._world = world
        self._model = model
        self._first_seen: dict[int, tuple[Entry, int]] = {}
        """By index and term: the entry as it was first seen, and the term of its predecessor."""
        self._leaders: dict[int, int] = {}
        self._votes: dict[tuple[int, int], tuple[int, str]] = {}
        """By term and voter: the candidate voted for, and the id of the store that holds the vote."""
        self._committed_in: dict[int, int] = {}
        """The highest index that each term's leader committed."""
        self._config_indexes: list[int] = []
        self._configs: list[ConfState] = []
        """The memberships, each in effect from the log index at the same position in `_config_indexes`."""

    @property
    def members(self) -> ConfState:
        """The newest membership that any node has applied."""
        return self._configs[-1]

    @property
    def members_index(self) -> int:
        """The index of the entry that established `members`."""
        return self._config_indexes[-1]

    def on_ready(self, node: Node, ready: Ready) -> None:
        """Check a node's `Ready` before the node acts on it."""
        if ready.soft_state is not None and ready.soft_state.role is Role.LEADER:
            self._check_elected(node)
        if ready.entries:
            self._check_appended(node, ready.entries)
        if ready.hard_state is not None:
            self._check_commit_index(node)

    # Logs.

    def on_bootstrap(self, members: ConfState, entry: Entry | None) -> None:
        """Record the cluster's initial membership and its first entry; `entry` is None if the log starts empty."""
        self._config_indexes.append(0 if entry is None else entry.index)
        self._configs.append(members)
        if entry is not None:
            self._first_seen[entry.index << _TERM_BITS | entry.term] = (entry, 0)
            self._commit(entry, in_term=entry.term)

    def _check_appended(self, node: Node, entries: Sequence[Entry]) -> None:
        """Check entries appended to a node's log: consecutive indexes, non-decreasing terms, and Log Matching."""
        index = entries[0].index
        term = node.raw.raft.log.term(index - 1)
        for entry in entries:
            if entry.index != index or entry.term < term:
                raise InvariantViolation(f"node {node.id}: {entry} at index {index}, after an entry of term {term}")
            self._check_log_matching(node.id, entry, term)
            term = entry.term
            index += 1
        if term > node.raw.raft.term:
            raise InvariantViolation(f"node {node.id}, in term {node.raw.raft.term}, has an entry of term {term}")

    def _check_log_matching(self, node_id: int, entry: Entry, term_before: int) -> None:
        key = entry.index << _TERM_BITS | entry.term
        first_seen = self._first_seen.get(key)
        if first_seen is None:
            self._first_seen[key] = (entry, term_before)
        elif first_seen[1] != term_before:
            raise InvariantViolation(
                f"node {node_id}: before {entry} there is an entry of term {term_before}, not {first_seen[1]}"
            )
        elif first_seen[0] is not entry:
            self._compare_entries(node_id, first_seen[0], entry)

    def _compare_entries(self, node_id: int, expected: Entry, entry: Entry) -> None:
        same = entry.term == expected.term and entry.kind is expected.kind
        if not same or (entry.data != expected.data and not self._model.is_valid_erasure(expected, entry.data)):
            raise InvariantViolation(
                f"node {node_id} has {entry}, another one {expected}: {entry.data!r}, {expected.data!r}"
            )

    def on_staged(self, rows: Sequence[Entry]) -> None:
        """Check that all rows that came with a snapshot are committed."""
        for row in rows:
            self._compare_entries(0, self._get_committed(row.index, "a snapshot"), row)

    def _get_committed(self, index: int, who: object) -> Entry:
        if not 0 < index <= len(self.committed):
            raise InvariantViolation(f"{who}: {index} is not committed, only {len(self.committed)} are")
        return self.committed[index - 1]

    # The life of a process.

    def on_boot(self, node: Node) -> None:
        """Check that a starting node has lost no entry that it applied, and therefore none that it promised."""
        disk, raft = node.disk, node.raw.raft
        term = 0
        for row in disk.rows:
            self._check_log_matching(node.id, row, term)
            term = row.term
        for index in (node.applied_ever, raft.log.committed):
            if index and not disk.has_entry(index, self._get_committed(index, f"node {node.id}").term):
                raise InvariantViolation(f"node {node.id} starts without entry {index}, which was committed")
        node.led_term = 0
        node.term_seen, node.vote_seen, node.committed_seen = raft.term, raft.vote, raft.log.committed
        node.members_seen = None

    def on_state_recorded(self, node_id: int, before: LogState, after: LogState) -> None:
        """Check a transaction's change to a node's stored state: term and vote are not lost, and the base is correct."""
        if after.term < before.term or (after.term == before.term and before.vote not in {NO_NODE, after.vote}):
            raise InvariantViolation(
                f"node {node_id}: term {before.term}, vote {before.vote} on disk replaced by {after.term}, {after.vote}"
            )
        if after.commit < before.commit or after.commit > after.last_index:
            raise InvariantViolation(
                f"node {node_id}: commit {before.commit} on disk replaced by {after.commit}/{after.last_index}"
            )
        if after.base_index != before.base_index:
            self._check_base(node_id, after)

    def _check_base(self, node_id: int, state: LogState) -> None:
        index = state.base_index
        if self._get_committed(index, f"the base of node {node_id}").term != state.base_term:
            raise InvariantViolation(f"node {node_id}: the base {index}/{state.base_term} is not what was committed")
        members = self._configs[bisect_right(self._config_indexes, index) - 1]
        if members != state.base_members:
            raise InvariantViolation(f"node {node_id}: base {index} says {state.base_members}; there it was {members}")

    # Promises.

    def on_send(self, node: Node, message: Message) -> None:
        """Check that everything an outgoing message promises is already on disk."""
        kind = message.type
        if kind is MessageType.APPEND_RESPONSE:
            if not message.reject:
                self._check_append_response(node, message)
        elif kind is MessageType.VOTE_RESPONSE:
            if not message.reject:
                self._check_vote(node, message)
        elif kind in _FROM_LEADER and self._leaders.get(message.term) != node.id:
            raise InvariantViolation(f"node {node.id} sends {kind.name} in term {message.term}, which it does not lead")

    def _check_append_response(self, node: Node, message: Message) -> None:
        disk = node.disk
        if disk.state.term < message.term:
            raise InvariantViolation(f"node {node.id} answers in term {message.term}, and {disk.state.term} is on disk")
        if disk.state.term > message.term:  # what it acknowledges was on disk, and may be replaced by now
            return
        if message.index > len(disk.rows):
            raise InvariantViolation(
                f"node {node.id} acknowledges {message.index}, and {len(disk.rows)} entries are on disk"
            )
        leader = self._world.nodes.get(message.to)
        if leader is None or not leader.is_leader or message.index == 0:
            return
        log = leader.raw.raft.log
        if leader.raw.term == message.term and log.first_index - 1 <= message.index <= log.last_index:
            term = log.term(message.index)
            if not disk.has_entry(message.index, term):
                raise InvariantViolation(
                    f"node {node.id} acknowledges {message.index}/{term}, and has another entry on disk"
                )

    def _check_vote(self, node: Node, message: Message) -> None:
        state = node.disk.state
        if state.term < message.term or (state.term == message.term and state.vote != message.to):
            raise InvariantViolation(
                f"node {node.id} votes for {message.to} in term {message.term}, and on disk it is"
                f" {state.vote} in term {state.term}"
            )
        voted_for, store_id = self._votes.get((message.term, node.id), (message.to, state.store_id))
        if voted_for != message.to and (store_id == state.store_id or not self._has_joined(node, message.to)):
            raise InvariantViolation(
                f"node {node.id} votes for {voted_for} and for {message.to} in term {message.term}"
            )
        self._votes[message.term, node.id] = message.to, state.store_id

    def _has_joined(self, node: Node, candidate_id: int) -> bool:
        """Return whether the candidate knows the node's current disk: it was removed and added again, so it counts as a new node.

        A node that lost its disk and was not added again must not vote.
        """
        member = self._world.nodes[candidate_id].membership.address_book.get(node.id)
        return member is not None and member.store_id == node.disk.state.store_id

    # What is committed.

    def _check_commit_index(self, node: Node) -> None:
        """Check a changed commit index: a leader's needs a quorum of disks, and any other node's must not exceed the leaders'."""
        raft = node.raw.raft
        log = raft.log
        before, committed = node.committed_seen, log.committed
        if committed < before:
            raise InvariantViolation(f"node {node.id}: the commit index fell from {before} to {committed}")
        if committed == before:
            return
        node.committed_seen = committed
        if raft.role is Role.LEADER:
            self._check_quorum(raft, committed)
        if committed > len(self.committed):
            if raft.role is not Role.LEADER:
                raise InvariantViolation(
                    f"node {node.id} follows, and commits {committed}; leaders did {len(self.committed)}"
                )
            for index in range(len(self.committed) + 1, committed + 1):
                self._commit(self._first_seen[index << _TERM_BITS | log.term(index)][0], in_term=raft.term)
        if log.term(committed) != self.committed[committed - 1].term:
            raise InvariantViolation(f"node {node.id} commits {committed}/{log.term(committed)}: that is another entry")

    def _check_quorum(self, raft: Raft, index: int) -> None:
        term = raft.log.term(index)
        if term != raft.term:
            raise InvariantViolation(f"leader {raft.id} counts entry {index} of term {term} in term {raft.term}")
        nodes = self._world.nodes
        members = raft.tracker.members
        for half in (members.incoming, members.outgoing):
            holding = sum(nodes[voter].disk.has_entry(index, term) for voter in half)
            if half and holding <= len(half) // 2:
                raise InvariantViolation(
                    f"leader {raft.id} commits {index}/{term}: {holding} of {sorted(half)} have it on disk"
                )

    def _commit(self, entry: Entry, *, in_term: int) -> None:
        self.committed.append(entry)
        self._committed_in[in_term] = entry.index
        self._model.on_committed(entry)

    def on_apply(self, node: Node, entry: Entry) -> None:
        """Check that the entry a node applies is the next one, is durable, and is the same on every node."""
        index = entry.index
        if index != node.applied_index + 1:
            raise InvariantViolation(f"node {node.id} applies {index} after {node.applied_index}")
        if index > len(node.disk.rows):
            raise InvariantViolation(f"node {node.id} applies {index}, and only {len(node.disk.rows)} are on disk")
        expected = self._get_committed(index, f"node {node.id} applies")
        if expected is not entry:
            self._compare_entries(node.id, expected, entry)
        node.applied_ever = max(node.applied_ever, index)

    def on_skipped_by_snapshot(self, node: Node, entry: Entry) -> None:
        """Check an entry that is skipped because a snapshot covers it."""
        self._compare_entries(node.id, self._get_committed(entry.index, f"node {node.id} skips"), entry)

    def on_snapshot_installed(self, node: Node) -> None:
        """Record that a node has applied everything up to its new snapshot."""
        node.applied_ever = max(node.applied_ever, node.applied_index)

    def on_members_changed(self, node: Node, index: int, members: ConfState) -> None:
        """Check that an entry results in the same membership on every node."""
        if index > self._config_indexes[-1]:
            self._config_indexes.append(index)
            self._configs.append(members)
        position = bisect_right(self._config_indexes, index) - 1
        if self._config_indexes[position] != index or self._configs[position] != members:
            raise InvariantViolation(
                f"node {node.id} makes {members} of entry {index}; there it is {self._configs[position]}"
            )

    # One node, after each of its steps.

    def check_node(self, node: Node) -> None:  # noqa: C901 - a call a claim would take too long
        """Check a node's state between two steps."""
        raft = node.raw.raft
        log = raft.log
        unstable = log.unstable
        entries = unstable.entries
        offset, last = unstable.offset, unstable.offset + len(entries) - 1
        if not (0 <= log.applied <= log.applying <= log.committed <= last == log.last_index):
            raise InvariantViolation(
                f"node {node.id}: {log.applied} <= {log.applying} <= {log.committed} <= {last} does not hold"
            )
        if not offset <= unstable.offset_in_progress <= last + 1:
            raise InvariantViolation(
                f"node {node.id}: unstable {offset} <= {unstable.offset_in_progress} <= {last + 1} does not hold"
            )
        if entries and (entries[0].index != offset or entries[-1].index != last):
            raise InvariantViolation(f"node {node.id}: unstable entries from {offset} to {last} are numbered otherwise")
        if log.committed != node.committed_seen:
            raise InvariantViolation(f"node {node.id}: the commit index moved unseen")
        if unstable.snapshot is None and log.first_index > log.applied + 1:
            raise InvariantViolation(
                f"node {node.id}: the log begins at {log.first_index}, and {log.applied} is applied"
            )
        if raft.term != node.term_seen or raft.vote != node.vote_seen:
            self._check_term(node, raft)
        if raft.tracker.members is not node.members_seen:
            node.members_seen = raft.tracker.members
            check_configuration(raft.tracker.members, raft.tracker.progress)
        if raft.role is Role.LEADER:
            self._check_leader(node, raft, last)
        elif raft.leader_id == raft.id or raft.transferee != NO_NODE:
            raise InvariantViolation(f"node {node.id}: follows itself, or hands over without leading")

    def _check_term(self, node: Node, raft: Raft) -> None:
        if raft.term < node.term_seen:
            raise InvariantViolation(f"node {node.id}: the term fell from {node.term_seen} to {raft.term}")
        if raft.term == node.term_seen and node.vote_seen != NO_NODE:
            raise InvariantViolation(
                f"node {node.id}: the vote of term {raft.term} changed from {node.vote_seen} to {raft.vote}"
            )
        node.term_seen, node.vote_seen = raft.term, raft.vote

    def _check_leader(self, node: Node, raft: Raft, last: int) -> None:  # noqa: C901 - as above
        log = raft.log
        if node.led_term != raft.term:
            raise InvariantViolation(f"node {raft.id} leads in term {raft.term} unseen")
        if last != node.last_seen:
            if last < node.last_seen or log.term(node.last_seen) != node.last_term_seen:
                raise InvariantViolation(f"leader {raft.id} changes its own log at {node.last_seen}, within a term")
            node.last_seen, node.last_term_seen = last, log.last_term
        if raft.leader_id != raft.id or raft.id not in raft.tracker.members.voters:
            raise InvariantViolation(
                f"leader {raft.id} follows {raft.leader_id}, or is no voter of {raft.tracker.members}"
            )
        progress_by_node = raft.tracker.progress
        for node_id, progress in progress_by_node.items():
            if not (0 <= progress.match < progress.next_index <= last + 1):
                raise InvariantViolation(
                    f"leader {raft.id}, of {node_id}: {progress.match} < {progress.next_index} <= {last + 1}"
                )
            inflights = progress.inflights
            if progress.state is not ProgressState.REPLICATE and len(inflights):
                raise InvariantViolation(f"leader {raft.id}, of {node_id}: {progress.state} with appends in flight")
            if inflights.bytes and sum(inflights.sizes()) != inflights.bytes:
                raise InvariantViolation(f"leader {raft.id}, of {node_id}: the window of appends does not add up")
        own = progress_by_node[raft.id].match
        if own > node.elected_at and own > len(node.disk.rows):
            raise InvariantViolation(f"leader {raft.id} counts itself for {own}, and has {len(node.disk.rows)} on disk")

    def _check_elected(self, node: Node) -> None:
        """Check that a new leader is the only one in its term and has all entries committed earlier (Leader Completeness)."""
        raft = node.raw.raft
        term = raft.term
        if node.led_term == term:  # only what it knows of itself has changed
            return
        node.led_term, node.last_seen, node.last_term_seen = term, raft.log.last_index, raft.log.last_term
        if self._leaders.setdefault(term, raft.id) != raft.id:
            raise InvariantViolation(f"nodes {self._leaders[term]} and {raft.id} lead in term {term}")
        node.elected_at = raft.log.last_index
        index = max((last for in_term, last in self._committed_in.items() if in_term < term), default=0)
        if (
            index
            and not raft.log.matches_term(index, self.committed[index - 1].term)
            and index >= raft.log.first_index - 1
        ):
            raise InvariantViolation(f"leader {raft.id} of term {term} lacks entry {index}, which was committed before")
