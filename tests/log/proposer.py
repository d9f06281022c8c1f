"""A process that proposes to a replica and reports what is committed, until it is killed.

    python -m tests.log.proposer PATH [FILE_BYTES_MAX]

It prints the last committed index after each batch. FILE_BYTES_MAX limits the size of every file, to simulate a full disk.
At that limit the process prints the error that each operation on the replica raises, and exits.
"""

import asyncio
import random
import resource  # noqa: TID251 - this never runs on Windows
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path

from engram.errors import FatalError, NotReadyError
from engram.log.disk.sqlite import SqliteLog
from engram.log.replica import Replica
from engram.util.clock import SystemClock
from tests.log.appender import payload, print_line
from tests.log.replicas import Transactions

PROPOSERS = 20


async def propose_forever(replica: Replica) -> None:
    """Keep several proposals in flight. Each payload is derived from its index."""
    await replica.wait_ready()
    after = replica.status().last_index
    async for batch in replica.entries(0):
        if batch[-1].index < after:
            continue
        print_line(str(batch[-1].index))
        last_index = replica.status().last_index
        while last_index < batch[-1].index + PROPOSERS:
            last_index = replica.propose(payload(last_index + 1) or b"-").log_index


async def tried(what: str, attempt: Callable[[], Awaitable[object]]) -> None:
    """Run `attempt` and print the error that it raises, if any."""
    try:
        await attempt()
    except (FatalError, NotReadyError) as error:
        print_line(f"{what}: {type(error).__name__} {error}")
    else:
        print_line(f"{what}: none")


async def main(path: str, file_bytes_max: str = "") -> None:
    """Propose until killed, or until the disk is full."""
    log = await SqliteLog.open(Path(path))
    if file_bytes_max:
        resource.setrlimit(resource.RLIMIT_FSIZE, (int(file_bytes_max), int(file_bytes_max)))
    replica = Replica(log, clock=SystemClock(), rng=random.Random(1), metrics=Transactions())

    async def propose() -> None:
        replica.propose(b"late")

    async def read() -> None:
        async for _ in replica.entries(replica.status().last_index):
            pass

    async with asyncio.TaskGroup() as group:
        group.create_task(tried("run", replica.run))
        group.create_task(tried("waiting", lambda: propose_forever(replica)))
    await tried("propose", propose)
    await tried("entries", read)
    await tried("stop", replica.stop)
    await tried("close", log.close)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
