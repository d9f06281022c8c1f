from typing import Any

import pytest
from aiohttp import ClientSession

from engram.api.handlers import event_history as events
from engram.events import MessageAppended, encode
from tests.api.node import NOW_MS, Node

URL = "/sessions/s1/history"


async def add_message(http: ClientSession, text: str, message_id: str, session_id: str = "s1") -> None:
    message = {"role": "user", "content": text, "id": message_id}
    assert (await http.post(f"/sessions/{session_id}/messages", json=message)).status in {204, 409}


async def history(http: ClientSession, **query: str) -> Any:
    response = await http.get(URL, params=query)
    assert response.status == 200
    return await response.json()


async def list_event_types(http: ClientSession, **query: str) -> list[tuple[int, str]]:
    return [(event["index"], event["type"]) for event in (await history(http, **query))["events"]]


async def test_a_history_lists_a_sessions_events_in_log_order(http: ClientSession) -> None:
    await http.post("/sessions", json={"session_id": "s1", "agent_id": "a1"})
    await add_message(http, "of another session", "m1", "s2")
    await add_message(http, "hello", "m1")
    await http.put("/sessions/s1/core-memory", json={"fact": "likes tea", "id": "f1"})
    await http.put("/sessions/s1/visibility", json={"visibility": "Shared"})

    assert await list_event_types(http) == [
        (1, "SessionCreated"),
        (3, "MessageAppended"),
        (3, "MessageEmbedded"),
        (4, "FactPinned"),
        (5, "VisibilityChanged"),
    ]


async def test_an_event_has_its_position_and_content(http: ClientSession) -> None:
    await http.post(
        "/sessions/s1/messages",
        json={"role": "user", "content": "hi", "id": "m1", "name": "Ann", "timestamp": "2026-04-01T10:00:00Z"},
    )

    [appended, embedded] = (await history(http))["events"]
    assert appended == {
        "index": 1,
        "position": 0,
        "type": "MessageAppended",
        "at": "2026-05-01T00:00:00.000Z",
        "session_id": "s1",
        "message_id": "m1",
        "role": "user",
        "name": "Ann",
        "text": "hi",
        "tokens": 1,
        "occurred_at": "2026-04-01T10:00:00.000Z",
    }
    assert (embedded["position"], embedded["model"], embedded["dimension"]) == (1, "letters", 8)
    assert embedded["chunks"] == [{"start": 0, "end": 2}]


async def test_vectors_come_when_they_are_asked_for(http: ClientSession) -> None:
    await add_message(http, "hi", "m1")

    [chunk] = (await history(http, include="vectors"))["events"][1]["chunks"]
    assert len(chunk["vector"]) == 24  # 8 times 2 bytes, in Base64


async def test_refused_events_are_omitted_unless_requested(http: ClientSession) -> None:
    await add_message(http, "hello", "m1")
    await add_message(http, "something else", "m1")
    await add_message(http, "hello", "m1")

    assert await list_event_types(http) == [(1, "MessageAppended"), (1, "MessageEmbedded")]
    events = (await history(http, include="refused"))["events"]
    assert [(event["index"], event.get("refused", False)) for event in events] == [
        (1, False), (1, False), (2, True), (2, True), (3, True), (3, True),
    ]  # fmt: skip


async def test_a_repeated_message_of_a_batch_that_counted_is_left_out(http: ClientSession) -> None:
    await add_message(http, "hello", "m1")
    batch = [{"role": "user", "content": text, "id": name} for name, text in (("m1", "hello"), ("m2", "new"))]
    await http.post("/sessions/s1/messages", json={"messages": batch})

    events = [event for event in (await history(http))["events"] if event["index"] == 2]
    assert {event["message_id"] for event in events} == {"m2"}


async def test_of_a_deleted_message_only_the_deletion_is_left(http: ClientSession) -> None:
    await add_message(http, "a secret", "m1")
    await http.delete("/sessions/s1/messages/m1")

    response = await http.get(URL, params={"include": "refused,vectors"})
    assert "secret" not in await response.text()
    assert (1, "MessageDeleted") in await list_event_types(http)


@pytest.mark.slow
@pytest.mark.usefixtures("impatient")
async def test_nothing_is_shown_while_an_erasure_is_due(http: ClientSession, node: Node) -> None:
    await add_message(http, "a secret", "m1")
    node.may_erase.clear()
    node.eraser.erase_log_batch = never_ends  # type: ignore[method-assign]  # as if the disk were slow
    await http.delete("/sessions/s1/messages/m1")

    response = await http.get(URL)

    assert (response.status, (await response.json())["code"]) == (503, "not_ready")


