"""Cluster administration. A standalone node responds with `not_clustered` before it validates anything else."""

import logging
import re
from collections.abc import Collection, Sequence
from ipaddress import IPv6Address

import msgspec

from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time
from engram.api.http.validation_errors import shown
from engram.api.request_context import RequestContext
from engram.api.route import Route
from engram.api.schemas.cluster import (
    ADDRESS_PATTERN,
    ClusterMember,
    ClusterView,
    DigestsView,
    ElectionView,
    Membership,
    NewLearner,
    Refused,
    SnapshotTaken,
    Transfer,
    Transferred,
)
from engram.errors import InvalidError, NotClusteredError, NotReadyError
from engram.log.cluster import Cluster
from engram.log.status import NOTHING_FOLDED, StateDigest
from engram.projections.maintenance.digests import Digests
from engram.util.addresses import PORT_MAX

_log = logging.getLogger(__name__)

_new_learner = msgspec.json.Decoder(NewLearner)
_membership = msgspec.json.Decoder(Membership)
_transfer = msgspec.json.Decoder(Transfer)


async def get_cluster(call: RequestContext) -> Reply:
    """Return the members of the cluster and its leader, as known to this node."""
    return _show(call, _cluster(call))


async def init_cluster(call: RequestContext) -> Reply:
    """Form a cluster of this node and its configured peers. This is idempotent."""
    cluster = _cluster(call)
    await cluster.initialize()
    return _show(call, cluster)


async def add_learner(call: RequestContext) -> Reply:
    """Add a node as a learner. The response is sent when it has caught up."""
    cluster = _cluster(call)
    wanted = await call.body(_new_learner)
    address = check_address("addr", wanted.addr)
    http_address = None if wanted.http_addr is None else check_address("http_addr", wanted.http_addr)
    try:
        await cluster.add_learner(wanted.node_id, address, http_address)
    except NotReadyError as error:
        # Only the log says what answered instead: else this route could be used to probe any address.
        _log.warning("no answer from a node that is to join", extra={"node_id": wanted.node_id, "error": str(error)})
        raise NotReadyError(
            f"node {wanted.node_id} does not answer at {address}: is it running, and can this node reach it? "
            "The log of this node has the reason"
        ) from None
    return _show(call, cluster)


async def change_membership(call: RequestContext) -> Reply:
    """Set the voters. A voter that is left out is removed or, with `retain`, becomes a learner."""
    cluster = _cluster(call)
    wanted = await call.body(_membership)
    _check_once("members", wanted.members)
    _check_once("remove", wanted.remove)
    _check_members(cluster, wanted.members)
    for node_id in wanted.remove:
        if node_id in wanted.members:
            raise InvalidError(f"node {node_id} is both in members and in remove")
    await cluster.change_membership(wanted.members, retain=wanted.retain, remove=wanted.remove)
    return _show(call, cluster)


async def transfer_leadership(call: RequestContext) -> Reply:
    """Transfer leadership to a voter; without `node_id`, to the most up-to-date one."""
    cluster = _cluster(call)
    node_id = (await call.body_if_any(_transfer) or Transfer()).node_id
    voters = [member.node_id for member in cluster.status().members if member.is_voter]
    if node_id is not None and node_id not in voters:
        raise InvalidError(f"node_id is {node_id}, which is not a voter; it takes {_listed(voters)}")
    return json_reply(Transferred(leader_id=await cluster.transfer_leadership(node_id)))


async def take_snapshot(call: RequestContext) -> Reply:
    """Take a snapshot: compact the log up to the applied index. Followers that are further behind get the snapshot."""
    return json_reply(SnapshotTaken(base_index=await _cluster(call).snapshot()))


def _cluster(call: RequestContext) -> Cluster:
    cluster = call.node.cluster
    if cluster is None:
        raise NotClusteredError("the node runs standalone; NODE_ID and RAFT_ADDR make it part of a cluster")
    return cluster


def _check_once(field: str, node_ids: Collection[int]) -> None:
    seen: set[int] = set()
    for node_id in node_ids:
        if node_id in seen:
            raise InvalidError(f"{field} names node {node_id} twice")
        seen.add(node_id)


def _check_members(cluster: Cluster, wanted: Collection[int]) -> None:
    known = [member.node_id for member in cluster.status().members]
    for node_id in wanted:
        if node_id not in known:
            raise InvalidError(
                f"members names node {node_id}, which is not a member: add it with POST /cluster/add-learner first; "
                f"members are {_listed(known)}"
            )


def _listed(node_ids: Collection[int]) -> str:
    return ", ".join(map(str, node_ids)) or "none"


def _digests(latest: Digests | None) -> DigestsView | None:
    return None if latest is None else DigestsView(index=latest.log_index, models=dict(latest.by_model))


