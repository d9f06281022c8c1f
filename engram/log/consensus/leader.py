"""What a leader does: append, replicate, commit, answer reads, hand over."""

from collections.abc import Callable, Sequence
from typing import assert_never

from engram.errors import CorruptionError
from engram.log.consensus.confchange import ConfChangeError, ConfChanger
from engram.log.consensus.raft import Raft
from engram.log.consensus.tracker import Progress, ProgressState
from engram.log.consensus.types import (
    NO_NODE,
    DropReason,
    Entry,
    EntryKind,
    Message,
    MessageType,
    ProposalDroppedError,
    ReadState,
    decode_conf_change,
)


def step_leader(raft: Raft, message: Message) -> None:
    """Handle what reaches a leader in its term."""
    handler = _HANDLERS.get(message.type)
    if handler is not None:
        handler(raft, message)
        return
    progress = raft.tracker.progress.get(message.sender)
    member_handler = _MEMBER_HANDLERS.get(message.type)
    if progress is not None and member_handler is not None and progress.accepts_session(message.session):
        member_handler(raft, progress, message)


def propose(raft: Raft, entries: Sequence[Entry]) -> None:
    """Append `entries` and send them to all others.

    Raises:
        ProposalDroppedError: None of them was appended.
    """
    if raft.id not in raft.tracker.progress:
        raise ProposalDroppedError(DropReason.NOT_MEMBER)
    if raft.transferee != NO_NODE:
        raise ProposalDroppedError(DropReason.TRANSFERRING)
    filtered, pending_conf_index = _filter_conf_changes(raft, entries)
    if not raft.append_entries(filtered):
        raise ProposalDroppedError(DropReason.LOG_FULL)
    raft.pending_conf_index = pending_conf_index
    raft.broadcast_append()


def step_down(raft: Raft) -> None:
    """Become a follower without a leader in the same term, so that the cluster elects another one."""
    raft.become_follower(raft.term, NO_NODE)


def check_quorum(raft: Raft) -> None:
    """Step down unless a quorum of voters sent a message since the last check."""
    if not raft.tracker.quorum_active():
        step_down(raft)
    for node_id, progress in raft.tracker.progress.items():
        if node_id != raft.id:
            progress.recent_active = False


def _filter_conf_changes(raft: Raft, entries: Sequence[Entry]) -> tuple[Sequence[Entry], int]:
    """Return `entries` with refused membership changes replaced by empty entries, and the index of the last accepted change."""
    pending_conf_index = raft.pending_conf_index
    if all(entry.kind is EntryKind.NORMAL for entry in entries):
        return entries, pending_conf_index
    filtered = list(entries)
    for offset, entry in enumerate(entries):
        if entry.kind is EntryKind.NORMAL:
            continue
        if _is_conf_change_refused(raft, entry, pending_conf_index):
            filtered[offset] = Entry(0, 0)
        else:
            pending_conf_index = raft.log.last_index + offset + 1
    return filtered, pending_conf_index


def _is_conf_change_refused(raft: Raft, entry: Entry, pending_conf_index: int) -> bool:
    try:
        change = decode_conf_change(entry)
    except CorruptionError as error:
        raise ProposalDroppedError(DropReason.MALFORMED) from error
    if not raft.config.conf_change_validation:
        return False
    if pending_conf_index > raft.log.applied:
        return True
    try:  # nothing else is under way, so this is the membership that it will be applied to
        ConfChanger(raft.tracker, raft.log.last_index).apply(change)
    except ConfChangeError:
        return True
    return False


def _handle_propose(raft: Raft, message: Message) -> None:
    propose(raft, message.entries)


# Replication.


def _handle_append_response(raft: Raft, progress: Progress, message: Message) -> None:
    progress.recent_active = True
    if message.reject:
        _handle_append_rejection(raft, progress, message)
        return
    if message.index > raft.log.last_index:  # no member of this cluster can hold that: it brought a log of its own
        progress.foreign_index = message.index
        return
    probe_matched = progress.state is ProgressState.PROBE and progress.match == message.index
    if not progress.acknowledge(message.index) and not probe_matched:
        return
    _advance_progress_state(raft, progress, message.index)
    if raft.maybe_commit():
        _release_postponed_reads(raft)
        raft.broadcast_append()
    elif message.sender != raft.id and progress.can_bump_commit(raft.log.committed):
        raft.send_append(message.sender)
    if message.sender != raft.id:
        _send_pending_entries(raft, progress, message.sender)


def _send_pending_entries(raft: Raft, progress: Progress, node_id: int) -> None:
    """Send the next entries to a member that answered; once it has all, complete a leadership transfer to it."""
    while raft.maybe_send_append(node_id, send_if_empty=False):  # several may fit the window now
        pass
    if node_id == raft.transferee and progress.match == raft.log.last_index:
        raft.send_timeout_now(node_id)


