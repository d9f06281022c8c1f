"""How many frontends a node has, and what each may take."""

import pytest

from engram.node.frontends.autoscale import FRONTS_MAX, room_for_fronts, wanted_fronts
from engram.node.frontends.factory import share

GIB = 1024**3


@pytest.mark.parametrize(
    ("cores", "memory", "fronts"),
    [(1, 8 * GIB, 0), (2, 8 * GIB, 2), (2, GIB, 2), (2, GIB - 1, 0), (8, 2 * GIB, 4), (64, 64 * GIB, FRONTS_MAX)],
)
def test_a_machine_gets_a_front_for_each_core_while_there_is_memory(cores: int, memory: int, fronts: int) -> None:
    assert wanted_fronts(cores, memory) == fronts


def test_this_machine_says_what_it_has() -> None:
    assert 0 <= room_for_fronts() <= FRONTS_MAX


@pytest.mark.parametrize("fronts", [0, 1, 2, 8])
def test_the_recall_cache_is_divided_among_all_processes(fronts: int) -> None:
    whole = 128 * 1024 * 1024

    assert whole - fronts <= share(whole, fronts) * (fronts + 1) <= whole
