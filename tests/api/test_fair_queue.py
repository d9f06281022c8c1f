"""Whose turn it is: one place, so that the order shows."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from engram.api.fair_queue import QUEUED_PER_TENANT_MAX, TURN_BYTES, FairQueue, QueueRejectedError, SlotPool


class SlotsHarness:
    """Places, and the order in which requests got them."""

    def __init__(self, wait_s: float = 60) -> None:
        self.slots = SlotPool(1, wait_s)
        self.began: list[str] = []
        self.tasks: list[asyncio.Task[None]] = []

    async def enqueue(self, *tenants: str, size_bytes: int = 0) -> None:
        """Have requests wait, in this order."""
        for tenant in tenants:
            self.tasks.append(asyncio.get_running_loop().create_task(self._begin(tenant, size_bytes)))
            await asyncio.sleep(0)

    async def _begin(self, tenant: str, size_bytes: int) -> None:
        await self.slots.acquire(tenant, size_bytes)
        self.began.append(tenant)

    async def serve(self, count: int) -> str:
        """End the request at work so many times; return who came after it."""
        before = len(self.began)
        for _ in range(count):
            self.slots.release()
            await asyncio.sleep(0)
        return "".join(self.began[before:])


@pytest.fixture
async def harness() -> AsyncIterator[SlotsHarness]:
    office = SlotsHarness()
    assert office.slots.try_acquire()
    yield office
    for task in office.tasks:
        task.cancel()
    await asyncio.gather(*office.tasks, return_exceptions=True)


async def test_a_slot_is_occupied_until_it_is_released(harness: SlotsHarness) -> None:
    assert not harness.slots.try_acquire()
    harness.slots.release()
    assert harness.slots.try_acquire()


async def test_tenants_take_turns_however_many_requests_one_has(harness: SlotsHarness) -> None:
    await harness.enqueue("a", "a", "a", "a", "b", "b", "c")

    assert await harness.serve(7) == "abcabaa"
    assert not harness.slots.try_acquire()


async def test_a_late_tenant_does_not_wait_behind_all_requests(harness: SlotsHarness) -> None:
    await harness.enqueue(*"aaaaaa")
    assert await harness.serve(2) == "aa"
    await harness.enqueue("b")

    assert await harness.serve(2) in {"ba", "ab"}


async def test_long_texts_are_scheduled_less_often(harness: SlotsHarness) -> None:
    await harness.enqueue("a", "a", size_bytes=3 * TURN_BYTES)
    await harness.enqueue(*"bbbbbb")

    assert await harness.serve(8) == "abbbbabb"


async def test_a_tenant_keeps_its_debt_while_briefly_idle(harness: SlotsHarness) -> None:
    await harness.enqueue("a", size_bytes=3 * TURN_BYTES)
    await harness.enqueue(*"bbbbbb")
    assert await harness.serve(2) == "ab"
    await harness.enqueue("a")

    assert await harness.serve(4) == "bbba"


async def test_a_single_tenant_waits_for_nobody(harness: SlotsHarness) -> None:
    await harness.enqueue("a", "a", size_bytes=100 * TURN_BYTES)

    assert await harness.serve(2) == "aa"


async def test_the_queue_length_is_limited_per_tenant(harness: SlotsHarness) -> None:
    await harness.enqueue(*["a"] * QUEUED_PER_TENANT_MAX)

    with pytest.raises(QueueRejectedError, match="256 requests") as full:
        await harness.slots.acquire("a", 0)
    assert full.value.reason == "full"
    await harness.enqueue("b")
    assert "b" in await harness.serve(2)


async def test_a_request_that_times_out_gets_an_error_and_leaves_the_queue() -> None:
    office = SlotsHarness(wait_s=0.01)
    assert office.slots.try_acquire()

    with pytest.raises(QueueRejectedError, match=r"queued for 0\.01 s") as late:
        await office.slots.acquire("a", 0)

    assert late.value.reason == "late"
    office.slots.release()
    assert office.slots.try_acquire()


async def test_a_request_cancelled_while_waiting_takes_no_slot(harness: SlotsHarness) -> None:
    await harness.enqueue("a", "a", "b")
    harness.tasks[0].cancel()

    assert await harness.serve(2) in {"ab", "ba"}
    harness.slots.release()
    assert harness.slots.in_use == 0


async def test_a_request_cancelled_as_it_gets_a_slot_passes_it_on(harness: SlotsHarness) -> None:
    await harness.enqueue("a", "b")
    harness.slots.release()
    harness.tasks[0].cancel()
    await asyncio.sleep(0)
    await asyncio.sleep(0)

    assert harness.began == ["b"]
    harness.slots.release()
    assert harness.slots.in_use == 0


@pytest.mark.slow
async def test_a_paused_tenant_lets_others_pass_and_resumes_by_itself(harness: SlotsHarness) -> None:
    await harness.enqueue("a", "b")

    harness.slots.release("a", cooldown_s=0.2)
    await asyncio.sleep(0)
    assert harness.began == ["b"]
    harness.slots.release()
    assert not harness.slots.try_acquire("a")
    assert harness.slots.try_acquire("c")
    harness.slots.release()
    await harness.tasks[0]

    assert harness.began == ["b", "a"]


async def test_long_texts_pause_while_other_tenants_are_active() -> None:
    fair_queue = FairQueue()
    began_s = asyncio.get_running_loop().time() - 1
    fair_queue.count_request("a")
    long = fair_queue.slots_for_size(2 * TURN_BYTES)
    assert long is fair_queue.long_slots
    assert long.try_acquire("a")

    fair_queue.release(long, "a", began_s)
    assert long.try_acquire("a")
    fair_queue.count_request("b")
    fair_queue.release(long, "a", began_s)

    assert not long.try_acquire("a")
    assert long.try_acquire("b")


async def test_a_short_text_never_pauses_its_tenant() -> None:
    fair_queue = FairQueue()
    short = fair_queue.slots_for_size(TURN_BYTES)
    assert short is fair_queue.short_slots is fair_queue.slots_for_size(0)
    fair_queue.count_request("a")
    assert short.try_acquire("a")
    fair_queue.count_request("b")

    fair_queue.release(short, "a", asyncio.get_running_loop().time() - 1)

    assert short.try_acquire("a")