def _handle_append_rejection(raft: Raft, progress: Progress, message: Message) -> None:
    """Probe further back, past all that cannot match: at most once for each term in either log."""
    hint = message.reject_hint
    if message.log_term > 0:
        hint, _ = raft.log.find_conflict_by_term(hint, message.log_term)
    if progress.reject(message.index, hint):
        if progress.state is ProgressState.REPLICATE:
            progress.become_probe()
        raft.send_append(message.sender)


def _advance_progress_state(raft: Raft, progress: Progress, index: int) -> None:
    match progress.state:
        case ProgressState.PROBE:
            progress.become_replicate()
        case ProgressState.SNAPSHOT:
            # Whichever snapshot it installed, and wherever it got it: the log goes on from there.
            if progress.match + 1 >= raft.log.first_index:
                progress.become_replicate()
        case ProgressState.REPLICATE:
            progress.inflights.free_up_to(index)
        case _:
            assert_never(progress.state)


def _handle_heartbeat_response(raft: Raft, progress: Progress, message: Message) -> None:
    progress.recent_active = True
    progress.append_paused = False
    # One that has all may still be probed, after it was unreachable: its answer to an empty append ends that.
    if progress.match < raft.log.last_index or progress.state is ProgressState.PROBE:
        raft.send_append(message.sender)
    if message.context:
        raft.reads.acknowledge(message.sender, message.context)
        _respond_to_confirmed_reads(raft)


def _handle_snapshot_status(_: Raft, progress: Progress, message: Message) -> None:
    if progress.state is not ProgressState.SNAPSHOT:
        return
    if message.reject:
        progress.pending_snapshot = 0
    progress.become_probe()
    # After a success wait for its acknowledgement; after a failure wait for the next heartbeat before trying again.
    progress.append_paused = True


def _handle_unreachable(_: Raft, progress: Progress, __: Message) -> None:
    if progress.state is ProgressState.REPLICATE:  # the append that was sent is likely lost
        progress.become_probe()


# Handing over.


def _handle_transfer(raft: Raft, progress: Progress, message: Message) -> None:
    to = message.sender
    if progress.is_learner or raft.transferee == to:
        return
    raft.abort_transfer()
    if to == raft.id:
        return
    raft.election_elapsed = 0  # the transfer may take one election timeout
    raft.transferee = to
    if progress.match == raft.log.last_index:
        raft.send_timeout_now(to)
    else:
        raft.send_append(to)


# Reads.


def _handle_read_index(raft: Raft, message: Message) -> None:
    if len(message.entries) != 1:
        return
    # A leader, even of a single-node cluster, knows the commit index only after it has committed an entry of its term.
    if raft.has_committed_in_term:
        _start_read_confirmation(raft, message)
    else:
        raft.postponed_reads.append(message)


def _start_read_confirmation(raft: Raft, message: Message) -> None:
    raft.reads.add(message, raft.log.committed)
    raft.reads.acknowledge(raft.id, raft.reads.heartbeat_context())
    _respond_to_confirmed_reads(raft)
    if raft.reads.has_pending:
        raft.broadcast_heartbeat()


def _release_postponed_reads(raft: Raft) -> None:
    postponed, raft.postponed_reads = raft.postponed_reads, []
    for message in postponed:
        _start_read_confirmation(raft, message)


def _respond_to_confirmed_reads(raft: Raft) -> None:
    for message, index in raft.reads.pop_confirmed(raft.tracker.members):
        _respond_to_read(raft, message, index)


def _respond_to_read(raft: Raft, message: Message, index: int) -> None:
    if message.sender in {NO_NODE, raft.id}:
        raft.read_states.append(ReadState(index, message.entries[0].data))
        return
    raft.send(
        Message(
            type=MessageType.READ_INDEX_RESPONSE,
            to=message.sender,
            sender=raft.id,
            term=raft.term,
            index=index,
            entries=message.entries,
        )
    )


_HANDLERS: dict[MessageType, Callable[[Raft, Message], None]] = {
    MessageType.PROPOSE: _handle_propose,
    MessageType.READ_INDEX: _handle_read_index,
}

_MEMBER_HANDLERS: dict[MessageType, Callable[[Raft, Progress, Message], None]] = {
    MessageType.APPEND_RESPONSE: _handle_append_response,
    MessageType.HEARTBEAT_RESPONSE: _handle_heartbeat_response,
    MessageType.SNAPSHOT_STATUS: _handle_snapshot_status,
    MessageType.UNREACHABLE: _handle_unreachable,
    MessageType.TRANSFER_LEADER: _handle_transfer,
}
