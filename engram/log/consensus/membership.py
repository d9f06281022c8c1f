"""How a membership change takes effect: on every node when it is applied, with further steps on the leader."""

from engram.log.consensus import confchange
from engram.log.consensus.raft import Raft
from engram.log.consensus.types import NO_NODE, ConfChange, ConfState, InvariantViolation, Role


def apply_change(raft: Raft, change: ConfChange) -> ConfState:
    """Apply the committed `change`; return the resulting membership.

    Raises:
        InvariantViolation: It is invalid, which the leader should have noticed before appending it.
    """
    try:
        configuration = confchange.ConfChanger(raft.tracker, raft.log.last_index).apply(change)
    except confchange.ConfChangeError as error:
        raise InvariantViolation(f"committed membership change {change} cannot be applied: {error}") from error
    state = raft.set_configuration(configuration)
    if raft.role is Role.LEADER:
        _apply_change_on_leader(raft)
    return state


def is_member(state: ConfState, node_id: int) -> bool:
    """Return whether `node_id` belongs to the cluster, as a voter or otherwise."""
    return node_id in state.voters or node_id in state.learners or node_id in state.voters_outgoing


def _apply_change_on_leader(raft: Raft) -> None:
    own_progress = raft.tracker.progress.get(raft.id)
    if own_progress is None or own_progress.is_learner:
        # Otherwise it leads on, without counting itself, until it is deposed.
        if raft.config.step_down_on_removal:
            raft.become_follower(raft.term, NO_NODE)
        return
    if raft.maybe_commit():  # fewer voters may be enough now
        raft.broadcast_append()
    else:
        _probe_new_members(raft)
    if raft.transferee not in raft.tracker.members.voters:
        raft.abort_transfer()


def _probe_new_members(raft: Raft) -> None:
    """Send appends now, not only at the next heartbeat or proposal."""
    for node_id in raft.tracker.member_ids():
        if node_id != raft.id:
            raft.maybe_send_append(node_id, send_if_empty=False)
