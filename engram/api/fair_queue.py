"""Fair queueing of requests: a limited number are processed at a time, and tenants take turns when there are more.

A request that finds a free slot begins at once. Others wait in a queue for each tenant, and the queues are served round-robin. A turn is
worth 16 KiB of text: after a longer text, its tenant skips as many turns as the text was worth. Long texts have their own slots, so that
no short request waits for one to finish. While other tenants are active, a tenant has a cooldown between its long texts, during which it
gets no slot. Only a few long bodies of a tenant are read at a time: the others are not received yet, so they cost no memory.

Costly reads with a short text pass the `read_queue` first. Among a tenant's costly reads, its users take turns.
Health checks, operators' routes, streams, backups, exports and imports never queue.
"""

import asyncio
import heapq
import itertools
from collections import deque
from math import inf
from typing import Final, NamedTuple

from engram.errors import OverloadedError

ACTIVE_REQUESTS_MAX: Final = 64
"""Requests processed at a time in one process: more would only wait for one another, in an order that is not fair."""

LONG_REQUESTS_MAX: Final = 1
"""How many of these may have a text longer than a turn, which keeps the interpreter busy. With four at a time, short requests waited
four times as long, and the long ones finished no sooner."""

UPLOADS_PER_TENANT_MAX: Final = 4
"""Long bodies of a tenant that are being read, or wait in memory for their turn: enough that the next is ready when one is done."""

SHORT_BODY_BYTES: Final = 64 * 1024
"""A body is read up to this size without waiting for a slot."""

UPLOAD_SLOT_TIMEOUT_S: Final = 0.25
"""A body that is not complete after this time loses its slot, so that slow clients do not block others."""

LARGE_FILES_MAX: Final = 8
"""Large files that are being received, parsed or stored: each takes up to twice its 50 MiB."""

FILE_QUEUE_TIMEOUT_S: Final = 30.0

MENTION_LISTS_MAX: Final = 2
"""Lists of mentions that are made at a time. Each has all of a user's texts in memory, and takes one of the few shared threads."""

QUEUED_PER_TENANT_MAX: Final = 256
"""Requests of one tenant that wait before a new one."""

QUEUE_TIMEOUT_S: Final = 2.0
LONG_QUEUE_TIMEOUT_S: Final = 10.0
"""How long requests wait for a slot. A batch of 2 MiB takes a good part of a second, so a queue of them needs longer."""

COOLDOWN_FACTOR: Final = 8
COOLDOWN_S_MAX: Final = 2.0
"""The cooldown after a long text: a multiple of the time that it took, up to a maximum. Without cooldowns, a long text would
always be in progress, and compete with the requests of other tenants for the interpreter, the log and the disk."""

SOLE_TENANT_AFTER_S: Final = 1.0
"""A tenant is alone, and has no cooldown, when no other one has sent a request for this long."""

TURN_BYTES: Final = 16 * 1024

QUERY_WEIGHT: Final = 4
"""Weight of a byte of a query, where a byte to store has 1: a search takes longer."""


class QueueRejectedError(OverloadedError):
    """The queue is full, or the wait timed out; `reason` is the label for the metrics."""

    def __init__(self, detail: str, reason: str, retry_after_s: int = 1) -> None:
        super().__init__(detail)
        self.reason = reason
        self.retry_after_s = retry_after_s


class _Waiter(NamedTuple):
    granted: asyncio.Future[None]
    turns: int
    """How many turns its text is worth."""
    user: str


class _TenantQueue:
    """The queue of one tenant, in which its users take turns."""

    def __init__(self, tenant: str) -> None:
        self.tenant = tenant
        self._by_user: dict[str, deque[_Waiter]] = {}
        """The next one first. None is empty."""

    def __len__(self) -> int:
        return sum(map(len, self._by_user.values()))

    def __bool__(self) -> bool:
        return bool(self._by_user)

    def count_ahead(self, user: str) -> int:
        """Return how many requests would be served before a new one of this user."""
        rounds = len(self._by_user.get(user, ())) + 1
        return sum(min(len(waiters), rounds) for waiters in self._by_user.values())

    def append(self, waiter: _Waiter) -> None:
        self._by_user.setdefault(waiter.user, deque()).append(waiter)

    def pop(self) -> _Waiter:
        """Take the next request. Its user goes to the end."""
        user = next(iter(self._by_user))
        waiters = self._by_user.pop(user)
        waiter = waiters.popleft()
        if waiters:
            self._by_user[user] = waiters
        return waiter

    def discard(self, waiter: _Waiter) -> None:
        waiters = self._by_user.get(waiter.user)
        if waiters and waiter in waiters:
            waiters.remove(waiter)
            if not waiters:
                del self._by_user[waiter.user]


