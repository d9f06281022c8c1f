"""A read or a delete that names another owner than its session or namespace has is refused, and changes nothing."""

from typing import Any

import pytest
from aiohttp import ClientSession

from engram.api.route import Route
from engram.api.routes import ROUTES
from tests.api.handlers.test_users import add_message, send_request
from tests.api.node import Node

CONFLICT = (409, "session_conflict")
NAMING_ONE = [route for route in ROUTES if any(name in route.path for name in ("{session_id}", "{namespace}"))]
WITH_OWNER_IN_BODY = {"add_messages", "pin_fact", "state_knowledge", "put_document"}


async def put(http: ClientSession, namespace: str, **owner: str) -> None:
    assert await send_request(http, "PUT", f"/documents/{namespace}/x", {"value": {"text": "Porto"}, **owner}) is None


@pytest.mark.parametrize("owner", ["user_id=bob", "agent_id=other", "user_id=ann&agent_id=other"])
@pytest.mark.parametrize(
    "route",
    [route for route in NAMING_ONE if route.operation_id not in WITH_OWNER_IN_BODY],
    ids=lambda route: route.operation_id,
)
async def test_another_owner_is_refused(http: ClientSession, node: Node, route: Route, owner: str) -> None:
    await add_message(http, "x", user_id="ann", agent_id="helper")
    await put(http, "x", user_id="ann", agent_id="helper")
    path = "/".join("x" if segment.startswith("{") else segment for segment in route.path.split("/"))

    assert await send_request(http, route.method, f"{path}?{owner}", route.example) == CONFLICT
    assert len(node.entries) == 2


async def test_the_right_owner_reads_and_an_unknown_session_is_not_found(http: ClientSession) -> None:
    await add_message(http, "monday", user_id="ann", agent_id="helper")

    assert len((await send_request(http, "GET", "/sessions/monday/messages?user_id=ann"))["messages"]) == 1
    assert await send_request(http, "GET", "/sessions/tuesday/messages?user_id=ann") == (404, "session_not_found")


async def test_a_session_without_owner_is_nobodys_and_such_a_namespace_everybodys(http: ClientSession) -> None:
    await add_message(http, "monday")
    await put(http, "manual")

    assert await send_request(http, "GET", "/sessions/monday/messages?user_id=bob") == CONFLICT
    assert (await send_request(http, "GET", "/documents/manual/x?user_id=bob"))["key"] == "x"


async def test_visibility_creates_a_session_with_its_owner(http: ClientSession) -> None:
    await send_request(http, "PUT", "/sessions/monday/visibility?user_id=ann", {"visibility": "Shared"})

    assert (await send_request(http, "GET", "/sessions/monday"))["user_id"] == "ann"


async def test_searches_and_lists_leave_out_namespaces_of_other_owners(http: ClientSession) -> None:
    await put(http, "notes.a", user_id="ann")
    await put(http, "notes.b", user_id="bob")
    await put(http, "notes.shared")

    hits = (await send_request(http, "POST", "/documents/search", {"prefix": ["notes"], "user_id": "bob"}))["results"]
    listed = (await send_request(http, "GET", "/documents/namespaces?user_id=bob"))["namespaces"]

    assert sorted(hit["namespace"] for hit in hits) == listed == [["notes", "b"], ["notes", "shared"]]
    assert (
        await send_request(http, "POST", "/documents/search", {"prefix": ["notes", "a"], "user_id": "bob"}) == CONFLICT
    )


@pytest.mark.parametrize(("name", "more"), [("get", {}), ("delete", {}), ("touch", {"expires_in_s": 1})])
async def test_a_batch_operation_checks_the_owner(http: ClientSession, name: str, more: Any) -> None:
    await put(http, "notes", user_id="ann")

    body = {"ops": [{name: {"namespace": ["notes"], "key": "x", "user_id": "bob", **more}}]}
    response = await send_request(http, "POST", "/documents/batch", body)

    assert response == CONFLICT if name == "get" else response["results"][0]["problem"]["code"] == CONFLICT[1]
    assert (await send_request(http, "GET", "/documents/notes/x"))["key"] == "x"


@pytest.mark.parametrize("field", ["user_id", "agent_id"])
async def test_a_malformed_owner_in_a_search_is_refused(http: ClientSession, field: str) -> None:
    assert await send_request(http, "POST", "/documents/search", {field: "a\n"}) == (400, "invalid_id")
