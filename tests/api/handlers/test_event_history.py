from typing import Any

import pytest
from aiohttp import ClientSession

from engram.api.handlers import event_history as events
from engram.api.memory import events as log_events
from tests.api.test_history import add_message


async def get_page(http: ClientSession, **query: str | int) -> Any:
    response = await http.get("/events", params=query)
    assert response.status == 200
    return await response.json()


async def test_the_whole_log_is_listed_in_order(http: ClientSession) -> None:
    await add_message(http, "one", "m1")
    await add_message(http, "two", "m1", "s2")

    listing = await get_page(http)
    assert [(event["index"], event["session_id"]) for event in listing["events"]] == [
        (1, "s1"), (1, "s1"), (2, "s2"), (2, "s2"),
    ]  # fmt: skip
    assert (listing["next_cursor"], listing["index"]) == (None, 2)


async def test_a_list_begins_behind_an_index_and_can_be_of_one_session(http: ClientSession) -> None:
    for number, session_id in enumerate(["s1", "s2", "s1", "s2"]):
        await add_message(http, "text", f"m{number}", session_id)

    assert {event["index"] for event in (await get_page(http, after=2))["events"]} == {3, 4}
    assert {event["index"] for event in (await get_page(http, session_id="s1"))["events"]} == {1, 3}
    assert (await get_page(http, after=9)) == {"events": [], "next_cursor": None, "index": 9}


async def test_pages_add_up_to_the_whole_log(http: ClientSession) -> None:
    for number in range(5):
        await add_message(http, "text", f"m{number}")
    whole = (await get_page(http))["events"]

    events: list[Any] = []
    cursor: dict[str, str] = {}
    while True:
        part = await get_page(http, limit=3, **cursor)
        events += part["events"]
        if part["next_cursor"] is None:
            break
        cursor = {"cursor": part["next_cursor"]}

    assert events == whole


async def test_a_page_looks_through_a_bounded_part_of_the_log(
    http: ClientSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(events, "SCAN_ENTRIES_MAX", 2)
    monkeypatch.setattr(log_events, "BATCH_ENTRIES", 2)
    for number in range(3):
        await add_message(http, "text", f"m{number}")
    await add_message(http, "wanted", "m1", "s2")

    first = await get_page(http, session_id="s2")
    assert first["events"] == []
    second = await get_page(http, session_id="s2", cursor=first["next_cursor"])
    assert [event["index"] for event in second["events"]] == [4, 4]
    assert second["next_cursor"] is None


async def test_the_deletion_of_a_session_is_all_that_is_left_of_it(http: ClientSession) -> None:
    await add_message(http, "a secret", "m1")
    await http.delete("/sessions/s1")

    listing = await get_page(http, include="refused,vectors")
    assert [(event["index"], event["type"]) for event in listing["events"]] == [(2, "SessionDeleted")]


async def test_a_cursor_of_another_list_is_refused(http: ClientSession) -> None:
    for number in range(2):
        await add_message(http, "text", f"m{number}")
    cursor = (await get_page(http, limit=1))["next_cursor"]

    response = await http.get("/events", params={"cursor": cursor, "session_id": "s1"})
    assert (response.status, (await response.json())["code"]) == (400, "invalid_cursor")
