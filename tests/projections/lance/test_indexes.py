"""Tables that are large enough for fragments and indexes: what forgetting writes and leaves, and what searches find."""

import asyncio
import os
import shutil
from collections.abc import AsyncIterator
from pathlib import Path

import lance
import lancedb
import lancedb.index
import pyarrow as pa
import pytest

from engram.projections.lance import indexes, table
from engram.projections.lance.rows import TABLE, LanceErasure, SearchScope, build_schema, to_arrow_table
from engram.projections.lance.store import LanceError, LanceStore
from engram.projections.primary.rows import EmbeddedRow, EmbeddingSpace
from tests.projections.embedded import LOG_END, MODEL, NEVER, Rows, as_query, files_with, row, store_at
from tests.projections.index_files import index_files_with
from tests.projections.lance.test_feed import EAGER, running

pytestmark = pytest.mark.slow

ALL = SearchScope("default")
MARKER = "9f86d081884c7d659a2feaa0c55ad015"
MARKED = 700
LATER_S = 2**32
ROWS = 4_000
FRAGMENT_BYTES = 16 * 1024


@pytest.fixture(autouse=True)
def small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table, "FRAGMENT_BYTES", FRAGMENT_BYTES)
    monkeypatch.setattr(indexes, "PART_BYTES", 4 * FRAGMENT_BYTES)


def make_rows() -> list[EmbeddedRow]:
    """Return rows in sessions of four; every tenth session is of another tenant."""
    return [
        row(
            index,
            f"the parcel {MARKER if index == MARKED else index} came",
            session_id=f"s{index // 4}",
            tenant="other" if index // 4 % 10 == 1 else "default",
            agent_id=f"agent{index // 4 % 2}",
        )._replace(message_index=index)
        for index in range(1, ROWS + 1)
    ]


async def index_all(store: LanceStore) -> None:
    await store.optimize()
    while store.backlog.parts:
        await store.index_next_part()


@pytest.fixture
async def store(tmp_path: Path) -> AsyncIterator[LanceStore]:
    store = store_at(tmp_path)
    await store.open(log_last_index=LOG_END)
    await store.add(make_rows())
    await index_all(store)
    await store.forget([])
    yield store
    await store.stop()


def file_sizes(folder: Path, part: str = "") -> dict[Path, int]:
    return {path: path.stat().st_size for path in (folder / f"{TABLE}.lance" / part).rglob("*") if path.is_file()}


async def forget_marked(store: LanceStore) -> None:
    await store.forget([LanceErasure("default", f"s{MARKED // 4}", None, NEVER)])


async def test_forgetting_rewrites_one_fragment_and_the_segments_of_one_part(store: LanceStore, tmp_path: Path) -> None:
    data, segments = file_sizes(tmp_path, "data"), {path.parent for path in file_sizes(tmp_path, "_indices")}

    await forget_marked(store)

    assert len(data) > 10
    assert len(segments) > 2 * len(indexes.INDEX_NAMES)
    assert len(data.keys() - file_sizes(tmp_path, "data")) == 1
    assert sum(size for path, size in file_sizes(tmp_path, "data").items() if path not in data) < 2 * FRAGMENT_BYTES
    assert len([segment for segment in segments if not segment.exists()]) == len(indexes.INDEX_NAMES)
    assert await store.count() == ROWS - 4


async def test_a_forgotten_word_is_in_no_index_then_or_later(store: LanceStore, tmp_path: Path) -> None:
    assert index_files_with(tmp_path, MARKER)

    await forget_marked(store)
    at_once = files_with(tmp_path, MARKER)
    await index_all(store)

    assert at_once == files_with(tmp_path, MARKER) == []
    assert [hit.log_index for hit in await store.search_words(str(MARKED + 4), ALL, 5)] == [MARKED + 4]


