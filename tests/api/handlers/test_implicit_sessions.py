"""A write that brings the owner of its session."""

from typing import Any

import pytest
from aiohttp import ClientSession

from engram.events import FactPinned, MessageAppended, SessionCreated
from tests.api.node import Node

MESSAGES, FACTS = "/sessions/s1/messages", "/sessions/s1/core-memory"
ANN = {"user_id": "ann", "agent_id": "a1", "metadata": {"team": "red", "tags": ["x"]}}
HELLO = {"role": "user", "content": "hello there", "id": "m1"}


async def get_session(http: ClientSession) -> Any:
    return await (await http.get("/sessions/s1")).json()


async def post_for_error(http: ClientSession, body: dict[str, Any]) -> tuple[int, str]:
    response = await http.post(MESSAGES, json=body)
    return response.status, (await response.json())["code"]


@pytest.mark.parametrize(
    "body",
    [
        HELLO,
        {"messages": [HELLO, {**HELLO, "id": "m2"}]},
        {"role": "assistant", "content": None, "tool_calls": [{"id": "c1"}]},
        {"messages": [{"role": "assistant", "content": [{"type": "text", "text": "hello"}]}]},
    ],
    ids=["one", "several", "a call", "several of a chat API"],
)
async def test_the_first_message_creates_the_session_with_its_owner(
    http: ClientSession, node: Node, body: dict[str, Any]
) -> None:
    response = await http.post(MESSAGES, json={**body, "session": ANN})

    assert response.status in {200, 204}
    assert {key: (await get_session(http))[key] for key in ANN} == ANN
    [[created, appended, *_]] = node.entries
    assert (type(created), type(appended)) == (SessionCreated, MessageAppended)
    assert [message.get("original", {}).get("session") for message in await messages(http)] == [None] * (
        len(body["messages"]) if "messages" in body else 1
    )


async def messages(http: ClientSession) -> Any:
    return (await (await http.get(MESSAGES)).json())["messages"]


async def test_the_first_fact_creates_the_session_with_its_owner(http: ClientSession, node: Node) -> None:
    response = await http.put(FACTS, json={"fact": "likes tea", "session": ANN})

    assert (response.status, response.headers["Engram-Index"]) == (204, "1")
    assert (await get_session(http))["user_id"] == "ann"
    assert [type(event) for event in node.entries[0]] == [SessionCreated, FactPinned]


async def test_repeating_the_first_write_changes_nothing(http: ClientSession, node: Node) -> None:
    body = {"messages": [HELLO], "session": ANN}
    responses = [await (await http.post(MESSAGES, json=body)).json() for _ in range(2)]

    assert [response["messages"][0] for response in responses] == [
        {"id": "m1", "index": 1, "status": "created"},
        {"id": "m1", "index": 1, "status": "duplicate"},
    ]
    assert (await get_session(http))["counts"]["messages"] == 1


async def test_an_existing_session_keeps_its_owner_and_metadata(http: ClientSession, node: Node) -> None:
    await http.post("/sessions", json={"session_id": "s1", **ANN})

    for number, owner in enumerate([ANN, {"user_id": "ann"}, {"metadata": {"team": "blue"}}, {}, None]):
        body = {"role": "user", "content": "hello", "id": f"m{number}", "session": owner}
        assert (await http.post(MESSAGES, json=body)).status == 204

    assert {key: (await get_session(http))[key] for key in ANN} == ANN
    history = await (await http.get("/sessions/s1/history")).json()
    assert [event["type"] for event in history["events"]].count("SessionCreated") == 1


@pytest.mark.parametrize("other", [{"user_id": "bob"}, {"user_id": "ann", "agent_id": "a2"}])
async def test_another_owner_is_a_conflict(http: ClientSession, node: Node, other: dict[str, str]) -> None:
    await http.post(MESSAGES, json={**HELLO, "session": ANN})

    assert await post_for_error(http, {**HELLO, "id": "m2", "session": other}) == (409, "session_conflict")
    assert (await http.put(FACTS, json={"fact": "likes tea", "session": other})).status == 409
    assert len(node.entries) == 1


