"""Statements over HTTP: what is true now, what was, and who says so."""

from collections.abc import Mapping
from typing import Any

import pytest
from aiohttp import ClientSession

URL = "/sessions/s1/knowledge"
HOME = "/users/ann/knowledge"
NOW = "2026-05-01T00:00:00.000Z"
"""What the node's clock says."""


async def state(http: ClientSession, *statements: Mapping[str, Any], url: str = URL) -> list[dict[str, Any]]:
    response = await http.post(url, json={"statements": statements})
    assert response.status == 200, await response.text()
    done: list[dict[str, Any]] = (await response.json())["statements"]
    return done


def build_residence(city: str, since: str | None = None, **others: str) -> dict[str, str]:
    validity = {} if since is None else {"valid_from": f"{since}T00:00:00Z"}
    return {"relation": "lives_in", "object": city, **validity, **others}


async def get_edges(http: ClientSession, query: str = "", url: str = URL) -> list[str]:
    """Return the edges as `Porto 2026-01-01 to 2026-03-01`."""
    response = await http.get(f"{url}?{query}")
    assert response.status == 200, await response.text()
    return [
        f"{edge['to']} {edge['valid_from'][:10]} to {(edge['valid_to'] or '')[:10]}".strip()
        for edge in (await response.json())["edges"]
    ]


@pytest.mark.slow
@pytest.mark.parametrize("url", [URL, HOME])
async def test_a_statement_is_returned_with_its_source(http: ClientSession, url: str) -> None:
    [done] = await state(http, build_residence("Porto", id="st-1"), url=url)

    assert done == {"id": "st-1", "index": 1, "status": "created", "ended": [], "beside": []}
    knowledge = await (await http.get(url)).json()
    assert knowledge == {
        **({"session_id": "s1"} if url == URL else {"user_id": "ann"}),
        "entities": [
            {"name": "user", "entity_type": "Person", "attributes": {}},
            {"name": "Porto", "entity_type": "Place", "attributes": {}},
        ],
        "edges": [
            {
                "from": "user",
                "relationship_type": "lives_in",
                "to": "Porto",
                "id": "st-1",
                "valid_from": NOW,
                "valid_to": None,
                "current": True,
                "by": "client",
                "sources": [
                    {
                        "statement_id": "st-1",
                        "session_id": "s1" if url == URL else None,
                        "message_id": None,
                        "index": 1,
                        "timestamp": NOW,
                        "quote": "",
                    }
                ],
            }
        ],
        "next_cursor": None,
    }


async def test_a_new_value_replaces_the_old_one_which_stays_as_history(http: ClientSession) -> None:
    await state(http, build_residence("Porto", "2026-01-01"))
    [done] = await state(http, build_residence("Oslo", "2026-03-01"))

    assert done["ended"] == ["Porto"]
    assert await get_edges(http) == ["Oslo 2026-03-01 to"]
    assert await get_edges(http, "history=true") == ["Porto 2026-01-01 to 2026-03-01", "Oslo 2026-03-01 to"]
    assert await get_edges(http, "valid_at=2026-02-01T00:00:00Z") == ["Porto 2026-01-01 to 2026-03-01"]


async def test_after_a_false_statement_is_forgotten_the_older_one_holds_again(http: ClientSession) -> None:
    await state(http, build_residence("Porto", "2026-01-01"), build_residence("Oslo", "2026-03-01", id="false"))

    deleted = await http.delete(f"{URL}/statements/false")

    assert deleted.status == 204
    assert await get_edges(http, "history=true") == ["Porto 2026-01-01 to"]
    assert (await http.delete(f"{URL}/statements/false")).status == 204


async def test_a_past_read_has_only_earlier_statements(http: ClientSession) -> None:
    await state(http, build_residence("Porto", "2026-01-01", id="a"))
    await state(http, build_residence("Oslo", "2026-03-01", id="b"))
    await state(http, build_residence("Bergen", "2026-03-01", id="b"))  # corrected

    at = "valid_at=2026-04-01T00:00:00Z"
    assert [await get_edges(http, f"{at}&as_of={index}") for index in (1, 2, 3)] == [
        ["Porto 2026-01-01 to"],
        ["Oslo 2026-03-01 to"],
        ["Bergen 2026-03-01 to"],
    ]


async def test_a_backdated_statement_was_valid_but_not_yet_known(http: ClientSession) -> None:
    await state(http, build_residence("Porto", "2026-01-01"))
    await state(http, build_residence("Oslo", "2026-03-01"))

    at = "valid_at=2026-03-02T00:00:00Z"
    assert await get_edges(http, f"{at}&as_of=1") == ["Porto 2026-01-01 to"]
    assert await get_edges(http, at) == ["Oslo 2026-03-01 to"]


async def test_a_new_conversation_has_what_was_stated_in_an_earlier_one(http: ClientSession) -> None:
    for session_id, text in (("s1", "Send it to Rua Nova 1 from now on"), ("s2", "Hello")):
        message = {"id": "m1", "role": "user", "content": text, "session": {"user_id": "ann"}}
        await http.post(f"/sessions/{session_id}/messages", json=message)
    await state(http, {"relation": "address", "object": "Rua Nova 1", "session_id": "s1", "message_id": "m1"}, url=HOME)

    context = await (await http.get("/sessions/s2/context?scope=user")).json()

    assert "- address: Rua Nova 1 (since 2026-05-01)" in context["context"]


