"""Builds the cluster status of one node: the members, which are unreachable and why, and why this node cannot take part."""

import logging
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from engram.log.consensus.types import Role
from engram.log.disk.sqlite import SqliteLog
from engram.log.replica import Replica
from engram.log.status import ClusterStatus, MemberView, ReplicaStatus, RoleName
from engram.log.transport_adapter import ClusterClaim, TransportAdapter
from engram.log.wire.handshake import RefusalReason
from engram.log.wire.peer_connection import PeerStatus

ABSENCE_LOG_DELAY_S = 2.0
"""Shorter absences are not logged: they are restarts or brief network failures."""

_log = logging.getLogger(__name__)

_OWN_DISK_REFUSALS = {RefusalReason.COPY, RefusalReason.FORMER_STORE}
"""Refusals because of this node's own disk; their messages say what to do."""

_REPLACE_HINT = ": remove it and add it again"
"""What to do about a member with another disk, as long as there is a majority."""

_ROLE_NAMES: Mapping[Role, RoleName] = {
    Role.LEADER: "Leader",
    Role.FOLLOWER: "Follower",
    Role.CANDIDATE: "Candidate",
    Role.PRE_CANDIDATE: "Candidate",
}


def build_cluster_status(replica: Replica, log: SqliteLog, adapter: TransportAdapter) -> ClusterStatus:
    """Return the state of the cluster as this node knows it."""
    status, membership, peers = replica.status(), replica.membership, adapter.transport.status()
    return ClusterStatus(
        node_id=status.node_id,
        cluster_id=log.state.cluster_id,
        role=_ROLE_NAMES[status.role] if status.node_id in membership.voters else "Learner",
        leader_id=status.leader_id,
        term=status.term,
        commit_index=status.commit_index,
        last_index=status.last_index,
        base_index=status.base_index,
        is_joint=status.is_joint,
        members=[_build_member_view(status, replica, adapter, peers, node_id) for node_id in sorted(membership.ids)],
        refusals={
            **{
                node_id: f"{peer.refusal}: {peer.last_error}"
                for node_id, peer in peers.items()
                if peer.refusal is not None
            },
            **{
                node_id: explain_foreign_log(node_id, member.foreign_index, status.last_index)
                for node_id, member in status.progress.items()
                if member.foreign_index
            },
        },
        trouble=_diagnose_node(replica, log, adapter, peers),
    )


def find_absent_members(replica: Replica, peers: Mapping[int, PeerStatus]) -> Mapping[int, str]:
    """Return the members that do not answer the leader, and why. A slow member may be among them for a moment."""
    status = replica.status()
    reasons: dict[int, str] = {}
    for node_id, member in status.progress.items():
        if node_id == status.node_id:
            continue
        if member.foreign_index:
            reasons[node_id] = explain_foreign_log(node_id, member.foreign_index, status.last_index)
        elif reason := explain_disconnection(peers.get(node_id)):
            reasons[node_id] = reason
        elif not member.recent_active:
            reasons[node_id] = "it is connected, but does not answer"
    return reasons


def _diagnose_node(replica: Replica, log: SqliteLog, adapter: TransportAdapter, peers: Mapping[int, PeerStatus]) -> str:
    membership = replica.membership
    return explain_non_participation(
        ParticipationState(
            node_id=replica.node_id,
            address=adapter.own_member.address,
            cluster_id=log.state.cluster_id,
            has_log=adapter.last_index() > 0,
            members=membership.ids,
            voters=[half for half in (membership.members.voters, membership.members.voters_outgoing) if half],
            leader_id=replica.leader_id,
            is_unknown_to_peers=adapter.is_unknown_to_peers,
            claim=adapter.claim,
            disconnected={
                node_id: reason for node_id, peer in peers.items() if (reason := explain_disconnection(peer))
            },
            disk_refusal=next((peer.last_error for peer in peers.values() if peer.refusal in _OWN_DISK_REFUSALS), ""),
        )
    )


def _build_member_view(
    status: ReplicaStatus, replica: Replica, adapter: TransportAdapter, peers: Mapping[int, PeerStatus], node_id: int
) -> MemberView:
    progress = status.progress.get(node_id)
    member = adapter.get_member(node_id)
    return MemberView(
        node_id=node_id,
        address=member.address if member is not None else "",
        http_address=member.http_address if member is not None else "",
        is_voter=node_id in replica.membership.voters,
        last_log_index=None if progress is None else progress.match,
        is_active=None if progress is None else node_id == status.node_id or progress.recent_active,
        state=None if progress is None else progress.state.value.removeprefix("State").lower(),
        disconnect_reason=explain_disconnection(peers.get(node_id)),
    )


class ParticipationState(NamedTuple):
    """What decides whether a node can take part in its cluster."""

    node_id: int
    address: str
    """Where other nodes reach it."""
    cluster_id: str
    """Empty: it belongs to none."""
    has_log: bool
    members: Collection[int]
    voters: Sequence[Collection[int]]
    """Each half of a joint configuration needs a majority of its own."""
    leader_id: int
    """0 while none is known."""
    is_unknown_to_peers: bool
    """Another node, whose log is longer, does not have this one as a member."""
    claim: ClusterClaim | None
    """The cluster that expects this node with another disk."""
    disconnected: Mapping[int, str]
    """Members that it has no connection to, and why."""
    disk_refusal: str = ""
    """Why its disk is refused: it is a copy of a running node's disk, or was replaced."""


