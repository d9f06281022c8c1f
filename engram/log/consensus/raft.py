"""One node's state, and what every role does with it: send, append, commit, change roles.

What a message makes a node do is decided in `stepping`, `elections`, `follower`, `leader` and `membership`, all of which
are functions over the `Raft` here.
"""

from collections.abc import Sequence

from engram.log.consensus import confchange
from engram.log.consensus.config import RaftConfig
from engram.log.consensus.raftlog import RaftLog
from engram.log.consensus.read_index import ReadIndexQueue
from engram.log.consensus.storage import CompactedError, SnapshotTemporarilyUnavailableError
from engram.log.consensus.tracker import Progress, ProgressState, ProgressTracker
from engram.log.consensus.types import (
    NO_NODE,
    ConfState,
    Entry,
    HardState,
    InvariantViolation,
    Message,
    MessageType,
    ReadState,
    Role,
    SoftState,
    is_empty_snapshot,
)

__all__ = ["Raft", "RaftConfig", "Role"]

_PAGE_BYTES = 1024 * 1024

_TERM_LEAD_MAX = 60
"""Quick elections, and clocks that differ a little, may leave the term this far above its floor."""

_TERM_STEP_MAX = 4096

_SENT_AFTER_APPEND = frozenset({MessageType.APPEND_RESPONSE, MessageType.VOTE_RESPONSE, MessageType.PRE_VOTE_RESPONSE})
"""Votes and acknowledgements: what they confirm must be on disk first."""