async def test_only_the_latest_of_many_other_values_are_reported(http: ClientSession) -> None:
    await state(http, *({"relation": "likes", "object": f"song {number}"} for number in range(30)))

    [done] = await state(http, {"relation": "likes", "object": "rain"})

    assert done["beside"] == [f"song {number}" for number in range(10, 30)]


async def test_other_current_values_are_reported(http: ClientSession) -> None:
    await state(http, {"relation": "has_friend", "object": "Ana"})

    [done] = await state(http, {"relation": "has friend", "object": "Ben"})

    assert (done["ended"], done["beside"]) == ([], ["Ana"])


async def test_a_statement_is_erased_with_its_source_message(http: ClientSession) -> None:
    message = {"id": "m1", "role": "user", "content": "I moved to Porto", "timestamp": "2026-02-03T10:00:00Z"}
    await http.post("/sessions/s1/messages", json=message)
    await state(http, build_residence("Porto", message_id="m1"))

    [edge] = (await (await http.get(URL)).json())["edges"]
    assert edge["valid_from"] == "2026-02-03T10:00:00.000Z"
    [source] = edge["sources"]
    assert (source["message_id"], source["quote"]) == ("m1", "I moved to Porto")

    await http.delete("/sessions/s1/messages/m1")

    assert await get_edges(http, "history=true") == []


async def test_user_knowledge_outlives_its_source_conversation(http: ClientSession) -> None:
    await http.post("/sessions/s1/messages", json={"id": "m1", "role": "user", "content": "I moved to Porto"})
    await state(http, build_residence("Porto", message_id="m1", session_id="s1"), url=HOME)
    [edge] = (await (await http.get(HOME)).json())["edges"]
    assert edge["sources"][0]["quote"] == "I moved to Porto"

    await http.delete("/sessions/s1")

    [edge] = (await (await http.get(HOME)).json())["edges"]
    assert edge["to"] == "Porto"
    assert (edge["sources"][0]["session_id"], edge["sources"][0]["message_id"]) == (None, None)


async def test_the_same_request_again_changes_nothing(http: ClientSession) -> None:
    headers = {"Idempotency-Key": "k1"}
    first, repeated = [
        await (await http.post(URL, json={"statements": [build_residence("Porto")]}, headers=headers)).json()
        for _ in range(2)
    ]

    assert (first["statements"][0]["status"], repeated["statements"][0]["status"]) == ("created", "duplicate")
    assert first["statements"][0]["id"] == repeated["statements"][0]["id"]


@pytest.mark.parametrize(
    ("session", "code"), [({"user_id": "bob"}, "session_conflict"), ({"metadata": {"": 1}}, "invalid_id")]
)
async def test_a_repeated_statement_is_validated_like_a_new_one(http: ClientSession, session: Any, code: str) -> None:
    statements = [build_residence("Porto", id="st1")]
    await http.post(URL, json={"statements": statements, "session": {"user_id": "ann"}})

    response = await http.post(URL, json={"statements": statements, "session": session})

    assert (await response.json()).get("code") == code


async def test_a_list_can_be_read_in_pages(http: ClientSession) -> None:
    await state(http, *({"relation": "likes", "object": liked} for liked in ("tea", "rain", "jazz")))

    first = await (await http.get(f"{URL}?limit=2")).json()
    second = await (await http.get(f"{URL}?limit=2&cursor={first['next_cursor']}")).json()

    assert [edge["to"] for edge in first["edges"] + second["edges"]] == ["tea", "rain", "jazz"]
    assert second["next_cursor"] is None


@pytest.mark.parametrize(
    ("statement", "status", "expected_detail"),
    [
        ({"relation": "lives_in"}, 400, "statements[0].object is missing"),
        ({"relation": "lives_in", "object": " "}, 400, "statements[0].object must not be blank"),
        ({"relation": "_", "object": "x"}, 400, "statements[0].relation is '_'; it takes a word"),
        ({"relation": "r" * 65, "object": "x"}, 400, "statements[0].relation has 65 characters; it takes 1 to 64"),
        (build_residence("Porto", valid_from="yesterday"), 400, "statements[0].valid_from is 'yesterday'"),
        (build_residence("Porto", "2026-03-01", valid_to="2026-02-01T00:00:00Z"), 400, "before valid_from"),
        (build_residence("Porto", message_id="m9"), 404, "message 'm9' is unknown"),
        (build_residence("Porto", session_id="s2", message_id="m9"), 400, "is for statements about a user"),
    ],
)
async def test_an_invalid_statement_is_refused_with_the_reason(
    http: ClientSession, statement: Mapping[str, str], status: int, expected_detail: str
) -> None:
    response = await http.post(URL, json={"statements": [statement]})

    assert (response.status, expected_detail in (await response.json())["detail"]) == (status, True), (
        await response.text()
    )


async def test_nothing_is_known_of_an_unknown_session(http: ClientSession) -> None:
    assert await (await http.get(URL)).json() == {
        "session_id": "s1",
        "entities": [],
        "edges": [],
        "next_cursor": None,
    }
