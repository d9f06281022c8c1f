"""Cluster administration. A standalone node responds with `not_clustered` before it validates anything else."""

import logging
import re
from collections.abc import Collection, Sequence
from ipaddress import IPv6Address
from typing import TYPE_CHECKING

import msgspec

from engram.api.http.responses import Reply, json_reply
from engram.api.http.times import format_time
from engram.api.http.validation_errors import quote_text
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
from engram.log.status import EMPTY_STATE_DIGEST, StateDigest
from engram.projections.maintenance.periodic_digests import Digests
from engram.util.addresses import PORT_MAX

if TYPE_CHECKING:  # a standalone node does not load gRPC
    from engram.log.cluster import Cluster

_log = logging.getLogger(__name__)

_learner_decoder = msgspec.json.Decoder(NewLearner)
_membership_decoder = msgspec.json.Decoder(Membership)
_transfer_decoder = msgspec.json.Decoder(Transfer)


async def get_cluster(context: RequestContext) -> Reply:
    """Return the members of the cluster and its leader, as known to this node."""
    return _cluster_status_reply(context, _require_cluster(context))


async def init_cluster(context: RequestContext) -> Reply:
    """Form a cluster of this node and its configured peers. This is idempotent.

    The peers are those of `CLUSTER_PEERS`. Repeating the request completes an interrupted attempt. These errors name
    the node and change nothing: `already_clustered` if a peer belongs to a cluster, `has_memories` if a peer has a log,
    and `not_ready` if a peer cannot be reached.
    """
    cluster = _require_cluster(context)
    await cluster.initialize()
    return _cluster_status_reply(context, cluster)


async def add_learner(context: RequestContext) -> Reply:
    """Add a node as a learner. The response is sent when it has caught up.

    If that takes too long, 504 `catch_up_pending` reports the progress: the node is a learner, and repeating the
    request continues to wait. `member_conflict`: a member with another disk has this id; remove it first.
    `has_memories`: the node has a log of its own; move its data folder away first.
    """
    cluster = _require_cluster(context)
    body = await context.read_body(_learner_decoder)
    address = check_address("addr", body.addr)
    http_address = None if body.http_addr is None else check_address("http_addr", body.http_addr)
    try:
        await cluster.add_learner(body.node_id, address, http_address)
    except NotReadyError as error:
        # Only the log says what answered instead: else this route could be used to probe any address.
        _log.warning("no answer from a node that is to join", extra={"node_id": body.node_id, "error": str(error)})
        raise NotReadyError(
            f"node {body.node_id} does not answer at {address}: is it running, and can this node reach it? "
            "The log of this node has the reason"
        ) from None
    return _cluster_status_reply(context, cluster)


async def change_membership(context: RequestContext) -> Reply:
    """Set the voters. A voter that is left out is removed or, with `retain`, becomes a learner.

    The response is sent when a majority of the new voters has stored the change; removed nodes may be stopped then. It
    is 503 `not_ready` if too few of `members` respond to form a majority.
    """
    cluster = _require_cluster(context)
    body = await context.read_body(_membership_decoder)
    _check_no_duplicates("members", body.members)
    _check_no_duplicates("remove", body.remove)
    _check_members(cluster, body.members)
    for node_id in body.remove:
        if node_id in body.members:
            raise InvalidError(f"node {node_id} is both in members and in remove")
    await cluster.change_membership(body.members, retain=body.retain, remove=body.remove)
    return _cluster_status_reply(context, cluster)


async def transfer_leadership(context: RequestContext) -> Reply:
    """Transfer leadership to a voter; without `node_id`, to the most up-to-date one."""
    cluster = _require_cluster(context)
    node_id = (await context.read_optional_body(_transfer_decoder) or Transfer()).node_id
    voters = [member.node_id for member in cluster.status().members if member.is_voter]
    if node_id is not None and node_id not in voters:
        raise InvalidError(f"node_id is {node_id}, which is not a voter; it takes {_format_node_ids(voters)}")
    return json_reply(Transferred(leader_id=await cluster.transfer_leadership(node_id)))


async def take_snapshot(context: RequestContext) -> Reply:
    """Take a snapshot: compact the log up to the applied index. Followers that are further behind get the snapshot."""
    return json_reply(SnapshotTaken(base_index=await _require_cluster(context).take_snapshot()))


def _require_cluster(context: RequestContext) -> Cluster:
    cluster = context.node.cluster
    if cluster is None:
        raise NotClusteredError("the node runs standalone; NODE_ID and RAFT_ADDR make it part of a cluster")
    return cluster


def _check_no_duplicates(field: str, node_ids: Collection[int]) -> None:
    seen: set[int] = set()
    for node_id in node_ids:
        if node_id in seen:
            raise InvalidError(f"{field} names node {node_id} twice")
        seen.add(node_id)


def _check_members(cluster: Cluster, node_ids: Collection[int]) -> None:
    member_ids = [member.node_id for member in cluster.status().members]
    for node_id in node_ids:
        if node_id not in member_ids:
            raise InvalidError(
                f"members names node {node_id}, which is not a member: add it with POST /cluster/add-learner first; "
                f"members are {_format_node_ids(member_ids)}"
            )


