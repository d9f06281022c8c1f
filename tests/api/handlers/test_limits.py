"""A small request causes neither much work nor a large answer."""

from typing import Any

import pytest
from aiohttp import ClientSession

from tests.api.handlers.test_users import send_request

EMPTY_FILTERS: Any = {"or": [{"or": [{}] * 64}] * 64}


async def put(http: ClientSession, count: int, value: Any) -> None:
    for number in range(count):
        assert await send_request(http, "PUT", f"/documents/a/k{number}", {"value": value, "index": ["t"]}) is None


async def detail(http: ClientSession, path: str, body: Any) -> str:
    response = await http.post(path, json=body)
    assert response.status == 400
    return str((await response.json())["detail"])


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ({"in": {"n": list(range(101))}}, "filter.in['n'] has 101 values; the limit is 100"),
        ({"eq": {f"n{number}": 1 for number in range(65)}}, "the limit of a filter is 64"),
        ({"or": [{"and": [{"eq": {"n": 1}}] * 33}] * 2}, "filter.or[1].and[31] has one comparison too many"),
        (EMPTY_FILTERS, "one nested filter too many; the limit is 512"),
    ],
)
async def test_a_large_filter_is_refused(http: ClientSession, condition: Any, expected: str) -> None:
    assert expected in await detail(http, "/documents/search", {"filter": condition})
    assert expected in await detail(http, "/documents/batch", {"ops": [{"search": {"filter": condition}}]})


async def test_empty_filters_count_in_a_search_of_messages(http: ClientSession) -> None:
    assert "the limit is 512" in await detail(http, "/sessions/s/search", {"query": "x", "filter": EMPTY_FILTERS})


async def test_a_filter_at_its_limits_works(http: ClientSession) -> None:
    await put(http, 1, {"n": 6399})
    condition = {"or": [{"in": {"n": list(range(start, start + 100))}} for start in range(0, 6400, 100)]}

    assert len((await send_request(http, "POST", "/documents/search", {"filter": condition}))["results"]) == 1


@pytest.mark.slow
async def test_a_filter_that_looks_at_too_many_values_is_refused(http: ClientSession) -> None:
    await put(http, 1, {"n": [0] * 100_000})

    condition = {"or": [{"eq": {"n[*].x": 1}}] * 64}

    assert "more than 2000000 documents and values" in await detail(http, "/documents/search", {"filter": condition})


@pytest.mark.slow
async def test_a_large_response_is_refused_and_can_be_read_in_pages(http: ClientSession) -> None:
    await put(http, 70, {"t": "tea", "text": "x" * 250_000})

    for query in (None, "tea"):
        assert await send_request(http, "POST", "/documents/search", {"query": query, "limit": 70}) == (
            413,
            "answer_too_large",
        )
        page = await send_request(http, "POST", "/documents/search", {"query": query, "limit": 70, "offset": 68})
        assert len(page["results"]) == 2


@pytest.mark.parametrize("read", [{"search": {}}, {"get": {"namespace": ["a"], "key": "k0"}}])
async def test_a_batch_with_a_large_response_is_refused_before_it_writes(http: ClientSession, read: Any) -> None:
    await put(http, 1, {"text": "x" * 250_000})

    body = {"ops": [{"delete": {"namespace": ["a"], "key": "k0"}}, *[read] * 70]}

    assert await send_request(http, "POST", "/documents/batch", body) == (413, "answer_too_large")
    assert (await http.get("/documents/a/k0")).status == 200


async def test_unpaged_responses_have_a_size_limit(http: ClientSession, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("engram.limits.RESPONSE_BYTES_MAX", 3000)
    for number in range(2):
        text = f"tea {number} " + "é" * 1000
        await send_request(
            http, "POST", "/sessions/s/messages", {"role": "user", "content": text, "session": {"user_id": "ann"}}
        )
        await send_request(http, "PUT", "/documents/a/k", {"value": {"text": text}})
        for holder in ("/sessions/facts", "/users/ann"):
            await send_request(http, "PUT", f"{holder}/core-memory", {"fact": text})
    search = {"query": "tea", "repeats": True}
    paths = ("/sessions/s/diff", "/sessions/facts/diff", "/namespaces/a/diff?from=2", "/sessions/facts/core-memory")

    responses = [
        await send_request(http, "POST", "/sessions/s/search", search),
        await send_request(http, "POST", "/search", {**search, "user_id": "ann"}),
        *[await send_request(http, "GET", path) for path in (*paths, "/users/ann/core-memory", "/core-memory")],
    ]

    assert responses == [(413, "answer_too_large")] * 8
    assert len((await send_request(http, "POST", "/sessions/s/search", {**search, "top_k": 1}))["results"]) == 1


@pytest.mark.slow
@pytest.mark.parametrize("path", ["{" + ",".join(["n[*]"] * 32) + "}", "{" + ",".join("n" * 64) + "}"])
async def test_index_paths_that_multiply_a_document_are_refused(http: ClientSession, path: str) -> None:
    value = {"n": [0] * 100_000}

    assert await send_request(http, "PUT", "/documents/a/k", {"value": value, "index": [path]}) == (
        400,
        "invalid_value",
    )
    assert await send_request(http, "PUT", "/documents/a/k", {"value": value, "index": ["n[*]", "$"]}) is None