def explain_non_participation(state: ParticipationState) -> str:
    """Return why the node cannot take part, and what to do; empty if it can, or only waits for an election."""
    node_id, cluster_id = state.node_id, state.cluster_id
    if state.claim is not None:
        return _explain_lost_disk(state, state.claim)
    if state.leader_id or state.disk_refusal:
        return "" if state.leader_id else state.disk_refusal
    if not cluster_id:
        return (
            "this node belongs to no cluster: POST /cluster/init on one of them, or add it to one, with `engram cluster add "
            f"{node_id} {state.address}` there"
        )
    if not state.members:
        return (
            f"this node is about to join cluster {cluster_id}, and waits for the log. If that cluster no longer exists, empty this "
            "node's data folder"
        )
    if node_id not in state.members or state.is_unknown_to_peers:
        return (
            f"this node was removed from cluster {cluster_id}: `engram cluster add {node_id} {state.address}` on one of its "
            "members brings it back"
        )
    return _explain_lost_quorum(state)


def _explain_lost_disk(state: ParticipationState, claim: ClusterClaim) -> str:
    node_id = state.node_id
    location = f" at http://{claim.http_address}" if claim.http_address else ""
    extra_steps = "move the data folder here away, start this node, and" if state.has_log else "and then"
    return (
        f"cluster {claim.cluster_id} knows node {node_id} with another disk: this one was emptied, or restored from a backup. On "
        f"node {claim.member_id}{location} run `engram cluster remove {node_id}`, {extra_steps} `engram cluster add {node_id} "
        f"{state.address}`. If too few of its nodes are left for that, run `engram cluster recover` on the one with the "
        "longest log. To abandon that cluster, stop its nodes"
    )


def _explain_lost_quorum(state: ParticipationState) -> str:
    for voters in state.voters:
        disconnected = {node_id: reason for node_id, reason in sorted(state.disconnected.items()) if node_id in voters}
        if 2 * len(disconnected) >= len(voters):
            reasons = "; ".join(
                f"node {node_id}: {reason.removesuffix(_REPLACE_HINT)}" for node_id, reason in disconnected.items()
            )
            return (
                f"no majority, since {len(disconnected)} of {len(voters)} voters are away: {reasons}. Start them; if they are lost "
                "permanently, `engram cluster recover` turns this node into a new cluster"
            )
    return ""


def explain_disconnection(peer: PeerStatus | None) -> str:
    """Return why there is no connection to a member; empty: there is one, or there was no attempt yet."""
    if peer is None or peer.is_connected or not peer.last_error:
        return ""
    match peer.refusal:
        case None:
            return f"no answer from {peer.address}: {peer.last_error}"
        case RefusalReason.WRONG_STORE:
            return f"at {peer.address} it has another disk than the cluster knows{_REPLACE_HINT}"
        case _:
            return f"{peer.refusal}: {peer.last_error}"


def explain_foreign_log(node_id: int, foreign_index: int, last_index: int) -> str:
    """Return why a leader whose log ends at `last_index` does not replicate to a member that claims entry `foreign_index`."""
    return (
        f"{RefusalReason.HAS_MEMORIES}: node {node_id} reports that it holds entry {foreign_index} of this log, which ends at "
        f"{last_index}: it has a different log, which may hold the only copy of acknowledged writes. Stop it, and export them; "
        "then move its data folder away, remove it, and add it again"
    )


class AbsenceTracker:
    """Tracks since when members are unreachable, and logs each absence and return once."""

    def __init__(self) -> None:
        self._since_s: dict[int, float] = {}
        self._reported: dict[int, bool] = {}
        """Whether each was refused when it was reported last."""

    @property
    def count(self) -> int:
        """How many members are away."""
        return len(self._reported)

    def update(
        self, missing: Mapping[int, str], members: Collection[int], now_s: float, refused: Collection[int] = ()
    ) -> None:
        """Record which `members` are `missing`, with reasons; log each that is newly absent, back, or newly `refused`."""
        self._since_s = {node_id: self._since_s.get(node_id, now_s) for node_id in missing}
        for node_id in sorted(self._reported.keys() - missing.keys()):
            del self._reported[node_id]
            if node_id in members:
                _log.info("a member is back", extra={"member_id": node_id})
        for node_id, since_s in sorted(self._since_s.items()):
            needs_logging = node_id not in self._reported or (node_id in refused and not self._reported[node_id])
            if now_s - since_s >= ABSENCE_LOG_DELAY_S and needs_logging:
                self._reported[node_id] = node_id in refused
                _log.warning("a member is away", extra={"member_id": node_id, "reason": missing[node_id]})

    def clear(self) -> None:
        """Reset the tracker, because another node leads."""
        self._since_s.clear()
        self._reported.clear()
