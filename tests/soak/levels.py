"""Whether something that is measured again and again stays at its level, or goes on growing. No I/O."""

from collections.abc import Sequence
from statistics import median
from typing import NamedTuple

SAMPLES_MIN = 16
"""Fewer say nothing of a level: each quarter needs some."""


class GrowthAllowance(NamedTuple):
    """How far the last quarter may lie above the second one, before that counts as growth."""

    share: float
    absolute: float


class QuarterMedians(NamedTuple):
    """Medians of the second and of the last quarter of a run: the first one is its warming up."""

    second: float
    last: float


def compute_quarter_medians(series: Sequence[float]) -> QuarterMedians:
    """Return the level of a series in its second quarter and in its last."""
    size = len(series)
    return QuarterMedians(median(series[size // 4 : max(size // 2, size // 4 + 1)]), median(series[size * 3 // 4 :]))


def detect_growth(series: Sequence[float], allowance: GrowthAllowance) -> QuarterMedians | None:
    """Return the levels of a series that goes on growing, None for one that does not, or that is too short to tell."""
    if len(series) < SAMPLES_MIN:
        return None
    levels = compute_quarter_medians(series)
    return levels if levels.last > levels.second * (1 + allowance.share) + allowance.absolute else None
