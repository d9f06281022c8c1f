"""Growth detection for a node's resource usage: a growing series is reported, a level one is not."""

import pytest

from tests.soak.levels import GrowthAllowance, detect_growth

ALLOWANCE = GrowthAllowance(share=0.1, absolute=8)


def test_growing_series_is_reported() -> None:
    levels = detect_growth([100 + number for number in range(200)], ALLOWANCE)

    assert levels is not None
    assert (levels.second, levels.last) == (174.5, 274.5)


@pytest.mark.parametrize(
    "series",
    [
        pytest.param([100] * 200, id="level"),
        pytest.param([100 + 15 * (number % 2) for number in range(200)], id="to and fro"),
        pytest.param([min(number, 50) * 10 for number in range(200)], id="warms up in the first quarter"),
        pytest.param([100] * 190 + [900] + [100] * 9, id="one moment"),
        pytest.param([300 - number for number in range(200)], id="falls"),
        pytest.param([100 + number / 20 for number in range(200)], id="within the allowance"),
    ],
)
def test_a_series_that_stays_at_its_level_passes(series: list[float]) -> None:
    assert detect_growth(series, ALLOWANCE) is None


def test_too_short_series_passes() -> None:
    assert detect_growth([1, 100, 1000], ALLOWANCE) is None
