"""How many frontends a node has, and what each may take."""

import pytest

from engram.node.frontends.autoscale import FRONTENDS_MAX, compute_frontend_count, detect_frontend_count
from engram.node.frontends.factory import cache_bytes_per_process

GIB = 1024**3


@pytest.mark.parametrize(
    ("cores", "memory", "frontends"),
    [(1, 8 * GIB, 0), (2, 8 * GIB, 2), (2, GIB, 2), (2, GIB - 1, 0), (8, 2 * GIB, 4), (64, 64 * GIB, FRONTENDS_MAX)],
)
def test_one_frontend_per_cpu_core_within_the_memory_limit(cores: int, memory: int, frontends: int) -> None:
    assert compute_frontend_count(cores, memory) == frontends


def test_cores_and_memory_of_this_machine_are_detected() -> None:
    assert 0 <= detect_frontend_count() <= FRONTENDS_MAX


@pytest.mark.parametrize("frontends", [0, 1, 2, 8])
def test_the_recall_cache_is_divided_among_all_processes(frontends: int) -> None:
    whole = 128 * 1024 * 1024

    assert whole - frontends <= cache_bytes_per_process(whole, frontends) * (frontends + 1) <= whole
