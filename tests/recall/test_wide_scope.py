"""Searches and contexts over more sessions than are searched together, through the API, with a real LanceDB."""

import asyncio
import json
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from engram.api.app import build_application
from engram.api.memory import reads
from engram.api.server import HttpServer
from engram.commands import MessageDraft, MessageVectors, RecordDraft, append_messages, create_session, put_records
from engram.disk.batches import Batch
from engram.events import NOTES_COLLECTION, Chunk, encode
from engram.observability.metrics import Metrics
from engram.projections.lance.feed import FeedOptions, LanceFeed
from engram.projections.lance.line_feed import LineFeed
from engram.projections.lance.store import LanceStore
from engram.projections.primary import wide_scope
from engram.recall.context.reader import ContextReader
from engram.recall.lines import pruning as line_pruning
from engram.recall.lines.lance_rows import LINE_EMBEDDER
from engram.recall.past.as_of import AsOfReader
from engram.recall.scope import pruning as scope_pruning
from engram.recall.search.searcher import NO_DEPENDENCIES, Searcher
from engram.util.clock import SystemClock
from tests.api.auth.keyed import KeyedClient
from tests.api.node import NOW_MS, Letters, Node, Words, running_node
from tests.cluster.waiting import wait_until
from tests.data_folder import find_texts

pytestmark = [pytest.mark.slow, pytest.mark.long]

SESSIONS_MAX, CHOSEN, SESSIONS = 10, 6, 30
QUERY = "Where is ZX-48213?"
NEEDLE = "Parcel ZX-48213 lost, a tattoo of a cattle boat"
HAY = "Hmm, mud"
"""Like the words of the query it has none of the letters that are embedded: no vector is nearer."""


class Service:
    """A node with many users, of whom the first one said the needle."""

    def __init__(self, node: Node, feed: LanceFeed, feeding: asyncio.Task[None], client: KeyedClient) -> None:
        self.node, self.feed, self.feeding, self.client = node, feed, feeding, client
        self.key: str | None = None

    async def say(
        self, session_id: str, text: str, *, role: str = "user", metadata: object = None, **owner: str
    ) -> None:
        session = {"user_id": f"of-{session_id}", "agent_id": "bot", **owner}
        body = {"role": role, "content": text, "metadata": metadata or {}, "session": session}
        assert (await self.client.request("POST", f"/sessions/{session_id}/messages", json=body))[0] in {200, 204}

    async def bury(self, prefix: str) -> None:
        """Write so many sessions that none from before is among the latest, and wait for LanceDB."""
        for number in range(SESSIONS):
            await self.say(f"{prefix}{number}", HAY)

        async def has_caught_up() -> bool:
            return not await self.node.store.chunks_embedded_after(self.feed.status().cursor, 1)

        await wait_until(has_caught_up, "LanceDB has all vectors", within_s=60, every_s=0.01)

    async def describe(self, session_id: str, word: str) -> None:
        """Give a session's user a fact, and the session a statement and a note, all with a word; wait for LanceDB."""
        await self.client.request("PUT", f"/users/of-{session_id}/core-memory", json={"fact": f"Keeps {word}"})
        statement = {"relation": "sells", "object": word, "valid_from": "2020-01-01T00:00:00Z"}
        await self.client.request("POST", f"/sessions/{session_id}/knowledge", json={"statements": [statement]})
        session = await self.node.store.session(session_id, "default")
        [message] = await self.node.store.messages(session.session_key, limit=1)
        note = json.dumps({"text": f"Fond of {word}", "kind": "likes", "quote": "x"})
        draft = RecordDraft(
            "note", note, NOTES_COLLECTION, message_id=message.message_id, source_index=message.log_index
        )
        self.node.log.propose(
            encode(put_records(tenant="default", session_id=session_id, drafts=[draft], at_ms=NOW_MS))
        )

        async def is_copied() -> bool:
            return bool(find_texts(self.node.folder / "wide", [f"Fond of {word}"]))

        await wait_until(is_copied, "LanceDB has the note", within_s=60, every_s=0.01)

    async def find_lines(self, query: str = "bees", **body: object) -> tuple[set[str], bool]:
        response = await self.search(**{"query": query, "kinds": ["facts", "statements", "notes"], **body})
        assert response["explain"]["store"] == "lancedb"
        return {hit["text"] for hit in response["results"] if query in hit["text"]}, response.get("degraded", False)

    async def use_key(self, **limits: str) -> None:
        operator = (await self.client.create_key(None, rights=["operator"]))[1]["key"]
        self.key = (await self.client.create_key(operator, rights=["read"], **limits))[1]["key"]

    async def search(self, **body: object) -> Any:
        body = {
            "query": QUERY,
            "explain": True,
            "repeats": True,
            "top_k": 3,
            **(body if "agent_id" in body else {"everybody": True, **body}),
        }
        status, response = await self.client.request("POST", "/search", self.key, json=body)
        assert status == 200, response
        return response

    async def context(self, path: str, **params: str) -> Any:
        status, response = await self.client.request(
            "GET", path, self.key, params={"query": QUERY, "explain": "true", **params}
        )
        assert status == 200, response
        return response


