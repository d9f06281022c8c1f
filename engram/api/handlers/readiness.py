"""The dependencies of a node, as GET /ready reports them."""

from collections.abc import Collection, Sequence
from datetime import timedelta
from typing import Final

from engram.api.handler_services import LEADER_DEPENDENCY, DependencyStatus
from engram.disk.free_space import MEBIBYTE, FreeSpaceGuard
from engram.events import RecallModelName
from engram.inference.embedder import EmbedderError
from engram.inference.pretrained.recall_model import RECALL_MODELS
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.log.replica import Replica
from engram.processes.failures import list_failures
from engram.projections.lance.feed import LanceStatus
from engram.projections.lance.sweeper import SweepStatus, describe_foreign_tables
from engram.projections.redis.projection import RedisProjection
from engram.recall.ranking.query_vectors import Embedder
from engram.tls.reload import describe_validity
from engram.util.wording import format_count
from engram.workers.consolidation import ConsolidationWorker
from engram.workers.embedding.recall_rpc_methods import ModelStatus
from engram.workers.embedding.recall_vectors import RecallVectorWorker
from engram.workers.learning.worker import LearningWorker

LAG_READY_ENTRIES: Final = 1000
"""A projection that lags by more than this is not ready: its responses would be outdated."""


def leader_status(replica: Replica, error_text: str = "") -> DependencyStatus:
    """Return the leader; without one nothing can be written. `error_text` is why this node cannot take part in the cluster, or empty."""
    status = replica.status()
    detail = f"node {status.leader_id}, term {status.term}"
    if not status.leader_id:
        detail = f"none, term {status.term}: an election, or no majority"
    return DependencyStatus(
        LEADER_DEPENDENCY, ready=status.leader_id != 0 and not error_text, detail=error_text or detail
    )


def disk_status(space_guard: FreeSpaceGuard) -> DependencyStatus:
    """Return the free disk space. When it is too low, new data is refused and everything else keeps working."""
    free = ", ".join(f"{name} {free_bytes // MEBIBYTE} MiB" for name, free_bytes in space_guard.free_bytes.items())
    return DependencyStatus(
        "disk",
        ready=space_guard.refusal_reason is None,
        detail=space_guard.refusal_reason or f"free: {free}",
        required=False,
    )


def projections_status(applied_index: int, commit_index: int, floor_index: int, *, backlog: str) -> DependencyStatus:
    """Return the lag of the read models. They must have applied `floor_index`, the commit index when the node started.

    `backlog` is why a member may lack what the others have acknowledged, or empty.
    """
    if backlog:
        return DependencyStatus("projections", ready=False, detail=f"at entry {applied_index}, {backlog}")
    lag = max(0, commit_index - applied_index)
    is_current = applied_index >= floor_index and lag <= LAG_READY_ENTRIES
    return DependencyStatus("projections", ready=is_current, detail=f"{format_count(lag, 'entry')} behind")


def clock_status(clock_skew_ms: int, expiry_delay: str = "") -> DependencyStatus:
    """Return why expiry does not follow the clock, or whether the log has a later time: then one of two clocks is wrong."""
    if expiry_delay:
        return DependencyStatus("clock", ready=False, detail=expiry_delay, required=False)
    detail = "not behind the log"
    if clock_skew_ms:
        skew = timedelta(seconds=round(clock_skew_ms / 1000))
        detail = f"the newest time in the log is {skew} ahead of it: a clock was ahead, or this one is behind"
    return DependencyStatus("clock", ready=True, detail=detail, required=False)


def certificate_status(listener: str, left_s: float, error_text: str) -> DependencyStatus:
    """Return the state of a listener's certificate. `error_text` is why a newer one is not in use, or empty."""
    detail = f"the certificate {describe_validity(left_s)}"
    if error_text:
        detail += "; a newer one cannot be used: the node's output has the reason"
    return DependencyStatus(f"{listener}_tls", ready=left_s > 0 and not error_text, detail=detail, required=False)


def issuer_status(error_text: str) -> DependencyStatus:
    """Return whether the keys of `ENGRAM_JWT_KEYS` can be read; `error_text` is why not. Cached keys stay valid for a day."""
    return DependencyStatus("issuer", ready=not error_text, detail=error_text or "its keys are known", required=False)


def raft_plain_text_status(peers: Collection[int]) -> DependencyStatus:
    """Return the notice that other nodes may connect without TLS; `peers` are those that do."""
    detail = "RAFT_TLS is both: connections without TLS are still trusted; "
    if peers:
        detail += f"nodes {', '.join(map(str, sorted(peers)))} do so"
    else:
        detail += "no node does so any more, and it can be set to required"
    return DependencyStatus("raft_plain_text", ready=True, detail=detail, required=False)


