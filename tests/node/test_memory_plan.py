"""How a node divides its memory."""

from pathlib import Path

import pytest

from engram.node.memory_plan import FRONTENDS_MAX, Machine, detect_machine, plan_memory, plan_parser_memory
from engram.settings.config import Config
from engram.util import system
from engram.util.cache_sizes import CACHE_SIZES, Holder, sum_cache_bytes
from engram.util.cgroup import MemoryLimit

pytestmark = pytest.mark.linux("only it has frontends and control groups")

MIB, GIB = 1024**2, 1024**3


def plan(cores=8, *, physical=64 * GIB, limit=None, folder=Path("none"), **environ):
    return plan_memory(Config.from_env(environ), Machine(cores, physical, limit and MemoryLimit(limit, folder)))


@pytest.mark.parametrize(
    ("cores", "physical", "frontends"),
    [
        (1, 8 * GIB, 0),
        (2, 8 * GIB, 2),
        (2, 3 * GIB // 2, 2),
        (2, GIB, 0),
        (8, 2 * GIB, 3),
        (64, 64 * GIB, FRONTENDS_MAX),
    ],
)
def test_without_a_limit_each_core_gets_a_frontend_and_nothing_shrinks(cores, physical, frontends):
    planned = plan(cores, physical=physical)

    assert (planned.frontend_count, planned.cache_bytes, plan_parser_memory(planned)) == (frontends, 128 * MIB, None)


@pytest.mark.parametrize(
    ("cores", "environ", "total_mib"),
    [(2, {}, 128), (8, {}, 512), (8, {"ENGRAM_RECALL_CACHE_MB": "128"}, 128), (8, {"ENGRAM_FRONTS": "8"}, 128)],
)
def test_the_recall_cache_grows_with_the_frontends_only_if_neither_is_set(cores, environ, total_mib):
    assert plan(cores, **environ).total_cache_bytes == total_mib * MIB


def test_the_defaults_fit_into_one_gibibyte_with_smaller_caches():
    planned = plan(limit=GIB)

    assert (planned.missing_bytes, planned.frontend_count) == (0, 0)
    assert planned.cache_bytes < 128 * MIB


@pytest.mark.parametrize(("limit", "frontends"), [(2 * GIB, 0), (3 * GIB, 2), (8 * GIB, 8)])
def test_frontends_get_only_what_caches_and_a_parser_leave(limit, frontends):
    planned = plan(limit=limit)

    assert (planned.frontend_count, planned.cache_bytes) == (frontends, 128 * MIB)


def test_each_frontend_is_planned_with_its_own_caches():
    two, three = (plan(limit=8 * GIB, ENGRAM_FRONTS=count).shares["caches"] for count in "23")

    assert three - two == CACHE_SIZES["files"].bytes_min + sum_cache_bytes(Holder.EACH, 128 * MIB)


@pytest.mark.parametrize("name", CACHE_SIZES)
def test_the_plan_counts_every_cache(monkeypatch, name):
    before = sum(plan(limit=8 * GIB, ENGRAM_FRONTS="0", EMBEDDER="minilm").shares.values())
    size_bytes = CACHE_SIZES[name].compute_bytes(128 * MIB)

    monkeypatch.delitem(CACHE_SIZES, name)

    assert before - sum(plan(limit=8 * GIB, ENGRAM_FRONTS="0", EMBEDDER="minilm").shares.values()) == size_bytes


def test_a_model_takes_its_room_from_the_caches():
    without, with_reranker = plan(limit=1200 * MIB), plan(limit=1200 * MIB, RERANKER="minilm")

    assert with_reranker.cache_bytes < without.cache_bytes


def test_a_parser_gets_what_is_free_in_the_group(tmp_path):
    (tmp_path / "memory.stat").write_text(f"anon {system.read_held_bytes() + 300 * MIB}\n")
    memory = plan_parser_memory(plan(limit=2 * GIB, folder=tmp_path))

    free = memory.measure()

    assert free.idle_bytes - free.now_bytes == pytest.approx(300 * MIB, abs=20 * MIB)
    assert free.idle_bytes + system.read_held_bytes() == pytest.approx(0.9 * 2 * GIB, abs=20 * MIB)
    assert "limit of 2048 MiB (NODE_MEMORY" in memory.advice


def test_with_a_large_limit_parsers_do_not_wait():
    assert plan_parser_memory(plan(limit=16 * GIB)) is None


def test_this_machine_is_detected():
    machine = detect_machine()

    assert machine.core_count >= 1
    assert machine.limit is None or machine.limit.size_bytes < machine.physical_bytes
