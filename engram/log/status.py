"""The state of a node and of its cluster at one moment."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, Literal, NamedTuple

from engram.log.consensus.rawnode import MemberStatus
from engram.log.consensus.types import Role
from engram.log.election_history import Election

RoleName = Literal["Leader", "Follower", "Candidate", "Learner"]
"""A pre-candidate is a candidate; a node without a vote, or in no cluster yet, is a learner."""


class VoterClocks(NamedTuple):
    """What a node knows of the clocks of its cluster's voters."""

    voter_count: int
    ahead_ms: Sequence[int]
    """How far each known clock is ahead of this node's, which is among them if the node votes; 0: they agree."""

    @property
    def majority(self) -> int:
        """The smallest number of voters that is more than half."""
        return self.voter_count // 2 + 1


class StateDigest(NamedTuple):
    """Digest of the state that a node built from the log up to an index."""

    log_index: int
    digest: str
    """Equal on all healthy nodes."""


EMPTY_STATE_DIGEST: Final = StateDigest(0, "")


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberView:
    """One member as this node knows it; what only the leader knows is None elsewhere."""

    node_id: int
    address: str
    http_address: str
    """Empty: not known."""
    is_voter: bool
    last_log_index: int | None = None
    """Its match index: up to here its durable log equals the leader's."""
    is_active: bool | None = None
    """The leader got a message from it within the last election timeout."""
    state: str | None = None
    """probe, replicate or snapshot: how the leader replicates to it."""
    disconnect_reason: str = ""
    """Why this node has no connection to it; empty: it has one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterStatus:
    """What a node knows of its cluster."""

    node_id: int
    cluster_id: str
    """Empty until the node belongs to one."""
    role: RoleName
    leader_id: int
    """0 while none is known."""
    term: int
    commit_index: int
    last_index: int
    base_index: int
    is_joint: bool
    """A change of the membership is under way."""
    members: Sequence[MemberView]
    """By node id; voters and learners. Empty until the node belongs to a cluster."""
    refusals: Mapping[int, str]
    """Nodes without a connection because one end refuses it, and why: a wiped disk, another cluster."""
    trouble: str = ""
    """Why this node cannot take part, and what to do; empty: it can, or waits for an election."""
    elections: Sequence[Election] = ()
    """The last ones whose outcome this node has seen, oldest first."""
    state_digests: Mapping[int, StateDigest] = field(default_factory=dict)
    """Digests of the other members, as last reported."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaStatus:
    """What a node of the log knows of itself at one moment."""

    node_id: int
    role: Role
    leader_id: int
    """0 while none is known."""
    term: int
    commit_index: int
    last_index: int
    base_index: int
    applied_index: int
    """The last committed entry that readers get here."""
    is_joint: bool
    has_pending_change: bool
    """On the leader: a change of the membership is appended and not applied yet."""
    is_handing_over: bool
    """It leads, and takes no proposals until the transfer ends or an election timeout passed."""
    progress: Mapping[int, MemberStatus]
    """The members as the leader sees them; empty on others."""
