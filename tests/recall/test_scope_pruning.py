"""Scopes too wide to be searched whole: which sessions take part, with a real store and a real LanceDB."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec
import numpy as np
import numpy.typing as npt
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.commands import MessageVectors, create_session, delete_session
from engram.events import TENANT_DEFAULT, Chunk
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.observability.metrics import Metrics
from engram.projections.lance.feed import FeedOptions, LanceFeed, NearestChunks
from engram.projections.lance.indexes import LanceHit
from engram.projections.lance.rows import SearchScope
from engram.projections.lance.store import LanceStore
from engram.projections.primary.rows import EmbeddingSpace, SessionRow
from engram.projections.primary.store import PrimaryStore
from engram.projections.primary.wide_scope import CHOSEN_SESSIONS, SCOPE_SESSIONS_MAX
from engram.recall.hits.search_types import SearchRequest, SearchResult
from engram.recall.ranking.filters import Comparison
from engram.recall.scope.lance_filter import build_filter_sql
from engram.recall.scope.pruning import NEAREST_ROWS, PruningQuery, ScopePruner, has_many_users
from engram.recall.search.searcher import NO_DEPENDENCIES, Searcher
from engram.util.clock import SystemClock
from tests.projections.embedded import Rows
from tests.recall import rows
from tests.recall.stored import AT_MS, ImmediateRecorder

pytestmark = pytest.mark.slow

LOG_END = 10**6
EAGER = FeedOptions(period_s=0.001, retry_s=0.001, retry_max_s=0.002)
QUERY = "Which animal lives with her?"
NEEDLE = "We adopted a kitten and a dog"
HAY = ("The train to Leeds was late", "Invoices are paid in March", "Rain fell on the harbour", "The engine needs oil")
SESSIONS = 8
BOUND = 2 * len(HAY)
SPACE = EmbeddingSpace("a-model", 2)
TOWARDS = {SPACE: np.ones(2, np.float32)}


class FeedObserver(Metrics):
    """Hears what the feed did, and tells that there is something new to look at."""

    def __init__(self) -> None:
        super().__init__(version="test")
        self.failures: list[str] = []
        self.news = asyncio.Event()

    def stored(self, rows: int, seconds: float) -> None:
        self.news.set()

    def failed(self, operation: str) -> None:
        self.failures.append(operation)
        self.news.set()


class WideScope:
    """A store of one user's sessions with the long-term store behind it."""

    def __init__(self, folder: Path, store: PrimaryStore, embedder: BuiltinEmbedder) -> None:
        self.folder = folder / "lance"
        self.store = store
        self.log = ImmediateRecorder(store, rows.TOKENS)
        self.embedder = embedder
        self.counts = FeedObserver()
        self.feed = LanceFeed(
            LanceStore(str(self.folder), model=embedder.model, dimension=embedder.dimension),
            store,
            clock=SystemClock(),
            observer=self.counts,
            log_last_index=LOG_END,
            options=EAGER,
        )
        self.searcher = self.make_searcher(self.feed)

    def make_searcher(self, neighbours: LanceFeed | None, rows_max: int = BOUND) -> Searcher:
        return Searcher(
            self.store,
            self.embedder,
            neighbours,
            dependencies=NO_DEPENDENCIES,
            cache_bytes_max=1 << 20,
            metrics=Metrics(version="0"),
            scope_rows_max=rows_max,
        )

    async def add_session(self, session_id: str, texts: Sequence[str]) -> None:
        await self.log.record(
            create_session(
                tenant=TENANT_DEFAULT, session_id=session_id, agent_id=None, user_id="ann", metadata={}, at_ms=AT_MS
            )
        )
        for position, text in enumerate(texts):
            vector = self.embedder.embed([text])[0].astype("<f2").tobytes()
            chunks = [Chunk(start=0, end=len(text), vector=vector)]
            vectors = MessageVectors(self.embedder.model, self.embedder.dimension, chunks)
            await self.log.add_message(f"{session_id}-{position}", text, session_id=session_id, vectors=vectors)

    async def wait_until_fed(self) -> None:
        last = max(session.vectors_index for session in await self.scope())
        async with asyncio.timeout(20):
            while self.feed.status().cursor < last or not self.feed.status().ready:
                self.counts.news.clear()
                await self.counts.news.wait()

    async def scope(self) -> list[SessionRow]:
        return await self.store.owner_sessions("default", user_id="ann")

    async def search(self, searcher: Searcher | None = None, **options: object) -> SearchResult:
        scope = await self.scope()
        request = SearchRequest(QUERY, **({"top_k": 3, "now_ms": AT_MS, "explain": True} | options))  # type: ignore[arg-type]
        return await (searcher or self.searcher).search(scope, request)