class SlotPool:
    """A fixed number of slots, and each tenant's queue for them."""

    def __init__(self, capacity: int, wait_s: float) -> None:
        self.in_use = 0
        self._capacity = capacity
        self._timeout_s = wait_s
        self._queues: dict[str, _TenantQueue] = {}
        self._schedule: list[tuple[int, int, _TenantQueue]] = []
        """A heap of all queues by their next turn. An empty one stays until then, as its tenant may have turns to skip."""
        self._first_waiters: deque[asyncio.Future[None]] = deque()
        """They come before all queues."""
        self._current_turn = 0
        self._sequence = itertools.count()
        self._cooldown_until_s: dict[str, float] = {}
        """By tenant: when its cooldown ends, or has ended."""

    @property
    def is_full(self) -> bool:
        """Whether all slots are in use."""
        return self.in_use >= self._capacity

    @property
    def waiting_count(self) -> int:
        """How many requests wait in the queues."""
        return sum(map(len, self._queues.values()))

    @property
    def tenant_count(self) -> int:
        """How many tenants take turns at present."""
        return len(self._queues)

    def count_ahead(self, tenant: str, user: str = "") -> int:
        """Return how many requests of a tenant would get a slot before a new one of this user."""
        queue = self._queues.get(tenant)
        return 0 if queue is None else queue.count_ahead(user)

    def try_acquire(self, tenant: str = "") -> bool:
        """Take a slot; return False if none is free, or the tenant is in its cooldown. `release` frees it."""
        if self.in_use >= self._capacity or self._remaining_cooldown_s(tenant) > 0:
            return False
        self.in_use += 1
        return True

    async def acquire(self, tenant: str, size_bytes: int, user: str = "") -> None:
        """Take a slot when the tenant's turn comes.

        Raises:
            QueueRejectedError: The wait timed out, or too many requests of the tenant are queued already.
        """
        queue = self._get_or_create_queue(tenant)
        if queue.count_ahead(user) >= QUEUED_PER_TENANT_MAX:
            raise QueueRejectedError(
                f"{QUEUED_PER_TENANT_MAX} requests of the tenant are queued already, the limit", "full"
            )
        loop = asyncio.get_running_loop()
        waiter = _Waiter(loop.create_future(), 1 + size_bytes // TURN_BYTES, user)
        queue.append(waiter)
        deadline = loop.call_later(self._timeout_s, self._time_out_waiter, queue, waiter)
        if self.in_use < self._capacity:
            self._grant_free_slots()
        try:
            await waiter.granted
        except asyncio.CancelledError:
            if waiter.granted.cancelled():
                queue.discard(waiter)
            elif waiter.granted.exception() is None:  # its turn had just come
                self.release()
            raise
        finally:
            deadline.cancel()

    async def acquire_first(self) -> None:
        """Take the next free slot, for a request that has had its turn already. It is never refused."""
        if self.try_acquire():
            return
        granted = asyncio.get_running_loop().create_future()
        self._first_waiters.append(granted)
        try:
            await granted
        except asyncio.CancelledError:
            if not granted.cancelled():
                self.release()
            raise

    def release(self, tenant: str = "", cooldown_s: float = 0.0) -> None:
        """Release a slot, and start the next request. `tenant` gets no other slot for `cooldown_s`."""
        if cooldown_s > 0:
            self._cooldown_until_s[tenant] = asyncio.get_running_loop().time() + cooldown_s
        self.in_use -= 1
        self._grant_free_slots()

    def _grant_free_slots(self) -> None:
        """Give the free slots to the next requests."""
        while self._first_waiters and self.in_use < self._capacity:
            granted = self._first_waiters.popleft()
            if not granted.cancelled():
                self.in_use += 1
                granted.set_result(None)
        cooling_down: list[tuple[int, int, _TenantQueue]] = []
        while self._schedule and self.in_use < self._capacity:
            turn, _, queue = self._schedule[0]
            if queue and self._remaining_cooldown_s(queue.tenant) > 0:
                cooling_down.append(heapq.heappop(self._schedule))
            elif not self._grant_to_first_waiter(turn, queue):
                heapq.heappop(self._schedule)
                del self._queues[queue.tenant]
        for entry in cooling_down:
            heapq.heappush(self._schedule, entry)
        if cooling_down:
            cooldown_s = min(self._remaining_cooldown_s(queue.tenant) for _, _, queue in cooling_down)
            asyncio.get_running_loop().call_later(cooldown_s, self._grant_free_slots)

    def _grant_to_first_waiter(self, turn: int, queue: _TenantQueue) -> bool:
        """Give a slot to the first request in a queue; return whether there was one."""
        self._current_turn = turn
        while queue:
            granted, turns, _ = queue.pop()
            if not granted.done():  # else its client has gone
                heapq.heapreplace(self._schedule, (turn + turns, next(self._sequence), queue))
                self.in_use += 1
                granted.set_result(None)
                return True
        return False

    def _remaining_cooldown_s(self, tenant: str) -> float:
        """Return the rest of a tenant's cooldown; 0 or less if it has none."""
        if not self._cooldown_until_s or (until_s := self._cooldown_until_s.get(tenant)) is None:
            return 0.0
        cooldown_s = until_s - asyncio.get_running_loop().time()
        if cooldown_s <= 0:
            del self._cooldown_until_s[tenant]
        return cooldown_s

    def _get_or_create_queue(self, tenant: str) -> _TenantQueue:
        queue = self._queues.get(tenant)
        if queue is None:
            queue = self._queues[tenant] = _TenantQueue(tenant)
            heapq.heappush(self._schedule, (self._current_turn, next(self._sequence), queue))
        return queue

    def _time_out_waiter(self, queue: _TenantQueue, waiter: _Waiter) -> None:
        if not waiter.granted.done():
            queue.discard(waiter)
            waiter.granted.set_exception(
                QueueRejectedError(f"the request was queued for {self._timeout_s:g} s, the limit", "late")
            )


class FairQueue:
    """The slots of a process: for short texts, for long ones, and for long bodies that are being read."""

    def __init__(self, *, wait_s: float = QUEUE_TIMEOUT_S, long_wait_s: float = LONG_QUEUE_TIMEOUT_S) -> None:
        self.short_slots = SlotPool(ACTIVE_REQUESTS_MAX - LONG_REQUESTS_MAX, wait_s)
        self.long_slots = SlotPool(LONG_REQUESTS_MAX, long_wait_s)
        self.file_slots = SlotPool(LARGE_FILES_MAX, FILE_QUEUE_TIMEOUT_S)
        self.mention_slots = SlotPool(MENTION_LISTS_MAX, FILE_QUEUE_TIMEOUT_S)
        self._upload_slots: dict[str, SlotPool] = {}
        self._long_wait_s = long_wait_s
        self.request_count = 0
        """How many requests have asked for a slot."""
        self._last_tenant = ""
        """The tenant of the latest request."""
        self._tenant_changed_s = -inf
        """When requests last changed from one tenant to another; -inf: never."""

    def count_request(self, tenant: str) -> None:
        """Count a request of `tenant`."""
        self.request_count += 1
        if tenant != self._last_tenant:
            self._tenant_changed_s = asyncio.get_running_loop().time() if self._last_tenant else -inf
            self._last_tenant = tenant

    def slots_for_size(self, size_bytes: int) -> SlotPool:
        """Return the slots for texts of that size."""
        return self.short_slots if size_bytes <= TURN_BYTES else self.long_slots

    def upload_slots(self, tenant: str) -> SlotPool:
        """Return the slots for long bodies of `tenant` that are being read or queued. Not shared, as a tenant may be in its cooldown."""
        if tenant not in self._upload_slots:
            self._upload_slots[tenant] = SlotPool(UPLOADS_PER_TENANT_MAX, self._long_wait_s)
        return self._upload_slots[tenant]

    def release(self, slots: SlotPool, tenant: str, acquired_s: float) -> None:
        """Release a slot that the tenant has held since `acquired_s`."""
        if slots is not self.long_slots:
            slots.release()
            return
        now_s = asyncio.get_running_loop().time()
        is_alone = tenant == self._last_tenant and now_s - self._tenant_changed_s > SOLE_TENANT_AFTER_S
        slots.release(tenant, 0.0 if is_alone else min(COOLDOWN_FACTOR * (now_s - acquired_s), COOLDOWN_S_MAX))

    @property
    def active_requests(self) -> int:
        """How many requests have a slot."""
        return self.short_slots.in_use + self.long_slots.in_use


class UploadSlot:
    """The slot of a long body, from when the rest of it is read until its text is prepared."""

    def __init__(self, fair_queue: FairQueue, tenant: str) -> None:
        self._fair_queue = fair_queue
        self._tenant = tenant
        self._timeout_handle: asyncio.TimerHandle | None = None
        self._is_acquired = False

    async def acquire(self, size_bytes: int) -> None:
        """Wait until the rest of the body may be read; raises like `SlotPool.acquire`."""
        slots = self._fair_queue.upload_slots(self._tenant)
        if not slots.try_acquire():
            await slots.acquire(self._tenant, size_bytes)
        self._is_acquired = True
        self._timeout_handle = asyncio.get_running_loop().call_later(UPLOAD_SLOT_TIMEOUT_S, self.release)

    def cancel_timeout(self) -> None:
        """Note that the body is complete: it keeps its slot, however long it waits for its turn."""
        if self._timeout_handle is not None:
            self._timeout_handle.cancel()

    def release(self) -> None:
        """Release the slot, so that another body is read."""
        self.cancel_timeout()
        if self._is_acquired:
            self._is_acquired = False
            self._fair_queue.upload_slots(self._tenant).release()
