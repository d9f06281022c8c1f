"""Whose turn it is: one place, so that the order shows."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from engram.api.fair_queue import TURN_BYTES, WAITING_MAX, FairQueue, QueueRejectedError, Slots


class Office:
    """Places, and the order in which requests got them."""

    def __init__(self, wait_s: float = 60) -> None:
        self.places = Slots(1, wait_s)
        self.began: list[str] = []
        self.asked: list[asyncio.Task[None]] = []

    async def ask(self, *tenants: str, size_bytes: int = 0) -> None:
        """Have requests wait, in this order."""
        for tenant in tenants:
            self.asked.append(asyncio.get_running_loop().create_task(self._begin(tenant, size_bytes)))
            await asyncio.sleep(0)

    async def _begin(self, tenant: str, size_bytes: int) -> None:
        await self.places.wait(tenant, size_bytes)
        self.began.append(tenant)

    async def serve(self, count: int) -> str:
        """End the request at work so many times; return who came after it."""
        before = len(self.began)
        for _ in range(count):
            self.places.leave()
            await asyncio.sleep(0)
        return "".join(self.began[before:])


@pytest.fixture
async def office() -> AsyncIterator[Office]:
    office = Office()
    assert office.places.take()
    yield office
    for asked in office.asked:
        asked.cancel()
    await asyncio.gather(*office.asked, return_exceptions=True)


async def test_a_place_is_taken_until_it_is_given_back(office: Office) -> None:
    assert not office.places.take()
    office.places.leave()
    assert office.places.take()


async def test_tenants_take_turns_however_many_requests_one_has(office: Office) -> None:
    await office.ask("a", "a", "a", "a", "b", "b", "c")

    assert await office.serve(7) == "abcabaa"
    assert not office.places.take()


async def test_who_comes_later_does_not_stand_behind_all_others(office: Office) -> None:
    await office.ask(*"aaaaaa")
    assert await office.serve(2) == "aa"
    await office.ask("b")

    assert await office.serve(2) in {"ba", "ab"}


async def test_long_texts_come_round_less_often(office: Office) -> None:
    await office.ask("a", "a", size_bytes=3 * TURN_BYTES)
    await office.ask(*"bbbbbb")

    assert await office.serve(8) == "abbbbabb"


async def test_who_owes_turns_still_does_when_he_has_nothing_more_to_ask_for_a_moment(office: Office) -> None:
    await office.ask("a", size_bytes=3 * TURN_BYTES)
    await office.ask(*"bbbbbb")
    assert await office.serve(2) == "ab"
    await office.ask("a")

    assert await office.serve(4) == "bbba"


async def test_alone_a_tenant_waits_for_nobody(office: Office) -> None:
    await office.ask("a", "a", size_bytes=100 * TURN_BYTES)

    assert await office.serve(2) == "aa"


async def test_a_line_has_an_end_and_those_of_others_do_not_count(office: Office) -> None:
    await office.ask(*["a"] * WAITING_MAX)

    with pytest.raises(QueueRejectedError, match="256 requests") as full:
        await office.places.wait("a", 0)
    assert full.value.reason == "full"
    await office.ask("b")
    assert "b" in await office.serve(2)


async def test_who_waited_too_long_is_told_and_leaves_his_place_to_the_next() -> None:
    office = Office(wait_s=0.01)
    assert office.places.take()

    with pytest.raises(QueueRejectedError, match=r"queued for 0\.01 s") as late:
        await office.places.wait("a", 0)

    assert late.value.reason == "late"
    office.places.leave()
    assert office.places.take()


async def test_a_client_who_goes_while_he_waits_takes_no_place(office: Office) -> None:
    await office.ask("a", "a", "b")
    office.asked[0].cancel()

    assert await office.serve(2) in {"ab", "ba"}
    office.places.leave()
    assert office.places.taken == 0


async def test_a_client_who_goes_just_as_his_turn_comes_gives_it_on(office: Office) -> None:
    await office.ask("a", "b")
    office.places.leave()
    office.asked[0].cancel()
    await asyncio.sleep(0)
    await asyncio.sleep(0)

    assert office.began == ["b"]
    office.places.leave()
    assert office.places.taken == 0


async def test_a_tenant_that_rests_lets_others_pass_and_nobody_has_to_remind_it(office: Office) -> None:
    await office.ask("a", "b")

    office.places.leave("a", rest_s=0.2)
    await asyncio.sleep(0)
    assert office.began == ["b"]
    office.places.leave()
    assert not office.places.take("a")
    assert office.places.take("c")
    office.places.leave()
    await office.asked[0]

    assert office.began == ["b", "a"]


async def test_long_texts_rest_while_others_ask_for_something() -> None:
    places = FairQueue()
    began_s = asyncio.get_running_loop().time() - 1
    places.note("a")
    long = places.places_for(2 * TURN_BYTES)
    assert long is places.long
    assert long.take("a")

    places.leave(long, "a", began_s)
    assert long.take("a")
    places.note("b")
    places.leave(long, "a", began_s)

    assert not long.take("a")
    assert long.take("b")


async def test_a_short_text_never_makes_its_tenant_rest() -> None:
    places = FairQueue()
    short = places.places_for(TURN_BYTES)
    assert short is places.short is places.places_for(0)
    places.note("a")
    assert short.take("a")
    places.note("b")

    places.leave(short, "a", asyncio.get_running_loop().time() - 1)

    assert short.take("a")
