"""The numbers of a quality run, as they are written to the file."""

from collections.abc import Sequence
from pathlib import Path

import msgspec

from benchmarks.measurement.timing import Timing
from benchmarks.quality.contexts import EvidenceCoverage


class TargetCheck(msgspec.Struct, kw_only=True):
    """An aim and what was measured."""

    aim: str
    measured: float
    limit: float
    is_met: bool


class Percentiles(msgspec.Struct, kw_only=True):
    """Percentiles and maximum of a series, usually of latencies."""

    p50: float
    p95: float
    p99: float
    max: float


class RetrievalMetrics(msgspec.Struct, kw_only=True):
    """A retrieval run's numbers. Those of `means` stand for engram; `methods` has all, by level and name."""

    dataset: str
    file: str
    embedder: str
    """The embedding model that the server reports; empty if it reports none."""
    questions_total: int
    questions_evaluated: int
    abstention_questions: int
    abstention_empty_rate: float
    means: dict[str, float]
    by_question_type: dict[str, dict[str, float]]
    methods: dict[str, dict[str, dict[str, float]]]
    methods_by_type: dict[str, dict[str, dict[str, float]]]
    """By method and type of question, at the lowest level."""
    search_ms: dict[str, Percentiles]
    first_search_ms: Percentiles
    """Time of the first search in a conversation that was just written."""
    context_ms: Percentiles | None
    """Time of contexts, of all budgets together; None if there were none."""
    contexts: list[EvidenceCoverage]
    ingest_s: Percentiles
    messages: int
    rss_mb: float | None
    """Resident memory of the server at the end, in 10**6 bytes; None if it does not report it."""
    aims: list[TargetCheck]
    machine: dict[str, str]
    settings: dict[str, str]


class SpeedMetrics(msgspec.Struct, kw_only=True):
    """The times of requests to a server that stores very many messages."""

    files: list[str]
    messages: int
    sessions: int
    characters: float
    """Length of a message, on average."""
    messages_per_s: float
    """Rate at which they were written."""
    times_ms: dict[str, Percentiles]
    """Times over HTTP, by kind of request."""
    requests: dict[str, int]
    rss_mb: float | None
    aims: list[TargetCheck]
    machine: dict[str, str]


def compute_percentiles(values: Sequence[float]) -> Percentiles:
    """Return how values, at least one, are spread."""
    ranked = Timing([value / 1000 for value in values], 1.0)
    p50, p95, p99 = (round(ranked.quantile_ms(share), 3) for share in (0.5, 0.95, 0.99))
    return Percentiles(p50=p50, p95=p95, p99=p99, max=round(max(values), 3))


def read_metrics(path: Path) -> RetrievalMetrics:
    """Return the numbers that a retrieval run has written.

    Raises:
        OSError, msgspec.MsgspecError: There are none.
    """
    return msgspec.json.decode(path.read_bytes(), type=RetrievalMetrics)


def read_speed(path: Path) -> SpeedMetrics:
    """Return the numbers that `quality_speed` has written.

    Raises:
        OSError, msgspec.MsgspecError: There are none.
    """
    return msgspec.json.decode(path.read_bytes(), type=SpeedMetrics)
