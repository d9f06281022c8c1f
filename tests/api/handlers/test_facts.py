import pytest
from aiohttp import ClientSession

from engram.api.handlers import facts
from engram.api.request_context import RequestContext
from engram.projections.primary.rows import FactRow

URL = "/sessions/s1/core-memory"


async def test_a_fact_is_pinned_and_listed(http: ClientSession) -> None:
    pinned = await http.put(URL, json={"fact": "Ann lives in Oslo", "id": "f1"})

    assert (pinned.status, pinned.headers["Engram-Fact-Id"], pinned.headers["Engram-Index"]) == (204, "f1", "1")
    assert await (await http.get(URL)).json() == {
        "facts": [
            {
                "id": "f1",
                "fact": "Ann lives in Oslo",
                "tokens": 4,
                "index": 1,
                "pinned_at": "2026-05-01T00:00:00.000Z",
            }
        ]
    }


async def test_pinning_the_same_fact_again_returns_the_existing_one(http: ClientSession) -> None:
    await http.put(URL, json={"fact": "Ann lives in Oslo", "id": "f1"})
    await http.put(URL, json={"fact": "Ann has a cat", "id": "f2"})

    repeated = await http.put(URL, json={"fact": "Ann lives in Oslo"})

    assert (repeated.status, repeated.headers["Engram-Fact-Id"], repeated.headers["Engram-Index"]) == (204, "f1", "1")


async def test_a_fact_id_taken_by_another_fact_is_a_conflict(http: ClientSession) -> None:
    await http.put(URL, json={"fact": "Ann lives in Oslo", "id": "f1"})

    response = await http.put(URL, json={"fact": "Ann lives in Bergen", "id": "f1"})

    problem = await response.json()
    assert (response.status, problem["code"]) == (409, "fact_conflict")
    assert "`replaces`" in problem["detail"]


async def list_facts(http: ClientSession) -> dict[str, str]:
    return {fact["id"]: fact["fact"] for fact in (await (await http.get(URL)).json())["facts"]}


@pytest.mark.slow
@pytest.mark.parametrize("new_id", ["f1", "f2"])
async def test_a_fact_replaces_another_atomically(http: ClientSession, new_id: str) -> None:
    await http.put(URL, json={"fact": "Ann lives in Oslo", "id": "f1"})

    body = {"fact": "Ann lives in Bergen", "id": new_id, "replaces": "f1"}
    first, repeated = [await http.put(URL, json=body) for _ in range(2)]

    assert (first.status, first.headers["Engram-Fact-Id"], first.headers["Engram-Index"]) == (204, new_id, "2")
    assert (repeated.status, repeated.headers["Engram-Fact-Id"]) == (204, new_id)
    assert await list_facts(http) == {new_id: "Ann lives in Bergen"}
    [event] = (await (await http.get("/sessions/s1/history?types=FactPinned")).json())["events"]
    assert (event["text"], event["index"]) == ("Ann lives in Bergen", 2)


async def test_an_existing_fact_can_replace_another(http: ClientSession) -> None:
    await http.put(URL, json={"fact": "Ann lives in Oslo", "id": "f1"})
    await http.put(URL, json={"fact": "Ann lives in Bergen", "id": "f2"})

    response = await http.put(URL, json={"fact": "Ann lives in Bergen", "replaces": "f1"})

    assert (response.status, response.headers["Engram-Fact-Id"], response.headers["Engram-Index"]) == (204, "f2", "3")
    assert await list_facts(http) == {"f2": "Ann lives in Bergen"}


@pytest.mark.slow
async def test_nothing_is_replaced_where_the_new_fact_is_refused(http: ClientSession) -> None:
    for fact_id, fact in (("f1", "Ann lives in Oslo"), ("f2", "Ann has a cat")):
        await http.put(URL, json={"fact": fact, "id": fact_id})

    conflict = await http.put(URL, json={"fact": "Ann lives in Bergen", "id": "f2", "replaces": "f1"})
    unknown = await http.put(URL, json={"fact": "Ann lives in Bergen", "replaces": "f3"})

    assert (conflict.status, (await conflict.json())["code"]) == (409, "fact_conflict")
    assert (unknown.status, (await unknown.json())["code"]) == (404, "fact_not_found")
    assert await list_facts(http) == {"f1": "Ann lives in Oslo", "f2": "Ann has a cat"}


async def test_prefer_representation_returns_the_fact(http: ClientSession) -> None:
    response = await http.put(URL, json={"fact": "Ann lives in Oslo"}, headers={"Prefer": "return=representation"})

    assert (response.status, (await response.json())["fact"]) == (200, "Ann lives in Oslo")


async def test_unpinning_is_idempotent(http: ClientSession) -> None:
    await http.put(URL, json={"fact": "Ann lives in Oslo", "id": "f1"})

    assert (await http.delete(f"{URL}/f1")).status == 204
    assert await (await http.get(URL)).json() == {"facts": []}
    assert (await http.delete(f"{URL}/f1")).status == 204


async def test_a_fact_that_is_unpinned_while_it_is_pinned_again_is_pinned(
    http: ClientSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    await http.put(URL, json={"fact": "Ann lives in Oslo", "id": "f1"})
    look = facts.find_fact
    looks: list[int] = []

    async def unpin_and_look(context: RequestContext, session_id: str, log_index: int) -> FactRow | None:
        looks.append(log_index)
        if len(looks) == 1:  # between the ledger's verdict and the look at the fact that it names
            assert (await http.delete(f"{URL}/f1")).status == 204
        return await look(context, session_id, log_index)

    monkeypatch.setattr(facts, "find_fact", unpin_and_look)
    response = await http.put(URL, json={"fact": "Ann lives in Oslo", "id": "f2"})

    assert (response.status, response.headers["Engram-Fact-Id"]) == (204, "f2")
    assert [fact["id"] for fact in (await (await http.get(URL)).json())["facts"]] == ["f2"]


async def test_a_fact_that_is_unpinned_at_once_was_pinned(http: ClientSession, monkeypatch: pytest.MonkeyPatch) -> None:
    async def find_nothing(context: RequestContext, session_id: str, log_index: int) -> FactRow | None:
        return None

    monkeypatch.setattr(facts, "find_fact", find_nothing)
    response = await http.put(
        URL, json={"fact": "Ann lives in Oslo", "id": "f1"}, headers={"Prefer": "return=representation"}
    )

    assert (response.status, response.headers["Engram-Fact-Id"]) == (204, "f1")


async def test_an_invalid_idempotency_key_is_refused_even_if_the_fact_has_an_id(http: ClientSession) -> None:
    response = await http.put(URL, json={"fact": "likes tea", "id": "f1"}, headers={"Idempotency-Key": "x" * 201})

    assert (response.status, (await response.json())["code"]) == (400, "invalid_id")


async def test_an_idempotency_key_deduplicates_a_fact(http: ClientSession) -> None:
    key = {"Idempotency-Key": "fact-1"}

    first, repeated = [await http.put(URL, json={"fact": "likes tea"}, headers=key) for _ in range(2)]
    other = await http.put(URL, json={"fact": "likes coffee"}, headers=key)

    assert first.headers["Engram-Fact-Id"] == repeated.headers["Engram-Fact-Id"]
    assert (other.status, (await other.json())["code"]) == (409, "fact_conflict")
