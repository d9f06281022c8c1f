"""Sealing: which sessions' indexes are written down, and what comes of it."""

import asyncio

import pytest

from engram.projections.primary.rows import RecallBlob, RecallDelta
from engram.recall.index.cache import PERSIST_ROWS_MIN, IndexCache
from engram.recall.index.persistence import GROWTH_DIVISOR, ROWS_MIN, IndexPersister, IndexSaveQueue
from engram.recall.index.session import SessionIndex
from engram.util.clock import SystemClock
from tests.recall.conversation import MemoryReads


def add_messages(reads: MemoryReads, messages: int, session_key: int = 1) -> None:
    for _ in range(messages):
        reads.add_message("the lake", session_key=session_key, numbers=[1, 0])


def make_cache(reads: MemoryReads) -> IndexCache:
    return IndexCache(reads, cache_bytes_max=10**8, persist=None, count_requests=lambda: 0)


async def test_a_session_that_grew_is_sealed() -> None:
    reads = MemoryReads()
    add_messages(reads, ROWS_MIN)
    indexes = make_cache(reads)

    sealed = await IndexPersister(reads, indexes, SystemClock(), pause_factor=0).persist_due_sessions()

    blob, row = reads.held[1].blob, reads.row()
    indexes.close()
    assert sealed == 1
    assert blob is not None
    assert (blob.next_ordinal, blob.vectors_index, blob.deletions) == (ROWS_MIN, row.vectors_index, 0)
    assert len(SessionIndex.from_bytes(blob.data)) == ROWS_MIN


async def test_a_session_that_grew_a_little_is_left_alone() -> None:
    reads = MemoryReads()
    add_messages(reads, ROWS_MIN - 1)
    indexes = make_cache(reads)

    sealed = await IndexPersister(reads, indexes, SystemClock(), pause_factor=0).persist_due_sessions()

    indexes.close()
    assert (sealed, reads.held[1].blob) == (0, None)


async def test_a_sealed_session_is_not_sealed_again() -> None:
    reads = MemoryReads()
    add_messages(reads, ROWS_MIN)
    indexes = make_cache(reads)
    sealer = IndexPersister(reads, indexes, SystemClock(), pause_factor=0)
    await sealer.persist_due_sessions()

    assert await sealer.persist_due_sessions() == 0
    indexes.close()


async def test_an_index_built_by_a_search_is_stored_however_short() -> None:
    reads = MemoryReads()
    add_messages(reads, PERSIST_ROWS_MIN)
    add_messages(reads, PERSIST_ROWS_MIN - 1, 2)
    saves = IndexSaveQueue(reads)
    indexes = IndexCache(reads, cache_bytes_max=0, persist=saves.enqueue, count_requests=lambda: 0)

    for key in (1, 2):
        await indexes.get_current(reads.row(key))
    await saves.flush()

    blob = reads.held[1].blob
    assert blob is not None
    assert len(SessionIndex.from_bytes(blob.data)) == blob.next_ordinal == PERSIST_ROWS_MIN
    assert reads.held[2].blob is None
    indexes.close()


@pytest.mark.slow
async def test_a_long_session_is_stored_only_after_growing_by_its_share() -> None:
    reads = MemoryReads()
    add_messages(reads, ROWS_MIN * GROWTH_DIVISOR * 2)
    indexes = make_cache(reads)
    sealer = IndexPersister(reads, indexes, SystemClock(), pause_factor=0)
    assert await sealer.persist_due_sessions() == 1

    add_messages(reads, ROWS_MIN)
    assert await sealer.persist_due_sessions() == 0

    add_messages(reads, ROWS_MIN * 2)
    assert await sealer.persist_due_sessions() == 1
    indexes.close()


async def test_sealing_goes_on_until_it_is_cancelled() -> None:
    class Counting(MemoryReads):
        def __init__(self) -> None:
            super().__init__()
            self.saved = asyncio.Queue[int]()

        async def save_recall_blob(self, session_key: int, blob: RecallBlob) -> bool:
            self.saved.put_nowait(session_key)
            return await super().save_recall_blob(session_key, blob)

    reads = Counting()
    indexes = make_cache(reads)
    async with asyncio.TaskGroup() as group:
        task = group.create_task(IndexPersister(reads, indexes, SystemClock(), interval_s=0, pause_factor=0).run())
        for key in (1, 2):
            add_messages(reads, ROWS_MIN, key)
            assert await reads.saved.get() == key

        task.cancel()

    assert task.cancelled()
    indexes.close()


async def test_a_session_that_lost_a_message_meanwhile_is_not_sealed() -> None:
    class Forgetting(MemoryReads):
        async def recall_delta(self, session_key: int, *, next_ordinal: int, vectors_index: int) -> RecallDelta:
            delta = await super().recall_delta(session_key, next_ordinal=next_ordinal, vectors_index=vectors_index)
            self.delete(0)
            return delta

    reads = Forgetting()
    add_messages(reads, ROWS_MIN)
    indexes = make_cache(reads)

    await IndexPersister(reads, indexes, SystemClock(), pause_factor=0).persist_due_sessions()

    indexes.close()
    assert reads.held[1].blob is None


@pytest.mark.slow
async def test_blobs_are_stored_again_after_the_read_models_are_rebuilt() -> None:
    reads = MemoryReads()
    add_messages(reads, ROWS_MIN * GROWTH_DIVISOR * 2)
    indexes = make_cache(reads)
    sealer = IndexPersister(reads, indexes, SystemClock(), pause_factor=0)
    await sealer.persist_due_sessions()
    add_messages(reads, ROWS_MIN)
    assert await sealer.persist_due_sessions() == 0

    reads.held[1].blob = None
    indexes.clear()

    assert await sealer.persist_due_sessions() == 1
    indexes.close()


@pytest.mark.slow
async def test_the_persister_pauses_only_while_the_log_is_written() -> None:
    reads = MemoryReads()
    add_messages(reads, ROWS_MIN, 1)
    add_messages(reads, ROWS_MIN, 2)
    indexes = make_cache(reads)

    async with asyncio.timeout(60):
        assert await IndexPersister(reads, indexes, SystemClock(), pause_factor=1e9).persist_due_sessions() == 2

    indexes.close()
