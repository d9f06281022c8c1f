"""Divides a node's memory between its parts. Nothing else decides on the size of the indexes, on frontends, or on parsers.

The sizes of all other caches follow from that of the indexes, by the table in `util/cache_sizes.py`.

Under the limit of a container or a service, what the node cannot do without is set aside first. The caches get the
next part, then the parsers, and frontends what is left. Without a limit, only the number of frontends follows the
machine's memory: its users may have swap, and the kernel takes a parser before the node.

The sizes are estimates. `benchmarks.scale.bench_footprint` and `bench_job_memory` measure the processes that they stand for.
"""

import logging
import os
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from engram.file_formats.extractor import PARSER_LIMITS, PARSERS_MAX, FreeMemory, ParserMemory
from engram.settings.config import MEBIBYTE, PRETRAINED_EMBEDDERS, Config
from engram.util import cgroup, system
from engram.util.cache_sizes import Holder, sum_cache_bytes, sum_divided_bytes

CODE_SHARE: Final = 1 / 10
CODE_BYTES_MAX: Final = 256 * MEBIBYTE
"""For mapped libraries. The kernel can drop their pages, but a node that must read them again and again hardly runs."""

MAIN_PROCESS_BYTES: Final = 160 * MEBIBYTE
"""With the built-in embedder and the requests in progress, but without its caches. It has 135 after its first prompt."""

RECALL_MODEL_BYTES: Final = 160 * MEBIBYTE
"""The weights in use, which all processes share."""

SMALL_MODEL_BYTES: Final = 128 * MEBIBYTE
LARGE_MODEL_BYTES: Final = 512 * MEBIBYTE
"""For a pretrained embedder or a reranker: MiniLM, and any other."""

FEEDS_BYTES: Final = 116 * MEBIBYTE
LONG_TEXTS_BYTES: Final = 80 * MEBIBYTE
RECALL_PROCESS_BYTES: Final = 56 * MEBIBYTE
"""The processes that end when they are idle, without their caches. A parser can use their room then."""

PARSER_BYTES: Final = 512 * MEBIBYTE
"""Enough for all but the largest files. No frontend starts at the cost of this."""

FRONTEND_BYTES: Final = 80 * MEBIBYTE
"""What each frontend has without its caches and its process for long texts; as much again is shared by all."""

FRONTENDS_MAX: Final = 8
"""More frontends would only wait for the one process that writes."""

MACHINE_BYTES_PER_FRONTEND: Final = 512 * MEBIBYTE
"""Without a limit, a machine gets a frontend for each so many, after as many for the main process."""

CACHE_BYTES_PER_FRONTEND: Final = 64 * MEBIBYTE
"""Busy frontends hold copies of the same indexes, so with a fixed total, more cores would keep fewer users in memory."""

CACHE_BYTES_MIN: Final = 16 * MEBIBYTE

LIMIT_ADVICE: Final = "NODE_MEMORY with Compose, resources.limits.memory with Helm, or MemoryMax with systemd"

_log = logging.getLogger(__name__)


class Machine(NamedTuple):
    """What a node may use."""

    core_count: int
    physical_bytes: int
    limit: cgroup.MemoryLimit | None


class MemoryPlan(NamedTuple):
    """The sizes of a node's parts."""

    frontend_count: int
    cache_bytes: int
    """The most that one process has for its search indexes."""
    total_cache_bytes: int
    """What all processes have for them together."""
    limit: cgroup.MemoryLimit | None = None
    shares: Mapping[str, int] = {}
    """With a limit: the bytes of each part."""

    @property
    def missing_bytes(self) -> int:
        """By how much the shares exceed the limit."""
        return 0 if self.limit is None else max(sum(self.shares.values()) - self.limit.size_bytes, 0)


def detect_machine() -> Machine:
    """Return the cores and the memory of this machine, or of this container."""
    core_count = os.process_cpu_count() or 1
    physical_bytes = FRONTENDS_MAX * MACHINE_BYTES_PER_FRONTEND
    if hasattr(os, "sysconf"):
        with suppress(ValueError, OSError):  # not every system says
            physical_bytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    limit = cgroup.find_memory_limit()
    return Machine(
        min(core_count, cgroup.find_core_limit() or core_count),
        physical_bytes,
        limit if limit is not None and limit.size_bytes < physical_bytes else None,
    )


