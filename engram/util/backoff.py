"""Exponential backoff with jitter."""

import random
from math import inf


def backoff_s(failures: int, rng: random.Random, *, first_s: float, max_s: float = inf) -> float:
    """Return the wait after so many `failures` in a row, 1 or more.

    `first_s` doubles with each further failure, up to `max_s`. Jitter makes it 0.5 to 1.5 times that, so that clients which lost
    the same server do not all return at once.
    """
    assert failures > 0, "there is nothing to wait for before the first attempt"
    doubled_s = first_s * 2.0 ** min(failures - 1, 30)
    return min(doubled_s, max_s) * (0.5 + rng.random())
