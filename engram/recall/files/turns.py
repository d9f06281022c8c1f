"""A thread in which long computations take turns."""

import asyncio
from collections.abc import Generator
from concurrent.futures import Future, InvalidStateError, ThreadPoolExecutor
from contextlib import suppress
from typing import Final

from engram.util.clock import SystemClock

TURN_S: Final = 0.01
"""A computation takes steps for so long, and then waits until all others have had their turn."""


type Steps[Result] = Generator[None, None, Result]
"""A computation that yields between its steps."""


def finish_steps[Result](steps: Steps[Result]) -> Result:
    """Run a computation to its end in the calling thread, and return its result."""
    try:
        while True:
            next(steps)
    except StopIteration as end:
        result: Result = end.value
        return result


class RoundRobinThread:
    """Runs any number of computations at a time, so that one of n gets about 1/n of the thread, whatever the size of the others."""

    def __init__(self, name: str) -> None:
        self._executor = ThreadPoolExecutor(1, thread_name_prefix=name)
        self._clock = SystemClock()

    def close(self) -> None:
        """End the thread after its current turn. Cancel the callers of `run` first. Does not block the loop."""
        self._executor.shutdown(wait=False, cancel_futures=True)

    async def run[Result](self, steps: Steps[Result]) -> Result:
        """Return the result of a computation. If the caller is cancelled, it gets no further turn."""
        result: Future[Result] = Future()
        self._executor.submit(self._take_turn, steps, result)
        return await asyncio.wrap_future(result)

    def _take_turn[Result](self, steps: Steps[Result], result: Future[Result]) -> None:
        until_s = self._clock.monotonic_s() + TURN_S
        with suppress(InvalidStateError):  # it was cancelled during this turn
            try:
                while not result.cancelled():
                    next(steps)
                    if self._clock.monotonic_s() >= until_s:
                        self._executor.submit(self._take_turn, steps, result)
                        return
            except StopIteration as end:
                result.set_result(end.value)
            except Exception as error:  # noqa: BLE001 - the caller gets it
                result.set_exception(error)
