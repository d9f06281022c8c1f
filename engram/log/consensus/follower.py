"""What a follower does: replicate the leader's log, and forward requests that only a leader can handle."""

import msgspec

from engram.log.consensus.divergence import check_committed_entry
from engram.log.consensus.membership import is_member
from engram.log.consensus.raft import Raft
from engram.log.consensus.types import (
    NO_NODE,
    DropReason,
    Message,
    MessageType,
    ProposalDroppedError,
    ReadState,
    Snapshot,
)


def step_follower(raft: Raft, message: Message) -> None:
    """Handle what reaches a follower in its term, but for TIMEOUT_NOW, which makes it campaign."""
    match message.type:
        case MessageType.APPEND | MessageType.HEARTBEAT | MessageType.SNAPSHOT:
            raft.election_elapsed = 0
            raft.leader_id = message.sender
            _handle_leader_message(raft, message)
        case MessageType.PROPOSE:
            _forward_proposal(raft, message)
        case MessageType.READ_INDEX | MessageType.TRANSFER_LEADER:
            if raft.leader_id != NO_NODE:  # else the sender must repeat it
                raft.send(msgspec.structs.replace(message, to=raft.leader_id))
        case MessageType.READ_INDEX_RESPONSE:
            _handle_read_index_response(raft, message)
        case MessageType.FORGET_LEADER:
            raft.leader_id = NO_NODE
        case _:
            pass


def _handle_leader_message(raft: Raft, message: Message) -> None:
    match message.type:
        case MessageType.APPEND:
            _handle_append(raft, message)
        case MessageType.HEARTBEAT:
            raft.log.commit_to(message.commit)
            _reply(raft, message, MessageType.HEARTBEAT_RESPONSE, context=message.context)
        case _:
            if message.snapshot is not None:
                _handle_snapshot(raft, message, message.snapshot)


def _handle_read_index_response(raft: Raft, message: Message) -> None:
    # From a read index on, all of the leader's entries are of its own term. An index beyond the commit index is reached only by appends.
    if message.index <= raft.log.committed:
        check_committed_entry(raft.log, raft.log.committed, message.term)
    raft.read_states.extend(ReadState(message.index, entry.data) for entry in message.entries)


def _forward_proposal(raft: Raft, message: Message) -> None:
    if raft.leader_id == NO_NODE:
        raise ProposalDroppedError(DropReason.NO_LEADER)
    if not raft.config.proposal_forwarding:
        raise ProposalDroppedError(DropReason.NOT_LEADER)
    raft.send(msgspec.structs.replace(message, to=raft.leader_id))


def _handle_append(raft: Raft, message: Message) -> None:
    log = raft.log
    if message.index < log.committed:
        known_entries = message.entries[: log.committed - message.index]
        last_term = known_entries[-1].term if known_entries else message.log_term
        _acknowledge_committed(raft, message, message.index + len(known_entries), last_term)
        return
    last_new_index = log.maybe_append(message.index, message.log_term, message.entries, message.commit)
    if last_new_index is not None:
        _reply(raft, message, MessageType.APPEND_RESPONSE, index=last_new_index)
        return
    if message.index == log.committed:
        check_committed_entry(log, message.index, message.log_term)
    # Help the leader to skip all entries that cannot match: at or below `message.index` it has no entry of a later term than
    # `message.log_term`.
    hint, hint_term = log.find_conflict_by_term(min(message.index, log.last_index), message.log_term)
    raft.send(
        Message(
            type=MessageType.APPEND_RESPONSE,
            to=message.sender,
            sender=raft.id,
            term=raft.term,
            index=message.index,
            reject=True,
            reject_hint=hint,
            log_term=hint_term,
            session=message.session,
        )
    )


def _acknowledge_committed(raft: Raft, message: Message, index: int, leader_term: int) -> None:
    """Answer a late message, which has nothing new up to the leader's entry at `index`."""
    log = raft.log
    check_committed_entry(log, index, leader_term)
    # Beyond `index` the logs are known to be equal only if this leader has made the last committed entry.
    is_from_leader = log.term(log.committed) == message.term
    _reply(raft, message, MessageType.APPEND_RESPONSE, index=log.committed if is_from_leader else index)


def _handle_snapshot(raft: Raft, message: Message, snapshot: Snapshot) -> None:
    if snapshot.meta.index <= raft.log.committed:
        _acknowledge_committed(raft, message, snapshot.meta.index, snapshot.meta.term)
        return
    restored = _restore_snapshot(raft, snapshot)
    index = raft.log.last_index if restored else raft.log.committed
    _reply(raft, message, MessageType.APPEND_RESPONSE, index=index)


def _restore_snapshot(raft: Raft, snapshot: Snapshot) -> bool:
    """Replace log and membership by `snapshot`; return False if the log has all of it already, or it is for another node."""
    meta = snapshot.meta
    if not is_member(meta.conf_state, raft.id):  # it was sent to another node, or to one that is to be removed
        return False
    if raft.log.matches_term(meta.index, meta.term):
        # The log has all of it, and later entries may be committed: only the commit index was out of date.
        raft.log.commit_to(meta.index)
        return False
    raft.log.restore(snapshot)
    raft.restore_members(meta.conf_state)
    return True


def _reply(raft: Raft, message: Message, kind: MessageType, *, index: int = 0, context: bytes = b"") -> None:
    raft.send(
        Message(
            type=kind,
            to=message.sender,
            sender=raft.id,
            term=raft.term,
            index=index,
            context=context,
            session=message.session,
        )
    )
