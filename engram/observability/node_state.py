"""The state that the metrics of a node are read from."""

from collections.abc import Mapping
from typing import NamedTuple


class NodeState(NamedTuple):
    """The state of a node at one moment."""

    term: int
    commit_index: int
    applied_index: int
    base_index: int
    """Index of the newest snapshot."""
    is_leader: bool
    embedding_queue_size: int
    """Messages without a vector, those in progress included."""
    projection_lag_entries: Mapping[str, int]
    """Committed entries that each projection has not applied yet, by its name."""
    embedding_failures: Mapping[str, int] = {}
    """Requests to embedding servers that failed since the start, by kind."""
    summaries: int = 0
    """Summaries of all sessions."""
    consolidation_queue_size: int = 0
    """Sessions that wait for a summary, as far as this node has looked."""
    learning_pending_messages: int = 0
    """New messages that wait for the chat model."""
    embedding_pending_records: int = 0
    """Files and notes that wait for the embedder."""
    recall_vectors_pending: int = 0
    reembedding_remaining: int = 0
    """Messages with vectors of another model than the one in use."""
    digest_index: int = 0
    """The log index that `digests` were taken at; 0 before."""
    digests: Mapping[str, int] = {}
    """The last 32 bits of the digest of each read model, by its name."""
    unreachable_members: int = 0
    """Members of the cluster that the leader does not reach; 0 on others."""
    is_stalled: bool = False
    """Whether this member has a leader, and does not keep up with it."""
    tenants: Mapping[str, tuple[int, int]] = {}
    """Messages, and bytes of their text, of the largest tenants, and of all others together."""
    disk_free_bytes: Mapping[str, int] = {}
    """Free space on the disks, by what is stored there."""
    certificates_left_s: Mapping[str, float] = {}
    """For how long each certificate is still valid, by its listener; negative: it has expired."""
    erasure_waits_s: Mapping[str, float] = {}
    """How long the oldest erasure has waited, by the store that it waits for."""
    frontends: int = 0
    """Frontend processes that serve HTTP."""
