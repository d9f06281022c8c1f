"""The counts of a tenant's use, by the minute, the hour and the day."""

import tracemalloc

import pytest

from engram.observability.usage import PERIODS, UsageHistory
from engram.util.clock import DAY_MS

START_MS = 20_000 * DAY_MS
MINUTE_MS = 60_000


class MovingClock:
    at_ms = START_MS

    def now_ms(self) -> int:
        return self.at_ms


def list_writes(usage: UsageHistory, period: str) -> list[int]:
    return [step.counts["writes"] for step in usage.report("acme", PERIODS[period]).steps]


def test_a_count_is_in_its_step_of_each_period_until_the_period_has_passed() -> None:
    clock = MovingClock()
    usage = UsageHistory(clock)
    for minute, amount in ((0, 1), (59, 2), (60, 4), (61, 8)):
        clock.at_ms = START_MS + minute * MINUTE_MS
        usage.add("acme", "writes", amount)

    assert list_writes(usage, "hour") == [0] * 57 + [2, 4, 8]
    assert list_writes(usage, "day") == [0] * 22 + [3, 12]
    assert list_writes(usage, "month") == [0] * 29 + [15]
    assert usage.report("acme", PERIODS["hour"]).steps[-1].start_ms == clock.at_ms
    assert usage.report("acme", PERIODS["hour"]).counted_since_ms == START_MS


def test_a_clock_that_is_set_back_a_little_loses_no_count() -> None:
    clock = MovingClock()
    usage = UsageHistory(clock)
    for minute in (5, 3, 5):
        clock.at_ms = START_MS + minute * MINUTE_MS
        usage.add("acme", "writes")

    assert list_writes(usage, "hour")[-3:] == [1, 0, 2]


@pytest.mark.slow
def test_memory_does_not_grow_after_the_longest_period() -> None:
    clock = MovingClock()
    usage, sizes = UsageHistory(clock), []
    tracemalloc.start()
    for _ in range(3):
        for _ in range(31 * 24):
            clock.at_ms += 60 * MINUTE_MS
            usage.add("acme", "writes")
        sizes.append(tracemalloc.get_traced_memory()[0])
    tracemalloc.stop()

    assert sizes[2] - sizes[1] < 20_000  # a month of steps that stayed would take half a megabyte