@pytest.fixture(scope="module")
def embedder() -> BuiltinEmbedder:
    return BuiltinEmbedder()


@asynccontextmanager
async def open_wide_scope(folder: Path, embedder: BuiltinEmbedder) -> AsyncIterator[WideScope]:
    store = await PrimaryStore.open(folder / "projections.db")
    environment = WideScope(folder, store, embedder)
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(environment.feed.run())
        try:
            yield environment
        finally:
            task.cancel()
            environment.searcher.close()
    await store.close()


@pytest.fixture
async def wide_scope(tmp_path: Path, embedder: BuiltinEmbedder) -> AsyncIterator[WideScope]:
    """The oldest of eight sessions has the needle; two of them have room in a search."""
    async with open_wide_scope(tmp_path, embedder) as environment:
        await environment.add_session("s0", [*HAY[1:], NEEDLE])
        for number in range(1, SESSIONS):
            await environment.add_session(f"s{number}", HAY)
        await environment.wait_until_fed()
        yield environment


def scope_summary(result: SearchResult) -> tuple[object, ...]:
    explained = result.explained
    assert explained is not None
    return explained.sessions, explained.messages, explained.sessions_left_out, explained.chosen_by


def hit_ids(result: SearchResult) -> list[str]:
    return [hit.message.message_id for hit in result.hits]


@pytest.mark.slow
async def test_a_needle_in_an_old_session_is_found_by_its_meaning(wide_scope: WideScope) -> None:
    search_result = await wide_scope.search()

    assert hit_ids(search_result)[0] == "s0-3"
    assert scope_summary(search_result) == (2, BOUND, SESSIONS - 2, "nearest")
    assert search_result.explained is not None
    assert search_result.explained.messages_left_out == (SESSIONS - 2) * len(HAY)
    assert search_result.sessions_left_out == SESSIONS - 2
    assert "choose" in search_result.explained.took_ms
    assert not search_result.degraded


async def test_the_same_search_finds_the_same_again(wide_scope: WideScope) -> None:
    first, second = await wide_scope.search(explain=False), await wide_scope.search(explain=False)

    assert first == second


async def test_a_scope_within_the_limit_is_not_pruned(wide_scope: WideScope) -> None:
    plain, bounded = wide_scope.make_searcher(None), wide_scope.make_searcher(wide_scope.feed, SESSIONS * len(HAY))
    whole = wide_scope.make_searcher(None, 10**9)

    results = [await wide_scope.search(searcher, top_k=50) for searcher in (whole, bounded)]
    for searcher in (plain, bounded, whole):
        searcher.close()

    same = [result._replace(explained=None) for result in results]
    assert same[0] == same[1]
    for result in results:
        document = msgspec.to_builtins(result.explained)
        assert document.keys() == {
            "sessions",
            "messages",
            "filtered_out",
            "beyond_top_k",
            "below_min_score",
            "took_ms",
            "store",
        }
        assert document["took_ms"].keys() == {"load", "rank", "fetch"}


async def test_without_the_long_term_store_the_latest_are_searched(wide_scope: WideScope) -> None:
    searcher = wide_scope.make_searcher(None)

    search_result = await wide_scope.search(searcher)
    searcher.close()

    assert scope_summary(search_result) == (2, BOUND, SESSIONS - 2, "latest")
    assert {hit.session.session_id for hit in search_result.hits} <= {"s6", "s7"}
    assert search_result.degraded


