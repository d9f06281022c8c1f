"""Indexes brought up to date: what is read, what is folded, what is built afresh."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, nullcontext

import pytest

from engram.disk.database import Connection
from engram.projections.primary.rows import RecallBlob, RecallDelta
from engram.recall.index import recall_cache as caches
from engram.recall.index.cache import (
    PAGE_ROWS,
    REMOVALS_MAX,
    SLICE_CHARS,
    SLICE_ROWS,
    SLICE_VECTORS,
    IndexCache,
    IndexCursors,
    split_delta,
)
from engram.recall.index.session import SPEAKERS_MAX, SessionIndex
from tests.recall.conversation import MemoryReads, build_index, make_message, make_vector


@asynccontextmanager
async def open_index_cache(
    reads: MemoryReads, *, cache_bytes_max: int = 10**8, count_requests=lambda: 0
) -> AsyncIterator[IndexCache]:
    indexes = IndexCache(reads, cache_bytes_max=cache_bytes_max, persist=None, count_requests=count_requests)
    try:
        yield indexes
    finally:
        indexes.close()


def build_fresh_index(reads: MemoryReads) -> SessionIndex:
    """Return an index that was built afresh of the messages that are there."""
    stored = reads.held[1]
    return build_index(list(stored.messages.values()), [row for _, row in stored.vectors.values()])


async def make_blob(indexes: IndexCache, reads: MemoryReads) -> RecallBlob:
    row = reads.row()
    cached = await indexes.get_current(row)
    return RecallBlob(row.next_ordinal, row.vectors_index, row.deletions, cached.index.to_bytes())


async def test_an_index_that_is_current_costs_no_read() -> None:
    reads = MemoryReads()
    reads.add_message("the lake", numbers=[1, 0])
    async with open_index_cache(reads) as indexes:
        first = await indexes.get_current(reads.row())
        reads.calls.clear()

        second = await indexes.get_current(reads.row())

    assert second is first
    assert reads.calls == []


async def test_new_messages_are_folded_into_a_cached_index() -> None:
    reads = MemoryReads()
    reads.add_message("the lake")
    async with open_index_cache(reads) as indexes:
        await indexes.get_current(reads.row())
        reads.add_message("the garden", numbers=[1, 0])
        reads.calls.clear()

        cached = await indexes.get_current(reads.row())

    assert len(cached.index) == 2
    assert reads.calls == ["recall_delta"]


async def test_vectors_that_come_later_are_folded() -> None:
    reads = MemoryReads()
    reads.add_message("the lake")
    async with open_index_cache(reads) as indexes:
        before = (await indexes.get_current(reads.row())).index.to_bytes()
        reads.embed(0, [1, 0])

        cached = await indexes.get_current(reads.row())

    assert cached.index.to_bytes() != before


async def test_a_deletion_takes_the_row_out_of_the_index_and_reads_no_other_message() -> None:
    reads = MemoryReads()
    for text in ("the lake", "the secret garden", "tea"):
        reads.add_message(text, numbers=[1, 0])
    async with open_index_cache(reads) as indexes:
        await indexes.get_current(reads.row())
        reads.delete(1)
        reads.add_message("the violin", numbers=[0, 1])
        reads.calls.clear()

        cached = await indexes.get_current(reads.row())

    assert reads.calls == ["ask", "recall_delta"]
    assert cached.index.to_bytes() == build_fresh_index(reads).to_bytes()


async def test_deleted_messages_are_out_of_memory_when_they_are_forgotten() -> None:
    reads = MemoryReads()
    for text in ("the lake", "the secret garden", "tea"):
        reads.add_message(text)
    async with open_index_cache(reads) as indexes:
        cached = await indexes.get_current(before := reads.row())
        reads.delete(1)

        await indexes.forget([1])

        assert await indexes.get_current(before) is cached
        assert cached.index.to_bytes() == build_fresh_index(reads).to_bytes()


async def test_forget_waits_for_an_earlier_forget_call() -> None:
    reads = MemoryReads()
    reads.add_message("the secret garden")
    reads.add_message("tea")
    async with open_index_cache(reads) as indexes, asyncio.TaskGroup() as group:
        cached = await indexes.get_current(reads.row())
        reads.delete(0)
        group.create_task(indexes.forget([1]))
        await asyncio.sleep(0)

        await indexes.forget([])

        assert len(cached.index) == 1


async def test_the_index_of_a_session_that_is_gone_is_dropped() -> None:
    reads = MemoryReads()
    reads.add_message("the lake")
    async with open_index_cache(reads) as indexes:
        await indexes.get_current(reads.row())
        del reads.held[1]

        await indexes.forget([1])

        assert indexes.size_bytes == 0


@pytest.mark.parametrize("fails", [True, False])
async def test_an_index_is_dropped_when_removal_times_out(monkeypatch: pytest.MonkeyPatch, *, fails: bool) -> None:
    class Away(MemoryReads):
        async def run_query[T](self, question: Callable[[Connection], T], *, is_small: bool = False) -> T:
            if fails:
                raise OSError("away")
            await asyncio.Event().wait()
            return await super().run_query(question, is_small=is_small)

    monkeypatch.setattr(caches, "FORGET_TIMEOUT_S", 0.01)
    reads = Away()
    reads.add_message("the lake")
    async with open_index_cache(reads) as indexes:
        await indexes.get_current(reads.row())

        with pytest.raises(OSError, match="away") if fails else nullcontext():
            await indexes.forget([1])

        assert indexes.size_bytes == 0


async def test_an_index_in_use_is_not_cached_again_after_it_was_dropped(monkeypatch: pytest.MonkeyPatch) -> None:
    """A search of session 2, begun before its deletion, has the index while the deletion waits for that of session 1."""
    may_end = asyncio.Event()

    class Slow(MemoryReads):
        async def run_query[T](self, question: Callable[[Connection], T], *, is_small: bool = False) -> T:
            await asyncio.Event().wait()
            return await super().run_query(question, is_small=is_small)

        async def recall_delta(self, session_key: int, *, next_ordinal: int, vectors_index: int) -> RecallDelta:
            if next_ordinal:
                await may_end.wait()
            return await super().recall_delta(session_key, next_ordinal=next_ordinal, vectors_index=vectors_index)

    monkeypatch.setattr(caches, "FORGET_TIMEOUT_S", 0.01)
    reads = Slow()
    async with open_index_cache(reads) as indexes, asyncio.TaskGroup() as group:
        for session_key in (1, 2):
            reads.add_message("the lake", session_key=session_key)
            await indexes.get_current(reads.row(session_key))
        reads.add_message("tea", session_key=2)
        forgetting = group.create_task(indexes.forget([1, 2]))
        await asyncio.sleep(0)
        searching = group.create_task(indexes.get_current(reads.row(2)))
        await forgetting
        may_end.set()
        await searching

        assert indexes.size_bytes == 0


@pytest.mark.slow
async def test_an_index_that_is_not_searched_is_dropped_after_many_deletions() -> None:
    reads = MemoryReads()
    for _ in range(2 * REMOVALS_MAX + 3):
        reads.add_message("the lake")
    async with open_index_cache(reads) as indexes:
        for ordinal in range(2 * REMOVALS_MAX + 1):
            if ordinal in {0, REMOVALS_MAX}:
                await indexes.get_current(reads.row())
            assert indexes.size_bytes > 0
            reads.delete(ordinal)
            await indexes.forget([1])

        assert indexes.size_bytes == 0


async def test_an_index_that_is_loaded_while_messages_are_forgotten_is_not_kept() -> None:
    reads = MemoryReads()
    reads.add_message("the lake")
    async with open_index_cache(reads) as indexes:
        loading = asyncio.get_running_loop().create_task(indexes.get_current(reads.row(), lambda _: 1e-3))
        await asyncio.sleep(0)

        await indexes.forget([1])

        await loading
        assert indexes.size_bytes == 0


@pytest.mark.slow
async def test_an_index_is_built_afresh_when_its_speakers_cannot_be_numbered_anew() -> None:
    reads = MemoryReads()
    for number in range(SPEAKERS_MAX + 1):
        reads.add_message(f"N{number}: tea")
    async with open_index_cache(reads) as indexes:
        await indexes.get_current(reads.row())
        reads.delete(0)

        cached = await indexes.get_current(reads.row())

    assert cached.index.to_bytes() == build_fresh_index(reads).to_bytes()


async def test_a_deleted_last_message_is_not_looked_for_again() -> None:
    reads = MemoryReads()
    reads.add_message("the lake")
    reads.add_message("tea")
    reads.delete(1)
    async with open_index_cache(reads) as indexes:
        await indexes.get_current(reads.row())
        reads.calls.clear()

        await indexes.get_current(reads.row())

    assert reads.calls == []


async def test_a_sealed_index_is_opened_and_caught_up() -> None:
    reads = MemoryReads()
    reads.add_message("the lake", numbers=[1, 0])
    async with open_index_cache(reads) as indexes:
        reads.held[1].blob = await make_blob(indexes, reads)
    reads.add_message("the garden", numbers=[0, 1])
    del reads.held[1].messages[0]  # Only the blob knows it now.

    async with open_index_cache(reads) as indexes:
        cached = await indexes.get_current(reads.row())

    assert len(cached.index) == 2


async def test_a_damaged_blob_is_not_used(caplog: pytest.LogCaptureFixture) -> None:
    reads = MemoryReads()
    reads.add_message("the lake")
    reads.held[1].blob = RecallBlob(1, 0, 0, b"damaged")

    async with open_index_cache(reads) as indexes:
        cached = await indexes.get_current(reads.row())

    assert len(cached.index) == 1
    assert "rebuilding the recall index" in caplog.text


async def test_a_blob_without_the_terms_of_identifiers_is_built_afresh() -> None:
    reads = MemoryReads()
    reads.add_message("Release 2.4.1")
    words_only = build_index([make_message(0, "Release 2 4 1")]).to_bytes()
    last_version_without = 9
    reads.held[1].blob = RecallBlob(
        1, 0, 0, words_only[:4] + last_version_without.to_bytes(4, "little") + words_only[8:]
    )

    async with open_index_cache(reads) as indexes:
        cached = await indexes.get_current(reads.row())

    assert cached.index.to_bytes() == build_fresh_index(reads).to_bytes() != words_only


async def test_a_blob_from_before_a_deletion_is_not_used() -> None:
    reads = MemoryReads()
    reads.add_message("the lake")
    reads.add_message("the secret")
    async with open_index_cache(reads) as indexes:
        blob = await make_blob(indexes, reads)
    reads.delete(1)
    reads.held[1].blob = blob

    async with open_index_cache(reads) as indexes:
        cached = await indexes.get_current(reads.row())

    assert len(cached.index) == 1


@pytest.mark.slow
async def test_a_long_session_is_read_in_pages() -> None:
    reads = MemoryReads()
    for number in range(PAGE_ROWS * 2 + 10):
        reads.add_message(f"word{number}", numbers=[1, 0])

    async with open_index_cache(reads) as indexes:
        cached = await indexes.get_current(reads.row())

    assert reads.calls == ["recall_blobs", "messages", "messages", "recall_delta"]
    assert cached.index.to_bytes() == build_fresh_index(reads).to_bytes()


async def test_messages_without_a_text_have_no_row_however_many_are_read_at_once() -> None:
    reads = MemoryReads()
    for number in range(PAGE_ROWS + 10):
        reads.add_message("the lake" if number % 2 else "")

    async with open_index_cache(reads) as indexes:
        cached = await indexes.get_current(reads.row())

    assert cached.index.rows.ordinals.tolist() == list(range(1, PAGE_ROWS + 10, 2))


async def test_a_session_that_is_gone_ends_the_paging() -> None:
    reads = MemoryReads()
    row = reads.row()._replace(next_ordinal=PAGE_ROWS * 3)

    async with open_index_cache(reads) as indexes:
        cached = await indexes.get_current(row)

    assert len(cached.index) == 0


async def test_searches_at_a_time_load_a_session_once() -> None:
    reads = MemoryReads()
    reads.add_message("the lake")

    async with open_index_cache(reads) as indexes:
        loaded = await asyncio.gather(*(indexes.get_current(reads.row()) for _ in range(10)))

    assert reads.calls == ["recall_blobs", "recall_delta"]
    assert all(cached is loaded[0] for cached in loaded)


async def test_an_evicted_index_is_loaded_again() -> None:
    reads = MemoryReads()
    reads.add_message("the lake", session_key=1)
    reads.add_message("the garden", session_key=2)
    async with open_index_cache(reads, cache_bytes_max=1) as indexes:
        await indexes.get_current(reads.row(1))
        await indexes.get_current(reads.row(2))

        cached = await indexes.get_current(reads.row(1))

        assert len(cached.index) == 1
        assert indexes.size_bytes == cached.index.size_bytes


async def test_a_load_that_failed_is_done_again() -> None:
    class Failing(MemoryReads):
        async def recall_delta(self, session_key: int, *, next_ordinal: int, vectors_index: int) -> RecallDelta:
            delta = await super().recall_delta(session_key, next_ordinal=next_ordinal, vectors_index=vectors_index)
            if self.calls.count("recall_delta") == 2:
                raise OSError("away")
            return delta

    reads = Failing()
    reads.add_message("the lake")
    async with open_index_cache(reads) as indexes:
        await indexes.get_current(reads.row())
        reads.add_message("tea")
        with pytest.raises(OSError, match="away"):
            await indexes.get_current(reads.row())

        cached = await indexes.get_current(reads.row())

    assert len(cached.index) == 2


def test_a_small_delta_is_folded_whole() -> None:
    delta = RecallDelta([make_message(0, "tea")], [make_vector(0, [1, 0])])

    assert list(split_delta(delta)) == [delta]


def test_a_large_delta_is_cut_into_slices() -> None:
    messages = [make_message(ordinal, "tea") for ordinal in range(2 * SLICE_ROWS + 1)]
    vectors = [make_vector(0, [1, 0])] * (SLICE_VECTORS + 1)

    parts = list(split_delta(RecallDelta(messages, vectors)))

    assert [len(part.messages) for part in parts] == [SLICE_ROWS, SLICE_ROWS, 1, 0]
    assert [len(part.vectors) for part in parts] == [0, 0, SLICE_VECTORS, 1]
    assert [row for part in parts for row in part.messages] == messages


def test_long_messages_make_short_slices() -> None:
    messages = [make_message(ordinal, "x" * SLICE_CHARS) for ordinal in range(3)]

    assert [len(part.messages) for part in split_delta(RecallDelta(messages, []))] == [1, 1, 1]


def test_an_empty_delta_has_no_slices() -> None:
    assert list(split_delta(RecallDelta([], []))) == []


def test_cursors_cover_a_session_until_something_happens_to_it() -> None:
    reads = MemoryReads()
    reads.add_message("tea", numbers=[1, 0])
    row = reads.row()
    cursors = IndexCursors(row.next_ordinal, row.vectors_index, row.deletions)
    assert cursors.is_current_for(row)

    assert not cursors.is_current_for(row._replace(next_ordinal=2))
    assert not cursors.is_current_for(row._replace(vectors_index=row.vectors_index + 1))
    assert not cursors.is_current_for(row._replace(deletions=1))


def test_cursors_ahead_of_an_older_row_cover_it() -> None:
    row = MemoryReads().row()

    assert IndexCursors(5, 9, 1).is_current_for(row)


async def test_a_background_load_stops_pausing_when_a_search_waits() -> None:
    reads = MemoryReads()
    for _ in range(3 * SLICE_ROWS):
        reads.add_message("the lake")
    rested = asyncio.Event()

    def rest(_: float) -> float:
        rested.set()
        return 1e6

    async with open_index_cache(reads) as indexes, asyncio.timeout(60):
        at_leisure = asyncio.get_running_loop().create_task(indexes.get_current(reads.row(), rest))
        await rested.wait()

        cached = await indexes.get_current(reads.row())

        assert len(cached.index) == 3 * SLICE_ROWS
        assert await at_leisure is cached


@pytest.mark.parametrize("come", [True, False])
async def test_a_long_load_yields_to_incoming_requests(monkeypatch: pytest.MonkeyPatch, *, come: bool) -> None:
    reads, rests, sleep = MemoryReads(), list[float](), asyncio.sleep
    for _ in range(3 * SLICE_ROWS):
        reads.add_message("the lake")

    async def rest(seconds: float) -> None:
        rests.append(seconds)
        await sleep(0)

    async with open_index_cache(reads, count_requests=itertools.count().__next__ if come else lambda: 7) as indexes:
        monkeypatch.setattr(asyncio, "sleep", rest)
        await indexes.get_current(reads.row())

    assert len(rests) == (3 if come else 0)