@pytest.fixture
async def service(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Service]:
    for module in (wide_scope, scope_pruning, reads):
        monkeypatch.setattr(module, "SCOPE_SESSIONS_MAX", SESSIONS_MAX)
    for module in (wide_scope, scope_pruning, reads, line_pruning):
        monkeypatch.setattr(module, "CHOSEN_SESSIONS", CHOSEN)
    monkeypatch.setattr(scope_pruning, "WIDE_NEAREST_ROWS", 3)
    async with running_node(tmp_path) as node, asyncio.TaskGroup() as tasks:
        metrics, store = Metrics(version="0"), LanceStore(str(tmp_path / "wide"), model="letters", dimension=8)
        feed = LanceFeed(
            store,
            node.store,
            clock=SystemClock(),
            observer=metrics,
            log_last_index=0,
            options=FeedOptions(0.05),
            line_embedder=LINE_EMBEDDER,
        )
        feeding = tasks.create_task(feed.run())
        searcher = Searcher(
            node.store, Letters(), feed, dependencies=NO_DEPENDENCIES, cache_bytes_max=1 << 20, metrics=metrics
        )
        reader = ContextReader(node.store, searcher, Words(), short_term_count=20)
        as_of = AsOfReader(node.store, node.log, searcher, Words(), model="letters", short_term_count=20)
        services = replace(node.services(), searcher=searcher, context_reader=reader, as_of_reader=as_of)
        application = build_application(services)
        server = HttpServer(application, host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        try:
            async with aiohttp.ClientSession(server.url) as http:
                service = Service(node, feed, feeding, KeyedClient(http, {}))
                await service.say("first", NEEDLE)
                await service.bury("a")
                yield service
        finally:
            feeding.cancel()
            await server.stop()
            searcher.close()


def found_sessions(response: Any) -> list[str]:
    return [hit["session_id"] for hit in response["results"]]


@pytest.mark.parametrize("owner", [{}, {"agent_id": "bot"}])
async def test_an_old_message_is_found_by_its_words_among_few_sessions(service: Service, owner: dict[str, str]) -> None:
    response = await service.search(**owner)

    assert found_sessions(response)[0] == "first"
    assert response["sessions_left_out"] == response["explain"]["messages_left_out"] == SESSIONS + 1 - CHOSEN
    assert (response["explain"]["sessions"], response["explain"]["chosen_by"]) == (CHOSEN, "nearest")
    assert "degraded" not in response


async def test_the_past_is_searched_with_lancedb_and_later_matches_take_no_place(service: Service) -> None:
    then = await service.search(agent_id="bot")
    params = {"as_of": service.node.store.applied_index}
    for session_id in ("a1", "a2", "a3", "later1", "later2", "later3", "later4"):
        await service.say(session_id, QUERY)
    await service.bury("b")

    body = {"query": QUERY, "agent_id": "bot", "repeats": True, "top_k": 3}
    _, response = await service.client.request("POST", "/search", params=params, json=body)

    assert [hit["text"] for hit in response["results"]] == [NEEDLE, HAY, HAY]
    assert response["sessions_left_out"] == then["sessions_left_out"]
    assert "degraded" not in response


@pytest.mark.parametrize(("scope", "store"), [("user", "memory"), ("agent", "lancedb")])
async def test_a_prompt_recalls_from_the_oldest_of_many_chats(service: Service, scope: str, store: str) -> None:
    for number in range(SESSIONS):
        await service.say(f"own{number}", HAY, user_id="of-first")
    await service.bury("b")
    await service.say("now", QUERY, user_id="of-first")

    prompt = await service.context("/sessions/now/context", scope=scope, prompt="openai")

    assert NEEDLE in str(prompt["arguments"])
    assert (prompt["explain"]["search"]["store"], prompt.get("degraded")) == (store, None)


async def test_what_lancedb_lacks_is_searched_too(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    async def read_nothing(*_: int) -> Batch[object]:
        return Batch()

    monkeypatch.setattr(service.node.store, "chunks_embedded_after", read_nothing)
    await service.say("a3", "ZX-48213 came after all, by cattle boat")
    for number in range(CHOSEN):
        await service.say(f"new{number}", HAY)

    assert {"first", "a3"} <= set(found_sessions(await service.search(top_k=4)))


async def test_without_lancedb_the_latest_sessions_are_searched(service: Service) -> None:
    service.feeding.cancel()
    await asyncio.wait([service.feeding])

    response = await service.search(top_k=50)

    assert set(found_sessions(response)) == {f"a{number}" for number in range(SESSIONS - SESSIONS_MAX, SESSIONS)}
    assert (response["explain"]["chosen_by"], response["degraded"]) == ("latest", True)


async def test_without_lancedb_a_context_is_degraded_if_it_searches(service: Service) -> None:
    service.feeding.cancel()
    await asyncio.wait([service.feeding])

    searched = await service.context("/context", agent_id="bot")
    greeted = await service.context("/context", agent_id="bot", query="Hello")

    assert (searched.get("degraded"), greeted.get("degraded")) == (True, None)


async def test_better_matches_of_other_tenants_and_agents_take_no_place(service: Service) -> None:
    for number in range(4):
        where = {"tenant": "other", "session_id": f"a{number}", "at_ms": NOW_MS}
        chunk = Chunk(start=0, end=len(QUERY), vector=Letters().embed([QUERY]).astype("<f2").tobytes())
        draft, vectors = (
            MessageDraft("m", "user", QUERY, None, None, {}, tokens=3),
            MessageVectors("letters", 8, [chunk]),
        )
        events = create_session(agent_id="bot", user_id=None, metadata={}, **where)
        service.node.log.propose(encode(events + append_messages(drafts=[draft], vectors=[vectors], **where)))
        await service.say(f"theirs{number}", QUERY, agent_id="other")
    await service.bury("b")

    response = await service.search(agent_id="bot")

    assert await service.node.store.session("a0", "other") is not None
    assert (found_sessions(response)[0], response["results"][0]["text"]) == ("first", NEEDLE)
    assert QUERY not in {hit["text"] for hit in response["results"]}


async def test_a_key_with_a_prefix_finds_and_counts_its_own_sessions_only(service: Service) -> None:
    await service.say("a-mine", "ZX-48213 is mine, and so is that little cattle boat")
    for number in range(4):
        await service.say(f"theirs{number}", QUERY)
    await service.bury("ab")
    await service.use_key(session_prefix="a")

    response, context = await service.search(), await service.context("/sessions/a0/context", scope="agent")

    assert found_sessions(response)[0] == "a-mine"
    assert all(session_id.startswith("a") for session_id in found_sessions(response))
    assert (
        response["sessions_left_out"] == context["explain"]["search"]["sessions_left_out"] == 2 * SESSIONS + 1 - CHOSEN
    )
    assert "is mine" in str(context)
    assert NEEDLE not in str(context)


async def test_a_key_of_another_agent_learns_nothing(service: Service) -> None:
    await service.use_key(agent_id="other")

    response, context = await service.search(agent_id="bot"), await service.context("/context", agent_id="bot")

    assert (response["results"], response.get("sessions_left_out", 0)) == ([], 0)
    assert NEEDLE not in str(context)
    assert "sessions_left_out" not in str(context)


@pytest.mark.parametrize(
    "where",
    [
        {"eq": {"user_id": "of-a7"}},
        {"in": {"session_id": ["a7", "unknown"]}},
        {"or": [{"eq": {"user_id": user}} for user in ("of-a7", "x")]},
    ],
)
async def test_sessions_that_a_filter_names_are_searched_without_lancedb(service: Service, where: object) -> None:
    service.feeding.cancel()
    await asyncio.wait([service.feeding])

    response = await service.search(filter=where)

    assert (found_sessions(response), response.get("degraded")) == (["a7"], None)


async def test_lancedb_applies_a_filter_on_the_role(service: Service) -> None:
    await service.say("answer", "No idea about that cattle", role="assistant")
    await service.bury("b")

    assert found_sessions(await service.search(filter={"roles": ["assistant"]})) == ["answer"]


async def test_a_context_has_old_matches_and_the_old_instructions_of_its_user(service: Service) -> None:
    await service.say("earlier", "From now on, always answer in French.", user_id="ann")
    await service.bury("b")
    await service.say("now", "Hello", user_id="ann")

    context = await service.context("/sessions/now/context", scope="agent")

    assert context["explain"]["search"]["sessions"] == CHOSEN
    assert NEEDLE in str(context)
    assert "always answer in French" in context["context"]


@pytest.mark.parametrize(
    "where",
    [
        {"eq": {"metadata.topic": "billing"}},
        {"not": {"contains": {"metadata.topic": "turn"}}, "gt": {"metadata.amount": 5}},
        {"or": [{"eq": {"metadata.tags": "late"}}, {"roles": ["tool"]}]},
    ],
)
async def test_lancedb_applies_a_filter_on_metadata(service: Service, where: object) -> None:
    await service.say("bill", "Charged twice", metadata={"topic": "billing", "amount": 10, "tags": ["late"]})
    for number in range(8):
        await service.say(f"return{number}", NEEDLE, metadata={"topic": "returns", "amount": 10})
    await service.bury("b")

    response = await service.search(query="a cattle boat", filter=where)

    assert (found_sessions(response), response.get("degraded")) == (["bill"], None)
    assert response["explain"]["store"] == "lancedb"


async def test_fewer_hits_than_asked_for_are_degraded_if_the_scope_has_more(service: Service) -> None:
    response = await service.search(top_k=20)

    assert (len(response["results"]), response["degraded"]) == (SESSIONS_MAX, True)


async def test_a_search_is_degraded_while_lancedb_is_far_behind(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def read_nothing(*_: int) -> Batch[object]:
        return Batch()

    monkeypatch.setattr(service.node.store, "chunks_embedded_after", read_nothing)
    for number in range(SESSIONS):
        await service.say(f"new{number}", HAY)

    assert (await service.search())["degraded"]


async def test_the_same_words_of_different_users_are_no_repeats_nor_are_the_replies_to_them(
    service: Service,
) -> None:
    for number in range(4):
        await service.say(f"u{number}", "A cattle boat", metadata={"new": True})
        await service.say(f"u{number}", "That little boat", role="assistant", metadata={"new": True})

    response = await service.search(query="boat", repeats=False, top_k=8, filter={"eq": {"metadata.new": True}})

    assert sorted((hit["role"], hit.get("times", 1)) for hit in response["results"]) == [
        *[("assistant", 1)] * 4,
        *[("user", 1)] * 4,
    ]


BEES = {"Keeps bees", "sells: bees", "Fond of bees"}


@pytest.fixture
async def described(service: Service) -> Service:
    """An old session is about bees, and later ones are about other things."""
    await service.say("keeper", HAY, metadata={"topic": "garden"})
    await service.describe("keeper", "bees")
    await service.bury("b")
    for number, word in enumerate(("trains", "invoices", "engines")):
        await service.describe(f"b{number}", word)
    await service.bury("c")
    return service


async def test_old_facts_statements_and_notes_of_everybody_are_found(described: Service) -> None:
    assert await described.find_lines() == (BEES, False)
    assert await described.find_lines(agent_id="bot", top_k=2) == (BEES - {"Keeps bees"}, False)
    assert await described.find_lines(kinds=["facts"]) == ({"Keeps bees"}, False)


async def test_a_search_of_lines_counts_the_sessions_that_it_left_out(described: Service) -> None:
    response = await described.search(query="bees", kinds=["notes"], filter={"eq": {"metadata.topic": "garden"}})

    total, searched = 3 * SESSIONS + 2, CHOSEN + 1  # the latest, and the keeper's
    assert response["sessions_left_out"] == response["explain"]["sessions_left_out"] == total - searched


async def test_a_search_that_left_out_users_but_no_session_is_degraded(service: Service) -> None:
    for number in range(SESSIONS):
        await service.client.request("DELETE", f"/sessions/a{number}")
        await service.client.request("PUT", f"/users/u{number}/core-memory", json={"fact": "Keeps owls"})
    await service.describe("first", "bees")

    assert await service.find_lines() == (BEES, True)


async def test_lancedb_applies_filters_to_lines(described: Service) -> None:
    by_time = await described.find_lines(filter={"before": "2021-01-01T00:00:00Z"})
    by_message = await described.search(query="trains", kinds=["notes"], filter={"eq": {"metadata.topic": "garden"}})

    assert by_time == ({"sells: bees"}, False)
    assert [hit["text"] for hit in by_message["results"]] == ["Fond of bees"]


async def test_a_key_finds_only_the_lines_that_it_may_read(described: Service) -> None:
    await described.use_key(session_prefix="b")

    assert await described.find_lines() == (set(), False)
    assert await described.find_lines("trains", top_k=2) == ({"sells: trains", "Fond of trains"}, False)


async def test_a_line_that_lancedb_lacks_is_found_too(described: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    async def write_nothing(*_: object) -> Batch[object]:
        return Batch()

    monkeypatch.setattr(LineFeed, "write_batch", write_nothing)
    await described.client.request("PUT", "/users/without-chats/core-memory", json={"fact": "Keeps owls"})

    assert await described.find_lines("owls") == ({"Keeps owls"}, False)


async def test_a_statement_that_the_users_home_has_ended_is_not_found(described: Service) -> None:
    statement = {"relation": "sells", "object": "candles", "replaces": True}
    await described.client.request("POST", "/users/of-keeper/knowledge", json={"statements": [statement]})

    assert (await described.find_lines())[0] == BEES - {"sells: bees"}
