"""The resource usage of a node's processes: memory, open files, threads, and the disk space of its data."""

import os
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from tests.server_process import ServerProcess
from tests.soak.levels import GrowthAllowance, detect_growth

MIB = 1024 * 1024
LONG_LIVED_SHARE = 0.7
"""A process that lived for a smaller share of the run, such as the one for long texts, is not checked for growth."""

ALLOWANCES: Mapping[str, GrowthAllowance] = {
    "memory_mib": GrowthAllowance(0.1, 24),
    "files": GrowthAllowance(0.1, 24),  # when a front is replaced, the connections of all clients may move to another
    "threads": GrowthAllowance(0.1, 4),
}


class ResourceUsage(NamedTuple):
    """One sample of the resource usage of a process."""

    memory_mib: float
    """Excludes the pages of mapped files, which the system reclaims when it needs memory."""
    files: int
    threads: int


@dataclass
class NodeMonitor:
    """The resource samples of one node over the whole run."""

    name: str
    server: ServerProcess
    processes: dict[int, list[ResourceUsage]] = field(default_factory=lambda: defaultdict(list))
    """By process id."""
    titles: dict[int, str] = field(default_factory=dict)
    process_counts: list[int] = field(default_factory=list)
    """The node's number of processes at each sample."""
    data_mib: list[float] = field(default_factory=list)

    live_pids: set[int] = field(default_factory=set)
    """The processes that were alive at the last sample."""

    def sample(self) -> None:
        """Measure everything once."""
        seen = set()
        for pid in _list_process_group(self.server.pid):
            with suppress(OSError, KeyError, ValueError):  # it has just ended
                self.processes[pid].append(_read_usage(pid))
                self.titles.setdefault(pid, "node" if pid == self.server.pid else _read_process_title(pid))
                seen.add(pid)
        self.live_pids = seen
        self.process_counts.append(len(seen))
        self.data_mib.append(_measure_folder_bytes(self.server.data) / MIB)

    def is_running(self) -> bool:
        """Return whether the node's main process is running."""
        return self.server.pid in _list_process_group(self.server.pid)

    def long_lived_processes(self) -> Mapping[int, Sequence[ResourceUsage]]:
        """Return the samples of the processes that lived for most of the run and are still alive."""
        least = LONG_LIVED_SHARE * len(self.process_counts)
        return {
            pid: samples for pid, samples in self.processes.items() if pid in self.live_pids and len(samples) >= least
        }

    def find_growth(self) -> Iterator[str]:
        """Yield a description of each resource that kept growing in the second half of the run."""
        for pid, samples in self.long_lived_processes().items():
            for what, allowance in ALLOWANCES.items():
                levels = detect_growth([getattr(each, what) for each in samples], allowance)
                if levels is not None:
                    yield f"{self.name}, {self.titles[pid]}: {what} grew from {levels.second:.0f} to {levels.last:.0f}"
        levels = detect_growth(self.process_counts, GrowthAllowance(0, 1))
        if levels is not None:
            yield f"{self.name}: its processes grew from {levels.second:.0f} to {levels.last:.0f}"


def _list_process_group(leader_pid: int) -> list[int]:
    """Return the ids of a server's processes; its main process is the leader of their process group."""
    pids = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            with suppress(OSError, ValueError):
                state, _, group = (entry / "stat").read_text().rpartition(")")[2].split()[:3]
                if int(group) == leader_pid and state != "Z":
                    pids.append(int(entry.name))
    return pids


def _read_usage(pid: int) -> ResourceUsage:
    lines = (line.partition(":") for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    status = {name: value.split() for name, _, value in lines}
    memory_kib = int(status["RssAnon"][0]) + int(status["RssShmem"][0])
    return ResourceUsage(
        memory_kib / 1024, sum(1 for _ in Path(f"/proc/{pid}/fd").iterdir()), int(status["Threads"][0])
    )


def _read_process_title(pid: int) -> str:
    """Return a title for a node's process: the engram module in its command line, and its id."""
    words = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
    return next((word.removeprefix("engram.") for word in words if word.startswith("engram.")), "process") + f" {pid}"


def _measure_folder_bytes(folder: Path) -> int:
    total = 0
    for directory, _, names in os.walk(folder):
        for name in names:
            with suppress(OSError):  # files come and go
                total += os.lstat(Path(directory, name)).st_size
    return total