async def test_a_session_without_an_owner_gets_none(http: ClientSession) -> None:
    await http.post(MESSAGES, json=HELLO)

    response = await http.post(MESSAGES, json={**HELLO, "id": "m2", "session": {"user_id": "ann"}})

    assert response.status == 409
    assert (await response.json())["detail"] == "session.user_id is 'ann', and session 's1' has none"


async def test_a_deleted_session_is_recreated_with_the_new_owner(http: ClientSession) -> None:
    await http.post(MESSAGES, json={**HELLO, "session": ANN})
    await http.delete("/sessions/s1")

    assert (await http.post(MESSAGES, json={**HELLO, "session": {"user_id": "bob"}})).status == 204

    session = await get_session(http)
    assert (session["user_id"], session["agent_id"], session["metadata"]) == ("bob", None, {})


async def test_a_concurrently_created_session_is_checked_again(
    http: ClientSession, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    look, looks = node.store.session, []

    async def look_too_early(session_id: str, tenant: str) -> Any:
        looks.append(session_id)
        if len(looks) > 1:
            return await look(session_id, tenant)
        assert (await http.post("/sessions", json={"session_id": "s1", "user_id": "ann"})).status == 200
        return None

    monkeypatch.setattr(node.store, "session", look_too_early)
    response = await http.post(MESSAGES, json={**HELLO, "session": ANN | {"agent_id": None}})

    assert response.status == 204
    assert len(looks) == 2
    assert [message["id"] for message in await messages(http)] == ["m1"]


@pytest.mark.parametrize(
    ("metadata", "owner"), [(None, {"user_id": "ann"}), ({"team": "red"}, ANN | {"metadata": {"team": "red"}})]
)
async def test_a_concurrently_deleted_session_keeps_its_owner(
    http: ClientSession, node: Node, monkeypatch: pytest.MonkeyPatch, metadata: Any, owner: Any
) -> None:
    await http.post("/sessions", json={"session_id": "s1", "user_id": "ann", "agent_id": "a1", "metadata": metadata})
    look = node.store.session

    async def look_too_early(session_id: str, tenant: str) -> Any:
        monkeypatch.setattr(node.store, "session", look)
        existing = await look(session_id, tenant)
        assert (await http.delete("/sessions/s1")).status == 204
        return existing

    monkeypatch.setattr(node.store, "session", look_too_early)
    response = await http.post(MESSAGES, json={**HELLO, "session": owner})

    assert response.status == 204
    existing = await get_session(http)
    assert (existing["user_id"], existing["agent_id"], existing["metadata"]) == ("ann", "a1", metadata or {})


@pytest.mark.parametrize(
    ("session", "detail"),
    [
        ("ann", "session is 'ann'; it takes an object"),
        ({"user_id": 5}, "session.user_id is 5; it takes a string"),
        ({"metadata": {"a": {}}}, "session.metadata['a'] is an object"),
    ],
)
async def test_an_invalid_session_field_is_named(http: ClientSession, node: Node, session: Any, detail: str) -> None:
    for body in (HELLO, {"messages": [HELLO]}):
        response = await http.post(MESSAGES, json={**body, "session": session})

        assert response.status == 400
        assert (await response.json())["detail"].startswith(detail)
    assert node.entries == []


async def test_owner_ids_are_validated_even_for_an_existing_session(http: ClientSession) -> None:
    await http.post(MESSAGES, json=HELLO)

    assert await post_for_error(http, {**HELLO, "session": {"user_id": "x" * 201}}) == (400, "invalid_id")


async def test_a_write_with_an_owner_is_erased_and_imported_like_any_other(http: ClientSession, node: Node) -> None:
    await http.post(MESSAGES, json={"messages": [HELLO, {**HELLO, "id": "m2"}], "session": ANN})
    await http.delete(f"{MESSAGES}/m1")
    export = await (await http.get("/export")).read()
    await http.delete("/sessions/s1")

    response = await http.post("/import?deletions=undo", data=export, headers={"Content-Type": "application/x-ndjson"})

    assert (response.status, (await response.json())["refused"]) == (200, 0)
    assert {key: (await get_session(http))[key] for key in ANN} == ANN
    assert [message["id"] for message in await messages(http)] == ["m2"]