class Raft:
    """The state of one node. Internal to this package: it is driven only through `step` and `tick` of `stepping`."""

    def __init__(self, config: RaftConfig) -> None:
        hard_state, conf_state = config.storage.initial_state()
        self.config = config
        self.id = config.id
        self.term = hard_state.term
        self.vote = hard_state.vote
        self.role = Role.FOLLOWER
        self.leader_id = NO_NODE
        self.transferee = NO_NODE
        """The node that leadership is being handed to."""
        self.log = RaftLog(config.storage, max_applying_bytes=config.max_committed_bytes_per_ready)
        self.tracker = self._new_tracker()
        self.messages: list[Message] = []
        """Messages to send at once."""
        self.messages_after_append: list[Message] = []
        """Messages to send once all earlier appends are durable. They may be for this node itself."""
        self.read_states: list[ReadState] = []
        self.reads = ReadIndexQueue()
        self.postponed_reads: list[Message] = []
        """Reads that wait for the leader's first commit in its term."""
        self.pending_conf_index = 0
        """No membership change is at a higher index; the leader appends one only when this is applied."""
        self.uncommitted_bytes = 0
        """On the leader: payload bytes after the applied index."""
        self.election_elapsed = 0
        """Ticks since the last message of the leader; on the leader, since its last quorum check."""
        self.heartbeat_elapsed = 0
        self.randomized_election_ticks = 0
        self.extra_election_ticks = 0
        """Added to the election timeout of a node that should lead only if no other can."""
        self.term_floor = 0
        """The lowest term in which to campaign. The driver derives it from the time."""
        self._load_state(hard_state, conf_state)

    @property
    def hard_state(self) -> HardState:
        """The state that must be durable."""
        return HardState(self.term, self.vote, self.log.committed)

    @property
    def soft_state(self) -> SoftState:
        """The volatile state."""
        return SoftState(self.leader_id, self.role)

    @property
    def next_term(self) -> int:
        """The term of the next campaign.

        A disk that was set back has forgotten its votes. With consecutive terms it could elect a second leader of a term, whose
        entries nobody could tell from those of the first. The floor has risen since, so the later leader gets a later term.
        Where a wrong clock has left the terms far ahead of the floor, the floor sets the step, so that the two almost surely differ.
        """
        if self.tracker.progress.keys() == {self.id}:
            return self.term + 1
        if self.term > self.term_floor + _TERM_LEAD_MAX:
            return self.term + 1 + self.term_floor % _TERM_STEP_MAX
        return max(self.term + 1, self.term_floor)

    @property
    def is_promotable(self) -> bool:
        """Whether this node may lead: a voter, whose log is not about to be replaced by a snapshot."""
        progress = self.tracker.progress.get(self.id)
        return progress is not None and not progress.is_learner and self.log.unstable.snapshot is None

    @property
    def has_committed_in_term(self) -> bool:
        """Whether an entry of this term is committed: only then does a leader know the commit index."""
        return self.log.matches_term(self.log.committed, self.term)

    # Messages.

    def send(self, message: Message) -> None:
        """Send `message`: votes and acknowledgements after earlier appends are durable, others at once."""
        if message.type in _SENT_AFTER_APPEND:
            self.messages_after_append.append(message)
            return
        if message.to == self.id:
            raise InvariantViolation(f"{message.type.name} sent to the node itself")
        self.messages.append(message)

    def send_append(self, to: int) -> None:
        """Send `to` the next entries, or at least the commit index."""
        self.maybe_send_append(to, send_if_empty=True)

    def maybe_send_append(self, to: int, *, send_if_empty: bool) -> bool:
        """Send entries to `to` unless it is paused, a snapshot if they are compacted; return whether anything was sent."""
        progress = self.tracker.progress[to]
        if progress.is_paused or not (send_if_empty or progress.next_index <= self.log.last_index):
            return False
        previous_index = progress.next_index - 1
        try:
            previous_term = self.log.term(previous_index)
            entries = self._next_entries_to_send(progress)
        except CompactedError:
            return self._maybe_send_snapshot(to, progress)
        if not entries and not send_if_empty:
            return False
        self.send(
            Message(
                type=MessageType.APPEND,
                to=to,
                sender=self.id,
                term=self.term,
                index=previous_index,
                log_term=previous_term,
                entries=tuple(entries),
                commit=self.log.committed,
                session=progress.session,
            )
        )
        progress.record_sent_entries(len(entries), sum(len(entry.data) for entry in entries))
        progress.sent_commit = self.log.committed
        return True

    def broadcast_append(self) -> None:
        """Send appends to all others."""
        for node_id in self.tracker.member_ids():
            if node_id != self.id:
                self.send_append(node_id)

    def broadcast_heartbeat(self) -> None:
        """Send heartbeats to all other members; their responses confirm the pending reads."""
        context = self.reads.heartbeat_context()
        for node_id in self.tracker.member_ids():
            if node_id != self.id:
                self._send_heartbeat(node_id, context)

    def send_timeout_now(self, to: int) -> None:
        """Let `to`, whose log is complete, campaign at once."""
        self.send(Message(type=MessageType.TIMEOUT_NOW, to=to, sender=self.id, term=self.term))

    # The log.

    def append_entries(self, entries: Sequence[Entry]) -> bool:
        """Append `entries` to the leader's log; return False, and append nothing, if too much is uncommitted."""
        size_bytes = sum(len(entry.data) for entry in entries)
        if self.uncommitted_bytes and size_bytes and self._exceeds_uncommitted_limit(size_bytes):
            return False
        self.uncommitted_bytes += size_bytes
        first, term = self.log.last_index + 1, self.term
        last_index = self.log.append(
            [Entry(term, first + offset, entry.kind, entry.data) for offset, entry in enumerate(entries)]
        )
        self._acknowledge_own_entries(last_index)
        return True

    def release_uncommitted(self, entries: Sequence[Entry]) -> None:
        """Note that `entries` are applied and no longer count against the limit."""
        size_bytes = sum(len(entry.data) for entry in entries)
        self.uncommitted_bytes = max(self.uncommitted_bytes - size_bytes, 0)

    def maybe_commit(self) -> bool:
        """Raise the commit index to what a quorum holds, if that is of this term; return whether it rose."""
        return self.log.maybe_commit(self.tracker.committed_index(), self.term)

    # Roles.

    def become_follower(self, term: int, leader_id: int) -> None:
        """Follow `leader_id` in `term`; NO_NODE: the leader is not known yet."""
        self._reset(term)
        self.leader_id = leader_id
        self.role = Role.FOLLOWER

    def become_pre_candidate(self) -> None:
        """Start a pre-vote, without a new term and without a vote."""
        self._check_invariant(self.role is not Role.LEADER)
        self.tracker.votes.clear()
        self.leader_id = NO_NODE
        self.role = Role.PRE_CANDIDATE

    def become_candidate(self) -> None:
        """Start an election in a new term, and vote for itself."""
        self._check_invariant(self.role is not Role.LEADER)
        self._reset(self.next_term)
        self.vote = self.id
        self.role = Role.CANDIDATE

    def become_leader(self) -> None:
        """Lead, and append an empty entry: only an entry of this term lets older ones be committed."""
        self._check_invariant(self.role is not Role.FOLLOWER)
        self._reset(self.term)
        self.leader_id = self.id
        self.role = Role.LEADER
        progress = self.tracker.progress[self.id]
        progress.become_replicate()
        progress.recent_active = True
        # The log may hold a membership change that is not applied. Its index does not matter: no other change is appended until
        # the whole log is applied.
        self.pending_conf_index = self.log.last_index
        pages = self.log.iter_pages(self.log.applied + 1, self.log.last_index + 1, _PAGE_BYTES)
        self.uncommitted_bytes = sum(len(entry.data) for page in pages for entry in page)
        self._check_invariant(self.append_entries((Entry(0, 0),)))

    def abort_transfer(self) -> None:
        """Cancel the leadership transfer, if one is in progress."""
        self.transferee = NO_NODE

    # Membership.

    def set_configuration(self, configuration: confchange.Configuration) -> ConfState:
        """Use `configuration` from now on; return it in the form that is stored."""
        self.tracker.members = configuration.members
        self.tracker.progress = configuration.progress
        return configuration.members.conf_state()

    def restore_members(self, state: ConfState) -> None:
        """Forget all members, and take those of `state`."""
        self.tracker = self._new_tracker()
        try:
            restored = self.set_configuration(
                confchange.restore_configuration(self.tracker, state, self.log.last_index)
            )
        except confchange.ConfChangeError as error:
            raise InvariantViolation(f"membership {state} is invalid: {error}") from error
        if restored != _sort_conf_state(state):
            raise InvariantViolation(f"membership {state} was restored as {restored}")

    # Private methods.

    def _load_state(self, hard_state: HardState, conf_state: ConfState) -> None:
        self.restore_members(conf_state)
        # The commit index is not made durable by itself, so it may come back lower than what was applied.
        applied = max(self.config.applied, self.log.applied)
        self.log.commit_to(max(hard_state.commit, applied))
        self.log.applied_to(applied, 0)
        self.become_follower(self.term, NO_NODE)

    def _new_tracker(self) -> ProgressTracker:
        config = self.config
        return ProgressTracker(
            inflight_messages_max=config.max_inflight_messages, inflight_bytes_max=config.max_inflight_bytes
        )

    def _reset(self, term: int) -> None:
        if self.term != term:  # within a term the vote is kept, whatever role the node takes: it has been given
            self._check_invariant(term > self.term)
            self.term = term
            self.vote = NO_NODE
        self.leader_id = NO_NODE
        self.election_elapsed = 0
        self.heartbeat_elapsed = 0
        self.randomized_election_ticks = self.config.election_ticks + self.config.rng.randrange(
            self.config.election_ticks
        )
        self.abort_transfer()
        self.tracker.votes.clear()
        self._reset_progress()
        self.pending_conf_index = 0
        self.uncommitted_bytes = 0
        self.reads = ReadIndexQueue()
        self.postponed_reads.clear()

    def _reset_progress(self) -> None:
        last_index = self.log.last_index
        for node_id, progress in self.tracker.progress.items():
            self.tracker.progress[node_id] = self.tracker.new_progress(
                match=last_index if node_id == self.id else 0,
                next_index=last_index + 1,
                is_learner=progress.is_learner,
            )

    def _next_entries_to_send(self, progress: Progress) -> Sequence[Entry]:
        if progress.state is ProgressState.REPLICATE and progress.inflights.full:
            return ()  # an empty append is still sent after a heartbeat, to detect that everything in flight was lost
        return self.log.entries(progress.next_index, self.config.max_bytes_per_message)

    def _maybe_send_snapshot(self, to: int, progress: Progress) -> bool:
        if not progress.recent_active:  # it could not receive it, and creating one may be expensive
            return False
        try:
            snapshot = self.log.snapshot()
        except SnapshotTemporarilyUnavailableError:
            return False
        if is_empty_snapshot(snapshot):
            raise InvariantViolation("entries were compacted, and there is no snapshot")
        progress.become_snapshot(snapshot.meta.index)
        self.send(
            Message(
                type=MessageType.SNAPSHOT,
                to=to,
                sender=self.id,
                term=self.term,
                snapshot=snapshot,
                session=progress.session,
            )
        )
        return True

    def _send_heartbeat(self, to: int, context: bytes) -> None:
        progress = self.tracker.progress[to]
        # Never more than what `to` is known to hold: beyond that its log may be another leader's.
        commit = min(progress.match, self.log.committed)
        self.send(
            Message(
                type=MessageType.HEARTBEAT,
                to=to,
                sender=self.id,
                term=self.term,
                commit=commit,
                context=context,
                session=progress.session,
            )
        )
        progress.sent_commit = commit

    def _exceeds_uncommitted_limit(self, size_bytes: int) -> bool:
        return self.uncommitted_bytes + size_bytes > self.config.max_uncommitted_bytes

    def _acknowledge_own_entries(self, index: int) -> None:
        """Acknowledge the leader's own entries once they are durable; one answer covers all earlier ones."""
        response = Message(type=MessageType.APPEND_RESPONSE, to=self.id, sender=self.id, term=self.term, index=index)
        waiting = self.messages_after_append
        if waiting and waiting[-1].to == self.id and waiting[-1].type is MessageType.APPEND_RESPONSE:
            waiting.pop()
        self.send(response)

    def _check_invariant(self, condition: bool) -> None:  # noqa: FBT001 - reads as the claim it is given
        if not condition:
            raise InvariantViolation(
                f"node {self.id} is {self.role.name} in term {self.term}: invalid state transition"
            )


def _sort_conf_state(state: ConfState) -> ConfState:
    """Return `state` in its canonical, sorted form."""
    return ConfState(
        voters=tuple(sorted(state.voters)),
        learners=tuple(sorted(state.learners)),
        voters_outgoing=tuple(sorted(state.voters_outgoing)),
        learners_next=tuple(sorted(state.learners_next)),
        auto_leave=state.auto_leave,
    )
