"""The queue of costly reads, such as prompts and searches. Only a few run at a time, so writes and Raft pass them.

A burst waits, and is served. Once a read has waited in vain, the process counts as overloaded: it queues only about a
second's work, and refuses the rest at once. That ends when it has refused nothing for a while.

A read that takes long, as behind the indexing of an import, goes on without its slot. One that waits for another server
lends its slot meanwhile.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from math import inf
from typing import Final

from engram.api.fair_queue import QueueRejectedError, SlotPool

ACTIVE_READS_MAX: Final = 2
"""One can use the event loop while the other uses a thread. Each further one delays every step of every write."""

READ_QUEUE_TIMEOUT_S: Final = 7.0
"""Our clients wait 10 s for such a read, and it still has to run."""

OVERLOAD_WAIT_S: Final = 1.0
"""An overloaded process queues as many reads as it has begun within this time."""

OVERLOAD_END_S: Final = 3.0
"""Longer than `Retry-After`, or the retries would count as a new burst."""

LEASE_S: Final = 0.25
"""A read keeps its slot for this long, times the reads in progress: where all are slow, ever fewer are added."""

LENDING_READS_MAX: Final = 48
"""Each also has one of the slots of all requests, and writes need some of those."""


class ReadQueue:
    """The slots for costly reads in one process."""

    def __init__(self, *, wait_s: float = READ_QUEUE_TIMEOUT_S, lease_s: float = LEASE_S) -> None:
        self.slots = SlotPool(ACTIVE_READS_MAX, wait_s)
        self.lease_s = lease_s
        self.overdue_count = 0
        """Reads that go on after their lease has ended."""
        self.lending_count = 0
        self._start_times_s: deque[float] = deque()
        self._overloaded_until_s = -inf

    async def acquire(self, tenant: str) -> "ReadSlot":
        """Return a slot when the tenant's turn comes.

        Raises:
            QueueRejectedError: The process is overloaded, or the wait timed out.
        """
        loop = asyncio.get_running_loop()
        if not self.slots.try_acquire():
            self._refuse_surplus(tenant, loop.time())
            try:
                await self.slots.acquire(tenant, 0)
            except QueueRejectedError:
                self.note_overload()
                raise
        self._start_times_s.append(loop.time())
        self._drop_old_start_times(loop.time())
        return ReadSlot(self)

    def note_overload(self) -> None:
        """Note that a read has waited in vain, or was refused."""
        self._overloaded_until_s = asyncio.get_running_loop().time() + OVERLOAD_END_S

    def _refuse_surplus(self, tenant: str, now_s: float) -> None:
        """Only a tenant's own reads count against it: one tenant's flood must not shut out the others."""
        if now_s >= self._overloaded_until_s:
            return
        self._drop_old_start_times(now_s)
        waiting_max = max(len(self._start_times_s), ACTIVE_READS_MAX)
        waiting = self.slots.count_waiting(tenant)
        if waiting * self.slots.tenant_count >= waiting_max:
            self.note_overload()
            raise QueueRejectedError(
                f"more prompts and searches arrive than the node can serve: its queue has {OVERLOAD_WAIT_S:g} s of work, "
                "the limit under overload",
                "full",
            )

    def _drop_old_start_times(self, now_s: float) -> None:
        while self._start_times_s and self._start_times_s[0] < now_s - OVERLOAD_WAIT_S:
            self._start_times_s.popleft()


class ReadSlot:
    """The slot that one read has acquired."""

    def __init__(self, queue: ReadQueue) -> None:
        self._queue = queue
        self._lease: asyncio.TimerHandle | None = None
        """None: the read holds no slot now."""
        self._is_overdue = False
        self._begin_lease()

    def release(self) -> None:
        """Let the next read begin. It may be called twice."""
        if self._is_overdue:
            self._is_overdue = False
            self._queue.overdue_count -= 1
        if self._lease is not None:
            self._lease.cancel()
            self._lease = None
            self._queue.slots.release()

    @asynccontextmanager
    async def lend(self) -> AsyncIterator[None]:
        """Let another read have the slot within this context, and then take the next free one."""
        queue = self._queue
        if self._lease is None or queue.lending_count >= LENDING_READS_MAX:
            yield
            return
        self.release()
        queue.lending_count += 1
        try:
            yield
            await queue.slots.acquire_first()
        finally:
            queue.lending_count -= 1
        self._begin_lease()

    def _begin_lease(self) -> None:
        queue = self._queue
        lease_s = queue.lease_s * (ACTIVE_READS_MAX + queue.overdue_count)
        self._lease = asyncio.get_running_loop().call_later(lease_s, self._expire)

    def _expire(self) -> None:
        self.release()
        self._is_overdue = True
        self._queue.overdue_count += 1
