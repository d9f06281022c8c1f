"""Builds the cluster status of one node: the members, which are unreachable and why, and why this node cannot take part."""

import logging
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from engram.log.consensus.types import Role
from engram.log.disk.sqlite import SqliteLog
from engram.log.replica import Replica
from engram.log.status import ClusterStatus, MemberView, ReplicaStatus, RoleName
from engram.log.transport_adapter import Claim, TransportAdapter
from engram.log.wire.handshake import Refusal
from engram.log.wire.peer import PeerStatus

AWAY_S = 2.0
"""Shorter absences are not logged: they are restarts or brief network failures."""

_log = logging.getLogger(__name__)

_OWN_DISK = {Refusal.COPY, Refusal.FORMER_STORE}
"""Refusals because of this node's own disk; their messages say what to do."""

_REPLACE = ": remove it and add it again"
"""What to do about a member with another disk, as long as there is a majority."""

_ROLES: Mapping[Role, RoleName] = {
    Role.LEADER: "Leader",
    Role.FOLLOWER: "Follower",
    Role.CANDIDATE: "Candidate",
    Role.PRE_CANDIDATE: "Candidate",
}


def overview(replica: Replica, log: SqliteLog, exchange: TransportAdapter) -> ClusterStatus:
    """Return the state of the cluster as this node knows it."""
    status, roster, peers = replica.status(), replica.roster, exchange.transport.status()
    return ClusterStatus(
        node_id=status.node_id,
        cluster_id=log.state.cluster_id,
        role=_ROLES[status.role] if status.node_id in roster.voters else "Learner",
        leader_id=status.leader_id,
        term=status.term,
        commit_index=status.commit_index,
        last_index=status.last_index,
        base_index=status.base_index,
        is_joint=status.is_joint,
        members=[_view(status, replica, exchange, peers, node_id) for node_id in sorted(roster.ids)],
        refusals={
            **{
                node_id: f"{peer.refusal}: {peer.last_error}"
                for node_id, peer in peers.items()
                if peer.refusal is not None
            },
            **{
                node_id: foreign_log(node_id, member.foreign_index, status.last_index)
                for node_id, member in status.progress.items()
                if member.foreign_index
            },
        },
        trouble=_why_out(replica, log, exchange, peers),
    )


def missing(replica: Replica, peers: Mapping[int, PeerStatus]) -> Mapping[int, str]:
    """Return the members that do not answer the leader, and why. A slow member may be among them for a moment."""
    status = replica.status()
    found: dict[int, str] = {}
    for node_id, member in status.progress.items():
        if node_id == status.node_id:
            continue
        if member.foreign_index:
            found[node_id] = foreign_log(node_id, member.foreign_index, status.last_index)
        elif why := why_away(peers.get(node_id)):
            found[node_id] = why
        elif not member.recent_active:
            found[node_id] = "it is connected, but does not answer"
    return found


def _why_out(replica: Replica, log: SqliteLog, exchange: TransportAdapter, peers: Mapping[int, PeerStatus]) -> str:
    roster = replica.roster
    return why_out(
        ParticipationState(
            node_id=replica.node_id,
            address=exchange.own.address,
            cluster_id=log.state.cluster_id,
            has_log=exchange.last_index() > 0,
            members=roster.ids,
            voters=[half for half in (roster.members.voters, roster.members.voters_outgoing) if half],
            leader_id=replica.leader_id,
            is_stranger=exchange.is_stranger,
            claim=exchange.claim,
            away={node_id: why for node_id, peer in peers.items() if (why := why_away(peer))},
            refused_disk=next((peer.last_error for peer in peers.values() if peer.refusal in _OWN_DISK), ""),
        )
    )


