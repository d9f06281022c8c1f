"""The ids that a node generates."""

from collections.abc import Sequence
from itertools import pairwise
from uuid import RFC_4122, UUID

import pytest

from engram.util.clock import SystemClock
from engram.util.ids import COUNTER_MAX, IDS_PER_RANDOM_READ, IdGenerator


class SetClock:
    """A clock that returns the given times in order, and then repeats the last one."""

    def __init__(self, times_ms: Sequence[int]) -> None:
        self._times_ms = list(times_ms)

    def now_ms(self) -> int:
        return self._times_ms.pop(0) if len(self._times_ms) > 1 else self._times_ms[0]

    def monotonic_s(self) -> float:
        return 0.0


def test_ids_are_version_7_uuids_with_their_timestamp() -> None:
    generated = [UUID(IdGenerator(SetClock([0x19A_2B3C_4D5E])).generate()) for _ in range(300)]

    assert {(each.variant, each.version, each.int >> 80) for each in generated} == {(RFC_4122, 7, 0x19A_2B3C_4D5E)}
    assert len(set(generated)) == 300


@pytest.mark.parametrize("times_ms", [[5], [5, 5, 6, 6, 7], [9, 8, 7, 6], [5, 4, 900, 3]])
def test_each_id_is_above_the_one_before_whatever_the_clock_does(times_ms: Sequence[int]) -> None:
    ids = IdGenerator(SetClock(times_ms))

    generated = [ids.generate() for _ in range(2 * COUNTER_MAX + 10)]

    assert all(one < other for one, other in pairwise(generated))


def test_random_bits_are_read_for_many_ids_and_used_once() -> None:
    reads: list[int] = []

    def read_random(count: int) -> bytes:
        reads.append(count)
        return bytes(number % 256 for number in range(count))

    ids = IdGenerator(SystemClock(), read_random)
    tails = [ids.generate()[21:] for _ in range(IDS_PER_RANDOM_READ + 1)]

    assert len(reads) == 2
    assert tails[0] != tails[1]
    assert tails[0] == tails[IDS_PER_RANDOM_READ]
