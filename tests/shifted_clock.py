"""Sets the wall clock of a forked server while it runs. The server needs no code for that."""

# ruff: noqa: TID251 - this replaces the system's clock

import mmap
import sys
import time
from pathlib import Path

SHIFT_BYTES = 8


class ShiftedClock:
    """The clock of every process that has called `follow_shift` with `path`."""

    def __init__(self, path: Path) -> None:
        self.path = path
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(bytes(SHIFT_BYTES))

    def shift(self, days: int) -> None:
        """Set the clock this many days ahead of the machine's."""
        with self.path.open("r+b") as file:  # in place: the processes have mapped it
            file.write((days * 86_400 * 10**9).to_bytes(SHIFT_BYTES, sys.byteorder, signed=True))


def follow_shift(path: Path) -> None:
    """Shift `time.time_ns` of this process, which is the wall clock that engram reads.

    `time.time` stays: gRPC computes deadlines with it, and compares them with the machine's clock.
    """
    with path.open("rb") as file:
        shift_ns = memoryview(mmap.mmap(file.fileno(), SHIFT_BYTES, access=mmap.ACCESS_READ)).cast("q")
    real_time_ns = time.time_ns
    time.time_ns = lambda: real_time_ns() + shift_ns[0]
