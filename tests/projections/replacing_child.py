"""A process that replaces the file of its read models, and kills itself before one of the disk operations.

Arguments: the folder, and the step before which to die. With a step beyond the last, it dies after the replacement.
With step 0, the kernel kills it halfway through any file that it writes in place of the old one. If it writes none,
it dies after the replacement.
"""

import asyncio
import os
import resource  # noqa: TID251 - this never runs on Windows
import signal
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from engram.disk import files as disk
from tests.projections.histories import appended, apply, open_store, to_entries

IN_THE_MIDDLE = 0

MESSAGES = 300
STEPS = 7
"""Making the old file's write-ahead log durably empty, removing that log and its index, three syncs, and the swap."""


disk_remove = disk.remove


def die() -> None:
    os.kill(os.getpid(), signal.SIGKILL)


def die_in_long_files(fresh: Path) -> None:
    """Let the kernel kill this process when it has written half of a file as long as `fresh`."""
    half = fresh.stat().st_size // 2
    resource.setrlimit(resource.RLIMIT_FSIZE, (half, half))


def counted(function: Callable[..., Any], steps: list[str], die_at: int) -> Callable[..., Any]:
    def step(*arguments: Path) -> Any:
        steps.append(function.__name__)
        if len(steps) == die_at:
            die()
        if die_at == IN_THE_MIDDLE and function is disk_remove:
            die_in_long_files(arguments[0].with_name("beside") / "projections.db")
        return function(*arguments)

    return step


async def main(folder: Path, die_at: int) -> None:
    entries = to_entries([appended(f"m{number}") for number in range(MESSAGES)])
    store = await open_store(folder)
    await apply(store, entries)
    (folder / "beside").mkdir()
    fresh = await open_store(folder / "beside")
    await apply(fresh, entries[:-5])

    async def fold_rest() -> None:
        await apply(fresh, entries[-5:])
        steps: list[str] = []
        for function in (disk.sync, disk.remove, disk.move):
            setattr(disk, function.__name__, counted(function, steps, die_at))

    assert await store.replace_file(fresh, fold_rest)
    die()


if __name__ == "__main__":
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)  # Python ignores it
    asyncio.run(main(Path(sys.argv[1]), int(sys.argv[2])))
