"""Fair queueing of requests: a limited number are processed at a time, and tenants take turns when there are more.

A request that finds a free slot begins at once. Others wait in a queue for each tenant, and the queues are served round-robin. A turn is
worth 16 KiB of text: after a longer text, its tenant skips as many turns as the text was worth. Long texts have their own slots, so that
no short request waits for one to finish. While other tenants are active, a tenant has a cooldown between its long texts, during which it
gets no slot. Only a few long bodies of a tenant are read at a time: the others are not received yet, so they cost no memory.
"""

import asyncio
import heapq
import itertools
from collections import deque
from contextlib import suppress
from math import inf
from typing import Final, NamedTuple

from engram.errors import OverloadedError

AT_WORK_MAX: Final = 64
"""Requests processed at a time in one process: more would only wait for one another, in an order that is not fair."""

LONG_MAX: Final = 1
"""How many of these may have a text longer than a turn, which keeps the interpreter busy. With four at a time, short requests waited
four times as long, and the long ones finished no sooner."""

COMING_MAX: Final = 4
"""Long bodies of a tenant that are being read, or wait in memory for their turn: enough that the next is ready when one is done."""

SHORT_BYTES: Final = 64 * 1024
"""A body is read up to this size without waiting for a slot."""

COMING_S: Final = 0.25
"""A body that is not complete after this time loses its slot, so that slow clients do not block others."""

WAITING_MAX: Final = 256
"""Requests of one tenant that wait."""

WAIT_S: Final = 2.0
LONG_WAIT_S: Final = 10.0
"""How long requests wait for a slot. A batch of 2 MiB takes a good part of a second, so a queue of them needs longer."""

RESTS: Final = 8
REST_S_MAX: Final = 2.0
"""The cooldown after a long text: a multiple of the time that it took, up to a maximum. Without cooldowns, a long text would
always be in progress, and compete with the requests of other tenants for the interpreter, the log and the disk."""

ALONE_S: Final = 1.0
"""A tenant is alone, and has no cooldown, when no other one has sent a request for this long."""

TURN_BYTES: Final = 16 * 1024

QUERY_WEIGHT: Final = 4
"""Weight of a byte of a query, where a byte to store has 1: a search takes longer."""


class QueueRejectedError(OverloadedError):
    """The queue is full, or the wait timed out; `reason` is the label for the metrics."""

    def __init__(self, detail: str, reason: str) -> None:
        super().__init__(detail)
        self.reason = reason


class _Waiting(NamedTuple):
    place: asyncio.Future[None]
    turns: int
    """How many turns its text is worth."""


class _Line:
    """The queue of one tenant."""

    def __init__(self, tenant: str) -> None:
        self.tenant = tenant
        self.waiting: deque[_Waiting] = deque()


