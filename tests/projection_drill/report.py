"""The drill's results: two tables and a result file."""

from collections.abc import Mapping, Sequence
from pathlib import Path

import msgspec
from rich.table import Table

from benchmarks.measurement.timing import Timing


class Latency(msgspec.Struct, kw_only=True):
    """The latencies of requests that got a response, in milliseconds."""

    requests: int = 0
    p50_ms: float = 0.0
    p99_ms: float = 0.0
    max_ms: float = 0.0


class RoundResult(msgspec.Struct, kw_only=True):
    """One round: from its fault to the next."""

    number: int
    faults: list[str]
    acknowledged: int
    """The number of messages acknowledged in the round."""
    is_quiet: bool
    """Whether the clients only read during the fault."""
    redis_serves_s: float
    """The time from the end of the fault until Redis serves reads again."""
    reads: Latency
    writes: Latency
    deletes: Latency
    mistakes: int
    """The number of wrong responses, and of errors that occurred while the node was up."""


class DrillResult(msgspec.Struct, kw_only=True):
    """The result of one drill run."""

    seed: str
    rounds: list[RoundResult] = msgspec.field(default_factory=list)
    by_fault: dict[str, dict[str, Latency]] = msgspec.field(default_factory=dict)
    """Latencies by fault and kind of request, during the fault and shortly after it. `none` covers the time between faults."""
    notes: dict[str, list[float]] = msgspec.field(default_factory=dict)
    outcomes: dict[str, int] = msgspec.field(default_factory=dict)
    """How often each response status and connection error occurred."""
    compared: int = 0
    """The number of reads that were compared with those of a fresh fold."""
    problems: list[str] = msgspec.field(default_factory=list)

    @property
    def has_passed(self) -> bool:
        """Whether no problem was found and at least one read was compared."""
        return not self.problems and self.compared > 0


def summarize_latency(times_s: Sequence[float]) -> Latency:
    """Return the count, median, 99th percentile and maximum of the latencies."""
    if not times_s:
        return Latency()
    timing = Timing(times_s, 1)
    return Latency(
        requests=len(times_s),
        p50_ms=round(timing.quantile_ms(0.5), 1),
        p99_ms=round(timing.quantile_ms(0.99), 1),
        max_ms=round(1000 * max(times_s), 1),
    )


def build_tables(result: DrillResult) -> list[Table]:
    """Return one table of the rounds, and one of the faults."""
    rounds = Table("round", "fault", "acknow-\nledged", "Redis serves\nafter s", "reads ms\np50 / p99 / max", "writes ms\np50 / p99 / max",
                   "deletes ms\np50 / p99 / max", "wrong")  # fmt: skip
    for one in result.rounds:
        latencies = (_format_latency(one.reads), _format_latency(one.writes), _format_latency(one.deletes))
        rounds.add_row(
            str(one.number),
            " + ".join(one.faults),
            str(one.acknowledged),
            f"{one.redis_serves_s:g}",
            *latencies,
            str(one.mistakes),
        )
    faults = Table("while", "reads", "reads ms\np50 / p99 / max", "writes", "writes ms\np50 / p99 / max")
    for name, kinds in result.by_fault.items():
        reads, writes = kinds["read"], kinds["write"]
        faults.add_row(name, str(reads.requests), _format_latency(reads), str(writes.requests), _format_latency(writes))
    return [rounds, faults]


def format_notes(result: DrillResult) -> list[str]:
    """Return the other measurements and the problems, one per line."""
    measured = [
        f"{what}: {len(values)} times, mean {sum(values) / len(values):.2f}, max {max(values):.2f}"
        for what, values in sorted(result.notes.items())
    ]
    outcomes = ", ".join(f"{what}: {count}" for what, count in sorted(result.outcomes.items()))
    return [*measured, f"answers: {outcomes}", *(f"PROBLEM: {problem}" for problem in result.problems)]


def write_result(path: Path, machine: Mapping[str, str], result: DrillResult) -> None:
    """Write the result and the machine description to `path` as JSON."""
    path.parent.mkdir(parents=True, exist_ok=True)
    content = {"machine": machine, "result": result}
    path.write_bytes(msgspec.json.format(msgspec.json.encode(content), indent=2) + b"\n")


def _format_latency(latency: Latency) -> str:
    return f"{latency.p50_ms:g} / {latency.p99_ms:g} / {latency.max_ms:g}" if latency.requests else ""
