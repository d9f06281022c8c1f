"""How many frontends a node has, and what each may take."""

import pytest

from engram.node.frontends.autoscale import FRONTENDS_MAX, compute_frontend_count, detect_frontend_count
from engram.node.frontends.factory import create_cache_shares
from engram.settings.config import Config

GIB = 1024**3


@pytest.mark.parametrize(
    ("cores", "memory", "frontends"),
    [
        (1, 8 * GIB, 0),
        (2, 8 * GIB, 2),
        (2, 3 * GIB // 2, 2),
        (2, GIB, 0),
        (8, 2 * GIB, 3),
        (64, 64 * GIB, FRONTENDS_MAX),
    ],
)
def test_one_frontend_per_cpu_core_within_the_memory_limit(cores: int, memory: int, frontends: int) -> None:
    assert compute_frontend_count(cores, memory) == frontends


def test_cores_and_memory_of_this_machine_are_detected() -> None:
    assert 0 <= detect_frontend_count() <= FRONTENDS_MAX


@pytest.mark.parametrize(
    ("environ", "frontends", "total_mb"),
    [({}, 2, 128), ({}, 8, 512), ({"ENGRAM_RECALL_CACHE_MB": "128"}, 8, 128), ({"ENGRAM_FRONTS": "8"}, 8, 128)],
)
@pytest.mark.linux("frontends run only there")
def test_the_recall_cache_grows_with_the_frontends_only_if_neither_is_set(
    environ: dict[str, str], frontends: int, total_mb: int
) -> None:
    shares = create_cache_shares(Config.from_env(environ), frontends)

    assert sum(shares.sizes_bytes) == pytest.approx(total_mb * 1024**2)
