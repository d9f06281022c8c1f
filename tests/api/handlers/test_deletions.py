"""Deletes say whether they found something, refuse what they would ignore, and leave no id of a forgotten user's sessions."""

from pathlib import Path
from typing import Any

import pytest
from aiohttp import ClientSession

from engram.api.route import Route
from engram.api.routes import ROUTES
from engram.events import SessionDeleted, SessionExpired, encode, user_digest
from tests.api.handlers.test_imports import HEADERS
from tests.api.handlers.test_users import add_message, send_request, serving
from tests.api.node import NOW_MS, Node, StoppedClock, running_node

pytestmark = pytest.mark.slow

DELETES = [route for route in ROUTES if route.method == "DELETE"]
STATEMENT = {"statements": [{"id": "x", "relation": "likes", "object": "tea"}]}
SECRET = "ann-smith"


async def fill(http: ClientSession) -> None:
    await send_request(http, "POST", "/sessions/x/messages", {"id": "x", "role": "user", "content": "Hello."})
    for home in ("/sessions/x", "/users/x"):
        await send_request(http, "PUT", f"{home}/core-memory", {"id": "x", "fact": "Likes tea."})
        await send_request(http, "POST", f"{home}/knowledge", STATEMENT)
    await send_request(http, "PUT", "/documents/x/x", {"value": {}})
    await send_request(http, "PUT", "/files/x?user_id=x", {"any": "text"})


def build_path(route: Route) -> str:
    path = "/".join("x" if segment.startswith("{") else segment for segment in route.path.split("/"))
    return f"{path}?user_id=x" if route.tag == "files" else path


def has_secret(node: Node) -> bool:
    return any(SECRET.encode() in entry.data for entry in node.log.stored_entries)


@pytest.mark.parametrize(
    "route",
    [each for each in DELETES if each.is_about_memory and each.response is None and each.tag != "learning"],
    ids=lambda route: route.operation_id,
)
async def test_a_delete_says_whether_it_found_something(http: ClientSession, route: Route) -> None:
    before = await http.delete(build_path(route))
    await fill(http)
    first, second = await http.delete(build_path(route)), await http.delete(build_path(route))

    assert [(each.status, each.headers["Engram-Deleted"]) for each in (before, first, second)] == [
        (204, "false"), (204, "true"), (204, "false"),
    ]  # fmt: skip


@pytest.mark.parametrize("extra", [{"json": {"ids": ["y"]}}, {"headers": {"If-Unmodified-Since": "x"}}])
@pytest.mark.parametrize(
    "route", [each for each in DELETES if each.is_about_memory], ids=lambda route: route.operation_id
)
async def test_a_delete_refuses_a_body_or_a_condition(
    http: ClientSession, node: Node, route: Route, extra: Any
) -> None:
    await fill(http)
    entries = node.entries

    response = await http.delete(build_path(route), **extra)

    assert (response.status, (await response.json())["code"]) == (400, "unknown_parameter")
    assert node.entries == entries


async def test_a_delete_takes_an_empty_object_as_no_body(http: ClientSession) -> None:
    await fill(http)

    assert (await http.delete("/sessions/x", json={})).headers["Engram-Deleted"] == "true"


async def test_a_delete_in_a_batch_refuses_an_unknown_field(http: ClientSession) -> None:
    await fill(http)

    body = {"ops": [{"delete": {"namespace": ["x"], "key": "x", "if_version": 1}}]}

    assert await send_request(http, "POST", "/documents/batch", body) == (400, "invalid_value")
    assert (await http.get("/documents/x/x")).status == 200


