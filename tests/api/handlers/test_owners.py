"""Memory of a user or an agent, asked for without a session, and facts of a user's other sessions."""

from collections.abc import AsyncIterator
from typing import Any

import pytest
from aiohttp import ClientSession

from engram.api.app import build_application
from engram.api.server import HttpServer
from tests.api.fake_cluster import FakeCluster
from tests.api.node import Node


@pytest.fixture(autouse=True)
async def seeded_sessions(http: ClientSession) -> None:
    """Ann's two sessions, with two agents, and one of Bob's with the first."""
    for session, user, agent, text in (
        ("s1", "ann", "a1", "my cat is called Tom"),
        ("s2", "ann", "a2", "the cat was ill"),
        ("s3", "bob", "a1", "a cat of mine"),
    ):
        owner = {"user_id": user, "agent_id": agent}
        body = {"role": "user", "content": text, "id": f"of-{session}", "session": owner}
        assert (await http.post(f"/sessions/{session}/messages", json=body)).status == 204
        await http.put(f"/sessions/{session}/core-memory", json={"fact": f"a fact of {session}", "id": "f"})


async def search_session_ids(http: ClientSession, **params: Any) -> list[str]:
    response = await http.post("/search", json={"query": "cat"} | params)
    assert response.status == 200
    return sorted(hit["session_id"] for hit in (await response.json())["results"])


async def get_context(http: ClientSession, path: str = "/context", **params: str) -> Any:
    response = await http.get(path, params=params)
    assert response.status == 200
    return await response.json()


def list_sessions_by_section(context: Any) -> dict[str, list[str]]:
    """Return the sessions that each section has something of."""
    return {part["name"]: [item["session_id"] for item in part["items"]] for part in context["sections"]}


async def test_a_search_goes_through_all_sessions_of_an_owner(http: ClientSession) -> None:
    assert await search_session_ids(http, user_id="ann") == ["s1", "s2"]
    assert await search_session_ids(http, agent_id="a1") == ["s1", "s3"]
    assert await search_session_ids(http, user_id="ann", agent_id="a1") == ["s1"]
    assert await search_session_ids(http, user_id="nobody") == []
    assert await search_session_ids(
        http, user_id="ann", filter={"eq": {"session_id": "s2"}}, top_k=5, min_score=0.0
    ) == ["s2"]


async def test_a_conversation_begins_with_what_the_users_sessions_know(http: ClientSession) -> None:
    owner_context = await get_context(http, user_id="ann", query="cat")

    assert list_sessions_by_section(owner_context) == {
        "core": ["s1", "s2"],
        "memories": ["s1", "s2"],
        "conversation": [],
    }
    assert owner_context["context"].startswith("Core memories:\n- a fact of s1\n- a fact of s2\n\nMemories:\n")
    assert list_sessions_by_section(await get_context(http, user_id="ann")) == {
        "core": ["s1", "s2"],
        "memories": [],
        "conversation": [],
    }
    assert (await get_context(http, user_id="nobody", query="cat"))["context"] == ""


async def test_an_agents_facts_are_of_many_users_and_left_out(http: ClientSession) -> None:
    owner_context = await get_context(http, agent_id="a1", query="cat")

    assert list_sessions_by_section(owner_context) == {"core": [], "memories": ["s1", "s3"], "conversation": []}


async def test_the_owner_has_to_be_named(http: ClientSession) -> None:
    for response in (await http.post("/search", json={"query": "cat"}), await http.get("/context")):
        assert (response.status, (await response.json())["code"]) == (400, "invalid_value")
    assert (await http.post("/search", json={"query": "cat", "user_id": ""})).status == 400
    assert (await http.get("/context?scope=user&user_id=ann")).status == 400


async def test_an_owner_search_supports_as_of(http: ClientSession) -> None:
    """Entries 1 and 2 are of s1."""
    before = await get_context(http, user_id="ann", query="cat", as_of="2")
    response = await http.post("/search?as_of=2", json={"query": "cat", "user_id": "ann"})

    assert list_sessions_by_section(before) == {"core": ["s1"], "memories": ["s1"], "conversation": []}
    assert [hit["session_id"] for hit in (await response.json())["results"]] == ["s1"]
    assert response.headers["Engram-Index"] == "2"


async def test_forgotten_data_is_in_neither_search_nor_context(http: ClientSession) -> None:
    await http.delete("/sessions/s1")
    await http.delete("/sessions/s2/core-memory/f")

    assert list_sessions_by_section(await get_context(http, user_id="ann", query="cat")) == {
        "core": [],
        "memories": ["s2"],
        "conversation": [],
    }
    assert await search_session_ids(http, user_id="ann") == ["s2"]


async def test_with_the_scope_of_the_user_a_context_has_facts_of_the_other_sessions(http: ClientSession) -> None:
    async def core(**params: str) -> Any:
        return list_sessions_by_section(await get_context(http, "/sessions/s2/context", **params))["core"]

    assert await core(scope="user") == ["s1", "s2"]
    assert await core() == await core(scope="agent") == ["s2"]
    assert await core(scope="user", as_of="3") == ["s1"]


@pytest.fixture
async def follower(seeded_sessions: None, node: Node) -> AsyncIterator[ClientSession]:
    """The node again, as one that does not lead."""
    node.cluster = FakeCluster(node_id=2)
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    async with ClientSession(server.url) as client:
        yield client
    await server.stop()


async def test_a_follower_answers_by_itself(follower: ClientSession) -> None:
    assert await search_session_ids(follower, user_id="ann") == ["s1", "s2"]
    assert list_sessions_by_section(await get_context(follower, user_id="ann", min_index="6"))["core"] == ["s1", "s2"]


@pytest.mark.slow
@pytest.mark.usefixtures("impatient")
async def test_a_follower_does_not_answer_before_it_has_what_a_client_saw(follower: ClientSession) -> None:
    responses = [
        await follower.get("/context?user_id=ann&min_index=7"),
        await follower.post("/search?min_index=7", json={"query": "cat", "user_id": "ann"}),
    ]

    assert [(response.status, (await response.json())["code"]) for response in responses] == [(503, "not_ready")] * 2
