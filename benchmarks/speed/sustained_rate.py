"""Finds the highest rate of chat turns at which a node's recall model keeps up."""

import asyncio
import itertools
import math
import statistics
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import NamedTuple

from benchmarks.speed.chat_load import PENDING, ChatLoad, Client, compute_rate, read_metric, wait_for_vectors

TOLERANCE = 0.05
"""The share of the turns, and of their vectors, that may be late: the backlog also swings when it does not grow."""

SAMPLES = 16
SKIPPED_SAMPLES = 3
"""A trial begins without a backlog, so at first that grows at any rate."""

TURN_MESSAGES = 2


class Trial(NamedTuple):
    """Turns at a steady rate. Rates are turns a second."""

    offered_rate: float
    served_rate: float
    times_s: Sequence[float]
    pending_counts: Sequence[int]
    """The messages that waited for vectors at those times."""

    @property
    def growth_per_s(self) -> float:
        """The trend of the backlog, in messages."""
        return statistics.linear_regression(self.times_s[SKIPPED_SAMPLES:], self.pending_counts[SKIPPED_SAMPLES:]).slope

    @property
    def keeps_up(self) -> bool:
        """Whether the node served the turns, and its backlog did not grow."""
        is_served = self.served_rate >= (1 - TOLERANCE) * self.offered_rate
        return is_served and self.growth_per_s <= TOLERANCE * TURN_MESSAGES * self.offered_rate


async def find_highest_rate(run: Callable[[float], Awaitable[Trial]], rate_max: float, trial_count: int) -> float:
    """Return the highest rate that passed in a bisection below `rate_max`; 0 if none did."""
    passed_rate = 0.0
    failed_rate = rate_max
    for _ in range(trial_count):
        trial = await run((passed_rate + failed_rate) / 2)
        print(
            f"  {trial.served_rate:.1f} of {trial.offered_rate:.1f} turns a second;"
            f" the backlog changes by {trial.growth_per_s:+.1f} messages a second",
            flush=True,
        )
        if trial.keeps_up:
            passed_rate = trial.offered_rate
        else:
            failed_rate = trial.offered_rate
    return passed_rate


async def run_trial(load: ChatLoad, port: int, seconds: float, rate: float) -> Trial:
    """Begin turns on a fixed schedule. The node has no backlog before, and none afterwards."""
    started_s = time.perf_counter()
    schedule_s = itertools.count(started_s, 1 / rate)

    async def play_on_schedule(client: Client, user: str) -> None:
        await asyncio.sleep(next(schedule_s) - time.perf_counter())
        await load.play_turn(client, user)

    times_s = []
    pending_counts = []
    async with asyncio.TaskGroup() as group:
        turns = group.create_task(load.repeat(port, play_on_schedule, math.ceil(rate * seconds)))
        for sample in range(1, SAMPLES + 1):
            await asyncio.sleep(started_s + seconds * sample / SAMPLES - time.perf_counter())
            pending_counts.append(await read_metric(port, PENDING))
            times_s.append(time.perf_counter())
    await wait_for_vectors(port)
    return Trial(rate, min(rate, compute_rate(turns.result())), times_s, pending_counts)
