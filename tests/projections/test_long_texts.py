"""Whatever goes through a store in slices holds one batch of long texts at a time, and comes to the same result with any limit."""

import asyncio
import random
import tracemalloc
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import pytest

from engram.disk import batches
from engram.disk.files import CAN_REPLACE_OPEN_FILES
from engram.events import Event, RecordPut
from engram.import_export.filtered_log import FilteredLog
from engram.projections.entries import read_in_batches
from engram.projections.lance import feed as lance_feed
from engram.projections.lance.line_feed import LineFeed
from engram.projections.lance.store import LanceStore
from engram.projections.maintenance import lance_comparison, redis_comparison
from engram.projections.maintenance.comparison import StoreDifference, compare_stores
from engram.projections.maintenance.job import MaintenanceJob
from engram.projections.maintenance.verify import StoreVerifier
from engram.projections.primary import db_file
from engram.projections.primary.line_queries import read_lines_after
from engram.projections.primary.rows import EmbeddingSpace, SessionName
from engram.projections.primary.store import PrimaryStore
from engram.projections.primary.users import user_entry_indexes
from engram.projections.redis import backfill
from engram.projections.redis.queries import TEXT_CHARACTERS_MAX, read_session_window
from engram.recall.lines.lance_rows import LINE_EMBEDDER
from engram.session_ids import namespace_session_id
from engram.util.clock import SystemClock
from tests.deadlines import DEADLINE_S
from tests.projections.embedded import LOG_END, NEVER, store_at
from tests.projections.histories import (
    History,
    MemoryLog,
    appended,
    apply,
    created,
    deleted,
    embedded,
    pinned,
    to_entries,
    unpinned,
    vector,
)
from tests.projections.lance.test_feed import Counts
from tests.projections.redis_scene import LOG_STORE, TTL_S, RedisHarness, needs_redis
from tests.redis_server import RedisServer
from tests.server_process import find_free_port

TEXT_BYTES = 100_000
TEXTS = 60
HELD_BYTES_MAX = 15 * TEXT_BYTES
"""A quarter of the texts: a batch has two, and is copied a few times."""


def long_text(number: int) -> str:
    return f"{number} ".ljust(TEXT_BYTES, "x")


def long_messages(*, is_embedded: bool = True) -> History:
    """Return a user's session, and one entry for each message. That of `m0` has the log index 2."""
    return [
        created(user_id="ann"),
        *([appended(f"m{n}", long_text(n)), embedded(f"m{n}")][: 1 + is_embedded] for n in range(TEXTS)),
    ]


@pytest.fixture(autouse=True)
def small_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(batches, "BYTES_MAX", 2 * TEXT_BYTES)


@asynccontextmanager
async def store_of(path: Path, history: History) -> AsyncIterator[PrimaryStore]:
    store = await PrimaryStore.open(path)
    try:
        await apply(store, to_entries(history))
        yield store
    finally:
        await store.close()


async def trace_peak(work: Awaitable[object]) -> tuple[object, int]:
    """Return the result of `work`, and the most bytes that Python has held for it."""
    tracemalloc.start()
    try:
        return await work, tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


async def do_nothing(*_: object) -> None:
    pass


async def compare(stored: PrimaryStore, expected: PrimaryStore) -> list[str]:
    return [
        str(step) async for step in compare_stores(stored, expected, do_nothing) if isinstance(step, StoreDifference)
    ]


async def test_a_digest_holds_few_texts(tmp_path: Path) -> None:
    async with store_of(tmp_path / "a", long_messages()) as store:
        _, peak_bytes = await trace_peak(store.digest())

    assert peak_bytes < HELD_BYTES_MAX


@pytest.mark.parametrize(
    ("stored_entries", "difference"),
    [(1 + TEXTS, None), (TEXTS, f"m{TEXTS - 1}, entry {1 + TEXTS}: is missing"), (1, "m0, entry 2: is missing")],
)
async def test_a_comparison_holds_few_texts(tmp_path: Path, stored_entries: int, difference: str | None) -> None:
    history = long_messages()
    async with store_of(tmp_path / "a", history[:stored_entries]) as stored, store_of(tmp_path / "b", history) as fresh:
        lines, peak_bytes = await trace_peak(compare(stored, fresh))

    about_messages = [line.removeprefix("messages: session s, message ") for line in lines if "messages:" in line]
    assert about_messages == ([] if difference is None else [difference])
    assert peak_bytes < HELD_BYTES_MAX


