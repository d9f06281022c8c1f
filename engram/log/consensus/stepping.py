"""The two inputs of the core: a message, and a tick.

Terms are compared here, once, before anything else is looked at.
"""

from collections.abc import Callable

from engram.log.consensus import elections, follower, leader
from engram.log.consensus.raft import Raft
from engram.log.consensus.types import (
    NO_NODE,
    Entry,
    EntryKind,
    Message,
    MessageType,
    ProposalDroppedError,
    Role,
    Snapshot,
    entry_bytes,
)

_FROM_LEADER = frozenset({MessageType.APPEND, MessageType.HEARTBEAT, MessageType.SNAPSHOT})
_VOTE_REQUESTS = frozenset({MessageType.VOTE, MessageType.PRE_VOTE})


def step(raft: Raft, message: Message) -> None:
    """Process `message`.

    Raises:
        ProposalDroppedError: It was a proposal, and nothing was appended.
    """
    if message.term > raft.term:
        if not _enter_newer_term(raft, message):
            return
    elif 0 < message.term < raft.term:
        _handle_older_term(raft, message)
        return
    handler = _HANDLERS.get(message.type)
    if handler is None:
        handler = _STEP_BY_ROLE[raft.role]
    handler(raft, message)


def tick(raft: Raft) -> None:
    """Let one tick pass. The driver must not repeat ticks that it missed while the process slept."""
    raft.election_elapsed += 1
    if raft.role is Role.LEADER:
        _tick_leader(raft)
    elif raft.is_promotable and raft.election_elapsed >= raft.randomized_election_ticks + raft.extra_election_ticks:
        raft.election_elapsed = 0
        elections.start_election(raft)
    elif not raft.is_promotable and raft.election_elapsed >= 2 * raft.config.election_ticks:
        # It never starts an election, so without this it would follow a lost leader, or one that removed it, for good.
        _STEP_BY_ROLE[raft.role](raft, Message(type=MessageType.FORGET_LEADER))


def _tick_leader(raft: Raft) -> None:
    raft.heartbeat_elapsed += 1
    if raft.election_elapsed >= raft.config.election_ticks:
        raft.election_elapsed = 0
        if raft.config.check_quorum:
            leader.check_quorum(raft)
        raft.abort_transfer()  # it has timed out
        _leave_joint_if_due(raft)  # the proposal to leave may have been dropped because of the transfer
    if raft.role is Role.LEADER and raft.heartbeat_elapsed >= raft.config.heartbeat_ticks:
        raft.heartbeat_elapsed = 0
        raft.broadcast_heartbeat()


def _enter_newer_term(raft: Raft, message: Message) -> bool:
    """Enter the newer term of `message`, if it calls for that; return False if the message must be ignored."""
    if message.type in _VOTE_REQUESTS:
        # A node that was cut off, or removed, must not depose a leader that works.
        if message.context != elections.TRANSFER_CONTEXT and elections.is_in_leader_lease(raft):
            return False
        if message.type is MessageType.PRE_VOTE:  # no node is in that term yet
            return True
    if message.type is MessageType.PRE_VOTE_RESPONSE and not message.reject:  # granted for a term yet to come
        return True
    raft.become_follower(message.term, message.sender if message.type in _FROM_LEADER else NO_NODE)
    return True


def _handle_older_term(raft: Raft, message: Message) -> None:
    """Handle a message of an older term. Most are ignored."""
    if message.type in {MessageType.HEARTBEAT, MessageType.APPEND}:
        # With these options the others ignore this node's vote requests while they have a leader, so it could not rejoin. The
        # newer term in this answer makes that leader step down, and the next election includes this node.
        if raft.config.check_quorum or raft.config.pre_vote:
            raft.send(
                Message(
                    type=MessageType.APPEND_RESPONSE,
                    to=message.sender,
                    sender=raft.id,
                    term=raft.term,
                    session=message.session,
                )
            )
    elif message.type is MessageType.PRE_VOTE:
        # Without an answer two nodes could wait for each other: one has the newer term, the other the newer log.
        raft.send(
            Message(type=MessageType.PRE_VOTE_RESPONSE, to=message.sender, sender=raft.id, term=raft.term, reject=True)
        )
    elif message.type is MessageType.STORAGE_APPEND_RESPONSE and message.snapshot is not None:
        # The entries that it confirms may have been replaced since; a snapshot never is.
        _applied_snapshot(raft, message.snapshot)


def _handle_hup(raft: Raft, _: Message) -> None:
    elections.start_election(raft)


def _handle_storage_append_response(raft: Raft, message: Message) -> None:
    if message.index != 0:
        raft.log.unstable.stable_to(message.index, message.log_term)
    if message.snapshot is not None:
        _applied_snapshot(raft, message.snapshot)


def _handle_storage_apply_response(raft: Raft, message: Message) -> None:
    _applied_to(raft, message.entries[-1].index, sum(map(entry_bytes, message.entries)))
    raft.release_uncommitted(message.entries)


def _applied_snapshot(raft: Raft, snapshot: Snapshot) -> None:
    raft.log.unstable.stable_snapshot_to(snapshot.meta.index)
    _applied_to(raft, snapshot.meta.index, 0)


def _applied_to(raft: Raft, index: int, size_bytes: int) -> None:
    raft.log.applied_to(max(index, raft.log.applied), size_bytes)
    _leave_joint_if_due(raft)


def _leave_joint_if_due(raft: Raft) -> None:
    """Let the leader propose the second half of a joint change. If it is dropped during a transfer, it is proposed again afterwards."""
    due = raft.tracker.members.auto_leave and raft.log.applied >= raft.pending_conf_index
    if not due or raft.role is not Role.LEADER:
        return
    try:
        leader.propose(raft, (Entry(0, 0, EntryKind.CONF_CHANGE_V2),))
    except ProposalDroppedError:
        return


def _step_follower(raft: Raft, message: Message) -> None:
    if message.type is MessageType.TIMEOUT_NOW:
        elections.start_transfer_election(raft)
    else:
        follower.step_follower(raft, message)


_HANDLERS: dict[MessageType, Callable[[Raft, Message], None]] = {
    MessageType.HUP: _handle_hup,
    MessageType.VOTE: elections.handle_vote_request,
    MessageType.PRE_VOTE: elections.handle_vote_request,
    MessageType.STORAGE_APPEND_RESPONSE: _handle_storage_append_response,
    MessageType.STORAGE_APPLY_RESPONSE: _handle_storage_apply_response,
}

_STEP_BY_ROLE: dict[Role, Callable[[Raft, Message], None]] = {
    Role.FOLLOWER: _step_follower,
    Role.CANDIDATE: elections.step_candidate,
    Role.PRE_CANDIDATE: elections.step_candidate,
    Role.LEADER: leader.step_leader,
}
