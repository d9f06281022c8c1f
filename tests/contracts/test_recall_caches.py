"""The contract of every cache of recall. A cache that is added to the searcher fails here until `LOADERS` can fill it."""

import asyncio
import tracemalloc
from contextlib import asynccontextmanager
from functools import partial

import aiohttp
import pytest

from engram.api.server import HttpServer
from engram.commands import put_records
from engram.events import MessageAppended, RecallVectorsAdded, RecordPut, SessionDeleted
from engram.files.records import FileContent, build_file_drafts
from engram.projections.primary.cache import ReadCache
from engram.projections.state_machine.state import PRESENT
from engram.recall.context.selection import exchanges
from engram.recall.documents.search import DocumentSearcher, DocumentSearchRequest
from engram.recall.files.cache import FileIndexCache
from engram.recall.hits.search_types import Line, SearchRequest, SessionLines
from engram.recall.index.cache import IndexCache
from engram.recall.index.recall_cache import RecallCache
from engram.recall.index.segment_cache import SegmentCache
from engram.recall.lines.index import LineIndexCache
from engram.recall.models.recall_model import RecallModels
from engram.recall.prompt.look_ups import prompt_reader
from engram.recall.ranking.metadata_cache import LabelCache
from engram.recall.ranking.search_keys import MessageKeys, SearchKey
from engram.recall.ranking.top_hits import RankResult
from engram.recall.scope.pruning import PrunedScope
from engram.recall.search.key_cache import KeyIndexCache
from engram.recall.search.ranking_cache import Ranking, RankingCache
from engram.recall.text.text_cache import TEXT_CACHES, TextScope, cache_by_text, enter_text_scope
from engram.util.cache_sizes import CacheSize
from tests.api.node import running_node
from tests.deadlines import DEADLINE_S

TEXT = "The secret garden is behind the mill."

LOADERS = {
    IndexCache: lambda cache, session: cache.get_current(session),
    SegmentCache: lambda cache, session: cache._build((session.session_key,), [session], None),  # noqa: SLF001
    LabelCache: lambda cache, session: cache.get_labels(session),
    DocumentSearcher: lambda cache, session: cache.search([session], DocumentSearchRequest("garden", 5, 1)),
    FileIndexCache: lambda cache, session: cache.load([session], DEADLINE_S),
    LineIndexCache: lambda cache, session: cache.load_blocks(
        [SessionLines(session, [Line(kind="facts", line_id="f", text=TEXT, when_ms=1, log_index=1)])]
    ),
    KeyIndexCache: lambda cache, session: cache.load(
        session.tenant, MessageKeys(session.session_id, {(session.session_key, 0): [SearchKey("n", TEXT)]}), None
    ),
    RecallModels: lambda cache, session: cache.read_vectors(["minilm"], [[session]], PRESENT, 0),
    RankingCache: lambda cache, session: cache.load([session], SearchRequest("garden", 5, 1), 1, lambda: rank(session)),
}


async def rank(session) -> Ranking:
    return Ranking(RankResult(1, 1), PrunedScope([session]), [session])


@pytest.fixture
async def node(tmp_path):
    async with running_node(tmp_path) as node:
        yield node
    TEXT_CACHES.resize(128 * 2**20)  # they are the process's


@pytest.fixture(params=LOADERS, ids=lambda kind: kind.__name__)
def cache(request, node):
    [cache] = [each for each in node.searcher.caches.members if type(each) is request.param]
    return cache


async def write_session(node, cache, session_id: str):
    if isinstance(cache, FileIndexCache):
        drafts = build_file_drafts("a.md", FileContent(text=TEXT, format="text", size_bytes=1, sha256="0" * 64))
        events = put_records(tenant="default", session_id=session_id, drafts=drafts, at_ms=1)
    else:
        events = [
            MessageAppended(session_id=session_id, at_ms=1, message_id="m", role="user", text=TEXT, tokens=8),
            RecordPut(session_id=session_id, at_ms=1, key="k", value=f'{{"text":"{TEXT}"}}'),
        ]
    receipt = await node.services().recorder.record(events)
    if isinstance(cache, RecallModels):
        vectors = RecallVectorsAdded(
            session_id=session_id, at_ms=1, message_id="m", source_index=receipt.log_index, vectors=b"\1" * 384
        )
        await node.services().recorder.record([vectors])
    return await node.store.session(session_id, "default")


async def fill(node, cache, session_id: str) -> int:
    before = cache.size_bytes
    await LOADERS[type(cache)](cache, await write_session(node, cache, session_id))
    assert cache.size_bytes > before
    return cache.size_bytes


async def erase(node, session_id: str) -> None:
    receipt = await node.services().recorder.record([SessionDeleted(session_id=session_id, at_ms=2)])
    await node.eraser.wait_erased(receipt.log_index)


async def test_every_cache_of_the_searcher_is_registered_and_tested(node) -> None:
    caches = {type(each) for each in vars(node.searcher).values() if isinstance(each, RecallCache)}

    assert caches == set(map(type, node.searcher.caches.members)) == LOADERS.keys()


async def test_an_erasure_removes_its_session_and_no_other(node, cache) -> None:
    size_of_other = await fill(node, cache, "other")
    await fill(node, cache, "s")

    await erase(node, "s")

    assert cache.size_bytes == size_of_other


