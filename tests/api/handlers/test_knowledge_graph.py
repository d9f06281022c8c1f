"""The graph of what people say in messages: of one conversation, and of all that are shared."""

from dataclasses import replace
from typing import Any

import pytest
from aiohttp import ClientSession

from engram.api.app import build_application
from engram.api.server import HttpServer
from tests.api.node import Node

WORK = ("Alice works at OpenAI", "Bob works at OpenAI", "Alice knows Bob")


async def add_messages(
    http: ClientSession, session_id: str, *texts: str, user_id: str | None = None, shared: bool = False
) -> None:
    for text in texts:
        body: dict[str, Any] = {"role": "user", "content": text}
        if user_id is not None:
            body["session"] = {"user_id": user_id}
        assert (await http.post(f"/sessions/{session_id}/messages", json=body)).status == 204
    if shared:
        response = await http.put(f"/sessions/{session_id}/visibility", json={"visibility": "Shared"})
        assert response.status == 204


async def get(http: ClientSession, path: str) -> Any:
    response = await http.get(path)
    assert response.status == 200, await response.text()
    return await response.json()


def names(entities: list[dict[str, str]]) -> list[str]:
    return [each["name"] for each in entities]


@pytest.mark.slow
async def test_a_graph_is_extracted_from_messages(http: ClientSession) -> None:
    await add_messages(http, "s1", *WORK)

    graph = await get(http, "/sessions/s1/knowledge")
    openai = await get(http, "/sessions/s1/knowledge/entities/OpenAI")
    way = await get(http, "/sessions/s1/knowledge/path?from=Alice&to=Bob")

    assert names(graph["entities"]) == ["Alice", "OpenAI", "Bob"]
    assert [
        (edge["from"], edge["relationship_type"], edge["to"], edge["by"], edge["id"]) for edge in graph["edges"]
    ] == [
        ("Alice", "works_at", "OpenAI", "rules", None),
        ("Bob", "works_at", "OpenAI", "rules", None),
        ("Alice", "knows", "Bob", "rules", None),
    ]
    assert graph["edges"][0]["sources"][0]["quote"] == "Alice works at OpenAI"
    assert [(each["name"], each["direction"]) for each in openai["related"]] == [
        ("Alice", "Incoming"),
        ("Bob", "Incoming"),
    ]
    assert [step["relationship_type"] for step in way["path"]] == ["knows"]