async def never_ends() -> int:
    return 0


@pytest.mark.slow
@pytest.mark.parametrize("limit", ["1", "2", "3", "7"])
async def test_pages_add_up_to_the_whole_even_within_an_entry(http: ClientSession, limit: str) -> None:
    batch = [{"role": "user", "content": f"number {n}", "id": f"m{n}"} for n in range(4)]
    await http.post("/sessions/s1/messages", json={"messages": batch})
    for number in range(12):
        await add_message(http, "elsewhere", f"m{number}", "s2")
    await add_message(http, "the last", "m9")
    whole = (await history(http))["events"]

    pages = await history(http, limit=limit)
    events = pages["events"]
    while pages["next_cursor"] is not None:
        assert len(pages["events"]) == int(limit)
        pages = await history(http, limit=limit, cursor=pages["next_cursor"])
        events += pages["events"]

    assert events == whole
    assert len(whole) == 10


@pytest.mark.parametrize("order", ["asc", "desc"])
async def test_pages_lead_on_and_back_again_in_both_orders(http: ClientSession, order: str) -> None:
    for number in range(4):
        await add_message(http, "text", f"m{number}")
    whole = (await history(http, order=order))["events"]
    assert whole == sorted(whole, key=lambda each: (each["index"], each["position"]), reverse=order == "desc")

    pages = [await history(http, order=order, limit="4")]
    while pages[-1]["next_cursor"] is not None:
        pages.append(await history(http, order=order, limit="4", cursor=pages[-1]["next_cursor"]))
    assert [event for page in pages for event in page["events"]] == whole
    assert pages[0]["previous_cursor"] is None

    at = len(pages) - 1
    page = pages[at]
    while page["previous_cursor"] is not None:
        page, at = await history(http, order=order, limit="4", cursor=page["previous_cursor"]), at - 1
        assert page["events"] == pages[at]["events"]
        assert (await history(http, order=order, limit="4", cursor=page["next_cursor"]))["events"] == pages[at + 1][
            "events"
        ]
    assert at == 0


async def test_only_events_of_some_types_are_shown_however_far_apart(
    http: ClientSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(events, "SCAN_ENTRIES_MAX", 2)
    await http.post("/sessions", json={"session_id": "s1"})
    for number in range(5):
        await add_message(http, "text", f"m{number}")
    await http.put("/sessions/s1/visibility", json={"visibility": "Shared"})

    for order in ("asc", "desc"):
        collected, page = [], await history(http, types="VisibilityChanged,SessionCreated", order=order)
        collected += page["events"]
        while page["next_cursor"] is not None:
            page = await history(
                http, types="VisibilityChanged,SessionCreated", order=order, cursor=page["next_cursor"]
            )
            collected += page["events"]
        assert [each["type"] for each in collected] == ["SessionCreated", "VisibilityChanged"][
            :: 1 if order == "asc" else -1
        ]

    response = await http.get("/events", params={"types": "VisibilityChanged", "after": 5})
    assert [each["type"] for each in (await response.json())["events"]] == ["VisibilityChanged"]
    response = await http.get(URL, params={"types": "Nothing"})
    assert (response.status, "MessageAppended" in await response.text()) == (400, True)


async def test_a_recreated_session_has_its_own_history(http: ClientSession) -> None:
    await add_message(http, "before", "m1")
    await http.delete("/sessions/s1")
    assert (await http.get(URL)).status == 404

    await add_message(http, "after", "m1")

    assert await list_event_types(http) == [(3, "MessageAppended"), (3, "MessageEmbedded")]


async def test_a_history_needs_a_session_that_is_known(http: ClientSession) -> None:
    response = await http.get("/sessions/nobody/history")

    assert (response.status, (await response.json())["code"]) == (404, "session_not_found")


async def test_an_include_that_is_unknown_is_refused_by_name(http: ClientSession) -> None:
    response = await http.get(URL, params={"include": "vectors,pictures"})

    assert response.status == 400
    assert "'vectors,pictures'" in (await response.json())["detail"]


async def test_events_of_another_tenant_are_not_shown(http: ClientSession, node: Node) -> None:
    foreign = MessageAppended(
        session_id="s1", at_ms=NOW_MS, tenant="other", message_id="m1", role="user", text="theirs", tokens=1
    )
    node.log.propose(encode([foreign]))
    await add_message(http, "ours", "m1")

    assert {event["index"] for event in (await history(http))["events"]} == {2}
    assert "theirs" not in await (await http.get("/events")).text()
