"""Whatever was asked, written or erased before, a prompt is the same with and without the caches. Texts are model-written."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from itertools import count
from pathlib import Path
from random import Random

import aiohttp
import pytest

from engram.api.app import build_application
from engram.api.server import HttpServer
from engram.recall.hits.search_types import SearchRequest
from engram.recall.past.as_of import AsOfReader
from engram.recall.ranking.top_hits import RankResult, rank_scope
from engram.recall.scope.pruning import PrunedScope
from engram.recall.search import searcher as search
from engram.recall.search.ranking_cache import Ranking, RankingCache
from engram.util.clock import DAY_MS
from tests.api.node import NOW_MS, Words, running_node
from tests.client.prompts import DOINGS, PADDING, THINGS
from tests.recall.rows import session

pytestmark = pytest.mark.slow

BOILER = "The boiler was serviced on 4 March by Halvorsen Heating, who charged 185 euros."
QUESTION = "When was my boiler serviced?"
FOLLOW_UP = "Put that in a table."
TEXTS = [
    QUESTION,
    FOLLOW_UP,
    "Translate it into French, please.",
    "Thanks!",
    "What did I say today?",
    "Quote Halvorsen, Porto, piano and guitar verbatim",
    "My wifi password is Tr0ub4dor&3x.",
    "What is my wifi password?",
    "Please never bring up my landlord again.",
    *(f"What about my {thing}?" for thing in THINGS[:4]),
]
OPTIONS = [
    {"now": "2026-07-01T10:00:00Z"},
    {"max_tokens": 400},
    {"recall": "strict"},
    {"memory_tool": True},
    {"private": "always"},
    {"max_matches": 1},
    {"query": "piano"},
]


class Memory:
    """Ann's chats on a node in this process."""

    def __init__(self, http: aiohttp.ClientSession) -> None:
        self.http = http
        self._ids = count()

    async def call(self, method: str, path: str, body=None, headers=None):
        async with self.http.request(method, path, json=body, headers=headers) as response:
            assert response.ok, await response.text()
            return await response.json() if response.status != 204 else None

    async def add(self, session_id: str, *texts: str, role: str = "user", **fields) -> list[str]:
        """Return the paths of the messages."""
        messages = [{"id": f"m{next(self._ids)}", "role": role, "content": text, **fields} for text in texts]
        path = f"/sessions/{session_id}/messages"
        await self.call("POST", path, {"messages": messages, "session": {"user_id": "ann"}})
        return [f"{path}/{message['id']}" for message in messages]

    async def add_history(self, thing_count: int) -> list[str]:
        texts = [f"My {thing} {doing}." for thing in THINGS[:thing_count] for doing in DOINGS]
        if thing_count == len(THINGS):
            await self.add("padding", *PADDING, role="assistant")
        return await self.add("old", BOILER) + await self.add("chat-old", *texts)

    async def read_prompt(self, session_id: str = "chat", headers=None, **options):
        prompt = await self.call("POST", f"/sessions/{session_id}/prompt", options, headers)
        assert not prompt.get("degraded")
        return prompt["arguments"], prompt["sections"], prompt["omitted"]

    async def ask(self, text: str, **options) -> str:
        await self.add("chat", text)
        arguments, *_ = await self.read_prompt(**options)
        await self.add("chat", "Here you are.", role="assistant")
        return str(arguments)


