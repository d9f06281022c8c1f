"""Runs work on the recall indexes in a thread, or in the event loop if it is small and the thread has no work on the same index.

Handing small work to the thread costs more than the work itself, and it would wait in the thread's queue. The two never work on the same
index, so indexes need no locks.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Collection
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import Any, NamedTuple


class _SubmittedJob(NamedTuple):
    """A job that was submitted to the thread, and may not have finished yet."""

    future: Future[Any]
    sessions: frozenset[int]
    """Keys of the sessions whose indexes it uses."""


class IndexThread:
    """Runs work on the indexes, one call at a time for each index. To be used from one event loop."""

    def __init__(self) -> None:
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="engram-recall")
        self._jobs: deque[_SubmittedJob] = deque()

    def close(self) -> None:
        """End the thread after its current work; queued work is cancelled. Does not block the loop."""
        self._thread.shutdown(wait=False, cancel_futures=True)

    async def run[**P, T](
        self, sessions: Collection[int], function: Callable[P, T], *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Call `function`, which touches the indexes of `sessions`, in the thread."""
        future = self._thread.submit(partial(function, *args, **kwargs))
        self._jobs.append(_SubmittedJob(future, frozenset(sessions)))
        try:
            return await asyncio.wrap_future(future)
        finally:
            self._discard_finished_jobs()

    async def run_inline_if_idle[**P, T](
        self, sessions: Collection[int], function: Callable[P, T], *args: P.args, **kwargs: P.kwargs
    ) -> T:
        """Call `function`, which takes a millisecond or two: inline, unless the thread has work on one of `sessions`."""
        self._discard_finished_jobs()
        if all(job.sessions.isdisjoint(sessions) for job in self._jobs):
            return function(*args, **kwargs)
        return await self.run(sessions, function, *args, **kwargs)

    def _discard_finished_jobs(self) -> None:
        while self._jobs and self._jobs[0].future.done():
            self._jobs.popleft()
