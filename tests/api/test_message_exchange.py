"""`include=exchange`: the replies that belong to a message, and its privacy. Texts are model-written."""

import re
from itertools import batched
from typing import Any

import pytest
from aiohttp import ClientSession

from engram.projections.primary.message_exchange import REPLY_DISTANCE_MAX

PATH = "/sessions/s/messages"
ANN = {"id": "ann", "role": "user", "name": "Ann", "content": "Where is the boat?"}
BOB = {"id": "bob", "role": "user", "name": "Bob", "content": "Anyone for lunch?"}
REPLY = {"id": "reply", "role": "assistant", "content": "At the lake."}
OTHER = {"id": "other", "role": "assistant", "content": "Try noon."}
CALL = {"id": "call", "role": "assistant", "content": [{"type": "tool_use", "id": "c", "name": "find", "input": {}}]}
RESULT = {"id": "result", "role": "user", "content": [{"type": "tool_result", "tool_use_id": "c", "content": "lake"}]}
TO_ANN, TO_BOB, MARK = {"reply_to": "ann"}, {"reply_to": "bob"}, {"private": True}


async def add(http: ClientSession, *messages: Any) -> str:
    """Return the log index of the last write."""
    for batch in batched(messages, 100, strict=False):
        response = await http.post(PATH, json={"messages": batch})
        assert response.ok, await response.text()
    return response.headers["Engram-Index"]


async def get_exchange(http: ClientSession, message_id: str, **query: str) -> Any:
    return (await (await http.get(f"{PATH}/{message_id}", params={"include": "exchange", **query})).json())["exchange"]


@pytest.mark.parametrize(
    ("later", "replies"),
    [
        pytest.param([], [], id="unanswered"),
        pytest.param([REPLY, BOB, OTHER], ["reply"], id="next"),
        pytest.param([BOB, REPLY], ["reply"], id="colleague-in-between"),
        pytest.param([CALL, BOB, RESULT, REPLY], ["call", "result", "reply"], id="colleague-during-a-call"),
        pytest.param([BOB, OTHER | TO_BOB, REPLY | TO_ANN], ["reply"], id="linked"),
        pytest.param([BOB | TO_ANN], [], id="a-person-is-no-reply"),
    ],
)
async def test_the_replies_are_those_that_belong_to_the_message(
    http: ClientSession, later: list, replies: list
) -> None:
    await add(http, ANN, *later)

    assert await get_exchange(http, "ann") == {"replies": replies, "is_complete": True, "is_private": False}


async def test_a_reply_is_private_by_its_question_even_after_that_is_erased(http: ClientSession) -> None:
    await add(http, ANN | MARK, BOB, REPLY)
    before = [(await get_exchange(http, each))["is_private"] for each in ("ann", "bob", "reply")]

    await http.delete(f"{PATH}/ann")

    assert before == [True, False, True]
    assert (await get_exchange(http, "reply"))["is_private"]


async def test_the_past_has_neither_later_replies_nor_erased_ones(http: ClientSession) -> None:
    index = await add(http, ANN, CALL, RESULT)
    await add(http, REPLY)
    await http.delete(f"{PATH}/result")

    past, present = await get_exchange(http, "ann", as_of=index), await get_exchange(http, "ann")

    assert (past["replies"], present["replies"]) == (["call"], ["call", "reply"])


async def test_a_search_that_ends_before_the_session_says_so(http: ClientSession) -> None:
    remarks = [{"role": "user", "content": "Hm."}] * (REPLY_DISTANCE_MAX - 1)
    index = await add(http, ANN, *remarks, REPLY | TO_ANN)
    await add(http, OTHER | TO_ANN)

    exchanges = [await get_exchange(http, "ann", as_of=index), await get_exchange(http, "ann")]

    assert [(each["replies"], each["is_complete"]) for each in exchanges] == [(["reply"], True), (["reply"], False)]


async def test_the_exchange_comes_only_when_it_is_asked_for_by_its_name(http: ClientSession) -> None:
    await add(http, ANN)

    plain, wrong = await http.get(f"{PATH}/ann"), await http.get(f"{PATH}/ann?include=replies")

    assert "exchange" not in await plain.json()
    assert wrong.status == 400
    assert re.search("replies.*exchange", await wrong.text())
