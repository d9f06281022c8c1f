"""An event loop with virtual time: it never really waits, and a seed reproduces every step."""

import asyncio
import selectors
from collections.abc import Coroutine
from contextvars import Context
from itertools import count
from typing import Any


class StalledError(Exception):
    """The loop is deadlocked: every task waits for another task, or for a thread, and the simulation has no threads."""


class _VirtualTimeSelector(selectors.SelectSelector):
    """A selector that reports no I/O events and advances the virtual time instead of waiting."""

    def __init__(self) -> None:
        super().__init__()
        self.now_s = 0.0

    def select(self, timeout: float | None = None) -> list[Any]:
        if timeout is None:
            raise StalledError
        self.now_s += max(timeout, 0)
        return []


class _NumberedTask[T](asyncio.Task[T]):
    """A task hashed by its sequence number. asyncio keeps tasks in sets, whose order would otherwise depend on addresses."""

    _numbers = count()

    def __new__(cls, *_: Any, **__: Any) -> _NumberedTask[T]:
        task = super().__new__(cls)
        task.number = next(cls._numbers)
        return task

    number: int

    def __hash__(self) -> int:
        return self.number


def _create_task(loop: asyncio.AbstractEventLoop, work: Any, *, context: Context | None = None) -> asyncio.Task[Any]:
    return _NumberedTask(work, loop=loop, context=context)


class VirtualTimeLoop(asyncio.SelectorEventLoop):
    """The standard asyncio loop, running on virtual time."""

    def __init__(self) -> None:
        self._time_selector = _VirtualTimeSelector()
        super().__init__(self._time_selector)
        self._clock_resolution = 1e-9
        self.set_task_factory(_create_task)

    def time(self) -> float:
        """Return the virtual seconds since this loop was created."""
        return self._time_selector.now_s


def run_in_virtual_time[T](work: Coroutine[Any, Any, T]) -> T:
    """Run `work` on a new `VirtualTimeLoop` and return its result."""
    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        return runner.run(work)
