"""The processor time of a server, and what it wrote."""

import ctypes
import os
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from tests.server_process import ServerProcess

IDLE_S = 0.5
IDLE_SHARE = 0.04
"""A server is idle when it needs no more of a processor for IDLE_S."""

IDLE_S_MAX = 60.0


def cpu_time_s(pid: int) -> float:
    """Return the processor time that a process and its threads have used, from its CPU-time clock."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, "no such process", str(pid))
    return time.clock_gettime(clock.value)


def tree_cpu_time_s(pid: int) -> float:
    """Return the processor time of a process and of its descendants, including those that have ended."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    total_s = cpu_time_s(pid) + (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")  # cutime and cstime
    for entry in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):  # it has just ended
            if int(entry.read_text().rpartition(")")[2].split()[1]) == pid:
                total_s += tree_cpu_time_s(int(entry.parent.name))
    return total_s


def wait_idle(server: ServerProcess, *, seconds_max: float = IDLE_S_MAX) -> None:
    """Wait until a server has finished the background work of a start or a write, which would else be counted for the next request."""
    for _ in range(int(seconds_max / IDLE_S)):
        before_s = _group_cpu_time_s(server.pid)
        time.sleep(IDLE_S)
        if _group_cpu_time_s(server.pid) - before_s < IDLE_SHARE * IDLE_S:
            return


def _group_cpu_time_s(leader: int) -> float:
    """Return the processor time of a server and the processes that it started, without those that have ended."""
    return _sum_over_group(leader, cpu_time_s)


def group_written_bytes(leader: int) -> float:
    """Return the bytes that a server and the processes that it started have written to files, whether flushed yet or not."""

    def read_written_bytes(pid: int) -> float:
        fields = dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())
        return int(fields["write_bytes"])

    return _sum_over_group(leader, read_written_bytes)


def group_rss_bytes(leader: int) -> float:
    """Return the resident memory of the processes of a group."""
    pages = _sum_over_group(leader, lambda pid: int(Path(f"/proc/{pid}/statm").read_text().split()[1]))
    return pages * os.sysconf("SC_PAGE_SIZE")


def group_pss_bytes(leader: int) -> float:
    """Return the resident memory of the processes of a group, with each page divided among the processes that share it."""

    def read_pss_bytes(pid: int) -> float:
        lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
        return sum(1024 * int(line.split()[1]) for line in lines if line.startswith("Pss:"))

    return _sum_over_group(leader, read_pss_bytes)


def _sum_over_group(leader: int, read: Callable[[int], float]) -> float:
    total = 0.0
    for entry in Path("/proc").iterdir():
        with suppress(OSError):  # it has just ended
            if entry.name.isdecimal() and os.getpgid(int(entry.name)) == leader:
                total += read(int(entry.name))
    return total
