"""Over HTTP: queries that nobody should send are answered, explained, and kept within the budget of a context."""

from itertools import product

import pytest
from aiohttp import ClientSession

from engram.limits import TEXT_BYTES_MAX
from engram.recall.ranking.query_vectors import QUERY_CHARS_MAX
from tests.recall.test_hostile_queries import HOSTILE, TALK

QUERIES = {name: query for name, query in HOSTILE.items() if query.strip() and len(query.encode()) <= TEXT_BYTES_MAX}
URL_CHARACTERS_MAX = 800
"""An ideograph takes nine bytes of a URL."""


@pytest.fixture(autouse=True)
async def seeded_session(http: ClientSession) -> None:
    messages = [{"role": "user", "content": text} for text in TALK if text.strip()]
    assert (await http.post("/sessions/talk/messages", json={"messages": messages})).status == 200


@pytest.mark.slow
async def test_every_query_is_answered_and_explained(subtests: pytest.Subtests, http: ClientSession) -> None:
    for (name, query), top_k in product(QUERIES.items(), (1, 200)):
        with subtests.test(route="search", query=name, top_k=top_k):
            response = await http.post("/sessions/talk/search", json={"query": query, "top_k": top_k, "explain": True})

            assert response.status == 200
            body = await response.json()
            assert 1 <= len(body["results"]) <= top_k
            assert [hit["explain"]["rank"] for hit in body["results"]] == list(range(1, len(body["results"]) + 1))
            assert body["explain"]["beyond_top_k"] + len(body["results"]) == body["explain"]["messages"]


@pytest.mark.slow
async def test_a_context_for_any_query_stays_within_its_budget(subtests: pytest.Subtests, http: ClientSession) -> None:
    for (name, query), max_tokens in product(QUERIES.items(), (0, 60, 1000)):
        with subtests.test(route="get_context", query=name, max_tokens=max_tokens):
            params: dict[str, str | int] = {
                "query": query[:URL_CHARACTERS_MAX],
                "max_tokens": max_tokens,
                "explain": "true",
            }
            response = await http.get("/sessions/talk/context", params=params)

            assert response.status == 200
            assert (await response.json())["tokens"] <= max_tokens


async def test_of_a_long_query_the_beginning_is_searched_for(http: ClientSession) -> None:
    async def search(query: str) -> object:
        response = await http.post("/sessions/talk/search", json={"query": query, "top_k": 200})
        return (await response.json())["results"]

    beginning = ("lake " * 2000)[:QUERY_CHARS_MAX]

    assert await search("\n" * QUERY_CHARS_MAX + beginning + " nuts, ferries and the second of May") == await search(
        beginning
    )


async def test_a_query_that_is_longer_than_any_message_is_refused(http: ClientSession) -> None:
    response = await http.post("/sessions/talk/search", json={"query": "x" * (TEXT_BYTES_MAX + 1), "top_k": 1})

    assert response.status == 413
    assert (await response.json())["code"] == "too_large"
    assert str(TEXT_BYTES_MAX) in (await response.json())["detail"]


async def test_a_top_k_outside_its_limits_is_refused(subtests: pytest.Subtests, http: ClientSession) -> None:
    for top_k in (0, -1, 201, 10**30, 1.5, True, "5"):
        with subtests.test(route="search", top_k=top_k):
            response = await http.post("/sessions/talk/search", json={"query": "lake", "top_k": top_k})

            assert response.status == 400
            assert "top_k" in (await response.json())["detail"]


async def test_an_empty_query_is_refused(subtests: pytest.Subtests, http: ClientSession) -> None:
    for query in ("", " \t\n\u3000"):
        searched = await http.post("/sessions/talk/search", json={"query": query, "top_k": 1})
        packed = await http.get("/sessions/talk/context", params={"query": query})

        for response in (searched, packed):
            with subtests.test(route=response.url.name, query=query):
                assert response.status == 400
                assert "query" in (await response.json())["detail"]
