"""Tenants in the stores beside the read models: Redis, and LanceDB, which chooses sessions where there are too many to search."""

import asyncio
from collections.abc import Iterator
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path

import pytest

import engram.recall.scope.pruning
from engram.api.services import NodeServices
from engram.observability.metrics import Metrics
from engram.projections.lance.feed import LanceFeed
from engram.projections.lance.store import LanceStore
from engram.projections.primary.queries import NO_LIMIT
from engram.recall.context.reader import ContextReader
from engram.recall.search.searcher import NO_DEPENDENCIES, Searcher
from engram.util.clock import SystemClock
from tests.api.node import Letters, Node, Words
from tests.cluster.waiting import wait_until
from tests.projections.redis_scene import RedisHarness, needs_redis
from tests.property.api_requests import ApiRequest, NodeHost, owned_by, search_body
from tests.property.test_tenants import ALL, OURS, THEIRS, Step, compare
from tests.recall.test_scope_pruning import EAGER, LOG_END
from tests.redis_server import RedisServer
from tests.server_process import find_free_port


class WithRedis(NodeHost):
    """A node whose recent messages and facts are read from Redis."""

    def __init__(self, folder: Path, url: str, node_id: int) -> None:
        super().__init__(folder)
        self._url = url
        self._node_id = node_id

    async def served(self, node: Node, opened: AsyncExitStack) -> NodeServices:
        self._harness = RedisHarness(node.store, self._url, node_id=self._node_id)
        await opened.enter_async_context(self._harness.running())
        contexts = ContextReader(
            node.store, node.searcher, Words(), short_term_count=20, short_term=self._harness.short_term
        )
        return replace(node.services(), context_reader=contexts)

    async def settle(self) -> None:
        await self._harness.settle()


@pytest.fixture
def server(tmp_path: Path) -> Iterator[RedisServer]:
    with RedisServer(tmp_path / "redis", find_free_port()) as started:
        yield started


@pytest.mark.node
@needs_redis
async def test_redis_isolates_tenants(server: RedisServer, tmp_path: Path) -> None:
    async with (
        WithRedis(tmp_path / "shared", server.url, 1) as shared,
        WithRedis(tmp_path / "alone", server.url, 2) as alone,
    ):
        await compare(shared, alone, ALL)
        redis_contents = await asyncio.to_thread(server.contents)

    assert {key.split(":")[2] for key in redis_contents if key.startswith("engram:1:")} >= {OURS, THEIRS}


class WithLance(NodeHost):
    """A node that searches eight messages of a wide scope, and asks LanceDB which."""

    async def served(self, node: Node, opened: AsyncExitStack) -> NodeServices:
        self._node = node
        self._feed = LanceFeed(
            LanceStore(str(node.folder / "wide"), model=Letters.model, dimension=Letters.dimension),
            node.store, clock=SystemClock(), observer=Metrics(version="0"), log_last_index=LOG_END, options=EAGER,
        )  # fmt: skip
        tasks = await opened.enter_async_context(asyncio.TaskGroup())
        opened.callback(tasks.create_task(self._feed.run()).cancel)
        metrics = Metrics(version="0")
        searcher = Searcher(
            node.store,
            Letters(),
            self._feed,
            dependencies=NO_DEPENDENCIES,
            cache_bytes_max=1_000_000,
            metrics=metrics,
            scope_rows_max=8,
        )
        opened.callback(searcher.close)
        return replace(node.services(), searcher=searcher)

    async def settle(self) -> None:
        sessions_by_tenant = [
            await self._node.store.sessions(tenant=tenant, limit=NO_LIMIT) for tenant in (OURS, THEIRS)
        ]
        last = max((session.vectors_index for sessions in sessions_by_tenant for session in sessions), default=0)

        async def has_caught_up() -> bool:
            status = self._feed.status()
            return status.ready and status.cursor >= last

        await wait_until(has_caught_up, f"LanceDB has the vectors up to {last}", within_s=60, every_s=0.002)


def _add_message_request(session_id: str, item: str, text: str) -> ApiRequest:
    message = {"role": "user", "content": text, "id": item, "session": owned_by("ann")}
    return ApiRequest("add_messages", (session_id,), body=message)


@pytest.mark.node
async def test_lancedb_session_selection_ignores_other_tenants(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(engram.recall.scope.pruning, "NEAREST_ROWS", 4)
    query, needle, hay = "oil and ice", "oil and ice, and a cat", "the boat sails"
    steps: list[Step] = [
        (True, _add_message_request("s1", f"i{position}", text))
        for position, text in enumerate([needle, hay, hay, hay])
    ]
    steps += [
        (True, _add_message_request(f"s{number}", f"i{position}", hay))
        for number in range(2, 6)
        for position in range(4)
    ]
    steps += [
        (False, _add_message_request("s2", f"i{position}", query)) for position in range(8)
    ]  # nearer than anything of ours
    search = ApiRequest("search_of_owner", body=search_body(query, user_id="ann", explain=True))
    async with WithLance(tmp_path / "shared") as shared, WithLance(tmp_path / "alone") as alone:
        await compare(shared, alone, [*steps, (True, search)])
        _, [response] = await shared.caller(**{"Engram-Tenant": OURS}).send(search)

    assert response["explain"]["chosen_by"] == "nearest"
    assert response["results"][0]["text"] == needle
