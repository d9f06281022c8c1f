"""The targets of a quality run over HTTP on the development data, and whether a run meets them."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from benchmarks.quality.metrics import Percentiles, RetrievalMetrics, TargetCheck
from benchmarks.quality.results import ENGRAM

MINILM = "all-MiniLM"
"""Prefix of the name of the model of `EMBEDDER=minilm`."""

INGEST_S_MAX = 2.0
CONTEXT_MS_MAX = 6.0
RSS_MB_MAX = 500.0
SURVIVAL_TOKENS = 2_000
SURVIVAL_SHARE_MIN = 0.95

SESSION_SEARCH, SCOPE_SEARCH, CONTEXT = "search, session of 500", "search, scope of 20 000", "context"
SPEED_MS_MAX: Mapping[str, float] = {SESSION_SEARCH: 4.0, SCOPE_SEARCH: 12.0, CONTEXT: CONTEXT_MS_MAX}
"""Limits for the medians of `quality_speed`, by its names for the requests."""


class QualityTarget(NamedTuple):
    """The least mean of a measure that a run has to reach at a level."""

    level: str
    measure: str
    minimum: float


AIMS: Mapping[str, Sequence[QualityTarget]] = {
    "LongMemEval": (
        QualityTarget("session", "recall_any@5", 0.96),
        QualityTarget("session", "recall_all@10", 0.92),
        QualityTarget("session", "ndcg@10", 0.90),
    ),
    "LoCoMo": (
        QualityTarget("turn", "recall_any@5", 0.80),
        QualityTarget("turn", "recall_all@10", 0.76),
        QualityTarget("turn", "ndcg@10", 0.69),
    ),
    "BEAM": (QualityTarget("turn", "recall_any@5", 0.90), QualityTarget("turn", "ndcg@10", 0.74)),
    "BEAM-500K": (QualityTarget("turn", "ndcg@10", 0.66),),
    "LoCoMo-MiniLM": (QualityTarget("turn", "ndcg@10", 0.68),),
    "LoCoMo-reranker": (QualityTarget("turn", "ndcg@10", 0.72),),
    "BEAM-reranker": (QualityTarget("turn", "ndcg@10", 0.76),),
    "BEAM-500K-reranker": (QualityTarget("turn", "ndcg@10", 0.69),),
}
"""By the name of a run. One that has none of its own has those of its data set."""


def format_run_name(run: RetrievalMetrics) -> str:
    """Return what a run is called: the data set, and the models, if it has any besides the built-in one."""
    is_longer = "500K" in f"{run.file} {run.settings.get('tier')}".upper()
    has = {"500K": is_longer, "MiniLM": run.embedder.startswith(MINILM), "reranker": run.settings.get("reranker")}
    return "-".join([run.dataset, *filter(has.get, has)])


def check_targets(metrics: RetrievalMetrics) -> list[TargetCheck]:
    """Return the aims for the data set with the measured values."""
    checks = [
        TargetCheck(
            aim=f"{aim.level} {aim.measure} >= {aim.minimum:.2f}",
            measured=measured,
            limit=aim.minimum,
            is_met=round(measured, 3) >= aim.minimum,
        )
        for aim in AIMS.get(format_run_name(metrics), AIMS.get(metrics.dataset, ()))
        if (measured := metrics.methods.get(aim.level, {}).get(ENGRAM, {}).get(aim.measure)) is not None
    ]
    if metrics.dataset == "BEAM":
        checks += _check_lead_over_baselines(metrics)
    checks += [
        TargetCheck(
            aim=f"of what is found, in a context of {SURVIVAL_TOKENS} tokens >= {SURVIVAL_SHARE_MIN:.2f}",
            measured=line.found_shown,
            limit=SURVIVAL_SHARE_MIN,
            is_met=line.found_shown >= SURVIVAL_SHARE_MIN,
        )
        for line in metrics.contexts
        if line.max_tokens == SURVIVAL_TOKENS and line.found
    ]
    if metrics.dataset == "LongMemEval":
        checks.append(
            check_upper_limit("a question's messages are in, s, longest <", metrics.ingest_s.max, INGEST_S_MAX)
        )
    if metrics.context_ms is not None:
        checks.append(check_upper_limit("context p50, ms <=", metrics.context_ms.p50, CONTEXT_MS_MAX))
    return checks + check_memory_target(metrics.rss_mb)


def check_speed_targets(times_ms: Mapping[str, Percentiles], rss_mb: float | None) -> list[TargetCheck]:
    """Return the aims for times and memory of a node that stores very many messages."""
    checks = [
        check_upper_limit(f"{name}, p50, ms <=", times_ms[name].p50, limit)
        for name, limit in SPEED_MS_MAX.items()
        if name in times_ms
    ]
    return checks + check_memory_target(rss_mb)


def check_memory_target(rss_mb: float | None) -> list[TargetCheck]:
    """Return the aim for the server's memory, if the server reports it."""
    return [] if rss_mb is None else [check_upper_limit("resident memory, MB <=", rss_mb, RSS_MB_MAX)]


def check_upper_limit(aim: str, measured: float, limit: float) -> TargetCheck:
    """Return whether something is within its limit; the aim ends with the comparison."""
    is_met = measured < limit if aim.endswith("<") else measured <= limit
    return TargetCheck(aim=f"{aim} {limit:g}", measured=measured, limit=limit, is_met=is_met)


def _check_lead_over_baselines(metrics: RetrievalMetrics) -> list[TargetCheck]:
    """Return for each baseline method the smallest lead of engram over it, among all types of question."""
    ours = metrics.methods_by_type.get(ENGRAM, {})
    checks = []
    for name, theirs in metrics.methods_by_type.items():
        if name != ENGRAM and ours:
            least = round(min(scores["ndcg@10"] - theirs[kind]["ndcg@10"] for kind, scores in ours.items()), 4)
            aim = f"ndcg@10 above {name} in every ability, by at least"
            checks.append(TargetCheck(aim=aim, measured=least, limit=0.0, is_met=least > 0))
    return checks