class Slots:
    """A fixed number of slots, and each tenant's queue for them."""

    def __init__(self, count: int, wait_s: float) -> None:
        self.taken = 0
        self._count = count
        self._wait_s = wait_s
        self._lines: dict[str, _Line] = {}
        self._order: list[tuple[int, int, _Line]] = []
        """A heap of all queues by their next turn. An empty one stays until then, as its tenant may have turns to skip."""
        self._turn = 0
        self._numbers = itertools.count()
        self._rested_s: dict[str, float] = {}
        """By tenant: when its cooldown ends, or has ended."""

    def take(self, tenant: str = "") -> bool:
        """Take a slot; return False if none is free, or the tenant is in its cooldown. `release` frees it."""
        if self.taken >= self._count or self._rest_s(tenant) > 0:
            return False
        self.taken += 1
        return True

    async def wait(self, tenant: str, size_bytes: int) -> None:
        """Take a slot when the tenant's turn comes.

        Raises:
            QueueRejectedError: The wait timed out, or too many requests of the tenant are queued already.
        """
        line = self._line_of(tenant)
        if len(line.waiting) >= WAITING_MAX:
            raise QueueRejectedError(f"{WAITING_MAX} requests of the tenant are queued already, the limit", "full")
        loop = asyncio.get_running_loop()
        waiting = _Waiting(loop.create_future(), 1 + size_bytes // TURN_BYTES)
        line.waiting.append(waiting)
        deadline = loop.call_later(self._wait_s, self._give_up, line, waiting)
        if self.taken < self._count:
            self._give()
        try:
            await waiting.place
        except asyncio.CancelledError:
            if waiting.place.cancelled():
                with suppress(ValueError):  # it is no longer in the queue
                    line.waiting.remove(waiting)
            elif waiting.place.exception() is None:  # its turn had just come
                self.leave()
            raise
        finally:
            deadline.cancel()

    def leave(self, tenant: str = "", rest_s: float = 0.0) -> None:
        """Release a slot, and start the next request. `tenant` gets no other slot for `cooldown_s`."""
        if rest_s > 0:
            self._rested_s[tenant] = asyncio.get_running_loop().time() + rest_s
        self.taken -= 1
        self._give()

    def _give(self) -> None:
        """Give the free slots to the next requests."""
        resting: list[tuple[int, int, _Line]] = []
        while self._order and self.taken < self._count:
            turn, _, line = self._order[0]
            if line.waiting and self._rest_s(line.tenant) > 0:
                resting.append(heapq.heappop(self._order))
            elif not self._give_first(turn, line):
                heapq.heappop(self._order)
                del self._lines[line.tenant]
        for entry in resting:
            heapq.heappush(self._order, entry)
        if resting:
            rest_s = min(self._rest_s(line.tenant) for _, _, line in resting)
            asyncio.get_running_loop().call_later(rest_s, self._give)

    def _give_first(self, turn: int, line: _Line) -> bool:
        """Give a slot to the first request in a queue; return whether there was one."""
        self._turn = turn
        while line.waiting:
            place, turns = line.waiting.popleft()
            if not place.done():  # else its client has gone
                heapq.heapreplace(self._order, (turn + turns, next(self._numbers), line))
                self.taken += 1
                place.set_result(None)
                return True
        return False

    def _rest_s(self, tenant: str) -> float:
        """Return the rest of a tenant's cooldown; 0 or less if it has none."""
        if not self._rested_s or (until_s := self._rested_s.get(tenant)) is None:
            return 0.0
        rest_s = until_s - asyncio.get_running_loop().time()
        if rest_s <= 0:
            del self._rested_s[tenant]
        return rest_s

    def _line_of(self, tenant: str) -> _Line:
        line = self._lines.get(tenant)
        if line is None:
            line = self._lines[tenant] = _Line(tenant)
            heapq.heappush(self._order, (self._turn, next(self._numbers), line))
        return line

    def _give_up(self, line: _Line, waiting: _Waiting) -> None:
        if not waiting.place.done():
            line.waiting.remove(waiting)
            waiting.place.set_exception(
                QueueRejectedError(f"the request was queued for {self._wait_s:g} s, the limit", "late")
            )


class FairQueue:
    """The slots of a process: for short texts, for long ones, and for long bodies that are being read."""

    def __init__(self, *, wait_s: float = WAIT_S, long_wait_s: float = LONG_WAIT_S) -> None:
        self.short = Slots(AT_WORK_MAX - LONG_MAX, wait_s)
        self.long = Slots(LONG_MAX, long_wait_s)
        self._coming: dict[str, Slots] = {}
        self._long_wait_s = long_wait_s
        self.begun = 0
        """How many requests have asked for a slot."""
        self._latest = ""
        """The tenant of the latest request."""
        self._others_s = -inf
        """When requests last changed from one tenant to another; -inf: never."""

    def note(self, tenant: str) -> None:
        """Count a request of `tenant`."""
        self.begun += 1
        if tenant != self._latest:
            self._others_s = asyncio.get_running_loop().time() if self._latest else -inf
            self._latest = tenant

    def places_for(self, size_bytes: int) -> Slots:
        """Return the slots for texts of that size."""
        return self.short if size_bytes <= TURN_BYTES else self.long

    def coming(self, tenant: str) -> Slots:
        """Return the slots for long bodies of `tenant` that are being read or queued. Not shared, as a tenant may be in its cooldown."""
        if tenant not in self._coming:
            self._coming[tenant] = Slots(COMING_MAX, self._long_wait_s)
        return self._coming[tenant]

    def leave(self, places: Slots, tenant: str, began_s: float) -> None:
        """Release a slot that the tenant has held since `acquired_s`."""
        if places is not self.long:
            places.leave()
            return
        now_s = asyncio.get_running_loop().time()
        is_alone = tenant == self._latest and now_s - self._others_s > ALONE_S
        places.leave(tenant, 0.0 if is_alone else min(RESTS * (now_s - began_s), REST_S_MAX))

    @property
    def at_work(self) -> int:
        """How many requests have a slot."""
        return self.short.taken + self.long.taken


class UploadSlot:
    """The slot of a long body, from when the rest of it is read until its text is prepared."""

    def __init__(self, turns: FairQueue, tenant: str) -> None:
        self._turns = turns
        self._tenant = tenant
        self._patience: asyncio.TimerHandle | None = None
        self._has_place = False

    async def begin(self, size_bytes: int) -> None:
        """Wait until the rest of the body may be read; raises like `SlotPool.acquire`."""
        places = self._turns.coming(self._tenant)
        if not places.take():
            await places.wait(self._tenant, size_bytes)
        self._has_place = True
        self._patience = asyncio.get_running_loop().call_later(COMING_S, self.end)

    def arrived(self) -> None:
        """Note that the body is complete: it keeps its slot, however long it waits for its turn."""
        if self._patience is not None:
            self._patience.cancel()

    def end(self) -> None:
        """Release the slot, so that another body is read."""
        self.arrived()
        if self._has_place:
            self._has_place = False
            self._turns.coming(self._tenant).leave()