@asynccontextmanager
async def open_memory(folder: Path, *, looks_back: bool = True) -> AsyncIterator[Memory]:
    async with running_node(folder) as node:
        node.searcher.caches.resize(128 * 2**20)
        as_of = AsOfReader(node.store, node.log, node.searcher, Words(), model="letters", short_term_count=20)
        services = replace(node.services(), as_of_reader=as_of if looks_back else None)
        server = HttpServer(build_application(services), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        try:
            async with aiohttp.ClientSession(server.url) as http:
                yield Memory(http)
        finally:
            await server.stop()


@pytest.fixture
async def memory(tmp_path: Path) -> AsyncIterator[Memory]:
    async with open_memory(tmp_path) as memory:
        yield memory


@pytest.mark.parametrize("seed", range(4))
async def test_a_prompt_is_the_same_with_and_without_cached_rankings(memory: Memory, seed: int) -> None:
    random = Random(seed)
    paths = await memory.add_history(len(THINGS) if seed % 2 else 3)
    admin = await memory.call("POST", "/keys", {"name": "admin", "rights": ["operator"]})
    memory.http.headers.update({"Authorization": f"Bearer {admin['key']}", "Engram-Tenant": "default"})
    narrow = await memory.call("POST", "/keys", {"name": "chats", "rights": ["read"], "session_prefix": "chat"})
    keys = [None, {"Authorization": f"Bearer {narrow['key']}"}]

    async def compare(session_id: str, headers=None, **options) -> None:
        cached = await memory.read_prompt(session_id, headers, **options)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(RankingCache, "get", lambda *_: None)
            assert await memory.read_prompt(session_id, headers, **options) == cached

    for _ in range(12):
        session_id = random.choice(["chat"] * 5 + ["chat-2"])
        texts = random.sample(TEXTS, random.choice([1, 1, 1, 2]))
        paths += await memory.add(session_id, *texts, private=random.random() < 0.1)
        await compare(session_id)
        await compare(session_id, random.choice(keys), **random.choice([{}, *OPTIONS]))
        if random.random() < 0.3:
            await memory.call("DELETE", paths.pop(random.choice([0, -2, random.randrange(len(paths))])))
            await compare(session_id)
        paths += await memory.add(session_id, "Here you are.", role="assistant")


@pytest.mark.parametrize("thing_count", [3, len(THINGS)], ids=["whole", "large"])
async def test_a_turn_ranks_once_at_most_with_its_follow_ups_and_its_retries(
    memory: Memory, monkeypatch, thing_count: int
) -> None:
    searches = []
    monkeypatch.setattr(search, "rank_scope", lambda *arguments: searches.append(arguments) or rank_scope(*arguments))
    await memory.add_history(thing_count)

    prompts = [await memory.ask(text) for text in TEXTS[:3]]
    await memory.add("chat", "What about my boat?")
    assert await memory.read_prompt() == await memory.read_prompt()

    assert all(BOILER in prompt for prompt in prompts)
    assert sum(request.top_k > 0 for _, request, *_ in searches) == 4


@pytest.mark.parametrize("looks_back", [True, False])
async def test_a_follow_up_carries_what_another_chat_has_corrected_meanwhile(
    tmp_path: Path, *, looks_back: bool
) -> None:
    correction = "My boiler was serviced in April, not in March."
    async with open_memory(tmp_path, looks_back=looks_back) as memory:
        await memory.add_history(len(THINGS))
        await memory.ask(QUESTION, recall="strict")
        await memory.add("other", correction)

        assert correction in await memory.ask("Now format that as a printable checklist.", recall="strict")


async def test_a_follow_up_does_not_carry_what_was_erased_meanwhile(memory: Memory) -> None:
    path, *_ = await memory.add_history(len(THINGS))
    assert BOILER in await memory.ask(QUESTION)

    await memory.call("DELETE", path)

    assert "Halvorsen" not in await memory.ask(FOLLOW_UP)


async def test_a_follow_up_of_the_next_day_is_searched_as_of_now(memory: Memory, monkeypatch) -> None:
    await memory.add_history(len(THINGS))
    await memory.ask(QUESTION)
    queries = []
    monkeypatch.setattr("tests.api.node.NOW_MS", NOW_MS + DAY_MS)
    monkeypatch.setattr(search, "rank_scope", lambda *inputs: queries.append(inputs[1].query) or rank_scope(*inputs))

    assert BOILER in await memory.ask(FOLLOW_UP)
    assert QUESTION in queries


@pytest.mark.parametrize(("is_degraded", "expected_count"), [(False, 1), (True, 2)])
async def test_a_degraded_ranking_is_made_again(is_degraded: bool, expected_count: int) -> None:  # noqa: FBT001
    scope, rankings = [session(1)], []

    async def rank() -> Ranking:
        rankings.append(Ranking(RankResult(0, 0), PrunedScope(scope), scope, degraded=is_degraded))
        return rankings[-1]

    cache = RankingCache(1 << 20)
    for _ in range(2):
        await cache.load(scope, SearchRequest(QUESTION, top_k=1, now_ms=None), 1, rank)

    assert len(rankings) == expected_count
