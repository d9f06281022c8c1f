"""The dependencies of a node, as GET /ready reports them."""

from collections.abc import Collection
from datetime import timedelta
from typing import Final

from engram.api.handler_services import LEADER, Dependency
from engram.disk.free_space import MEBIBYTE, FreeSpaceGuard
from engram.inference.embedder import EmbedderError
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.log.replica import Replica
from engram.projections.lance.feed import LanceStatus
from engram.projections.redis.projection import RedisProjection
from engram.recall.ranking.query_vectors import Embedder
from engram.tls.reload import describe_validity
from engram.workers.consolidation import ConsolidationWorker

LAG_READY_ENTRIES: Final = 1000
"""A projection that lags by more than this is not ready: its responses would be outdated."""


def leader(replica: Replica, trouble: str = "") -> Dependency:
    """Return the leader; without one nothing can be written. `error_text` is why this node cannot take part in the cluster, or empty."""
    status = replica.status()
    detail = f"node {status.leader_id}, term {status.term}"
    if not status.leader_id:
        detail = f"none, term {status.term}: an election, or no majority"
    return Dependency(LEADER, ready=status.leader_id != 0 and not trouble, detail=trouble or detail)


def disk_room(room: FreeSpaceGuard) -> Dependency:
    """Return the free disk space. When it is too low, new data is refused and everything else keeps working."""
    free = ", ".join(f"{name} {free_bytes // MEBIBYTE} MiB" for name, free_bytes in room.free_bytes.items())
    return Dependency("disk", ready=room.refusal is None, detail=room.refusal or f"free: {free}", required=False)


def projections(applied_index: int, commit_index: int, floor_index: int) -> Dependency:
    """Return the lag of the read models. They must have applied `floor_index`, the commit index when the node started."""
    lag = max(0, commit_index - applied_index)
    is_current = applied_index >= floor_index and lag <= LAG_READY_ENTRIES
    return Dependency("projections", ready=is_current, detail=f"{lag} entries behind")


def wall_clock(ahead_ms: int) -> Dependency:
    """Return whether the log has a later time than the clock: one of the two clocks that were read is wrong."""
    detail = "not behind the log"
    if ahead_ms:
        ahead = timedelta(seconds=round(ahead_ms / 1000))
        detail = f"the newest time in the log is {ahead} ahead of it: a clock was ahead, or this one is behind"
    return Dependency("clock", ready=True, detail=detail, required=False)


def certificate(listener: str, left_s: float, trouble: str) -> Dependency:
    """Return the state of a listener's certificate. `error_text` is why a newer one is not in use, or empty."""
    detail = f"the certificate {describe_validity(left_s)}"
    if trouble:
        detail += "; a newer one cannot be used: the log has the reason"
    return Dependency(f"{listener}_tls", ready=left_s > 0 and not trouble, detail=detail, required=False)


def issuer(trouble: str) -> Dependency:
    """Return whether the keys of `ENGRAM_JWT_KEYS` can be read; `error_text` is why not. Cached keys stay valid for a day."""
    return Dependency("issuer", ready=not trouble, detail=trouble or "its keys are known", required=False)


def plain_text(peers: Collection[int]) -> Dependency:
    """Return the notice that other nodes may connect without TLS; `peers` are those that do."""
    detail = "RAFT_TLS is both: connections without TLS are still trusted; "
    if peers:
        detail += f"nodes {', '.join(map(str, sorted(peers)))} do so"
    else:
        detail += "no node does so any more, and it can be set to required"
    return Dependency("raft_plain_text", ready=True, detail=detail, required=False)


def embeddings(target: Embedder, outage: EmbedderError | None) -> Dependency:
    """Return the state of the embedder. While its server is unavailable, searches match by words only."""
    detail = f"{target.model}, {target.dimension} dimensions"
    if outage is not None:
        detail += f"; {outage}: searches go by words, and new messages wait for their vectors"
    return Dependency("embedder", ready=outage is None, detail=detail, required=not isinstance(target, OpenAIEmbedder))


def summaries(worker: ConsolidationWorker | None) -> Dependency:
    """Return the state of the summarizer, which only the leader knows. Without it conversations stay as they are."""
    if worker is None:
        return Dependency("summarizer", ready=True, detail="not used: SUMMARIZER is off", required=False)
    detail = worker.error or f"{worker.model}, {worker.waiting} sessions wait"
    return Dependency("summarizer", ready=worker.error is None, detail=detail, required=False)


def long_term(status: LanceStatus) -> Dependency:
    """Return the state of LanceDB; no request needs it."""
    detail = f"vectors up to entry {status.cursor}, {status.lag_rows} rows behind" if status.ready else "not open yet"
    if status.last_error is not None:  # LanceDB's own message can name buckets and addresses: it is only in the log
        detail = f"failed to {status.last_error.partition(':')[0]}, trying again: the log has the reason"
    return Dependency("lancedb", ready=status.ready, detail=detail, required=False)


def short_term(redis: RedisProjection | None) -> Dependency:
    """Return the state of Redis, if it is configured; the primary store replaces it while it is unavailable."""
    if redis is None:
        return Dependency("redis", ready=True, detail="not used: short-term memory is embedded", required=False)
    return Dependency("redis", ready=redis.feed.status().ready, detail=redis.detail(), required=False)
