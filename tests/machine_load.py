"""Measures how busy other programs keep the machine during a drill. Its own processes do not count: a node that spins is a bug."""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from statistics import fmean
from threading import Event, Thread
from typing import Final, Self

import msgspec

PROBE_S: Final = 0.5
SAMPLE_EVERY_S: Final = 2.0
FREE_SHARE_MIN: Final = 0.6
"""A machine is busy if a process that only computes gets less of a core: then more processes want to run than it has cores."""


class MachineLoad(msgspec.Struct, frozen=True, kw_only=True):
    """The load beside one drill."""

    cores: int
    runnable_mean: float
    runnable_max: int
    """Other processes that ran or waited for a core. Those outside a container are not seen, and none without `/proc`."""
    free_share: float
    """The share of a core that a process got just after the drill."""

    @property
    def is_busy(self) -> bool:
        """Whether other programs alone would fill the cores."""
        return self.runnable_mean >= self.cores or self.free_share < FREE_SHARE_MIN

    def describe(self) -> str:
        """Return the figures, and what they mean for a drill that failed."""
        figures = (
            f"{self.runnable_mean:.1f} other processes wanted its {self.cores} cores on average, "
            f"{self.runnable_max} at most, and a process got {self.free_share:.0%} of a core afterwards"
        )
        if not self.is_busy:
            return f"the machine was not busy: {figures}"
        return (
            f"the machine was busy: {figures}. Load can explain a timeout, but never a lost, doubled or wrong result. "
            f"After a timeout, stop other programs or wait until `uptime` shows a load below {self.cores}, and run it again"
        )


class LoadMonitor:
    """Samples the load in a thread while its block runs."""

    def __init__(self, proc_folder: Path = Path("/proc")) -> None:
        self._proc_folder = proc_folder
        self._counts: list[int] = []
        self._stopping = Event()
        self._thread = Thread(target=self._sample, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self._thread.join()

    def measure(self) -> MachineLoad:
        """Return the load, which takes `PROBE_S`. Call it after the block, when the drill's processes have ended."""
        return MachineLoad(
            cores=os.cpu_count() or 1,
            runnable_mean=fmean(self._counts),
            runnable_max=max(self._counts),
            free_share=measure_free_share(),
        )

    def _sample(self) -> None:
        while True:
            self._counts.append(_count_other_runnable(self._proc_folder))
            if self._stopping.wait(SAMPLE_EVERY_S):
                return


@contextmanager
def note_load_on_error() -> Iterator[None]:
    """Add the load to the traceback of a drill that fails by raising."""
    monitor = LoadMonitor()
    try:
        with monitor:
            yield
    except Exception as error:
        error.add_note(monitor.measure().describe())
        raise


def measure_free_share() -> float:
    """Return the share of a core that this process gets now, from 0 to 1."""
    began_s, used_s = time.perf_counter(), time.process_time()
    while time.perf_counter() - began_s < PROBE_S:
        pass
    return (time.process_time() - used_s) / (time.perf_counter() - began_s)


def _count_other_runnable(proc_folder: Path) -> int:
    parents: dict[int, int] = {}
    runnable: set[int] = set()
    for folder in proc_folder.glob("[0-9]*"):
        with suppress(OSError, ValueError):  # it has ended meanwhile
            state, parent, *_ = (folder / "stat").read_bytes().rpartition(b")")[2].split()
            parents[int(folder.name)] = int(parent)
            if state == b"R":
                runnable.add(int(folder.name))
    own = {os.getpid()}
    while children := {pid for pid, parent_pid in parents.items() if parent_pid in own} - own:
        own |= children
    return len(runnable - own)
