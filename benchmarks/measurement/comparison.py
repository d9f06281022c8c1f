"""Compares rounds of two systems: medians over the rounds, and ratios round by round."""

from collections.abc import Callable, Sequence
from statistics import median
from typing import NamedTuple

import msgspec
from rich.table import Table

from benchmarks.measurement.timing import BenchmarkResult

OURS, THEIRS = "engram", "etcd"


class Round(msgspec.Struct, kw_only=True):
    """One round of one system, on fresh nodes; the rounds of both systems with the same number ran one after the other."""

    system: str
    number: int
    leader_changes: int = 0
    """How often the leader changed during a measurement, which was then repeated."""
    results: Sequence[BenchmarkResult]


class MetricComparison(msgspec.Struct, kw_only=True, omit_defaults=True):
    """One number of both systems; the ratio is ours divided by theirs."""

    question: str
    case: str
    unit: str
    ours: float
    """The median of the rounds."""
    ours_lowest: float
    ours_highest: float
    theirs: float | None = None
    """None: the other system was not measured."""
    ratio: float | None = None
    """The median of the ratios: each round of ours was divided by the round of theirs that followed it."""


class _Quantity(NamedTuple):
    """A number that a line of a round may have."""

    unit: str
    extract: Callable[[BenchmarkResult], float | None]


_QUANTITIES = (
    _Quantity("per s", lambda result: result.per_s),
    _Quantity("p50 ms", lambda result: result.p50_ms),
    _Quantity("p99 ms", lambda result: result.p99_ms),
    _Quantity("", lambda result: result.value),
)


_COLUMNS = ("per s", "p50 ms", "p99 ms")


def compare_rounds(rounds: Sequence[Round]) -> list[MetricComparison]:
    """Return each number that a round of ours has, in the order of its lines."""
    first = next(round_result for round_result in rounds if round_result.system == OURS)
    return [
        _compare_metric(rounds, line, quantity)
        for line in first.results
        for quantity in _QUANTITIES
        if quantity.extract(line) is not None
    ]


def _compare_metric(rounds: Sequence[Round], line: BenchmarkResult, quantity: _Quantity) -> MetricComparison:
    ours, theirs = (_collect_values(rounds, system, line, quantity) for system in (OURS, THEIRS))
    ratios = [own / other for own, other in zip(ours, theirs, strict=False) if other]
    return MetricComparison(
        question=line.question,
        case=line.case,
        unit=quantity.unit or line.unit,
        ours=_round_significant(median(ours)),
        ours_lowest=_round_significant(min(ours)),
        ours_highest=_round_significant(max(ours)),
        theirs=_round_significant(median(theirs)) if theirs else None,
        ratio=_round_significant(median(ratios)) if ratios else None,
    )


def _collect_values(rounds: Sequence[Round], system: str, line: BenchmarkResult, quantity: _Quantity) -> list[float]:
    values = [
        quantity.extract(result)
        for round_result in rounds
        if round_result.system == system
        for result in round_result.results
        if (result.question, result.case) == (line.question, line.case)
    ]
    return [value for value in values if value is not None]


def _round_significant(value: float) -> float:
    return float(f"{value:.4g}")


def build_comparison_table(comparison: Sequence[MetricComparison]) -> Table:
    """Return the table of a comparison, with a row for each line of the rounds; each cell has ours, theirs and the ratio."""
    cells: dict[tuple[str, str], dict[str, str]] = {}
    for line in comparison:
        is_named = line.unit in _COLUMNS
        text = _format_cell(line) if is_named else f"{_format_cell(line)} {line.unit}"
        cells.setdefault((line.question, line.case), {})[line.unit if is_named else "value"] = text
    table = Table("", *_COLUMNS, "value", title=f"{OURS} | {THEIRS} = ratio; medians of the rounds")
    for (question, case), row in cells.items():
        table.add_row(f"{question}: {case}", *(row.get(column, "") for column in (*_COLUMNS, "value")))
    return table


def _format_cell(line: MetricComparison) -> str:
    if line.theirs is None:
        return _format_number(line.ours)
    ratio = "" if line.ratio is None else f" = {line.ratio:.2f}"
    return f"{_format_number(line.ours)} | {_format_number(line.theirs)}{ratio}"


def _format_number(value: float) -> str:
    return f"{value:,.0f}" if value >= 1000 else f"{value:.3g}"  # noqa: PLR2004
