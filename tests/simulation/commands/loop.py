"""An event loop whose time is made up: nothing is waited for, and a seed repeats every step."""

import asyncio
import selectors
from collections.abc import Coroutine
from contextvars import Context
from itertools import count
from typing import Any, TypeVar

T = TypeVar("T")


class StalledError(Exception):
    """Nothing will ever happen again: every task waits for another, or for a thread, which there are none of."""


class _VirtualTimeSelector(selectors.SelectSelector):
    """Hears of nothing from outside: to wait is to move the time."""

    def __init__(self) -> None:
        super().__init__()
        self.now_s = 0.0

    def select(self, timeout: float | None = None) -> list[Any]:
        if timeout is None:
            raise StalledError
        self.now_s += max(timeout, 0)
        return []


class _NumberedTask(asyncio.Task[T]):
    """Its hash is its number: asyncio keeps tasks in sets, whose order would else depend on where in memory they are."""

    _numbers = count()

    def __new__(cls, *_: Any, **__: Any) -> "_NumberedTask[T]":
        task = super().__new__(cls)
        task.number = next(cls._numbers)
        return task

    number: int

    def __hash__(self) -> int:
        return self.number


def _create_task(loop: asyncio.AbstractEventLoop, work: Any, *, context: Context | None = None) -> asyncio.Task[Any]:
    return _NumberedTask(work, loop=loop, context=context)


class VirtualTimeLoop(asyncio.SelectorEventLoop):
    """asyncio's own loop, with this time."""

    def __init__(self) -> None:
        self._time_selector = _VirtualTimeSelector()
        super().__init__(self._time_selector)
        self._clock_resolution = 1e-9
        self.set_task_factory(_create_task)

    def time(self) -> float:
        """Return the seconds since this loop was made."""
        return self._time_selector.now_s


def run_in_virtual_time(work: Coroutine[Any, Any, T]) -> T:
    """Run `work` on a loop of its own, and return what it returns."""
    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        return runner.run(work)
