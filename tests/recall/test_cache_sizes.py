"""The caches count about as much memory as they hold, also for very short sessions, so that their limits are real."""

import gc
import tracemalloc
from collections.abc import Awaitable, Callable

import pytest

from engram.projections.primary.rows import LabelRow
from engram.recall.hits.search_types import SearchRequest
from engram.recall.ranking.metadata_cache import LabelCache
from tests.recall.conversation import MemoryReads
from tests.recall.test_search import CompassEmbedder, open_searcher

SESSIONS = 100
TOLERANCE = 1.2


async def measure_held_bytes(load: Callable[[int], Awaitable[object]]) -> int:
    """Return the memory that loading all sessions leaves allocated. The first one also loads modules, so it is not counted."""
    await load(0)
    tracemalloc.start()
    try:
        for session_key in range(1, SESSIONS):
            await load(session_key)
        gc.collect()
        return tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()


@pytest.mark.slow
async def test_indexes_of_short_sessions_hold_what_is_counted() -> None:
    reads, request = MemoryReads(), SearchRequest("tea", top_k=2, now_ms=None)
    for session_key in range(SESSIONS):
        reads.add_message("Is there tea?", session_key=session_key, numbers=[0, 1])
        reads.add_message("In the garden.", "assistant", session_key=session_key, numbers=[0, 1])

    async with open_searcher(reads, CompassEmbedder()) as searcher:
        held_bytes = await measure_held_bytes(lambda key: searcher.search([reads.row(key)], request))

        assert held_bytes < TOLERANCE * searcher.indexes.size_bytes


@pytest.mark.parametrize("messages", [1, 100])
async def test_labels_hold_what_is_counted(messages: int) -> None:
    class FreshRows(MemoryReads):
        """Like SQLite, it returns new objects in every row."""

        async def message_labels(self, session_key: int, *, first: int, limit: int) -> list[LabelRow]:
            return [LabelRow(n, b"user".decode(), None, {}) for n in range(messages)]

    reads = FreshRows()
    labels, row = LabelCache(reads), reads.row()._replace(next_ordinal=messages)

    held_bytes = await measure_held_bytes(lambda key: labels.get_labels(row._replace(session_key=key)))

    assert held_bytes < TOLERANCE * labels.size_bytes