def random_entry(rng: random.Random, number: int) -> list[Event]:
    text = "x" * rng.choice([1, 30, 300])
    messages = [appended(f"m{number}-{n}", text) for n in range(rng.randint(1, 3))]
    document = RecordPut(session_id=namespace_session_id(["ann"]), at_ms=1, key=f"k{number}", value=f'{{"a":"{text}"}}')
    return rng.choice([messages, [*messages, embedded(f"m{number}-0")], [pinned(f"f{number}", text)], [document]])


@pytest.mark.parametrize("seed", range(12))
async def test_the_same_differences_are_named_with_any_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    rng = random.Random(seed)
    history = [random_entry(rng, number) for number in range(30)]
    damaged = [random_entry(rng, number) if rng.random() < 0.2 else entry for number, entry in enumerate(history)]
    results = []
    async with store_of(tmp_path / "a", damaged) as stored, store_of(tmp_path / "b", history) as fresh:
        for bytes_max in (10**9, 1, 100, 700):
            monkeypatch.setattr(batches, "BYTES_MAX", bytes_max)
            results.append((await compare(stored, fresh), await compare(fresh, fresh)))

    assert results[0][0] != []
    assert results == [(results[0][0], [])] * 4


@pytest.mark.parametrize("build_event", [deleted, lambda message_id: embedded(message_id, 2 + int(message_id[1:]))])
async def test_short_entries_about_long_messages_are_folded_without_their_texts(
    tmp_path: Path, build_event: Callable[[str], Event]
) -> None:
    history = [*long_messages(), *(build_event(f"m{n}") for n in range(TEXTS))]
    async with store_of(tmp_path / "a", history[:-TEXTS]) as store, store_of(tmp_path / "b", history) as at_once:
        _, peak_bytes = await trace_peak(store.apply(to_entries(history)[-TEXTS:]))

        assert await store.digest() == await at_once.digest()
    assert peak_bytes < HELD_BYTES_MAX


async def test_the_chunks_of_a_message_share_its_text(tmp_path: Path) -> None:
    chunks = [vector(start=n, end=n + 1) for n in range(TEXTS)]
    async with store_of(tmp_path / "a", [[appended("m", long_text(1)), embedded("m", chunks=chunks)]]) as store:
        rows, peak_bytes = await trace_peak(store.chunks_embedded_after(0, 1))

    assert [(row.start, row.text) for row in rows] == [(n, long_text(1)) for n in range(TEXTS)]
    assert peak_bytes < HELD_BYTES_MAX


@pytest.mark.parametrize(
    ("history", "read"),
    [
        (long_messages, lambda store, after: store.chunks_embedded_after(after, 1000)),
        (
            partial(long_messages, is_embedded=False),
            lambda store, after: store.pending_embeddings(after=after, limit=1000),
        ),
        (
            lambda: [created(), *(pinned(f"f{n}", long_text(n)) for n in range(TEXTS))],
            lambda store, after: store.run_query(partial(read_lines_after, cursor=after, limit=1000)),
        ),
    ],
)
async def test_pages_after_a_cursor_end_at_the_limit_and_miss_nothing(tmp_path: Path, history, read) -> None:
    pages = []
    async with store_of(tmp_path / "a", history()) as store:
        while page := await read(store, pages[-1][-1].log_index if pages else 0):
            pages.append(page)

    assert [row.text for page in pages for row in page] == list(map(long_text, range(TEXTS)))
    assert {(len(page), page.is_full) for page in pages} == {(2, True)}