def _view(
    status: ReplicaStatus, replica: Replica, exchange: TransportAdapter, peers: Mapping[int, PeerStatus], node_id: int
) -> MemberView:
    progress = status.progress.get(node_id)
    member = exchange.member(node_id)
    return MemberView(
        node_id=node_id,
        address=member.address if member is not None else "",
        http_address=member.http_address if member is not None else "",
        is_voter=node_id in replica.roster.voters,
        last_log_index=None if progress is None else progress.match,
        is_active=None if progress is None else node_id == status.node_id or progress.recent_active,
        state=None if progress is None else progress.state.value.removeprefix("State").lower(),
        away=why_away(peers.get(node_id)),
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
    is_stranger: bool
    """Another node, whose log is longer, does not have this one as a member."""
    claim: Claim | None
    """The cluster that expects this node with another disk."""
    away: Mapping[int, str]
    """Members that it has no connection to, and why."""
    refused_disk: str = ""
    """Why its disk is refused: it is a copy of a running node's disk, or was replaced."""


def why_out(standing: ParticipationState) -> str:
    """Return why the node cannot take part, and what to do; empty if it can, or only waits for an election."""
    node_id, cluster_id = standing.node_id, standing.cluster_id
    if standing.claim is not None:
        return _missed(standing, standing.claim)
    if standing.leader_id or standing.refused_disk:
        return "" if standing.leader_id else standing.refused_disk
    if not cluster_id:
        return (
            "this node belongs to no cluster: POST /cluster/init on one of them, or add it to one, with `engram cluster add "
            f"{node_id} {standing.address}` there"
        )
    if not standing.members:
        return (
            f"this node is about to join cluster {cluster_id}, and waits for the log. If that cluster no longer exists, empty this "
            "node's data folder"
        )
    if node_id not in standing.members or standing.is_stranger:
        return (
            f"this node was removed from cluster {cluster_id}: `engram cluster add {node_id} {standing.address}` on one of its "
            "members brings it back"
        )
    return _no_majority(standing)


def _missed(standing: ParticipationState, claim: Claim) -> str:
    node_id = standing.node_id
    where = f" at http://{claim.http_address}" if claim.http_address else ""
    emptied = "empty the data folder here, start this node, and" if standing.has_log else "and then"
    return (
        f"cluster {claim.cluster_id} knows node {node_id} with another disk: this one was emptied, or restored from a backup. On "
        f"node {claim.member_id}{where} run `engram cluster remove {node_id}`, {emptied} `engram cluster add {node_id} "
        f"{standing.address}`. If too few of its nodes are left for that, run `engram cluster recover` on the one with the "
        "longest log. To abandon that cluster, stop its nodes"
    )


def _no_majority(standing: ParticipationState) -> str:
    for voters in standing.voters:
        away = {node_id: why for node_id, why in sorted(standing.away.items()) if node_id in voters}
        if 2 * len(away) >= len(voters):
            reasons = "; ".join(f"node {node_id}: {why.removesuffix(_REPLACE)}" for node_id, why in away.items())
            return (
                f"no majority, since {len(away)} of {len(voters)} voters are away: {reasons}. Start them; if they are lost "
                "permanently, `engram cluster recover` turns this node into a new cluster"
            )
    return ""


def why_away(peer: PeerStatus | None) -> str:
    """Return why there is no connection to a member; empty: there is one, or there was no attempt yet."""
    if peer is None or peer.is_connected or not peer.last_error:
        return ""
    match peer.refusal:
        case None:
            return f"no answer from {peer.address}: {peer.last_error}"
        case Refusal.WRONG_STORE:
            return f"at {peer.address} it has another disk than the cluster knows{_REPLACE}"
        case _:
            return f"{peer.refusal}: {peer.last_error}"


def foreign_log(node_id: int, foreign_index: int, last_index: int) -> str:
    """Return why a leader whose log ends at `last_index` does not replicate to a member that claims entry `foreign_index`."""
    return (
        f"{Refusal.HAS_MEMORIES}: node {node_id} reports that it holds entry {foreign_index} of this log, which ends at "
        f"{last_index}: it has a different log. Remove it, empty its data folder, and add it again"
    )


class Absences:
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
            is_news = node_id not in self._reported or (node_id in refused and not self._reported[node_id])
            if now_s - since_s >= AWAY_S and is_news:
                self._reported[node_id] = node_id in refused
                _log.warning("a member is away", extra={"member_id": node_id, "reason": missing[node_id]})

    def forget(self) -> None:
        """Reset the tracker, because another node leads."""
        self._since_s.clear()
        self._reported.clear()