async def test_forgetting_a_user_erases_the_ids_of_sessions_deleted_before(http: ClientSession, node: Node) -> None:
    await add_message(http, SECRET, user_id="ann")
    await add_message(http, "bob-jones", user_id="bob")
    for path in (SECRET, SECRET, f"{SECRET}/messages/m", f"{SECRET}/core-memory/f", "bob-jones"):
        await http.delete(f"/sessions/{path}")
    assert has_secret(node)

    await http.delete("/users/ann")

    assert not has_secret(node)
    for path in ("/events", "/export", "/backup"):
        body = await (await http.get(path)).read()
        assert SECRET.encode() not in body
        assert b"bob-jones" in body


async def test_a_rebuilt_node_knows_whose_sessions_were_deleted_or_expired(
    http: ClientSession, node: Node, tmp_path_factory: pytest.TempPathFactory
) -> None:
    await add_message(http, f"{SECRET}-1", user_id="ann")
    await http.delete(f"/sessions/{SECRET}-1")
    digest = user_digest("default", "ann")
    node.log.propose(encode([SessionExpired(session_id=f"{SECRET}-2", at_ms=NOW_MS, last_index=1, user_digest=digest)]))

    async with (
        running_node(tmp_path_factory.mktemp("rebuilt"), node.log.stored_entries) as rebuilt,
        serving(rebuilt) as client,
    ):
        await rebuilt.projector.wait_applied(len(node.log.stored_entries), timeout_s=30)
        await client.delete("/users/ann")

        assert not has_secret(rebuilt)


async def test_a_deletion_stays_if_another_user_has_the_id_now(http: ClientSession, node: Node) -> None:
    """A follower that lags has Ann's session still, and would refuse Bob's without the deletion."""
    await add_message(http, "monday", user_id="ann")
    await http.delete("/sessions/monday")
    await add_message(http, "monday", user_id="bob")

    await http.delete("/users/ann")

    assert [type(event) for event in node.entries[1]] == [SessionDeleted]


@pytest.mark.parametrize("after", [0, 1])
async def test_an_old_export_does_not_bring_back_the_id_of_a_deleted_session(
    http: ClientSession, node: Node, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, after: int
) -> None:
    await add_message(http, SECRET, user_id="ann")
    await add_message(http, SECRET, "The second message.")
    export = await (await http.get(f"/export?after={after}")).read()
    monkeypatch.setattr(StoppedClock, "now_ms", lambda _: NOW_MS + 1000)
    await http.delete(f"/sessions/{SECRET}")
    await http.delete("/users/ann")
    (tmp_path / "rebuilt").mkdir()
    await node.eraser.wait_erased(len(node.log.stored_entries))

    async with running_node(tmp_path / "rebuilt", node.log.stored_entries) as rebuilt, serving(rebuilt) as client:
        await rebuilt.projector.wait_applied(len(node.log.stored_entries), timeout_s=30)
        assert (await client.post("/import", data=export, headers=HEADERS)).status == 200

        assert not has_secret(rebuilt)


@pytest.mark.parametrize(("path", "owner"), [("/sessions/unknown/search", {}), ("/search", {"user_id": "ann"})])
async def test_forgetting_a_user_drops_queries_that_had_no_session(http: ClientSession, path: str, owner: Any) -> None:
    await add_message(http, "of bob", user_id="bob")
    await send_request(http, "POST", "/sessions/of bob/search", {"query": "kept"})
    await send_request(http, "POST", path, {"query": SECRET, **owner})

    await http.delete("/users/ann")

    assert [recall["query"] for recall in (await send_request(http, "GET", "/recalls"))["recalls"]] == ["kept"]


async def test_an_import_writes_no_id_of_a_forgotten_users_session(
    http: ClientSession, node: Node, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running_node(tmp_path_factory.mktemp("source")) as source, serving(source) as client:
        await add_message(client, SECRET, user_id="ann")
        export = await (await client.get("/export")).read()
    monkeypatch.setattr(StoppedClock, "now_ms", lambda _: NOW_MS + 1000)
    await http.delete("/users/ann")

    assert (await http.post("/import", data=export, headers=HEADERS)).status == 200
    assert not has_secret(node)
