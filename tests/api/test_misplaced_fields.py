"""An owner, a private mark or a link where it would have no effect. Texts are model-written."""

import pytest
from aiohttp import ClientSession

from engram.api.routes import ROUTES
from tests.api.node import Node

SAID = {"role": "user", "content": "I have lupus."}
MESSAGES = "POST /sessions/s1/messages"
STATEMENT = {"relation": "has", "object": "lupus"}
PUT = {"namespace": ["notes"], "key": "k", "value": {"text": "lupus"}}
INTO_SESSION = 'give "session": {"user_id": ...} at the top of the body'
FROM_PATH = "this route takes the owner from its path or its query"


@pytest.mark.parametrize(
    ("route", "body", "field", "advice"),
    [
        (MESSAGES, SAID | {"user_id": "ann"}, "user_id is an owner", INTO_SESSION),
        (MESSAGES, SAID | {"user_id": 0}, "user_id is an owner", INTO_SESSION),
        (MESSAGES, SAID | {"user_id": "ann", "session": {"user_id": "team"}}, "user_id is an owner", INTO_SESSION),
        (MESSAGES, {"messages": [SAID], "user": "ann"}, "user is an owner", INTO_SESSION),
        (MESSAGES, {"messages": [SAID, SAID | {"session": {"user_id": "ann"}}]}, "messages[1].session is an owner", INTO_SESSION),
        (MESSAGES, SAID | {"agentId": "bot"}, "agentId is an owner", '"session": {"agent_id": ...} at the top of the body'),
        (MESSAGES, SAID | {"session": {"userId": "ann"}}, "session.userId is an owner", "is called user_id"),
        (MESSAGES, SAID | {"session": {"private": True}}, "session.private is a private mark", "beside its role"),
        (MESSAGES, SAID | {"is_private": True}, "is_private is a private mark", "is called private"),
        (MESSAGES, SAID | {"visibility": "Private"}, "visibility is a private mark", "is called private"),
        (MESSAGES, {"role": "user", "content": [{"text": "Hi", "private": True}]}, "content[0].private is a private mark", "its role"),
        (MESSAGES, SAID | {"reply_to_message_id": 17}, "reply_to_message_id is a link", "is called reply_to"),
        (MESSAGES, {"messages": [SAID], "reply_to": "q"}, "reply_to is a link", "beside its role"),
        ("POST /users/bob/messages", SAID | {"user_id": "ann"}, "user_id is an owner", FROM_PATH),
        ("POST /sessions/s1/rewind", {"to": "m", "replacement": [SAID | {"Private": 1}]}, "replacement[0].Private is a private mark", "private"),
        ("POST /sessions", {"session": {"user_id": "ann"}}, "session is an owner", "give user_id or agent_id in its place"),
        ("PUT /sessions/s1/core-memory", {"fact": "Has lupus.", "user_id": "ann"}, "user_id is an owner", INTO_SESSION),
        ("PUT /users/ann/core-memory", {"fact": "Has lupus.", "private": True}, "private is a private mark", "beside its role"),
        ("POST /sessions/s1/knowledge", {"statements": [STATEMENT | {"owner": "ann"}]}, "statements[0].owner is an owner", INTO_SESSION),
        ("POST /documents/batch", {"ops": [{"put": PUT | {"User-Id": "ann"}}]}, "ops[0].put.User-Id is an owner", "is called user_id"),
        ("POST /search", {"query": "lupus", "agent_id": "bot", "userId": "ann"}, "userId is an owner", "is called user_id"),
        ("POST /sessions/s1/search", {"query": "lupus", "user_id": "ann"}, "user_id is an owner", FROM_PATH),
    ],
)  # fmt: skip
async def test_the_error_names_the_field_and_its_place(
    http: ClientSession, node: Node, route: str, body: object, field: str, advice: str
) -> None:
    response = await http.request(*route.split(), json=body)

    problem = await response.json()
    assert problem["code"] == "invalid_value"
    assert problem["detail"].startswith(f"{field} that would be ignored here")
    assert problem["detail"].endswith(advice)
    assert not node.log.stored_entries


@pytest.mark.parametrize(
    ("route", "body"),
    [
        (MESSAGES, SAID | {"user_id": None, "isPrivate": False, "replyTo": "", "visibility": "public"}),
        (MESSAGES, SAID | {"parent_id": "m0", "username": "ann", "session": {"title": "Health"}}),
        (MESSAGES, SAID | {"metadata": {"user_id": "ann"}, "data": {"private": True}}),
        (MESSAGES, {"messages": [SAID | {"userId": "ann"}], "user": "ann", "session": {"user_id": "ann"}}),
        ("POST /users/ann/messages", SAID | {"user_id": "ann"}),
        ("POST /sessions", {"user_id": "ann", "visibility": "Private"}),
        ("PUT /documents/notes/k", {"value": {"user_id": "ann", "private": True}, "colour": "red"}),
    ],
)
async def test_other_fields_and_a_repeated_owner_are_accepted(http: ClientSession, route: str, body: object) -> None:
    assert (await http.request(*route.split(), json=body)).status in {200, 204}


async def test_no_route_about_memory_ignores_a_misspelled_owner(http: ClientSession) -> None:
    routes = [route for route in ROUTES if route.is_about_memory and route.request]
    details = {}
    for route in routes:
        path = "/".join("x" if part.startswith("{") else part for part in route.path.split("/"))
        response = await http.request(route.method, path, json=(route.example or {}) | {"userID": "ann"})
        details[route.operation_id] = await response.text()

    assert len(routes) > 25
    assert {name: detail for name, detail in details.items() if "userID is " not in detail} == {}