def _format_node_ids(node_ids: Collection[int]) -> str:
    return ", ".join(map(str, node_ids)) or "none"


def _view_digests(latest: Digests | None) -> DigestsView | None:
    return None if latest is None else DigestsView(index=latest.log_index, models=dict(latest.by_model))


def to_state_digest(digests: Digests | None) -> StateDigest:
    """Return the digest of the read models that a node sends to the others."""
    return EMPTY_STATE_DIGEST if digests is None else StateDigest(digests.log_index, digests.combined_digest())


def _digests_match(own: StateDigest, other: StateDigest | None) -> bool | None:
    """Return whether two nodes have equal digests of their read models; None: the digests are of different log indexes."""
    return None if other is None or not own.log_index or own.log_index != other.log_index else own == other


def _cluster_status_reply(context: RequestContext, cluster: Cluster) -> Reply:
    status, digests = cluster.status(), context.node.digests()
    own_digest = to_state_digest(digests)
    digests_by_node = {**status.state_digests, status.node_id: own_digest}
    members = [
        ClusterMember(
            id=member.node_id,
            addr=member.address,
            http_addr=member.http_address or None,
            voter=member.is_voter,
            last_log_index=member.last_log_index,
            active=member.is_active,
            state=member.state,
            away=member.disconnect_reason or None,
            digest_index=digests_by_node.get(member.node_id, EMPTY_STATE_DIGEST).log_index or None,
            agrees=_digests_match(own_digest, digests_by_node.get(member.node_id)),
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
        last_applied_index=context.applied_index,
        base_index=status.base_index,
        is_joint=status.is_joint,
        members=members,
        refusals=[Refused(node_id=node_id, reason=status.refusals[node_id]) for node_id in sorted(status.refusals)],
        digests=_view_digests(digests),
        trouble=status.trouble or None,
        elections=[
            ElectionView(term=election.term, leader_id=election.leader_id, at=format_time(election.at_ms))
            for election in reversed(status.elections)
        ],
    )
    return json_reply(view)


_WILDCARD_HOSTS = frozenset({"0.0.0.0", "[::]"})  # noqa: S104 - compared with, not bound to
_ADDRESS_REGEX = re.compile(ADDRESS_PATTERN)


def check_address(field: str, text: str) -> str:
    """Return `text` if it is `host:port`, with an IPv6 host in brackets, that another machine can reach.

    Raises:
        InvalidError: It is not.
    """
    host, _, port = text.rpartition(":")
    if _ADDRESS_REGEX.fullmatch(text) is None or not (host[0] != "[" or _is_ipv6(host[1:-1])):
        raise InvalidError(f"{field} is {quote_text(text)}; it takes host:port, an IPv6 host in brackets")
    if not 1 <= int(port) <= PORT_MAX:
        raise InvalidError(f"{field} is {quote_text(text)}; its port must be from 1 to {PORT_MAX}")
    if host in _WILDCARD_HOSTS:
        raise InvalidError(
            f"{field} is {quote_text(text)}, which other nodes cannot reach; it takes an address that they can"
        )
    return text


def _is_ipv6(text: str) -> bool:
    try:
        IPv6Address(text)
    except ValueError:
        return False
    return True


_JOIN_PROBLEMS = ("already_clustered", "has_memories")
_MEMBERSHIP_PROBLEMS = ("membership_change_pending", "not_ready", "outcome_unknown")

ROUTES: Sequence[Route] = (
    Route("GET", "/cluster", get_cluster, needs="operator", tag="cluster", response=ClusterView, problems=["not_clustered"]),
    Route(
        "POST", "/cluster/init", init_cluster, needs="operator", tag="cluster", on_any_node=True, response=ClusterView,
        problems=["not_clustered", "invalid_value", "no_leader", "catch_up_pending", *_JOIN_PROBLEMS, *_MEMBERSHIP_PROBLEMS],
    ),
    Route(
        "POST", "/cluster/add-learner", add_learner, needs="operator", tag="cluster", request=[NewLearner], response=ClusterView,
        problems=["not_clustered", "member_conflict", "catch_up_pending", *_JOIN_PROBLEMS, *_MEMBERSHIP_PROBLEMS],
        example={"node_id": 4, "addr": "node-4:9001", "http_addr": "node-4:3000"},
    ),
    Route(
        "POST", "/cluster/change-membership", change_membership, needs="operator", tag="cluster", request=[Membership],
        response=ClusterView, problems=["not_clustered", "catch_up_pending", *_MEMBERSHIP_PROBLEMS],
        example={"members": [1, 2, 3]},
    ),
    Route(
        "POST", "/cluster/transfer-leadership", transfer_leadership, needs="operator", tag="cluster", request=[Transfer],
        body_required=False, response=Transferred, problems=["not_clustered", "transfer_failed"], example={"node_id": 2},
    ),
    Route(
        "POST", "/cluster/snapshot", take_snapshot, needs="operator", tag="cluster", response=SnapshotTaken, problems=["not_clustered"]
    ),
)  # fmt: skip