async def test_a_session_that_was_deleted_is_not_found_nor_what_is_new_under_its_id(wide_scope: WideScope) -> None:
    """The long-term store still has it: nobody erased it there yet."""
    await wide_scope.log.record(delete_session(tenant=TENANT_DEFAULT, session_id="s0", at_ms=AT_MS))
    after_deletion = await wide_scope.search()
    await wide_scope.add_session("s0", HAY)
    for number in (6, 7):
        await wide_scope.log.add_message(f"late{number}", "Once more about Leeds", session_id=f"s{number}")

    anew = await wide_scope.search(top_k=50)

    assert "s0-3" not in hit_ids(after_deletion)
    assert NEEDLE not in {hit.message.text for hit in anew.hits}


async def test_a_store_that_breaks_is_passed_over_and_opened_again(wide_scope: WideScope) -> None:
    away = wide_scope.folder.with_name("away")
    wide_scope.folder.rename(away)
    wide_scope.folder.write_text("a file where the folder was")

    without = await wide_scope.search()
    wide_scope.folder.unlink()
    away.rename(wide_scope.folder)
    await wide_scope.add_session("s9", HAY)
    await wide_scope.wait_until_fed()
    search_result = await wide_scope.search()

    assert scope_summary(without) == (2, BOUND, SESSIONS - 2, "latest")
    assert wide_scope.counts.failures[0] == "search"
    assert hit_ids(search_result)[0] == "s0-3"
    assert scope_summary(search_result)[-1] == "nearest"


async def test_a_filter_for_an_old_session_is_heeded(wide_scope: WideScope) -> None:
    searcher = wide_scope.make_searcher(None)

    search_result = await wide_scope.search(searcher, where=Comparison("session_id", "eq", ["s3"]), top_k=50)
    searcher.close()

    assert [hit.session.session_id for hit in search_result.hits] == ["s3"] * len(HAY)
    assert not search_result.degraded
    assert scope_summary(search_result) == (2, BOUND, SESSIONS - 2, "latest")


class StubLanceFeed(LanceFeed):
    """A long-term store that says what it was told to say."""

    space = SPACE

    def __init__(self, *session_ids: str, cursor: int = LOG_END) -> None:
        self.calls: list[tuple[SearchScope, int]] = []
        self._nearest = NearestChunks([LanceHit(name, "m", 0, LOG_END, 0.5) for name in session_ids], cursor)

    async def search_nearest(
        self, vector: npt.NDArray[np.float32], scope: SearchScope, k: int, text: str = ""
    ) -> NearestChunks:
        self.calls.append((scope, k))
        return self._nearest


def make_pruner(neighbours: LanceFeed | None, rows_max: int) -> ScopePruner:
    """Return a pruner for scopes that were read whole: it reads nothing."""
    return ScopePruner(Rows(), neighbours, rows_max)


def make_sessions(*sizes: int, user_id: str | None = "ann") -> list[SessionRow]:
    """Return sessions `s1`, `s2` and so on, the last one the latest."""
    session_rows = [rows.session(key, session_id=f"s{key}") for key in range(1, len(sizes) + 1)]
    return [
        session._replace(message_count=size, user_id=user_id, vectors_index=session.session_key)
        for session, size in zip(session_rows, sizes, strict=True)
    ]


async def chosen_session_ids(
    chooser: ScopePruner, sessions: Sequence[SessionRow], where: Comparison | None = None
) -> list[str]:
    return [
        session.session_id
        for session in (await chooser.choose_sessions(sessions, PruningQuery(QUERY, TOWARDS, where))).sessions
    ]


async def test_half_of_the_limit_is_for_the_nearest_sessions_and_the_rest_for_the_latest() -> None:
    sessions = make_sessions(*[10] * 8)

    assert await chosen_session_ids(make_pruner(StubLanceFeed("s3", "s1", "s3", "s2"), 40), sessions) == [
        "s1",
        "s3",
        "s7",
        "s8",
    ]


