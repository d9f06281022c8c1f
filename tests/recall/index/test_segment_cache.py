"""How much work a scope of many short sessions takes."""

import pytest

from engram.recall.index.cache import IndexCache
from engram.recall.index.segment import SegmentSlice
from engram.recall.index.segment_cache import SESSIONS_MIN, SegmentCache
from tests.recall.conversation import MemoryReads

SESSIONS = 400


@pytest.fixture
def reads():
    reads = MemoryReads()
    for key in range(1, SESSIONS + 1):
        reads.add_message("the lake", session_key=key)
    return reads


@pytest.fixture
def cache(reads):
    indexes = IndexCache(reads, cache_bytes_max=10**8, persist=reads.save_recall_blob, count_requests=lambda: 0)
    yield SegmentCache(indexes)
    indexes.close()


async def load(cache, reads):
    reads.calls.clear()
    parts = await cache.load([reads.row(key) for key in reads.held])
    assert [session.session_key for part in parts for session in part.sessions] == list(reads.held)
    assert [size for part in parts for size in part.rows.sizes] == [len(each.messages) for each in reads.held.values()]
    return parts


async def test_many_sessions_take_few_steps_and_no_text_is_indexed_twice(cache, reads) -> None:
    parts = await load(cache, reads)
    await load(cache, reads)
    warm_calls = list(reads.calls)
    cache.clear()
    await load(cache, reads)

    assert len(parts) < SESSIONS / 20
    assert warm_calls == []
    assert reads.calls.count("recall_delta") == sum(not isinstance(part.rows, SegmentSlice) for part in parts)


async def test_an_old_chat_that_goes_on_is_read_alone(cache, reads) -> None:
    before = await load(cache, reads)
    reads.add_message("the boat", session_key=30)

    assert len(await load(cache, reads)) == len(before) + 2
    assert reads.calls == ["recall_blobs", "recall_delta"]


async def test_new_chats_are_merged_in_time(cache, reads) -> None:
    before = await load(cache, reads)
    for key in range(SESSIONS + 1, SESSIONS + 100):
        reads.add_message("the boat", session_key=key)
        for _ in range(3):
            parts = await load(cache, reads)
        assert len(parts) < len(before) + 3 * SESSIONS_MIN


async def test_a_deleted_session_costs_one_segment(cache, reads) -> None:
    await load(cache, reads)
    del reads.held[300]
    await cache.forget([300])

    await load(cache, reads)

    assert reads.calls == ["recall_blobs"]


async def test_a_merged_chat_is_in_memory_only_once(cache, reads) -> None:
    await load(cache, reads)
    merged_bytes = cache.size_bytes
    cache.clear()
    await cache.load_separately([reads.row(key) for key in reads.held])

    await load(cache, reads)

    assert cache.size_bytes < 1.1 * merged_bytes
