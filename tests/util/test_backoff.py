"""How long is waited after failures in a row."""

import random

import pytest

from engram.util.backoff import backoff_s


class Fixed(random.Random):
    """Returns the same number every time."""

    def __init__(self, number: float) -> None:
        super().__init__()
        self._number = number

    def random(self) -> float:
        return self._number


def test_the_wait_doubles_up_to_its_limit() -> None:
    waits_s = [backoff_s(failures, Fixed(0.5), first_s=1, max_s=5) for failures in (1, 2, 3, 4, 10_000)]

    assert waits_s == [1, 2, 4, 5, 5]


@pytest.mark.parametrize(("number", "wait_s"), [(0.0, 2.0), (0.5, 4.0), (0.75, 5.0)])
def test_jitter_is_half_to_one_and_a_half_times_the_wait(number: float, wait_s: float) -> None:
    assert backoff_s(3, Fixed(number), first_s=1) == wait_s


def test_the_same_seed_repeats_the_waits() -> None:
    first, second = random.Random(7), random.Random(7)

    assert [backoff_s(2, first, first_s=1) for _ in range(3)] == [backoff_s(2, second, first_s=1) for _ in range(3)]