async def test_messages_of_another_model_are_found_in_batches(tmp_path: Path) -> None:
    pages, after = [], 0
    async with store_of(tmp_path / "a", long_messages()) as store:
        while after is not None:
            messages, after = await store.find_in_other_spaces(EmbeddingSpace("other", 4), after=after, limit=1000)
            pages.append([message.message_id for message in messages])

    assert pages == [*([f"m{n}", f"m{n + 1}"] for n in range(0, TEXTS, 2)), []]


async def test_long_texts_end_the_messages_for_a_summary_and_long_data_does_not(tmp_path: Path) -> None:
    with_data = [appended(f"d{n}", data=f'"{long_text(n)}"') for n in range(6)]
    async with store_of(tmp_path / "a", [created(), *with_data, *long_messages()[1:]]) as store:
        messages = await store.unsummarized_messages(1, keep=1, limit=TEXTS)

    assert [message.message_id for message in messages] == [*(f"d{n}" for n in range(6)), "m0", "m1"]


async def test_the_entries_of_a_user_are_exported_in_batches(tmp_path: Path) -> None:
    history = long_messages()
    async with store_of(tmp_path / "a", history) as store:
        find_indexes = partial(user_entry_indexes, tenant="default", user_id="ann")
        log = FilteredLog(MemoryLog(to_entries(history)), store, find_indexes)
        parts = [[entry.index for entry in part] async for part in read_in_batches(log.read, 0)]

    assert parts == [[1, 2, 3], *([index, index + 1] for index in range(4, 2 + TEXTS, 2))]


@pytest.mark.parametrize(("in_memory_bytes_max", "is_left"), [(10**9, False), (0, CAN_REPLACE_OPEN_FILES)])
async def test_only_a_small_file_is_compacted_in_memory_when_it_is_opened(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, in_memory_bytes_max: int, *, is_left: bool
) -> None:
    monkeypatch.setattr(db_file, "BLANKED_MAX", 0)
    monkeypatch.setattr(db_file, "IN_MEMORY_BYTES_MAX", in_memory_bytes_max)
    async with store_of(tmp_path / "a", [appended("m")]) as store:
        await store.apply(to_entries([appended("m"), deleted("m")])[1:])

    async with store_of(tmp_path / "a", []) as store:
        assert await store.run_query(db_file.is_mostly_blank) == is_left


@pytest.fixture
async def lance(tmp_path: Path) -> AsyncIterator[LanceStore]:
    store = store_at(tmp_path / "lancedb", dimension=4)
    yield store
    await store.stop()


async def find_lance_differences(folder: Path, store: PrimaryStore) -> list[str]:
    job = MaintenanceJob("verify", 1)
    verifier = StoreVerifier(job, MemoryLog().read, store, clock=SystemClock(), sleep=do_nothing)
    await verifier.compare_lancedb(store_at(folder / "lancedb", dimension=4), LINE_EMBEDDER)
    assert job.notes == []
    return list(map(str, job.findings))


@pytest.mark.slow
async def test_the_feed_of_lancedb_does_not_pause_after_a_batch_of_few_long_rows(tmp_path: Path) -> None:
    lance, news = store_at(tmp_path / "lancedb", dimension=4), asyncio.Event()
    counts = Counts(news)
    async with store_of(tmp_path / "a", long_messages()[:8]) as store, asyncio.timeout(DEADLINE_S):
        options = lance_feed.FeedOptions(period_s=NEVER)
        feed = lance_feed.LanceFeed(
            lance, store, clock=SystemClock(), observer=counts, log_last_index=8, options=options
        )
        async with asyncio.TaskGroup() as tasks:
            feeding = tasks.create_task(feed.run())
            while sum(counts.batches) < 7:
                await news.wait()
                news.clear()
            feeding.cancel()

    assert counts.batches == [2, 2, 2, 1]


@pytest.mark.slow
async def test_lancedb_is_compared_beyond_the_first_batch(tmp_path: Path, lance: LanceStore) -> None:
    history = long_messages()
    other = [*history[:-1], [appended(f"m{TEXTS - 1}", "other"), embedded(f"m{TEXTS - 1}")]]
    async with store_of(tmp_path / "a", history) as store, store_of(tmp_path / "b", other) as changed:
        await lance_feed.rebuild(lance, store, lambda _: None)

        assert await find_lance_differences(tmp_path, store) == []
        assert await find_lance_differences(tmp_path, changed) == [
            f"lancedb: memories: session s, message m{TEXTS - 1}, chunk 0, entry {TEXTS + 1}: text differs"
        ]


