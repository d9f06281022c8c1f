"""Search of documents: the index of a namespace follows every change, and answers as one that is built afresh."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from itertools import permutations
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.events import Event, RecordDeleted, RecordPut, SessionDeleted, record_name
from engram.projections.as_of.reads import PastReads
from engram.projections.primary.store import PrimaryStore
from engram.recall.documents import search
from engram.recall.documents.filters import PathComparison
from engram.recall.documents.search import DocumentSearcher, DocumentSearchRequest
from engram.recall.index.builtin_vectors import LazyBuiltinEmbedder
from engram.recall.index.index_thread import IndexThread
from engram.session_ids import namespace_session_id
from tests.projections.histories import Entry, MemoryLog, apply, open_store, scratch_folder, to_entries

NOTES = namespace_session_id(["notes"])


def put_event(
    key: str, text: str, *, session_id: str = NOTES, expires_at_ms: int | None = None, **more: object
) -> RecordPut:
    value = msgspec.json.encode({"text": text, **more}).decode()
    return RecordPut(session_id=session_id, at_ms=1, key=key, value=value, expires_at_ms=expires_at_ms)


def delete_event(key: str) -> RecordDeleted:
    return RecordDeleted(session_id=NOTES, at_ms=1, name=record_name("", key))


@asynccontextmanager
async def open_searcher(
    folder: Path, cache_bytes_max: int = 100_000_000
) -> AsyncIterator[tuple[PrimaryStore, DocumentSearcher]]:
    store, thread = await open_store(folder), IndexThread()
    yield store, DocumentSearcher(store, thread, LazyBuiltinEmbedder(thread), cache_bytes_max)
    thread.close()
    await store.close()


async def search_keys(
    store: PrimaryStore, searcher: DocumentSearcher, query: str | None, *, limit: int = 9, offset: int = 0, now_ms: int = 5,
    where: PathComparison | None = None, past: PastReads | None = None,
) -> list[str]:  # fmt: skip
    reads = past or store
    scope = await reads.sessions(tenant="default", limit=99)
    request = DocumentSearchRequest(query, now_ms, limit, offset, where)
    return [hit.row.key for hit in (await searcher.search(scope, request, past)).hits]


HISTORY: Sequence[Event] = [
    put_event("a", "the cat sleeps on the sofa"),
    put_event("b", "a train to Porto leaves at noon"),
    put_event("c", "green tea in the morning", session_id=namespace_session_id(["notes", "food"])),
]


async def test_a_document_is_found_by_its_whole_identifier(tmp_path: Path) -> None:
    versions = [".".join(parts) for parts in permutations("124")]
    async with open_searcher(tmp_path) as (store, searcher):
        await apply(
            store, to_entries([put_event(f"note{'s' * at}", f"Release {each}") for at, each in enumerate(versions)])
        )
        scope = await store.sessions(tenant="default", limit=99)

        results = [await searcher.search(scope, DocumentSearchRequest(f"Release {each}", 5, 9)) for each in versions]

    assert [result.hits[0].row.value for result in results] == [f'{{"text":"Release {each}"}}' for each in versions]
    assert all(0 <= (hit.score or 0) <= 1 for result in results for hit in result.hits)


async def test_documents_are_found_by_their_words_in_all_namespaces(tmp_path: Path) -> None:
    async with open_searcher(tmp_path) as (store, searcher):
        await apply(store, to_entries(HISTORY))

        assert (await search_keys(store, searcher, "when does the train leave?"))[0] == "b"
        assert (await search_keys(store, searcher, "something to drink"))[0] == "c"
        assert await search_keys(store, searcher, None) == ["c", "b", "a"]
        assert await search_keys(store, searcher, None, limit=1, offset=1) == ["b"]
        assert await search_keys(store, searcher, "tea", limit=0) == []


async def test_a_changed_document_is_found_by_its_present_text_only(tmp_path: Path) -> None:
    async with open_searcher(tmp_path) as (store, searcher):
        await apply(store, to_entries(HISTORY))
        await search_keys(store, searcher, "train")  # so that there is an index
        log = to_entries([*HISTORY, put_event("b", "we stay at home"), delete_event("a")])[3:]
        await apply(store, log)

        best = await searcher.search(
            await store.sessions(tenant="default", limit=9), DocumentSearchRequest("train to Porto", 5, 9)
        )
        assert {hit.row.key: hit.row.value for hit in best.hits}.keys() == {"b", "c"}
        assert not any("train" in hit.row.value for hit in best.hits)


async def test_what_was_deleted_is_in_no_index_afterwards(tmp_path: Path) -> None:
    async with open_searcher(tmp_path) as (store, searcher):
        await apply(store, to_entries(HISTORY))
        await search_keys(store, searcher, "train")
        [notes] = [row for row in await store.sessions(tenant="default", limit=9) if row.session_id == NOTES]
        index = searcher.get(notes.session_key)
        assert index is not None
        await apply(store, to_entries([*HISTORY, delete_event("a"), delete_event("b"), put_event("b", "at home")])[3:])
        await searcher.forget([notes.session_key])

        assert (len(index.rows), index.versions) == (0, {})
        assert (await search_keys(store, searcher, "at home"))[0] == "b"


async def test_a_score_says_how_well_a_document_fits_whatever_the_others_are(tmp_path: Path) -> None:
    async with open_searcher(tmp_path) as (store, searcher):
        await apply(store, to_entries([put_event("a", "green tea"), put_event("b", "green tea")]))
        scope = await store.sessions(tenant="default", limit=9)

        same, other = [
            await searcher.search(scope, DocumentSearchRequest(query, 5, 9)) for query in ("green tea", "a train")
        ]

        assert [(hit.score or 0) > 0.9 for hit in same.hits] == [True, True]
        assert [(hit.score or 0) < 0.3 for hit in other.hits] == [True, True]


async def test_a_document_that_changes_during_a_search_is_found_as_it_is_now(tmp_path: Path) -> None:
    entries = to_entries([*HISTORY, put_event("b", "a train to Faro")])
    async with open_searcher(tmp_path) as (store, searcher):
        await apply(store, entries[:3])
        scope = await store.sessions(tenant="default", limit=9)
        await search_keys(store, searcher, "train")
        await apply(store, entries[3:])

        search_result = await searcher.search(scope, DocumentSearchRequest("train", 5, 1))

        assert [hit.row.value for hit in search_result.hits] == ['{"text":"a train to Faro"}']


@pytest.mark.slow
async def test_a_document_deleted_while_its_index_loads_is_not_cached(tmp_path: Path) -> None:
    entries = to_entries(
        [*(put_event(f"k{n}", f"tea {n}") for n in range(600)), *(delete_event(f"k{n}") for n in range(20))]
    )
    async with open_searcher(tmp_path) as (store, searcher):
        await apply(store, entries[:600])
        [notes] = await store.sessions(tenant="default", limit=9)
        await searcher.search([], DocumentSearchRequest("tea", 5, 1))  # loads the embedder
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(searcher.search([notes], DocumentSearchRequest("tea", 5, 1)))
            for entry in entries[600:]:
                await apply(store, [entry])
                await searcher.forget([notes.session_key])

        index = searcher.get(notes.session_key)
        assert index is not None
        assert len(index.versions) == 580


async def test_an_expired_document_is_not_found(tmp_path: Path) -> None:
    async with open_searcher(tmp_path) as (store, searcher):
        await apply(store, to_entries([put_event("a", "tea", expires_at_ms=10), put_event("b", "tea")]))

        assert sorted(await search_keys(store, searcher, "tea", now_ms=9)) == ["a", "b"]
        assert await search_keys(store, searcher, "tea", now_ms=10) == ["b"]
        assert await search_keys(store, searcher, None, now_ms=10) == ["b"]


@pytest.mark.slow
async def test_filtering_continues_until_the_page_is_full(tmp_path: Path) -> None:
    history = [put_event(f"k{n:03}", "tea with milk" if n % 2 else "tea", n=n) for n in range(600)]
    rare = PathComparison(("n",), "lt", 3)
    async with open_searcher(tmp_path) as (store, searcher):
        await apply(store, to_entries(history))

        assert sorted(await search_keys(store, searcher, "tea", where=rare, limit=3)) == ["k000", "k001", "k002"]
        assert await search_keys(store, searcher, None, where=rare, limit=2) == ["k002", "k001"]


async def test_the_past_is_searched_as_it_was(tmp_path: Path) -> None:
    entries = to_entries([*HISTORY, put_event("b", "we stay at home"), put_event("d", "a boat to Faro")])
    async with open_searcher(tmp_path) as (store, searcher):
        await apply(store, entries)
        past = PastReads(store, MemoryLog(entries), 3)

        assert (await search_keys(store, searcher, "train to Porto", past=past))[0] == "b"
        assert sorted(await search_keys(store, searcher, None, past=past)) == ["a", "b", "c"]


async def test_of_too_many_documents_the_namespaces_that_changed_last_are_searched(tmp_path: Path, monkeypatch) -> None:  # type: ignore[no-untyped-def]
    monkeypatch.setattr(search, "DOCUMENTS_MAX", 2)
    async with open_searcher(tmp_path) as (store, searcher):
        await apply(store, to_entries([put_event(key, "tea", session_id=namespace_session_id([key])) for key in "abc"]))
        scope = await store.sessions(tenant="default", limit=9)
        search_result = await searcher.search(scope, DocumentSearchRequest("tea", 5, 9))

        assert sorted(hit.row.key for hit in search_result.hits) == ["b", "c"]
        assert search_result.namespaces_left_out == 1


KEYS = st.sampled_from("abcd")
CHANGES = st.one_of(
    st.builds(put_event, KEYS, st.sampled_from(["tea", "a train", "tea and rain", "cats", ""])),
    st.builds(delete_event, KEYS),
    st.just(SessionDeleted(session_id=NOTES, at_ms=1)),
)


@pytest.mark.slow
@given(st.lists(CHANGES, max_size=20), st.integers(1, 5))
def test_an_index_that_followed_every_change_answers_as_one_built_afresh(history: list[Event], batch: int) -> None:
    async def check() -> None:
        with scratch_folder() as folder:
            async with open_searcher(Path(folder)) as (store, searcher):
                entries: list[Entry] = to_entries(history)
                for start in range(0, len(entries), batch):
                    await apply(store, entries[start : start + batch])
                    await search_keys(store, searcher, "tea")
                scope = await store.sessions(tenant="default", limit=9)
                request = DocumentSearchRequest("tea in a train", 5, 9)
                followed = await searcher.search(scope, request)
                searcher.clear()
                assert followed == await searcher.search(scope, request)

    asyncio.run(check())
