"""Timeouts and limits of a node of the log."""

import random
from dataclasses import dataclass

from engram.log.consensus.config import RaftConfig
from engram.log.disk.sqlite import SqliteLog

PROPOSAL_BYTES_MAX = 4 * 1024 * 1024 + 64 * 1024
"""The largest entry of the application, 4 MiB, and the framing around it; a message between nodes holds one."""

UNCOMMITTED_BYTES_MAX = 64 * 1024 * 1024
"""Limit on memory for when the disk cannot keep up."""

MESSAGE_BYTES_MAX = 512 * 1024
"""Limit on the entries in one append to a follower, since it delays the next heartbeat."""

INFLIGHT_BYTES_MAX = 4 * 1024 * 1024
"""Limit on the unacknowledged entries sent to a follower; well below the capacity of its outbox."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaOptions:
    """Timeouts, and how often the base moves."""

    tick_s: float = 0.05
    heartbeat_ticks: int = 2
    election_ticks: int = 6
    """The election timeout of each follower is random, between this and twice this."""
    snapshot_threshold: int = 1000
    """Committed entries between one base and the next."""
    disk_stall_s: float = 1.0
    """A transaction that takes longer means that the disk hangs: the node must not lead."""

    @property
    def election_s(self) -> float:
        """The shortest election timeout."""
        return self.election_ticks * self.tick_s


def build_raft_config(log: SqliteLog, rng: random.Random, options: ReplicaOptions, *, applied: int) -> RaftConfig:
    """Return the Raft configuration of the node that `log` belongs to."""
    return RaftConfig(
        id=log.state.node_id,
        storage=log,
        rng=rng,
        election_ticks=options.election_ticks,
        heartbeat_ticks=options.heartbeat_ticks,
        applied=applied,
        async_storage_writes=True,
        max_bytes_per_message=MESSAGE_BYTES_MAX,
        max_uncommitted_bytes=UNCOMMITTED_BYTES_MAX,
        max_inflight_bytes=INFLIGHT_BYTES_MAX,
        proposal_forwarding=False,
    )