@pytest.mark.linux("it lists a folder by its descriptor")
async def test_a_power_cut_brings_back_no_file_that_forgetting_deleted(
    store: LanceStore, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    durable = await asyncio.to_thread(lambda: set(tmp_path.rglob("*")))

    def flush_folder(descriptor: int) -> None:
        folder = Path(f"/proc/self/fd/{descriptor}").readlink()
        for removed in [path for path in durable if path.parent == folder and not path.exists()]:
            durable.difference_update([path for path in durable if path.is_relative_to(removed)])

    monkeypatch.setattr(os, "fsync", flush_folder)
    files_before = len(durable)

    await forget_marked(store)

    assert len(durable) < files_before
    assert [path for path in durable if not path.exists()] == []


async def test_a_tag_does_not_keep_a_forgotten_text(store: LanceStore, tmp_path: Path, caplog) -> None:
    outside = lancedb.connect(tmp_path).open_table(TABLE)
    outside.tags.create("before", outside.version)

    await forget_marked(store)

    assert files_with(tmp_path, MARKER) == []
    assert [record.tag for record in caplog.records if "tag" in record.message] == ["before"]


async def test_a_segment_that_was_never_committed_goes_with_the_next_erasure(store: LanceStore, tmp_path: Path) -> None:
    [dictionary] = index_files_with(tmp_path, MARKER)
    saved = shutil.copytree(dictionary.parent, tmp_path / "saved")
    await forget_marked(store)
    for path in saved.rename(dictionary.parent).iterdir():
        os.utime(path, (LATER_S, LATER_S))  # the clock was set back since
    await store.open(log_last_index=LOG_END)

    await forget_marked(store)

    assert files_with(tmp_path, MARKER) == []


async def test_searches_find_indexed_rows_and_new_ones(store: LanceStore) -> None:
    await store.add([row(ROWS + 1, f"again {MARKER}")])

    by_words = await store.search_words(f"What about {MARKER}?", ALL, 5)
    nearest = [(await store.search(as_query(index), ALL, 50))[0] for index in (MARKED, ROWS + 1)]

    assert sorted(hit.log_index for hit in by_words) == [hit.log_index for hit in nearest] == [MARKED, ROWS + 1]
    assert [hit.similarity for hit in nearest] == pytest.approx([1, 1], abs=1e-2)


async def test_texts_without_a_vector_do_not_come_before_a_weak_match(tmp_path: Path) -> None:
    store = store_at(tmp_path)
    await store.open(log_last_index=LOG_END)
    weak = next(index for index in range(3, 999) if 0.2 < as_query(index) @ as_query(1) < 0.4)
    await store.add([row(2)._replace(vector=bytes(16)), row(weak)])

    hits = await store.search(as_query(1), ALL, 1)
    await store.stop()

    assert [hit.log_index for hit in hits] == [weak]


@pytest.mark.parametrize(
    ("scope", "expected"),
    [
        (SearchScope("other", agent_id="agent0"), set()),
        (SearchScope("other", session_prefix="s10"), {404, 405, 406, 407}),
        (SearchScope("default", session_prefix="s1_"), set()),
        (SearchScope("default", where="session_id IN ('s1', 's2')"), {8, 9, 10, 11}),
        (SearchScope("default", agent_id="agent1", where="log_index <= 13"), {12, 13}),
    ],
)
async def test_indexed_searches_see_their_scope_only(store: LanceStore, scope: SearchScope, expected: set[int]) -> None:
    nearest, by_words = await store.search(as_query(1), scope, 50), await store.search_words("parcels", scope, 50)

    assert {hit.log_index for hit in nearest} == {hit.log_index for hit in by_words} == expected


async def test_a_large_backlog_is_left_out_of_searches(store: LanceStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(indexes, "UNINDEXED_ROWS_MAX", 0)
    await store.add([row(ROWS + 1, f"again {MARKER}")])

    by_words, nearest = await store.search_words(MARKER, ALL, 5), await store.search(as_query(ROWS + 1), ALL, 50)

    assert [hit.log_index for hit in by_words] == [MARKED]
    assert nearest
    assert ROWS + 1 not in {hit.log_index for hit in nearest}


async def test_new_vectors_replace_those_in_an_old_fragment(store: LanceStore) -> None:
    old = make_rows()[MARKED - 1]

    await store.add([old._replace(log_index=ROWS + 1)])

    assert [hit.log_index for hit in await store.search_words(MARKER, ALL, 5)] == [ROWS + 1]


async def test_damaged_indexes_are_built_again(store: LanceStore, tmp_path: Path) -> None:
    for path in file_sizes(tmp_path, "_indices"):
        path.write_bytes(b"junk")
    await store.open(log_last_index=LOG_END)
    with pytest.raises(LanceError):
        await store.search_words(MARKER, ALL, 5)

    await store.open(log_last_index=LOG_END)
    await index_all(store)

    assert [hit.log_index for hit in await store.search_words(MARKER, ALL, 5)] == [MARKED]


async def test_other_tools_search_the_indexed_table(store: LanceStore, tmp_path: Path) -> None:
    outside = lancedb.connect(tmp_path).open_table(TABLE)

    [nearest] = outside.search(as_query(MARKED)).bypass_vector_index().limit(1).to_list()
    [by_words] = outside.search(MARKER, query_type="fts").limit(5).to_list()

    assert nearest["log_index"] == by_words["log_index"] == MARKED
    assert outside.search(as_query(MARKED)).refine_factor(10).limit(10).to_list()[0]["log_index"] == MARKED
    assert outside.schema.field("vector").type.value_type == pa.float32(), "DuckDB refuses a table with float16"


@pytest.mark.parametrize("was_killed", [False, True])
async def test_a_table_of_a_released_version_is_split_without_loss(tmp_path: Path, *, was_killed: bool) -> None:
    columns = build_schema(pa, EmbeddingSpace(MODEL, 8))
    old = lancedb.connect(tmp_path).create_table(TABLE, to_arrow_table(pa, columns, make_rows()))
    old.create_index("session_id", config=lancedb.index.Bitmap(), name="session_id_idx")
    if was_killed:
        old.update(where="log_index > 3", values_sql={"chunk": "chunk"})
    before = old.to_arrow().sort_by("log_index")
    store = store_at(tmp_path)

    await store.open(log_last_index=LOG_END)
    await index_all(store)
    await store.forget([])
    await store.stop()

    after = lance.dataset(tmp_path / f"{TABLE}.lance")
    assert after.to_table().sort_by("log_index") == before
    assert max(file_sizes(tmp_path, "data").values()) <= 2 * FRAGMENT_BYTES
    assert {index.name for index in after.describe_indices()} == set(indexes.INDEX_NAMES)
    assert not file_sizes(tmp_path, "_deletions")


async def test_the_feed_indexes_by_itself_and_reports_what_is_left(tmp_path: Path) -> None:
    async with running(tmp_path, Rows(make_rows()), EAGER._replace(batch_rows_max=ROWS)) as bench:
        await bench.until(lambda: bench.feed.status().rows_to_index > 0)
        await bench.until(lambda: bench.feed.status().rows_to_index == 0)
        found = await bench.feed.search_nearest(as_query(MARKED), ALL, 50, MARKER)

    assert index_files_with(tmp_path, MARKER)
    assert found is not None
    assert found.hits[0].log_index == found.word_hits[0].log_index == MARKED
