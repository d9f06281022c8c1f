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

    node_id: NodeId
    addr: Annotated[Address, Meta(description="its Raft address for the other nodes: host:port")]
    http_addr: (
        Annotated[Address, Meta(description="its address for clients; by default the one it advertises")] | None
    ) = None


class Membership(Struct, kw_only=True):
    """The new set of voters."""

    members: Annotated[list[NodeId], Meta(min_length=1, description="members already, as voters or learners")]
    retain: Annotated[bool, Meta(description="voters left out stay as learners")] = False
    remove: Annotated[list[NodeId], Meta(description="learners to remove besides")] = []


class Transfer(Struct, kw_only=True):
    """The node to transfer leadership to."""

    node_id: Annotated[NodeId, Meta(description="a voter; by default the most up-to-date one")] | None = None


class Transferred(Struct, kw_only=True):
    """The new leader."""

    leader_id: NodeId


class SnapshotTaken(Struct, kw_only=True):
    """Where the log begins for a new follower."""

    base_index: LogIndex


class ClusterMember(Struct, kw_only=True):
    """A member of the cluster; what only the leader knows is null elsewhere."""

    id: NodeId
    addr: str
    http_addr: str | None
    voter: Annotated[bool, Meta(description="else a learner")]
    last_log_index: Annotated[LogIndex, Meta(description="up to here its log is the leader's, on its disk")] | None
    active: Annotated[bool, Meta(description="the leader heard from it recently")] | None
    state: Annotated[str, Meta(description="how the leader replicates to it: probe, replicate or snapshot")] | None
    away: Annotated[str, Meta(description="why this node has no connection to it; null: it has one")] | None = None
    digest_index: (
        Annotated[LogIndex, Meta(description="where it last took digests of its read models; null: not known here")]
        | None
    ) = None
    agrees: (
        Annotated[
            bool,
            Meta(
                description="its read models are this node's; null: not known, or the digests are of different indexes"
            ),
        ]
        | None
    ) = None


class Refused(Struct, kw_only=True):
    """A node that this one cannot connect to, because one of the two rejects the other."""

    node_id: NodeId
    reason: str


class ElectionView(Struct, kw_only=True):
    """An election whose outcome a node has seen."""

    term: Count
    leader_id: NodeId
    at: Annotated[str, Meta(description="when it saw that")]


class DigestsView(Struct, kw_only=True):
    """What this node's read models were at one index: equal on every node whose digests are of the same index."""

    index: LogIndex
    models: Annotated[dict[str, str], Meta(description="SHA-256 by the name of the read model")]


class ClusterView(Struct, kw_only=True):
    """The cluster, as one node knows it."""

    node_id: NodeId
    cluster_id: Annotated[str, Meta(description="null until the node belongs to one")] | None
    role: RoleName
    leader_id: Annotated[NodeId, Meta(description="null while none is known")] | None
    term: Count
    commit_index: LogIndex
    last_log_index: LogIndex
    last_applied_index: Annotated[LogIndex, Meta(description="what reads here see")]
    base_index: Annotated[LogIndex, Meta(description="a follower that lacks entries up to this one gets a snapshot")]
    is_joint: Annotated[bool, Meta(description="a change of the membership is under way")]
    members: list[ClusterMember]
    refusals: list[Refused]
    digests: Annotated[DigestsView, Meta(description="null until they were taken")] | None
    trouble: Annotated[str, Meta(description="why this node cannot take part, and what to do; null: it can")] | None = (
        None
    )
    elections: Annotated[
        list[ElectionView], Meta(description="the last 20 that this node has seen since it started, the latest first")
    ] = []
