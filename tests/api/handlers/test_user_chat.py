"""The chat loop over plain HTTP, by a user's id or a session's."""

from typing import Any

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

    context = await send_request(http, "GET", "/users/ann/chat_context")
    assert context["messages"] == [{"role": "user", "content": "Book Bergen."}]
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

    shop = (await send_request(http, "GET", "/users/ann/chat_context?agent_id=shop"))["context"]
    general = (await send_request(http, "GET", "/users/ann/chat_context"))["context"]

    assert [word in shop for word in ("vegan", "red", "rash")] == [True, True, False]
    assert [word in general for word in ("vegan", "red", "rash")] == [True, True, True]


@pytest.mark.parametrize(
    ("method", "route", "body"),
    [
        ("POST", "messages", {"role": "user", "content": "Hello."}),
        ("GET", "messages", None),
        ("POST", "rewind", {"to": "m", "replacement": []}),
        ("GET", "chat_context", None),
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