def plan_memory(config: Config, machine: Machine) -> MemoryPlan:
    """Return the sizes. What the settings give is taken as it is, also if it does not fit."""
    count_max = min(machine.core_count, FRONTENDS_MAX) if system.CAN_RUN_FRONTENDS else 0
    cache_bytes = config.recall_cache_bytes_max
    if machine.limit is None:
        count = min(count_max, machine.physical_bytes // MACHINE_BYTES_PER_FRONTEND - 1)
        return _build_plan(config, None, count if count > 1 else 0, cache_bytes)
    for count in range(count_max, 1, -1):  # a single frontend would be no faster than none
        plan = _build_plan(config, machine.limit, count, cache_bytes)
        if sum(plan.shares.values()) - plan.shares["helpers"] + PARSER_BYTES <= machine.limit.size_bytes:
            return plan
    plan = _build_plan(config, machine.limit, 0, cache_bytes)
    while plan.missing_bytes and plan.cache_bytes > CACHE_BYTES_MIN and not config.is_recall_cache_set:
        plan = _build_plan(config, machine.limit, 0, plan.cache_bytes - MEBIBYTE)
    return plan


def _build_plan(config: Config, limit: cgroup.MemoryLimit | None, automatic_count: int, cache_bytes: int) -> MemoryPlan:
    count = automatic_count if config.fronts is None else config.fronts
    total_bytes = cache_bytes
    if config.fronts is None and not config.is_recall_cache_set:
        total_bytes = max(cache_bytes, count * CACHE_BYTES_PER_FRONTEND)
    if limit is None:
        return MemoryPlan(count, cache_bytes, total_bytes)
    feeds_bytes = FEEDS_BYTES + sum_cache_bytes(Holder.FEEDS, cache_bytes)
    shares = {
        "code": min(int(CODE_SHARE * limit.size_bytes), CODE_BYTES_MAX),
        "main": MAIN_PROCESS_BYTES,
        "models": _estimate_models(config),
        "caches": _sum_caches(config, 1 + count, cache_bytes, total_bytes),
        "frontends": count and FRONTEND_BYTES + count * (FRONTEND_BYTES + LONG_TEXTS_BYTES),
        "helpers": feeds_bytes + LONG_TEXTS_BYTES + (RECALL_PROCESS_BYTES if _runs_recall_model(config) else 0),
    }
    return MemoryPlan(count, cache_bytes, total_bytes, limit, shares)


def _sum_caches(config: Config, process_count: int, cache_bytes: int, total_bytes: int) -> int:
    """Return the limits of the caches of the main process and the frontends."""
    holders = [Holder.MAIN, *[Holder.EACH] * process_count]
    if config.embedder in PRETRAINED_EMBEDDERS:
        holders.append(Holder.EMBEDDER)
    divided_bytes = sum_divided_bytes(process_count, index_bytes=cache_bytes, total_index_bytes=total_bytes)
    return divided_bytes + sum(sum_cache_bytes(holder, cache_bytes) for holder in holders)


def _runs_recall_model(config: Config) -> bool:
    return config.uses_recall_model and config.embedder == "builtin"


def _estimate_models(config: Config) -> int:
    names = [config.reranker] if config.reranker else []
    if config.embedder in PRETRAINED_EMBEDDERS:
        names.append(config.embedder_model or config.embedder)
    sizes = [
        SMALL_MODEL_BYTES if "minilm-l6" in name.lower() or name == "minilm" else LARGE_MODEL_BYTES for name in names
    ]
    return sum(sizes) + (RECALL_MODEL_BYTES if _runs_recall_model(config) else 0)


def log_plan(plan: MemoryPlan) -> None:
    """Say how a limit is divided, or what does not fit."""
    if plan.limit is None:
        return
    fields = {f"{name}_mib": size // MEBIBYTE for name, size in {"limit": plan.limit.size_bytes, **plan.shares}.items()}
    if plan.missing_bytes:
        _log.warning(
            "the node can need %d MiB more than its memory limit, and may be killed: raise the limit (%s), or lower "
            "ENGRAM_FRONTS and ENGRAM_RECALL_CACHE_MB, or use fewer models",
            -(-plan.missing_bytes // MEBIBYTE),
            LIMIT_ADVICE,
            extra=fields,
        )
    else:
        _log.info("the memory limit is divided", extra={**fields, "fronts": plan.frontend_count})


def plan_parser_memory(plan: MemoryPlan) -> ParserMemory | None:
    """Return the memory that a parser must share with the node; None if all parsers always have room."""
    limit = plan.limit
    if limit is None or sum(plan.shares.values()) + PARSERS_MAX * PARSER_LIMITS.memory_bytes <= limit.size_bytes:
        return None
    advice = f"raise the node's memory limit of {limit.size_bytes // MEBIBYTE} MiB ({LIMIT_ADVICE})"
    return ParserMemory(partial(_measure_free_memory, plan, limit), advice)


def _measure_free_memory(plan: MemoryPlan, limit: cgroup.MemoryLimit) -> FreeMemory:
    """Shares are upper bounds, so a parser gets what is really free."""
    usable_bytes = limit.size_bytes - plan.shares["code"]
    own_bytes = system.read_held_bytes()
    return FreeMemory(
        now_bytes=usable_bytes - max(limit.read_used_bytes(), own_bytes),
        idle_bytes=usable_bytes - own_bytes - plan.shares["frontends"],
    )
