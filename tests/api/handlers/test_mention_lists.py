"""What a list of mentions may cost: its limit, its turn among other lists, and its end when the client has gone."""

import asyncio

import pytest
from aiohttp import ClientSession

from engram.api.fair_queue import MENTION_LISTS_MAX
from engram.api.handlers import mentions
from engram.recall.mentions import reader, selection
from tests.api.handlers.test_users import send_request
from tests.api.node import Node
from tests.cluster.waiting import wait_until

SEARCH = "/users/ann/mentions/search"


async def add(http: ClientSession, texts: list[str]) -> None:
    await send_request(
        http, "POST", "/users/ann/messages", {"messages": [{"role": "user", "content": text} for text in texts]}
    )


@pytest.fixture
def short_lists(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(selection, "MENTIONS_MAX", 5)
    monkeypatch.setattr(mentions, "MENTIONS_MAX", 5)


@pytest.mark.usefixtures("short_lists")
async def test_optional_items_are_cut_and_counted(http: ClientSession) -> None:
    await add(http, [*["I saw Rex today."] * 8, "My dog Rex is ill.", "My dog eats nothing."])

    found = await send_request(http, "POST", SEARCH, {"subject": "my dog"})

    assert (len(found["mentions"]), len(found["optional"]), found["optional_left_out"]) == (2, 3, 5)


@pytest.mark.usefixtures("short_lists")
async def test_too_many_mentions_are_refused(http: ClientSession) -> None:
    await add(http, ["My dog is ill."] * 6)

    assert await send_request(http, "POST", SEARCH, {"subject": "my dog"}) == (413, "answer_too_large")


async def test_a_list_waits_for_its_turn_and_ends_when_its_client_has_gone(
    http: ClientSession, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    await add(http, ["My dog is ill."])
    selections, slots = [], node.turns.mention_slots
    monkeypatch.setattr(reader, "select_mentions", lambda *arguments: selections.append(arguments) or [])
    assert all(slots.try_acquire() for _ in range(MENTION_LISTS_MAX))
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(http.post(SEARCH, json={"subject": "dog"}), 0.3)
    await add(http, ["Other requests go on."])

    slots.release()

    async def has_free_slot() -> bool:
        return slots.in_use < MENTION_LISTS_MAX

    await wait_until(has_free_slot, "the list has ended", within_s=20)
    assert not selections
