"""Daily verification of the read models, at a quiet hour: without it, data that the disk has corrupted would be served as memory."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from engram.errors import ConflictError
from engram.observability.metrics import Metrics
from engram.projections.maintenance.runner import MaintenanceRunner
from engram.projections.maintenance.scratch_folders import has_space_for_copy
from engram.util.clock import Clock

HOUR_S: Final = 3600
DAY_S: Final = 24 * HOUR_S

_log = logging.getLogger(__name__)


async def run_maintenance(
    maintenance: MaintenanceRunner, path: Path, clock: Clock, metrics: Metrics, hour: int | None
) -> None:
    """Carry out jobs until cancelled, and begin a verification of the read models at `path` at `hour` each day; None: never."""
    metrics.verify_findings.set_function(lambda: _count_findings(maintenance))
    async with asyncio.TaskGroup() as group:
        group.create_task(maintenance.run())
        if hour is not None:
            group.create_task(verify_daily(maintenance, path, clock, hour))


async def verify_daily(
    maintenance: MaintenanceRunner,
    path: Path,
    clock: Clock,
    hour: int,
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
) -> None:
    """Begin a verification when it is `hour`, 0 to 23 in UTC, until cancelled. One that is under way counts."""
    while True:
        await sleep(seconds_until_hour(clock.now_ms(), hour))
        if await asyncio.to_thread(has_space_for_copy, path):
            with suppress(ConflictError):
                maintenance.start_job("verify")
            await maintenance.wait_ended()
        else:
            _log.warning("the read models are not verified today: the disk has no room for a copy of them")


def seconds_until_hour(now_ms: int, hour: int) -> float:
    """Return the seconds until the next time that it is `hour` in UTC: more than 0, and a day at most."""
    return (hour * HOUR_S - now_ms / 1000) % DAY_S or DAY_S


def _count_findings(maintenance: MaintenanceRunner) -> int:
    return 0 if maintenance.last_verify is None else len(maintenance.last_verify.findings)
