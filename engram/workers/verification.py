"""Daily verification of the read models, at a quiet hour: without it, data that the disk has corrupted would be served as memory."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from engram.disk import files as disk
from engram.disk.free_space import usual_reserve_bytes
from engram.errors import ConflictError
from engram.observability.metrics import Metrics
from engram.projections.maintenance.runner import MaintenanceRunner
from engram.util.clock import Clock

HOUR_S: Final = 3600
DAY_S: Final = 24 * HOUR_S

_log = logging.getLogger(__name__)


async def run_upkeep(upkeep: MaintenanceRunner, path: Path, clock: Clock, metrics: Metrics, hour: int | None) -> None:
    """Carry out jobs until cancelled, and begin a verification of the read models at `path` at `hour` each day; None: never."""
    metrics.verify_findings.set_function(lambda: _findings(upkeep))
    async with asyncio.TaskGroup() as group:
        group.create_task(upkeep.run())
        if hour is not None:
            group.create_task(verify_daily(upkeep, path, clock, hour))


async def verify_daily(
    upkeep: MaintenanceRunner,
    path: Path,
    clock: Clock,
    hour: int,
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
) -> None:
    """Begin a verification when it is `hour`, 0 to 23 in UTC, until cancelled. One that is under way counts."""
    while True:
        await sleep(left_s(clock.now_ms(), hour))
        if await asyncio.to_thread(_has_room, path):
            with suppress(ConflictError):
                upkeep.start("verify")
            await upkeep.wait_ended()
        else:
            _log.warning("the read models are not verified today: the disk has no room for a copy of them")


def left_s(now_ms: int, hour: int) -> float:
    """Return the seconds until the next time that it is `hour` in UTC: more than 0, and a day at most."""
    return (hour * HOUR_S - now_ms / 1000) % DAY_S or DAY_S


def _has_room(path: Path) -> bool:
    """Return whether a verification, which folds the log into a file of the same size, leaves room for writes."""
    return disk.free_bytes(path.parent) > disk.size_bytes(path) + usual_reserve_bytes(path.parent)


def _findings(upkeep: MaintenanceRunner) -> int:
    return 0 if upkeep.last_verify is None else len(upkeep.last_verify.findings)
