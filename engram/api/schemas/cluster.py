"""The cluster and changes to it, as they go over the wire."""

from typing import Annotated

from msgspec import Meta, Struct

from engram.api.schemas.resources import INDEX_MAX, Count, LogIndex
from engram.log.status import RoleName

ADDRESS_PATTERN = r"^([A-Za-z0-9._\-]{1,253}|\[[0-9A-Fa-f:.]{2,45}\]):[0-9]{1,5}$"
NodeId = Annotated[int, Meta(ge=1, le=INDEX_MAX)]
Address = Annotated[str, Meta(extra_json_schema={"pattern": ADDRESS_PATTERN})]


class NewLearner(Struct, kw_only=True):
    """A node to add, at any address; the other nodes need no configuration for it."""

    node_id: Annotated[NodeId, Meta(description="the id of the new node")]
    addr: Annotated[Address, Meta(description="its Raft address for the other nodes: host:port")]
    http_addr: (
        Annotated[Address, Meta(description="its address for clients; by default the one it advertises")] | None
    ) = None


class Membership(Struct, kw_only=True):
    """The new set of voters."""

    members: Annotated[
        list[NodeId], Meta(min_length=1, description="the new voters; each must be a voter or a learner already")
    ]
    retain: Annotated[bool, Meta(description="voters that are left out stay as learners")] = False
    remove: Annotated[list[NodeId], Meta(description="learners to remove; the others stay")] = []


class Transfer(Struct, kw_only=True):
    """The node to transfer leadership to."""

    node_id: Annotated[NodeId, Meta(description="a voter; by default the most up-to-date one")] | None = None


class Transferred(Struct, kw_only=True):
    """The new leader."""

    leader_id: Annotated[NodeId, Meta(description="the node that leads now")]


class SnapshotTaken(Struct, kw_only=True):
    """Where the log begins for a new follower."""

    base_index: LogIndex


class ClusterMember(Struct, kw_only=True):
    """A member of the cluster; what only the leader knows is null elsewhere."""

    id: Annotated[NodeId, Meta(description="its node id")]
    addr: Annotated[str, Meta(description="its Raft address")]
    http_addr: Annotated[str, Meta(description="its address for clients; null: not known")] | None
    voter: Annotated[bool, Meta(description="false: it is a learner")]
    last_log_index: (
        Annotated[LogIndex, Meta(description="the last entry of the leader's log that it has on disk")] | None
    )
    active: Annotated[bool, Meta(description="the leader heard from it recently")] | None
    state: Annotated[str, Meta(description="how the leader replicates to it: probe, replicate or snapshot")] | None
    away: Annotated[str, Meta(description="why this node has no connection to it; null: it has one")] | None = None
    digest_index: (
        Annotated[
            LogIndex, Meta(description="the log index of the last digests of its read models; null: not known here")
        ]
        | None
    ) = None
    agrees: (
        Annotated[
            bool,
            Meta(
                description="whether its read models equal this node's; null: not known, or the digests are of "
                "different indexes"
            ),
        ]
        | None
    ) = None


class Refused(Struct, kw_only=True):
    """A node that this one cannot connect to, because one of the two rejects the other."""

    node_id: Annotated[NodeId, Meta(description="the other node")]
    reason: Annotated[str, Meta(description="why, such as another cluster or another disk")]


class ElectionView(Struct, kw_only=True):
    """An election whose outcome a node has seen."""

    term: Annotated[Count, Meta(description="the Raft term")]
    leader_id: Annotated[NodeId, Meta(description="the node that won")]
    at: Annotated[str, Meta(description="when this node learned the outcome")]


class DigestsView(Struct, kw_only=True):
    """What this node's read models were at one index: equal on every node whose digests are of the same index."""

    index: LogIndex
    models: Annotated[dict[str, str], Meta(description="SHA-256 by the name of the read model")]


class ClusterView(Struct, kw_only=True):
    """The cluster, as one node knows it."""

    node_id: Annotated[NodeId, Meta(description="the id of the node that responds")]
    cluster_id: Annotated[str, Meta(description="null until the node belongs to a cluster")] | None
    role: Annotated[RoleName, Meta(description="the node's role; a node without a cluster is a learner")]
    leader_id: Annotated[NodeId, Meta(description="null while no leader is known")] | None
    term: Annotated[Count, Meta(description="the current Raft term")]
    commit_index: Annotated[LogIndex, Meta(description="the last entry that this node knows to be committed")]
    last_log_index: Annotated[LogIndex, Meta(description="the last entry of this node's log")]
    last_applied_index: Annotated[LogIndex, Meta(description="the log index that reads on this node see")]
    base_index: Annotated[
        LogIndex,
        Meta(
            description="the log index of the newest snapshot; a follower that is too far behind gets a snapshot up "
            "to here"
        ),
    ]
    is_joint: Annotated[bool, Meta(description="a change of the membership is under way")]
    members: Annotated[
        list[ClusterMember], Meta(description="voters and learners; empty until the node belongs to a cluster")
    ]
    refusals: Annotated[list[Refused], Meta(description="nodes that this one cannot talk to")]
    digests: Annotated[DigestsView | None, Meta(description="checksums of its read models; null until they were taken")]
    trouble: (
        Annotated[
            str,
            Meta(
                description="why this node cannot take part, and what to do: it was removed, has another disk than the "
                "cluster knows, or reaches no majority; null: it can"
            ),
        ]
        | None
    ) = None
    elections: Annotated[
        list[ElectionView],
        Meta(description="the last 20 elections that this node has seen since it started, the latest first"),
    ] = []
