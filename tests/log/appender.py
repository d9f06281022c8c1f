"""A process that appends to a log and reports what is durable, until it is killed.

    python -m tests.log.appender PATH SEED [FILE_BYTES_MAX]

It prints the last durable index after each batch. FILE_BYTES_MAX limits the size of every file, to simulate a full disk.
At that limit the process prints the error, retries once, prints the second error too, and exits.
"""

import asyncio
import random
import resource  # noqa: TID251 - this never runs on Windows
import sys
from pathlib import Path

from engram.errors import StorageError
from engram.log.consensus.types import HardState
from engram.log.disk.sqlite import SqliteLog
from engram.log.disk.write_plan import AppendRequest
from tests.log.logs import entry


def print_line(line: str) -> None:
    """Print a line and flush it."""
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def payload(index: int) -> bytes:
    """Return the payload of entry `index`. Lengths vary, and the content depends only on the index."""
    return b"%d;" % index * (index * 7919 % 700)


async def append_forever(log: SqliteLog, rng: random.Random) -> None:
    """Append batches of any size and print the last index of each once it is durable."""
    while True:
        last = log.last_index()
        entries = [entry(index, data=payload(index)) for index in range(last + 1, last + 1 + rng.randrange(1, 20))]
        await log.append([AppendRequest(entries=entries, hard_state=HardState(term=1, vote=1, commit=last))])
        print_line(str(log.last_index()))


async def main(path: str, seed: str, file_bytes_max: str = "") -> None:
    """Append until killed, or until the disk is full."""
    log = await SqliteLog.open(Path(path))
    if file_bytes_max:
        resource.setrlimit(resource.RLIMIT_FSIZE, (int(file_bytes_max), int(file_bytes_max)))
    rng = random.Random(seed)
    for _ in range(2):
        try:
            await append_forever(log, rng)
        except StorageError as error:
            print_line(f"StorageError {error}")
    try:
        await log.close()
    except StorageError as error:
        print_line(f"closing: {error}")


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