@pytest.mark.parametrize("is_rebuild", [False, True])
async def test_a_value_that_is_built_across_a_deletion_is_not_kept(node, cache, monkeypatch, is_rebuild) -> None:
    session, has_data, may_go_on = await write_session(node, cache, "s"), asyncio.Event(), asyncio.Event()

    async def hold_first_result(call, *arguments, **options):
        result = await call(*arguments, **options)
        if not has_data.is_set():
            has_data.set()
            await may_go_on.wait()
        return result

    for name in ("recall_delta", "recall_deltas", "message_labels", "record_changes", "file_head_changes"):
        monkeypatch.setattr(node.store, name, partial(hold_first_result, getattr(node.store, name)))
    if isinstance(cache, RecallModels):
        monkeypatch.setattr(node.store, "run_query", partial(hold_first_result, node.store.run_query))
    monkeypatch.setitem(globals(), "rank", partial(hold_first_result, rank))
    if isinstance(cache, LineIndexCache | KeyIndexCache):  # they are given their data
        monkeypatch.setattr(node.searcher.indexes, "run", partial(hold_first_result, node.searcher.indexes.run))
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(LOADERS[type(cache)](cache, session))
        await has_data.wait()
        node.searcher.caches.clear() if is_rebuild else await erase(node, "s")
        may_go_on.set()

    assert cache.size_bytes == 0


async def test_a_rebuild_empties_it(node, cache) -> None:
    await fill(node, cache, "s")

    node.searcher.caches.clear()

    assert cache.size_bytes == 0


async def test_it_shrinks_with_the_limit_unless_its_size_is_fixed(node, cache, monkeypatch) -> None:
    monkeypatch.setattr(CacheSize, "compute_bytes", lambda size, index_bytes: int(size.share * index_bytes))
    await fill(node, cache, "a")
    size = await fill(node, cache, "b")

    node.searcher.caches.resize(0)

    assert (cache.size_bytes == size) == isinstance(cache, LabelCache)


async def test_what_is_derived_from_a_short_text_of_unknown_origin_is_cached_until_any_erasure(node) -> None:
    calls = []
    measure = cache_by_text(calls.append)
    await write_session(node, None, "s")
    texts = [TEXT, TEXT * 1_000]

    for text in texts * 2:
        measure(text)
    await erase(node, "s")
    measure(TEXT)

    assert calls == [*texts, texts[1], TEXT]


async def test_an_erasure_drops_the_texts_and_results_of_its_user_and_no_others(node, monkeypatch) -> None:
    checked, looked_up = [], []
    monkeypatch.setattr(exchanges, "asks_for_something", cache_by_text(checked.append))
    monkeypatch.setattr(prompt_reader, "read_result", partial(record_call, prompt_reader.read_result, looked_up))
    call = {"id": "c", "type": "function", "function": {"name": "search_memory", "arguments": '{"exact": "tea"}'}}

    async def write(session_id: str, user_id: str, *messages: dict) -> None:
        body = {"messages": messages, "session": {"user_id": user_id}}
        assert (await http.post(f"/sessions/{session_id}/messages", json=body)).ok

    async def count_work(erased_id: str) -> tuple[bool, int]:
        await erase(node, erased_id)
        checked.clear()
        looked_up.clear()
        assert (await http.post("/sessions/today/prompt", json={"memory_tool": True})).ok
        return TEXT in checked, len(looked_up)

    async with serve(node) as http:
        for session_id, user_id in ("a", "ann"), ("b", "bob"), ("c", "bob"), ("kept", "ann"):
            await write(session_id, user_id, {"role": "user", "content": TEXT}, {"role": "assistant", "content": "No."})
        await write("today", "ann", {"role": "user", "content": "Where is the garden?"})
        await write("today", "ann", {"role": "assistant", "tool_calls": [call]})

        assert [await count_work(each) for each in "bca"] == [(True, 1), (False, 0), (True, 1)]


@asynccontextmanager
async def serve(node):
    server = HttpServer(node.application(), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    try:
        async with aiohttp.ClientSession(server.url) as http:
            yield http
    finally:
        await server.stop()


def record_call(function, calls: list, *arguments):
    calls.append(arguments)
    return function(*arguments)


def test_a_value_that_was_read_before_an_erasure_is_not_cached_after_it() -> None:
    calls = []
    derive, reads = cache_by_text(calls.append), ReadCache()
    scope, results = TextScope(frozenset([1]), TEXT_CACHES.erasure_count), reads.open_results()
    TEXT_CACHES.forget([1])
    reads.clear([1])

    results.put("key", TEXT, [1], 1)
    with enter_text_scope(scope):
        derive(TEXT)
    derive(TEXT)

    assert (calls, reads.open_results().get("key")) == ([TEXT, TEXT], None)


async def test_what_is_derived_from_texts_stays_within_its_share_of_the_limit(node) -> None:
    split = cache_by_text(lambda text, separator: text.split(separator))
    node.searcher.caches.resize(800_000)
    tracemalloc.start()
    try:
        for number in range(1_000):
            split(f"{number} {TEXT * 10}", " ")
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert 50_000 < peak_bytes < 150_000


def test_what_is_derived_from_a_text_during_an_erasure_is_not_kept() -> None:
    calls = []
    derive = cache_by_text(lambda text: calls.append(text) or TEXT_CACHES.clear())

    derive(TEXT)
    derive(TEXT)

    assert calls == [TEXT, TEXT]
