"""How many frontends fit on a machine or in a container, and when a node needs them: a single process is faster for a few clients."""

import asyncio
import math
import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

FRONTS_MAX: Final = 8
"""More frontends would only wait for the one process that writes."""

MEMORY_OF_ONE: Final = 512 * 1024 * 1024
"""Memory that is needed for each frontend: it uses a quarter of that, and the node needs the rest."""

CPU_LIMIT: Final = Path("/sys/fs/cgroup/cpu.max")
"""CPU quota of a container: the time that it may use in each period, or `max`, and the period."""

MEMORY_LIMIT: Final = Path("/sys/fs/cgroup/memory.max")
"""Memory limit of a container: bytes, or `max`."""

LOOK_S: Final = 0.5
BUSY: Final = 0.7
"""Share of a CPU core that the event loop uses when clients wait for one another; a single client that never pauses causes less."""

LOOKS: Final = 3
"""Busy measurements in a row before frontends are started, so that a short burst does not start them: they are never stopped again."""


def room_for_fronts() -> int:
    """Return how many frontends this machine, or container, has room for."""
    return wanted_fronts(cores(), memory_bytes())


def wanted_fronts(count: int, memory: int) -> int:
    """Return the number of frontends for `count` cores and `memory` bytes; 0 instead of 1."""
    fronts = min(count, memory // MEMORY_OF_ONE, FRONTS_MAX)
    return fronts if fronts > 1 else 0


def cores() -> int:
    """Return how many cores this process may use."""
    count = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    try:
        time, period = CPU_LIMIT.read_text().split()
        return count if time == "max" else max(1, min(count, math.ceil(int(time) / int(period))))
    except (OSError, ValueError):
        return count


def memory_bytes() -> int:
    """Return how many bytes of memory this process and its child processes may use."""
    try:
        whole = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    except (AttributeError, ValueError, OSError):  # not every system says
        whole = FRONTS_MAX * MEMORY_OF_ONE
    try:
        return min(whole, int(MEMORY_LIMIT.read_text()))
    except (OSError, ValueError):
        return whole


async def wait_needed(connections: Callable[[], int]) -> None:
    """Return once several clients have kept the event loop busy for a while."""
    busy, spent_s, looked_s = 0, time.thread_time(), time.perf_counter()
    while busy < LOOKS:
        await asyncio.sleep(LOOK_S)
        before_s, since_s = spent_s, looked_s
        spent_s, looked_s = time.thread_time(), time.perf_counter()
        is_busy = connections() > 1 and spent_s - before_s >= BUSY * (looked_s - since_s)
        busy = busy + 1 if is_busy else 0