async def test_rules_can_be_turned_off(node: Node) -> None:
    services = replace(node.services(), extracts_knowledge=False)
    server = HttpServer(build_application(services), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    async with ClientSession(server.url) as http:
        await add_messages(http, "s1", *WORK)

        assert (await get(http, "/sessions/s1/knowledge"))["edges"] == []
    await server.stop()


async def test_a_deleted_message_leaves_the_graph(http: ClientSession) -> None:
    await http.post("/sessions/s1/messages", json={"role": "user", "content": WORK[0], "id": "m1"})
    await add_messages(http, "s1", WORK[1])
    assert len((await get(http, "/sessions/s1/knowledge"))["edges"]) == 2

    await http.delete("/sessions/s1/messages/m1")

    assert names((await get(http, "/sessions/s1/knowledge"))["entities"]) == ["Bob", "OpenAI"]
    await http.delete("/sessions/s1")
    assert (await get(http, "/sessions/s1/knowledge"))["edges"] == []


async def test_a_past_graph_has_only_earlier_messages(http: ClientSession) -> None:
    await add_messages(http, "s1", *WORK)
    await get(http, "/sessions/s1/knowledge")

    assert len((await get(http, "/sessions/s1/knowledge?as_of=2"))["edges"]) == 2


async def test_a_clients_statement_overrides_an_extracted_one(http: ClientSession) -> None:
    await add_messages(http, "s1", "Ann works at Acme")
    statement = {"subject": "Ann", "relation": "works_at", "object": "Initech"}
    await http.post("/sessions/s1/knowledge", json={"statements": [statement]})

    [edge] = (await get(http, "/sessions/s1/knowledge"))["edges"]
    assert (edge["to"], edge["by"]) == ("Initech", "client")


async def test_a_drawing_and_an_export_have_the_whole_graph(http: ClientSession) -> None:
    await add_messages(http, "s1", WORK[0])

    drawing = await http.get("/sessions/s1/knowledge/export?format=dot")
    export = await get(http, "/sessions/s1/knowledge/export")
    other = await http.get("/sessions/s1/knowledge/export?format=xml")

    assert drawing.headers["Content-Type"] == "text/vnd.graphviz"
    assert '"Alice" -> "OpenAI" [label="works_at"];' in await drawing.text()
    assert (export["session_id"], len(export["edges"])) == ("s1", 1)
    assert other.status == 400


@pytest.mark.parametrize(
    ("path", "status", "code"),
    [
        ("/sessions/s1/knowledge/entities/Nobody", 404, "entity_not_found"),
        ("/sessions/s9/knowledge/entities/Alice", 404, "entity_not_found"),
        ("/sessions/s1/knowledge/path?from=Alice", 400, "invalid_value"),
    ],
)
async def test_an_invalid_graph_request_gets_its_error_code(
    http: ClientSession, path: str, status: int, code: str
) -> None:
    await add_messages(http, "s1", *WORK)

    response = await http.get(path)

    assert (response.status, (await response.json())["code"]) == (status, code)


async def test_the_shared_graph_has_shared_sessions_and_no_private_ones(http: ClientSession) -> None:
    await add_messages(http, "a", WORK[0], WORK[2], shared=True)
    await add_messages(http, "b", WORK[1], shared=True)
    await add_messages(http, "c", "TopSecret works at HiddenCorp")

    graph = await get(http, "/knowledge/global")
    openai = await get(http, "/knowledge/global/entities/OpenAI")
    way = await get(http, "/knowledge/global/path?from=Alice&to=Bob")

    assert sorted(names(graph["entities"])) == ["Alice", "Bob", "OpenAI"]
    assert sorted(names(openai["related"])) == ["Alice", "Bob"]
    assert len(way["path"]) == 1
    assert (await get(http, "/knowledge/global/entities/OpenAI/sources"))["sources"] == ["a", "b"]
    assert (await get(http, "/knowledge/global/entities/TopSecret"))["related"] == []
    assert "Secret" not in await (await http.get("/knowledge/global/export?format=dot")).text()

    await http.delete("/sessions/a")
    assert (await get(http, "/knowledge/global/entities/OpenAI/sources"))["sources"] == ["b"]
    await http.put("/sessions/b/visibility", json={"visibility": "Private"})
    assert await get(http, "/knowledge/global") == {"entities": [], "edges": []}


async def test_what_a_user_says_of_themselves_has_a_name_for_others(http: ClientSession) -> None:
    await add_messages(http, "a", "I live in Porto", user_id="ann", shared=True)
    await add_messages(http, "b", "I live in Oslo", shared=True)

    edges = (await get(http, "/knowledge/global"))["edges"]

    assert [(edge["from"], edge["to"]) for edge in edges] == [("ann", "Porto")]


async def test_two_users_who_disagree_are_a_conflict_and_one_who_changed_is_none(http: ClientSession) -> None:
    for day, (session_id, user_id, text) in enumerate(
        [
            ("a", "ben", "Ann works at Xylo"),
            ("b", "cleo", "Ann works at Ypsilon"),
            ("a", "ben", "Eve works at Xylo"),
            ("c", "ben", "Eve works at Ypsilon"),
        ],
        start=1,
    ):
        message = {
            "role": "user",
            "content": text,
            "timestamp": f"2026-04-0{day}T10:00:00Z",
            "session": {"user_id": user_id},
        }
        assert (await http.post(f"/sessions/{session_id}/messages", json=message)).status == 204
        await http.put(f"/sessions/{session_id}/visibility", json={"visibility": "Shared"})

    [conflict] = (await get(http, "/knowledge/global/conflicts"))["conflicts"]

    assert (conflict["from"], conflict["relationship_type"], conflict["targets"]) == (
        "Ann",
        "works_at",
        ["Xylo", "Ypsilon"],
    )
    assert [edge["sources"][0]["session_id"] for edge in conflict["statements"]] == ["a", "b"]
