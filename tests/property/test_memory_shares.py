"""For any limit, number of cores and settings, a node's shares fit, or it says at its start what does not."""

import logging
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from engram.node.memory_plan import CACHE_BYTES_MIN, Machine, log_plan, plan_memory
from engram.settings.config import Config
from engram.util.cgroup import MemoryLimit

MIB = 1024**2

ENVIRONS = st.fixed_dictionaries(
    {},
    optional={
        "ENGRAM_FRONTS": st.sampled_from(["auto", "0", "1", "2", "8"]),
        "ENGRAM_RECALL_CACHE_MB": st.integers(1, 4096).map(str),
        "ENGRAM_RECALL_MODEL": st.sampled_from(["auto", "off"]),
        "EMBEDDER": st.sampled_from(["builtin", "minilm", "multilingual"]),
        "RERANKER": st.sampled_from(["minilm", "acme/large"]),
    },
)


@pytest.mark.linux("only it has frontends and control groups")
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(st.integers(64, 3072) | st.integers(64, 65_536), st.integers(1, 64), ENVIRONS)
def test_the_shares_fit_the_limit_or_the_start_warns(caplog, limit_mib, cores, environ):
    config = Config.from_env(environ)
    caplog.clear()

    plan = plan_memory(config, Machine(cores, 2**40, MemoryLimit(limit_mib * MIB, Path("none"))))
    log_plan(plan)

    excess_bytes = sum(plan.shares.values()) - limit_mib * MIB
    warnings = [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING]
    assert len(warnings) == (excess_bytes > 0)
    assert plan.shares["caches"] > plan.total_cache_bytes >= plan.cache_bytes > 0
    assert bool(plan.shares["frontends"]) == bool(plan.frontend_count)
    if excess_bytes > 0:
        assert f"{-(-excess_bytes // MIB)} MiB more than its memory limit" in warnings[0]
        assert plan.frontend_count == (config.fronts or 0), "it has given up all that it may"
        assert config.is_recall_cache_set or plan.cache_bytes == CACHE_BYTES_MIN
    assert config.fronts in {None, plan.frontend_count}
    assert not config.is_recall_cache_set or plan.total_cache_bytes == config.recall_cache_bytes_max
