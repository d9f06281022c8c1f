"""Rounds side by side: the middle one counts, and what one system lacks is left out."""

from benchmarks.measurement.comparison import (
    OURS,
    THEIRS,
    MetricComparison,
    Round,
    build_comparison_table,
    compare_rounds,
)
from benchmarks.measurement.timing import BenchmarkResult


def lines(per_s: float, p50_ms: float) -> list[BenchmarkResult]:
    return [BenchmarkResult(question="write", case="fast", per_s=per_s, p50_ms=p50_ms)]


def find_by_unit(comparison: list[MetricComparison], unit: str) -> MetricComparison:
    [match] = [line for line in comparison if line.unit == unit]
    return match


def test_each_number_is_the_median_of_its_rounds() -> None:
    rounds = [Round(system=OURS, number=at, results=lines(per_s, 1)) for at, per_s in enumerate((10, 500, 30), 1)]

    compared = find_by_unit(compare_rounds(rounds), "per s")

    assert (compared.ours, compared.ours_lowest, compared.ours_highest) == (30, 10, 500)


def test_a_ratio_is_taken_within_a_round() -> None:
    """The machine is half as fast in the second round, and five times slower in the third: for both."""
    rounds = [
        Round(system=system, number=at, results=lines(per_s * speed, 1))
        for at, speed in enumerate((1.0, 0.5, 0.2), 1)
        for system, per_s in ((OURS, 300.0), (THEIRS, 600.0))
    ]

    compared = find_by_unit(compare_rounds(rounds), "per s")

    assert (compared.ours, compared.theirs, compared.ratio) == (150, 300, 0.5)


def test_without_the_other_system_there_is_no_ratio() -> None:
    compared = find_by_unit(compare_rounds([Round(system=OURS, number=1, results=lines(10, 2))]), "p50 ms")

    assert (compared.ours, compared.theirs, compared.ratio) == (2, None, None)


def test_no_ratio_is_computed_for_a_zero_divisor() -> None:
    """An idle node may use no measurable time at all."""
    idle = [BenchmarkResult(question="idle", case="leader", value=0.0, unit="%")]
    rounds = [Round(system=system, number=1, results=idle) for system in (OURS, THEIRS)]

    compared = find_by_unit(compare_rounds(rounds), "%")

    assert (compared.ours, compared.theirs, compared.ratio) == (0, 0, None)


def test_table_has_one_row_per_question() -> None:
    results = [*lines(10, 2), BenchmarkResult(question="memory", case="leader", value=1.0, unit="MB")]

    table = build_comparison_table(compare_rounds([Round(system=OURS, number=1, results=results)]))

    assert table.row_count == 2
