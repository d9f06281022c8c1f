"""Drill results: a table, a results file, and a plot of how long clients could not write."""

import importlib
import importlib.util
import re
from collections.abc import Sequence
from pathlib import Path

import msgspec
from rich.table import Table

from benchmarks.measurement.timing import Timing
from tests.cluster.cluster_process import Mode
from tests.cluster.context import RoundResult
from tests.machine_load import MachineLoad

PREDECESSOR_MS = 763.0
"""The predecessor's median time from killing the leader to the first accepted write."""
COLOURS = 10
LINE_STYLES = ("-", "--", ":", "-.")
"""One style for each ten lines, as the next ten reuse their colours."""
TARGETS_MS = (150.0, 500.0)
"""Targets for the median and the 99th percentile."""

SLOW_PROGRESS = re.compile(
    r"""WaitTimeoutError:\ not\ within\ [\d.]+\ s:\ (
        a\ leader\ stays | one\ leader\ that\ all\ follow          # elections
      | (a\ write | what\ was\ begun)\ is\ accepted                # clients
      | node\ \d+\ (answers | is\ ready | is\ complete | has\ applied)  # starts
    )""",
    re.VERBOSE,
)
"""The problems that load can cause. Other waits may check a guarantee, such as "no node has the note"."""


class DrillResult(msgspec.Struct, kw_only=True):
    """The result of one drill. The lists of messages are truncated; the counts are complete."""

    drill: str
    heartbeat_ms: int
    election_ms: int
    seed: int
    nodes: int = 3
    mode: Mode = "plain"
    acknowledged: int = 0
    lost: int = 0
    duplicates: int = 0
    disordered: int = 0
    altered: int = 0
    reads: int = 0
    """Number of reads of acknowledged messages that got a response."""
    stale_reads: int = 0
    digests_equal: bool = False
    rounds: list[RoundResult] = msgspec.field(default_factory=list)
    notes: dict[str, list[float]] = msgspec.field(default_factory=dict)
    outcomes: dict[str, int] = msgspec.field(default_factory=dict)
    """Number of write attempts, by outcome."""
    sent_once: dict[str, int] = msgspec.field(default_factory=dict)
    """Number of writes of every kind that were not retried, by outcome."""
    complaints: dict[str, int] = msgspec.field(default_factory=dict)
    """Number of errors in the nodes' logs, by message."""
    problems: list[str] = msgspec.field(default_factory=list)
    """Descriptions of the violations; the evidence for the counts above comes first."""
    skipped: str = ""
    """Why the drill could not run on this machine."""
    load: MachineLoad | None = None
    """Only of a drill that has not passed."""

    @property
    def label(self) -> str:
        """The drill's name, with its mode unless that is plain."""
        return self.drill if self.mode == "plain" else f"{self.drill} ({self.mode})"

    @property
    def has_passed(self) -> bool:
        """Whether nothing was lost, duplicated, misordered or unequal, and nothing else went wrong."""
        return not self.problems and (self.digests_equal or bool(self.skipped))

    @property
    def verdict(self) -> str:
        """`OVERLOADED` if a busy machine made no progress in time, and all acknowledged writes were found intact."""
        if self.has_passed:
            return "ok"
        has_violations = any((self.lost, self.duplicates, self.disordered, self.altered, self.stale_reads))
        is_intact = not has_violations and (self.digests_equal or not (self.acknowledged or self.sent_once))
        is_only_slow = bool(self.problems) and all(map(SLOW_PROGRESS.match, self.problems))
        is_busy = self.load is not None and self.load.is_busy
        return "OVERLOADED" if is_intact and is_only_slow and is_busy else "BROKEN"


def build_table(outcomes: Sequence[DrillResult]) -> Table:
    """Build a table with one row for each drill."""
    results_table = Table(
        "drill", "heartbeat/\nelection ms", "rounds", "acknow-\nledged", "lost", "dupli-\ncates", "stale\nreads",
        "digests\nequal", "first write after ms\np50 / p99 / max", "longest time\nwithout writes ms", "slowest\nwrite ms", "",
    )  # fmt: skip
    for outcome in outcomes:
        timing = f"{outcome.heartbeat_ms}/{outcome.election_ms}"
        if outcome.skipped:
            results_table.add_row(outcome.label, timing, "SKIP", outcome.skipped)
            continue
        rounds = outcome.rounds
        unequal = "-" if outcome.verdict == "OVERLOADED" else "NO"  # it ended before the first write
        results_table.add_row(
            outcome.label,
            timing,
            str(len(rounds)),
            f"{outcome.acknowledged:,}",
            str(outcome.lost),
            str(outcome.duplicates),
            f"{outcome.stale_reads}/{outcome.reads:,}",
            "yes" if outcome.digests_equal else unequal,
            _format_quantiles([one.first_write_ms for one in rounds]),
            f"{max((one.gap_ms for one in rounds), default=0):.0f}",
            f"{max((one.slowest_write_ms for one in rounds), default=0):.0f}",
            outcome.verdict,
        )
    return results_table