def embedder_status(embedder: Embedder, outage: EmbedderError | None) -> DependencyStatus:
    """Return the state of the embedder. While its server is unavailable, searches match by words only."""
    detail = f"{embedder.model}, {embedder.dimension} dimensions"
    if outage is not None:
        detail += f"; {outage}: searches go by words, and new messages wait for their vectors"
    return DependencyStatus(
        "embedder", ready=outage is None, detail=detail, required=not isinstance(embedder, OpenAIEmbedder)
    )


async def recall_model_status(worker: RecallVectorWorker | None) -> Sequence[DependencyStatus]:
    """Return the state of the recall models, if they are in use. Without them the built-in vectors rank."""
    if worker is None or not (enabled := await worker.list_enabled()):
        return ()
    statuses = {
        model: each for model, each in worker.statuses.items() if model in enabled or each.error or not each.is_done
    }
    detail = "; ".join(f"{model}: {_describe_recall_model(model, each)}" for model, each in statuses.items())
    is_ready = not any(each.error for each in statuses.values())
    return [DependencyStatus("recall_model", ready=is_ready, detail=detail, required=False)]


def _describe_recall_model(model: RecallModelName, status: ModelStatus) -> str:
    if not status.is_done:
        return f"loading, {status.downloaded_bytes // 10**6} of {RECALL_MODELS[model].download_mb} MB"
    if status.lacks_room:
        return f"cannot be downloaded: {status.error}"
    if status.error:
        return "cannot be downloaded: the node's output has the reason"
    return "for long histories" if model == "minilm" else "for those in other languages"


def summarizer_status(worker: ConsolidationWorker | None) -> DependencyStatus:
    """Return the state of the summarizer, which only the leader knows. Without it conversations stay as they are."""
    if worker is None:
        return DependencyStatus("summarizer", ready=True, detail="not used: SUMMARIZER is off", required=False)
    detail = worker.error or f"{worker.model}, {format_count(worker.waiting, 'session')} waiting"
    return DependencyStatus("summarizer", ready=worker.error is None, detail=detail, required=False)


def learning_status(worker: LearningWorker | None) -> Sequence[DependencyStatus]:
    """Return the state of the chat model that writes notes, if there is one; only the leader knows it."""
    if worker is None:
        return ()
    problem = worker.error()
    if worker.has_failed_check:
        problem = problem or "it has failed its check, so its notes stay out of contexts"
    if worker.paused_tenant_count:
        problem = problem or f"{format_count(worker.paused_tenant_count, 'tenant')} out of budget or quota"
    state = problem or worker.check_progress or f"{format_count(worker.pending.count(), 'message')} waiting"
    detail = f"{worker.model.name}: {state}"
    return [DependencyStatus("learning", ready=problem is None, detail=detail, required=False)]


def lancedb_status(status: LanceStatus) -> DependencyStatus:
    """Return the state of LanceDB; no request needs it."""
    detail = (
        f"vectors up to entry {status.cursor}, {format_count(status.lag_entries, 'entry')} behind"
        if status.ready or status.is_stalled
        else "not open yet"
    )
    if status.ready and status.rows_to_index:
        detail += f", {format_count(status.rows_to_index, 'vector')} to index"
    if status.is_stalled:
        detail += "; it does not answer: check its disk or bucket"
    if status.last_error is not None:  # LanceDB's own message can name buckets and addresses: it is only in the log
        detail = f"failed to {status.last_error.partition(':')[0]}, trying again: the node's output has the reason"
    return DependencyStatus("lancedb", ready=status.ready, detail=detail, required=False)


def old_tables_status(status: SweepStatus) -> Sequence[DependencyStatus]:
    """Return the tables of LanceDB that no erasure reaches, if there are any."""
    problems = []
    if status.has_dead_tables:
        problems.append("tables of an earlier location or member are not deleted yet: the node's output has any error")
    if status.foreign_tables:
        problems.append(describe_foreign_tables(status.foreign_tables))
    detail = "; ".join(problems)
    return (
        [DependencyStatus("old_tables", ready=not status.has_dead_tables, detail=detail, required=False)]
        if problems
        else ()
    )


def processes_status() -> Sequence[DependencyStatus]:
    """Return the child processes that should run but do not, if there are any. The node serves without them."""
    problems = [f"{name} {reason}" for name, reason in sorted(list_failures().items())]
    detail = f"{', '.join(problems)}; trying again: the node's output has the reason"
    return [DependencyStatus("processes", ready=False, detail=detail, required=False)] if problems else ()


def redis_status(redis: RedisProjection | None) -> DependencyStatus:
    """Return the state of Redis, if it is configured; the primary store replaces it while it is unavailable."""
    if redis is None:
        return DependencyStatus("redis", ready=True, detail="not used: short-term memory is embedded", required=False)
    return DependencyStatus("redis", ready=redis.feed.status().ready, detail=redis.describe_status(), required=False)
