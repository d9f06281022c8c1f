"""Decide whether a series of measurements stays level or keeps growing. No I/O."""

from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

SAMPLES_MIN = 16
"""The minimum for detecting growth: each quarter needs several samples."""


class GrowthAllowance(NamedTuple):
    """How far the last quarter may exceed the second before it counts as growth."""

    share: float
    absolute: float


class QuarterMedians(NamedTuple):
    """The medians of the second and last quarters of a run; the first quarter is warm-up."""

    second: float
    last: float


def compute_quarter_medians(series: Sequence[float]) -> QuarterMedians:
    """Return the medians of the second and last quarters of `series`."""
    size = len(series)
    return QuarterMedians(median(series[size // 4 : max(size // 2, size // 4 + 1)]), median(series[size * 3 // 4 :]))


def detect_growth(series: Sequence[float], allowance: GrowthAllowance) -> QuarterMedians | None:
    """Return the quarter medians if `series` keeps growing; None if it does not, or has too few samples."""
    if len(series) < SAMPLES_MIN:
        return None
    levels = compute_quarter_medians(series)
    return levels if levels.last > levels.second * (1 + allowance.share) + allowance.absolute else None
