"""The limits that Linux's control groups put on this process: a container's, a pod's, or those of a systemd unit.

A limit can be on the process's own group or on any above it, and the lowest holds. A container usually sees its own
group as the root, so folders that do not exist are skipped. Only version 1 tells it the limit of the hidden groups above that.
"""

import math
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import NamedTuple


class MemoryLimit(NamedTuple):
    """A limit, and the folder of the group that has it; if that is hidden, of the outermost visible one."""

    size_bytes: int
    folder: Path

    def read_used_bytes(self) -> int:
        """Return what all processes of the group hold, without cached files, which the kernel can drop; 0 if unknown."""
        sizes = _read_statistics(self.folder)
        keys = ("anon", "shmem") if "anon" in sizes else ("total_rss", "total_shmem")  # versions 2 and 1
        return sum(int(sizes.get(key, 0)) for key in keys)


def find_memory_limit(root: Path = Path("/")) -> MemoryLimit | None:
    """Return the lowest limit. Version 1 gives a huge number where it has none.

    `memory.high` counts, too: above it the kernel does not kill the node, but slows it until it is of no use.
    """
    texts = [
        (_read(folder / name), folder)
        for controller, name in (("", "memory.max"), ("", "memory.high"), ("memory", "memory.limit_in_bytes"))
        for folder in _list_groups(root, controller)
    ]
    texts += [
        (_read_statistics(folder).get("hierarchical_memory_limit", ""), folder)
        for folder in _list_groups(root, "memory")
    ]
    # Of equal limits the outermost group wins: its use includes that of the others.
    return min((MemoryLimit(int(text), folder) for text, folder in texts if text.strip().isdecimal()), default=None)


def find_core_limit(root: Path = Path("/")) -> int | None:
    """Return the lowest quota of processor time, rounded up to whole cores."""
    quotas = [_read(folder / "cpu.max").split() for folder in _list_groups(root, "")]
    quotas += [
        _read(folder / "cpu.cfs_quota_us").split() + _read(folder / "cpu.cfs_period_us").split()
        for folder in _list_groups(root, "cpu")
    ]
    counts = [math.ceil(int(quota[0]) / int(quota[-1])) for quota in quotas if quota and quota[0].isdecimal()]
    return min(counts, default=None)


def _list_groups(root: Path, controller: str) -> Iterator[Path]:
    """Yield the folders of this process's group and of those above it. Version 2 has no name for its controller."""
    group = PurePosixPath("/")
    for line in _read(root / "proc/self/cgroup").splitlines():
        _, controllers, path = line.split(":", 2)
        if controller in controllers.split(","):
            group = PurePosixPath(path)
    for each in (group, *group.parents):
        yield root.joinpath("sys/fs/cgroup", controller, *each.parts[1:])


def _read_statistics(folder: Path) -> dict[str, str]:
    return dict(line.partition(" ")[::2] for line in _read(folder / "memory.stat").splitlines())


def _read(path: Path) -> str:
    with suppress(OSError):
        return path.read_text(encoding="utf-8", errors="surrogateescape")
    return ""