def format_notes(outcome: DrillResult) -> list[str]:
    """Return the additional measurements, logged errors and problems, one per line."""
    logged_errors = [f"in the logs, {count} times: {message}" for message, count in outcome.complaints.items()]
    measured = [f"{what}: {_format_quantiles(values, digits=1)}" for what, values in outcome.notes.items()]
    if outcome.sent_once:
        measured.append("sent once: " + ", ".join(f"{count} {what}" for what, count in outcome.sent_once.items()))
    lines = [*measured, *logged_errors, *(f"PROBLEM: {problem}" for problem in outcome.problems)]
    if outcome.verdict == "OVERLOADED":
        lines.append("no acknowledged write was lost or doubled, but the drill timed out, so it has not passed")
    if outcome.load is not None:
        lines.append(outcome.load.describe())
    return [f"{outcome.label}: {line}" for line in lines]


def _format_quantiles(values: Sequence[float], *, digits: int = 0) -> str:
    if not values:
        return ""
    timing = Timing([value / 1000 for value in values], 1)
    return " / ".join(
        f"{value:.{digits}f}" for value in (timing.quantile_ms(0.5), timing.quantile_ms(0.99), max(values))
    )


def merge_results(path: Path, outcomes: Sequence[DrillResult]) -> list[DrillResult]:
    """Return the results in the file, with those of this run replacing older ones of the same drill."""
    existing = msgspec.json.decode(path.read_bytes(), type=_ResultsFile).results if path.exists() else []
    fresh = {_result_key(outcome): outcome for outcome in outcomes if not outcome.skipped}
    return [*(outcome for outcome in existing if _result_key(outcome) not in fresh), *fresh.values()]


class _ResultsFile(msgspec.Struct):
    machine: dict[str, str]
    results: list[DrillResult]


def write_results(path: Path, machine: dict[str, str], outcomes: Sequence[DrillResult]) -> None:
    """Write the results to `path` as JSON."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(msgspec.json.format(msgspec.json.encode(_ResultsFile(machine, list(outcomes))), indent=2) + b"\n")


def _result_key(outcome: DrillResult) -> tuple[str, int, int]:
    return (outcome.label, outcome.heartbeat_ms, outcome.election_ms)


def plot_recovery_times(path: Path, outcomes: Sequence[DrillResult]) -> str:
    """Plot, for each drill, the cumulative distribution of the time from a fault to the first accepted write.

    Return a suffix for the line that lists the written files; it is empty if matplotlib is not installed.
    """
    if importlib.util.find_spec("matplotlib") is None:
        return ""
    figure = importlib.import_module("matplotlib.figure").Figure(figsize=(11, 5.5), layout="constrained")
    axes = figure.subplots()
    for number, outcome in enumerate(outcomes):
        times_ms = sorted(max(1.0, one.first_write_ms) for one in outcome.rounds)
        if times_ms:
            shares = [(rank + 1) / len(times_ms) for rank in range(len(times_ms))]
            label = f"{outcome.label}, {outcome.heartbeat_ms}/{outcome.election_ms} ms ({len(times_ms)})"
            axes.step(
                [times_ms[0], *times_ms],
                [0, *shares],
                where="post",
                label=label,
                linestyle=LINE_STYLES[number // COLOURS % len(LINE_STYLES)],
            )
    for aim_ms, share in zip(TARGETS_MS, (0.5, 0.99), strict=True):
        axes.plot([aim_ms], [share], "kv", markersize=8)
    axes.axvline(PREDECESSOR_MS, color="grey", linestyle=":", label="the predecessor's median")
    axes.set_xscale("log")
    axes.set_xlabel("milliseconds from the fault to the first write that another node accepted (triangles: the aims)")
    axes.set_ylabel("share of the faults")
    axes.grid(which="both", alpha=0.3)
    figure.legend(fontsize=8, loc="outside right upper")
    figure.savefig(path, dpi=120)
    return f" and {path.name}"