def folded(digests: Digests | None) -> StateDigest:
    """Return the digest of the read models that a node sends to the others."""
    return NOTHING_FOLDED if digests is None else StateDigest(digests.log_index, digests.together())


def _agrees(own: StateDigest, other: StateDigest | None) -> bool | None:
    """Return whether two nodes have equal digests of their read models; None: the digests are of different log indexes."""
    return None if other is None or not own.log_index or own.log_index != other.log_index else own == other


def _show(call: RequestContext, cluster: Cluster) -> Reply:
    status, digests = cluster.status(), call.node.digests()
    own = folded(digests)
    known = {**status.folded, status.node_id: own}
    members = [
        ClusterMember(
            id=member.node_id,
            addr=member.address,
            http_addr=member.http_address or None,
            voter=member.is_voter,
            last_log_index=member.last_log_index,
            active=member.is_active,
            state=member.state,
            away=member.away or None,
            digest_index=known.get(member.node_id, NOTHING_FOLDED).log_index or None,
            agrees=_agrees(own, known.get(member.node_id)),
        )
        for member in status.members
    ]
    view = ClusterView(
        node_id=status.node_id,
        cluster_id=status.cluster_id or None,
        role=status.role,
        leader_id=status.leader_id or None,
        term=status.term,
        commit_index=status.commit_index,
        last_log_index=status.last_index,
        last_applied_index=call.applied_index,
        base_index=status.base_index,
        is_joint=status.is_joint,
        members=members,
        refusals=[Refused(node_id=node_id, reason=status.refusals[node_id]) for node_id in sorted(status.refusals)],
        digests=_digests(digests),
        trouble=status.trouble or None,
        elections=[
            ElectionView(term=each.term, leader_id=each.leader_id, at=format_time(each.at_ms))
            for each in reversed(status.elections)
        ],
    )
    return json_reply(view)


_ANY_HOSTS = frozenset({"0.0.0.0", "[::]"})  # noqa: S104 - compared with, not bound to
_address = re.compile(ADDRESS_PATTERN)


def check_address(field: str, text: str) -> str:
    """Return `text` if it is `host:port`, with an IPv6 host in brackets, that another machine can reach.

    Raises:
        InvalidError: It is not.
    """
    host, _, port = text.rpartition(":")
    if _address.fullmatch(text) is None or not (host[0] != "[" or _is_ipv6(host[1:-1])):
        raise InvalidError(f"{field} is {shown(text)}; it takes host:port, an IPv6 host in brackets")
    if not 1 <= int(port) <= PORT_MAX:
        raise InvalidError(f"{field} is {shown(text)}; its port must be from 1 to {PORT_MAX}")
    if host in _ANY_HOSTS:
        raise InvalidError(
            f"{field} is {shown(text)}, which other nodes cannot reach; it takes an address that they can"
        )
    return text


def _is_ipv6(text: str) -> bool:
    try:
        IPv6Address(text)
    except ValueError:
        return False
    return True


_JOINING = ("already_clustered", "has_memories")
_MEMBERSHIP = ("membership_change_pending", "not_ready", "outcome_unknown")

ROUTES: Sequence[Route] = (
    Route("GET", "/cluster", get_cluster, needs="operator", tag="cluster", answer=ClusterView, problems=["not_clustered"]),
    Route(
        "POST", "/cluster/init", init_cluster, needs="operator", tag="cluster", anywhere=True, answer=ClusterView,
        problems=["not_clustered", "invalid_value", "no_leader", "catch_up_pending", *_JOINING, *_MEMBERSHIP],
    ),
    Route(
        "POST", "/cluster/add-learner", add_learner, needs="operator", tag="cluster", request=[NewLearner], answer=ClusterView,
        problems=["not_clustered", "member_conflict", "catch_up_pending", *_JOINING, *_MEMBERSHIP],
        example={"node_id": 4, "addr": "node-4:9001", "http_addr": "node-4:3000"},
    ),
    Route(
        "POST", "/cluster/change-membership", change_membership, needs="operator", tag="cluster", request=[Membership],
        answer=ClusterView, problems=["not_clustered", "catch_up_pending", *_MEMBERSHIP],
        example={"members": [1, 2, 3]},
    ),
    Route(
        "POST", "/cluster/transfer-leadership", transfer_leadership, needs="operator", tag="cluster", request=[Transfer],
        body_required=False, answer=Transferred, problems=["not_clustered", "transfer_failed"], example={"node_id": 2},
    ),
    Route(
        "POST", "/cluster/snapshot", take_snapshot, needs="operator", tag="cluster", answer=SnapshotTaken, problems=["not_clustered"]
    ),
)  # fmt: skip
