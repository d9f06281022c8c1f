"""The only source of randomness. It uses only `random()`, whose output is the same on every machine and Python version."""

import random
from collections.abc import Sequence


class SeededRandom:
    """Random numbers that a seed reproduces. The Raft core also draws its election timeouts from it."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed).random
        """Return a number in [0, 1)."""

    def below(self, end: int) -> int:
        """Return an integer in [0, end)."""
        return int(self.random() * end)

    randrange = below

    def between(self, low: int, high: int) -> int:
        """Return an integer in [low, high]."""
        return low + int(self.random() * (high - low + 1))

    def chance(self, probability: float) -> bool:
        """Return True with the given probability."""
        return self.random() < probability

    def pick[T](self, choices: Sequence[T]) -> T:
        """Return one of `choices`."""
        return choices[int(self.random() * len(choices))]

    def sample[T](self, choices: Sequence[T], count: int) -> list[T]:
        """Return `count` distinct items of `choices`, or all of them if there are fewer."""
        left = list(choices)
        return [left.pop(int(self.random() * len(left))) for _ in range(min(count, len(left)))]
