"""What each tenant has used of this node over time: writes, recalls, and tokens of chat models.

The counts are only in memory, and begin at the node's start. A tenant has at most one for each step of each period.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Final, Literal, NamedTuple, get_args

from engram.util.clock import DAY_MS, Clock

Measure = Literal["writes", "recalls", "input_tokens", "output_tokens"]

MEASURES: Final = get_args(Measure)

PeriodName = Literal["hour", "day", "month"]


class Period(NamedTuple):
    """A number of equal steps, the last of which is under way. Steps begin at multiples of their length, in UTC."""

    step_ms: int
    step_count: int


PERIODS: Final[Mapping[PeriodName, Period]] = {
    "hour": Period(60_000, 60),
    "day": Period(3_600_000, 24),
    "month": Period(DAY_MS, 30),
}


class UsageStep(NamedTuple):
    """A tenant's counts in one step."""

    start_ms: int
    counts: Mapping[str, int]
    """By measure."""


class UsageReport(NamedTuple):
    """A tenant's counts in a period."""

    counted_since_ms: int
    steps: Sequence[UsageStep]
    """Oldest first."""


class UsageHistory:
    """Counts for each tenant, by the minute, the hour and the day.

    `get_created_index` returns the log index that created a tenant: a new tenant must not see the counts of a deleted one
    that had its name.
    """

    def __init__(self, clock: Clock, get_created_index: Callable[[str], int] = lambda _: 0) -> None:
        self._started_ms = clock.now_ms()
        self._clock = clock
        self._get_created_index = get_created_index
        self._steps: dict[Period, dict[int, Counter[tuple[str, int, Measure]]]] = {
            period: {} for period in PERIODS.values()
        }
        """By period, and by the number of the step since 1970."""

    def add(self, tenant: str, measure: Measure, amount: int = 1) -> None:
        """Count something that happens now."""
        now_ms, key = self._clock.now_ms(), (tenant, self._get_created_index(tenant), measure)
        for period, steps in self._steps.items():
            number = now_ms // period.step_ms
            if number not in steps:
                for old_number in [each for each in steps if abs(number - each) >= period.step_count]:
                    del steps[old_number]
                steps[number] = Counter()
            steps[number][key] += amount

    def add_tokens(self, tenant: str, input_tokens: int, output_tokens: int) -> None:
        """Count the tokens of a call of a chat model."""
        self.add(tenant, "input_tokens", input_tokens)
        self.add(tenant, "output_tokens", output_tokens)

    def report(self, tenant: str, period: Period) -> UsageReport:
        """Return every step of a period that ends now."""
        created_index, last_number = self._get_created_index(tenant), self._clock.now_ms() // period.step_ms
        steps = []
        for number in range(last_number - period.step_count + 1, last_number + 1):
            counts = self._steps[period].get(number, Counter())
            steps.append(
                UsageStep(number * period.step_ms, {each: counts[tenant, created_index, each] for each in MEASURES})
            )
        return UsageReport(self._started_ms, steps)
