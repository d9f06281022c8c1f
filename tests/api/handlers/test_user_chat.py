"""The chat loop over plain HTTP, by a user's id or a session's."""

from typing import Any
from urllib.parse import urlencode

import pytest
from aiohttp import ClientSession

from engram.api.default_sessions import build_plain_id
from tests.api.handlers.test_users import send_request


async def add(http: ClientSession, path: str, content: str, **fields: Any) -> Any:
    return await send_request(http, "POST", path, {"role": "user", "content": content, **fields})


async def test_a_user_chats_edits_and_lists_without_a_session_id(http: ClientSession) -> None:
    await add(http, "/users/ann/messages", "Book Oslo.", id="q1")
    await add(http, "/users/bob/messages", "Book Lima.", id="q1")
    await add(http, "/users/ann/messages", "Booked.", role="assistant")

    edit = {"to": "q1", "replacement": [{"role": "user", "content": "Book Bergen."}]}
    await send_request(http, "POST", "/users/ann/rewind", edit)

    prompt = await send_request(http, "POST", "/users/ann/prompt", {"today": False})
    assert prompt["arguments"]["messages"] == [{"role": "user", "content": "Book Bergen."}]
    listed = await send_request(http, "GET", "/users/bob/messages")
    assert [message["content"] for message in listed["messages"]] == ["Book Lima."]
    assert (await send_request(http, "GET", f"/sessions/{build_plain_id('ann')}"))["user_id"] == "ann"


async def test_a_chat_with_an_agent_recalls_only_that_agents_conversations_and_the_users_facts(
    http: ClientSession,
) -> None:
    await send_request(http, "PUT", "/users/ann/core-memory", {"fact": "Ann is vegan."})
    await add(http, "/users/ann/messages?agent_id=doctor", "My kayak gave me a rash.")
    await add(http, "/sessions/old/messages", "My kayak is red.", session={"user_id": "ann", "agent_id": "shop"})
    await add(http, "/users/ann/messages?agent_id=shop", "What about my kayak?")
    await add(http, "/users/ann/messages", "Tell me about my kayak.")

    shop = (await send_request(http, "POST", "/users/ann/prompt?agent_id=shop"))["context"]
    general = (await send_request(http, "POST", "/users/ann/prompt"))["context"]

    assert [word in shop for word in ("vegan", "is red", "rash")] == [True, True, False]
    assert [word in general for word in ("vegan", "is red", "rash")] == [True, True, True]


@pytest.mark.parametrize(
    ("method", "route", "body"),
    [
        ("POST", "messages", {"role": "user", "content": "Hello."}),
        ("GET", "messages", None),
        ("POST", "rewind", {"to": "m", "replacement": []}),
        ("POST", "prompt", None),
    ],
)
async def test_a_session_of_another_owner_with_the_default_id_is_not_touched(
    http: ClientSession, method: str, route: str, body: Any
) -> None:
    path = f"/sessions/{build_plain_id('ann')}/messages"
    await add(http, path, "Bob's secret.", id="m", session={"user_id": "bob"})

    response = await send_request(http, method, f"/users/ann/{route}", body)

    assert "secret" not in str(response)
    assert [message["id"] for message in (await send_request(http, "GET", path))["messages"]] == ["m"]


async def test_the_body_cannot_name_another_owner(http: ClientSession) -> None:
    assert await add(http, "/users/ann/messages", "Hello.", session={"user_id": "bob"}) == (400, "invalid_value")


READS = [("GET", "context"), ("POST", "context"), ("POST", "search")]


async def read(http: ClientSession, method: str, path: str, as_of: int | None = None, **fields: str) -> Any:
    fields = {"query": "my kayak", "now": "2031-05-12T20:00:00Z", **fields}
    in_url = (fields if method == "GET" else {}) | ({} if as_of is None else {"as_of": as_of})
    return await send_request(http, method, f"{path}?{urlencode(in_url)}", None if method == "GET" else fields)


@pytest.mark.parametrize(("method", "route"), READS)
@pytest.mark.parametrize(
    ("options", "colors"), [({}, ["red", "blue"]), ({"agent_id": "shop"}, ["red"]), ({"as_of": 1}, ["red"])]
)
async def test_a_user_in_the_path_is_read_and_traced_like_one_in_the_parameters(
    http: ClientSession, method: str, route: str, options: dict[str, Any], colors: list[str]
) -> None:
    await add(http, "/sessions/ann/messages", "My kayak is red.", session={"user_id": "ann", "agent_id": "shop"})
    await add(http, "/users/ann/messages", "My other kayak is blue.")
    await add(http, "/users/bob/messages", "My kayak is green.")

    response = await read(http, method, f"/users/ann/{route}", **options)

    assert [color for color in ("red", "blue", "green") if f"is {color}" in str(response)] == colors
    assert response == await read(http, method, f"/{route}", user_id="ann", **options)
    traces = (await send_request(http, "GET", "/recalls"))["recalls"]
    [by_parameter, by_path] = [(each.get("session_id"), each["parameters"]) for each in traces]
    assert by_path == by_parameter


@pytest.mark.parametrize(("method", "route"), READS)
async def test_a_user_id_must_agree_with_the_path(http: ClientSession, method: str, route: str) -> None:
    await add(http, "/users/ann/messages", "My kayak is red.")

    assert "is red" in str(await read(http, method, f"/users/ann/{route}", user_id="ann"))
    assert await read(http, method, f"/users/bob/{route}", user_id="ann") == (400, "invalid_value")


async def test_a_search_of_a_user_cannot_be_widened_to_everybody(http: ClientSession) -> None:
    body = {"query": "kayak", "everybody": True}

    assert await send_request(http, "POST", "/users/ann/search", body) == (400, "invalid_value")