@pytest.mark.slow
async def test_surplus_rows_of_lancedb_are_read_in_batches(tmp_path: Path, lance: LanceStore) -> None:
    whole = [vector(end=TEXT_BYTES)]
    history = [created(), *([appended(f"m{n}", long_text(n)), embedded(f"m{n}", chunks=whole)] for n in range(TEXTS))]
    async with store_of(tmp_path / "a", history) as store, store_of(tmp_path / "b", history[:1]) as emptied:
        await lance_feed.rebuild(lance, store, lambda _: None)
        comparison = await lance_comparison.compare_range(lance, emptied.chunks_embedded_after, 0)
    ranges, after = [], 0
    while after < LOG_END:
        rows, after = await lance.read_range(after, LOG_END)
        ranges.append(sorted(row.log_index for row in rows))

    assert str(comparison.difference).endswith("m0, chunk 0, entry 2: is there, but the read models do not have it")
    assert [index for indexes in ranges for index in indexes] == list(range(2, 2 + TEXTS))
    assert max(map(len, ranges)) * TEXT_BYTES < HELD_BYTES_MAX


@pytest.mark.slow
async def test_a_line_behind_long_ones_may_wait_for_its_new_version(tmp_path: Path, lance: LanceStore) -> None:
    facts = [pinned(f"f{n}", long_text(n)) for n in range(10)]
    entries = to_entries([*facts[:5], pinned("f", "old"), *facts[5:], unpinned("f"), pinned("f", "new")])
    async with store_of(tmp_path / "a", []) as store:
        lines = LineFeed(lance, store, LINE_EMBEDDER)
        await lance.open(log_last_index=LOG_END)
        await lines.open(log_last_index=LOG_END)
        await apply(store, entries[:6])
        while (await lines.write_batch()).is_full:
            pass
        copied = await lines.store.count()
        await lines.store.stop()
        await apply(store, entries[6:])

        assert (copied, await find_lance_differences(tmp_path, store)) == (6, [])


@needs_redis
@pytest.mark.slow
async def test_redis_is_filled_and_compared_with_few_sessions_at_a_time(tmp_path: Path) -> None:
    async def fill_and_compare() -> tuple[int, list[str]]:
        count = await backfill.rebuild(
            harness.redis, store, lambda _: None, log_store=LOG_STORE, ttl_s=TTL_S, clock=harness.clock
        )
        with server.client() as client:
            client.lset(f"engram:1:default:s{TEXTS - 1}:messages", 0, "damaged")
        differences = redis_comparison.find_differences(harness.redis, store, log_store=LOG_STORE)
        return count, [difference.name.session_id async for difference in differences]

    history = [appended("m", long_text(n), session_id=f"s{n}") for n in range(TEXTS)]
    with RedisServer(tmp_path / "redis", find_free_port()) as server:
        async with store_of(tmp_path / "a", history) as store:
            harness = RedisHarness(store, server.url)
            result, peak_bytes = await trace_peak(fill_and_compare())
            await harness.redis.close()

    assert result == (TEXTS, [f"s{TEXTS - 1}"])
    assert peak_bytes < 2 * HELD_BYTES_MAX


async def test_a_window_for_redis_is_as_long_with_any_limit(tmp_path: Path) -> None:
    async with store_of(tmp_path / "a", long_messages()) as store:
        query = partial(read_session_window, name=SessionName("default", "s"), window=TEXTS)
        window, peak_bytes = await trace_peak(store.run_query(query))

    assert [message.ordinal for message in window.recent] == list(range(TEXTS))[-TEXT_CHARACTERS_MAX // TEXT_BYTES :]
    assert peak_bytes < TEXT_CHARACTERS_MAX + HELD_BYTES_MAX
