"""A running replica to test with."""

import asyncio
import random
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from engram.log.consensus.types import Entry
from engram.log.disk.sqlite import TAIL_CACHE_BYTES_MAX
from engram.log.options import ReplicaOptions
from engram.log.replica import Replica
from engram.observability.metrics import Metrics
from engram.util.clock import SystemClock
from tests.log.logs import opened


class Transactions(Metrics):
    """Metrics that also record each transaction."""

    def __init__(self) -> None:
        super().__init__(version="test")
        self.entries: list[int] = []
        """How many entries each transaction carried."""
        self.waits_s: list[float] = []

    def observe_fsync(self, seconds: float, entries: int) -> None:
        super().observe_fsync(seconds, entries)
        self.entries.append(entries)

    def observe_commit(self, seconds: float) -> None:
        super().observe_commit(seconds)
        self.waits_s.append(seconds)


@asynccontextmanager
async def running(
    path: Path,
    *,
    metrics: Transactions | None = None,
    snapshot_threshold: int = 1000,
    window_bytes_max: int = TAIL_CACHE_BYTES_MAX,
    crash: bool = False,
) -> AsyncIterator[Replica]:
    """Run a replica on the log at `path`, ready for proposals. With `crash`, cancel it on exit instead of stopping it cleanly."""
    async with opened(path, window_bytes_max=window_bytes_max) as log:
        replica = Replica(
            log,
            clock=SystemClock(),
            rng=random.Random(1),
            metrics=metrics or Transactions(),
            options=ReplicaOptions(snapshot_threshold=snapshot_threshold),
        )
        async with asyncio.TaskGroup() as group:
            task = group.create_task(replica.run())
            await replica.wait_ready()
            yield replica
            if crash:
                task.cancel()
            else:
                await replica.stop()


async def collected(replica: Replica, *, after: int, up_to: int) -> list[Entry]:
    """Wait until the entries from `after` + 1 to `up_to` are committed, and return them."""
    entries: list[Entry] = []
    async with asyncio.timeout(20):
        async for batch in replica.entries(after):
            entries.extend(batch)
            if entries[-1].index >= up_to:
                break
    return entries


async def committed_alone(replica: Replica, data: bytes) -> int:
    """Propose `data`, wait until it is committed, and return its index."""
    log_index = replica.propose(data).log_index
    await collected(replica, after=log_index - 1, up_to=log_index)
    return log_index


def payloads(entries: Sequence[Entry]) -> list[bytes]:
    """Return the application's payloads, skipping the empty entries that leaders append."""
    return [entry.data for entry in entries if entry.data]