async def test_sessions_not_yet_in_the_store_come_before_the_latest() -> None:
    sessions = make_sessions(*[10] * 8)
    sessions[3] = sessions[3]._replace(vectors_index=99)

    assert await chosen_session_ids(make_pruner(StubLanceFeed("s1", cursor=50), 30), sessions) == ["s1", "s4", "s8"]


async def test_a_user_with_too_many_sessions_gets_the_nearest_and_the_latest() -> None:
    sessions = make_sessions(*[1] * (SCOPE_SESSIONS_MAX + 1))

    chosen = await chosen_session_ids(make_pruner(StubLanceFeed("s1", cursor=LOG_END), 10**6), sessions)

    assert chosen == ["s1", *(session.session_id for session in sessions[1 - CHOSEN_SESSIONS :])]


@pytest.mark.parametrize(
    ("user_ids", "expected"),
    [
        (["ann"] * (SCOPE_SESSIONS_MAX + 1), False),
        ([f"u{number}" for number in range(CHOSEN_SESSIONS)], False),
        ([f"u{number}" for number in range(CHOSEN_SESSIONS + 1)], True),
        ([None] * (CHOSEN_SESSIONS + 1), True),
    ],
)
def test_a_scope_has_many_users_if_it_is_large_and_not_one_users(
    user_ids: Sequence[str | None], *, expected: bool
) -> None:
    sessions = make_sessions(*[1] * len(user_ids), 0, user_id="without messages")
    sessions[:-1] = [session._replace(user_id=user_id) for session, user_id in zip(sessions, user_ids, strict=False)]

    assert has_many_users(sessions) == expected


async def test_one_session_is_searched_however_long_it_is() -> None:
    assert await chosen_session_ids(make_pruner(StubLanceFeed("s1"), 40), make_sessions(1000, 10, 10)) == ["s1"]
    assert not make_pruner(None, 40).needs_pruning(make_sessions(1000))
    assert not make_pruner(None, 40).needs_pruning(make_sessions(30, 10))
    assert make_pruner(None, 40).needs_pruning(make_sessions(30, 11))


async def test_the_store_is_asked_about_the_agent_or_user_that_all_have() -> None:
    neighbours = StubLanceFeed()
    chooser = make_pruner(neighbours, 10)
    where = Comparison("session_id", "in", ["s1", "s2"])

    await chosen_session_ids(chooser, make_sessions(10, 10))
    await chosen_session_ids(chooser, make_sessions(10, 10, user_id=None))
    await chosen_session_ids(chooser, make_sessions(10, 10, 10), where)

    assert neighbours.calls == [
        (SearchScope("default", user_id="ann"), NEAREST_ROWS),
        (SearchScope("default", session_ids=["s1", "s2"]), NEAREST_ROWS),
        (SearchScope("default", ["s1", "s2"], where=build_filter_sql(where)), NEAREST_ROWS),
    ]


@given(st.lists(st.integers(0, 50), min_size=1, max_size=12), st.integers(1, 100), st.data())
def test_pruning_respects_and_fills_the_row_limit(sizes: list[int], rows_max: int, data: st.DataObject) -> None:
    sessions = make_sessions(*sizes)
    near = data.draw(st.lists(st.sampled_from([session.session_id for session in sessions])))

    chosen = asyncio.run(
        make_pruner(StubLanceFeed(*near), rows_max).choose_sessions(sessions, PruningQuery(QUERY, TOWARDS))
    )

    message_count = sum(session.message_count for session in chosen.sessions)
    assert message_count <= rows_max or len([session for session in chosen.sessions if session.message_count]) == 1
    assert message_count + chosen.messages_left_out == sum(sizes)
    assert len(chosen.sessions) + chosen.sessions_left_out == len(sizes)
    left = [session for session in sessions if session not in chosen.sessions]
    assert all(message_count + session.message_count > rows_max for session in left)
    assert [session.session_key for session in chosen.sessions] == sorted(s.session_key for s in chosen.sessions)
