"""Search of documents: the index of a namespace follows every change, and answers as one that is built afresh."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from itertools import permutations
from pathlib import Path

import msgspec
from hypothesis import given
from hypothesis import strategies as st

from engram.events import Event, RecordDeleted, RecordPut, SessionDeleted, record_name
from engram.projections.as_of.reads import PastReads
from engram.projections.primary.store import PrimaryStore
from engram.recall.documents import search
from engram.recall.documents.filters import Part
from engram.recall.documents.search import DocumentSearcher, DocumentSearchRequest
from engram.recall.index.index_thread import IndexThread
from engram.session_ids import namespace_id
from tests.projections.histories import Entry, MemoryLog, apply, entries_of, open_store, scratch_folder

NOTES = namespace_id(["notes"])


def put(key: str, text: str, *, session_id: str = NOTES, expires_at_ms: int | None = None, **more: object) -> RecordPut:
    value = msgspec.json.encode({"text": text, **more}).decode()
    return RecordPut(session_id=session_id, at_ms=1, key=key, value=value, expires_at_ms=expires_at_ms)


def gone(key: str) -> RecordDeleted:
    return RecordDeleted(session_id=NOTES, at_ms=1, name=record_name("", key))


@asynccontextmanager
async def searching(
    folder: Path, cache_bytes_max: int = 100_000_000
) -> AsyncIterator[tuple[PrimaryStore, DocumentSearcher]]:
    store, thread = await open_store(folder), IndexThread()
    yield store, DocumentSearcher(store, thread, cache_bytes_max)
    thread.close()
    await store.close()


async def found(
    store: PrimaryStore, searcher: DocumentSearcher, query: str | None, *, limit: int = 9, offset: int = 0, now_ms: int = 5,
    where: Part | None = None, past: PastReads | None = None,
) -> list[str]:  # fmt: skip
    reads = past or store
    scope = await reads.sessions(tenant="default", limit=99)
    asked = DocumentSearchRequest(query, now_ms, limit, offset, where)
    return [hit.row.key for hit in (await searcher.search(scope, asked, past)).hits]


HISTORY: Sequence[Event] = [
    put("a", "the cat sleeps on the sofa"),
    put("b", "a train to Porto leaves at noon"),
    put("c", "green tea in the morning", session_id=namespace_id(["notes", "food"])),
]


async def test_a_document_is_found_by_its_whole_identifier(tmp_path: Path) -> None:
    versions = [".".join(parts) for parts in permutations("124")]
    async with searching(tmp_path) as (store, searcher):
        await apply(store, entries_of([put(f"note{'s' * at}", f"Release {each}") for at, each in enumerate(versions)]))
        scope = await store.sessions(tenant="default", limit=99)

        results = [await searcher.search(scope, DocumentSearchRequest(f"Release {each}", 5, 9)) for each in versions]

    assert [result.hits[0].row.value for result in results] == [f'{{"text":"Release {each}"}}' for each in versions]
    assert all(0 <= (hit.score or 0) <= 1 for result in results for hit in result.hits)


async def test_documents_are_found_by_their_words_in_all_namespaces(tmp_path: Path) -> None:
    async with searching(tmp_path) as (store, searcher):
        await apply(store, entries_of(HISTORY))

        assert (await found(store, searcher, "when does the train leave?"))[0] == "b"
        assert (await found(store, searcher, "something to drink"))[0] == "c"
        assert await found(store, searcher, None) == ["c", "b", "a"]
        assert await found(store, searcher, None, limit=1, offset=1) == ["b"]
        assert await found(store, searcher, "tea", limit=0) == []


async def test_a_changed_document_is_found_by_its_present_text_only(tmp_path: Path) -> None:
    async with searching(tmp_path) as (store, searcher):
        await apply(store, entries_of(HISTORY))
        await found(store, searcher, "train")  # so that there is an index
        log = entries_of([*HISTORY, put("b", "we stay at home"), gone("a")])[3:]
        await apply(store, log)

        best = await searcher.search(
            await store.sessions(tenant="default", limit=9), DocumentSearchRequest("train to Porto", 5, 9)
        )
        assert {hit.row.key: hit.row.value for hit in best.hits}.keys() == {"b", "c"}
        assert not any("train" in hit.row.value for hit in best.hits)


async def test_what_was_deleted_is_in_no_index_afterwards(tmp_path: Path) -> None:
    async with searching(tmp_path) as (store, searcher):
        await apply(store, entries_of(HISTORY))
        await found(store, searcher, "train")
        [notes] = [row for row in await store.sessions(tenant="default", limit=9) if row.session_id == NOTES]
        index = searcher.indexes.get(notes.session_key)
        assert index is not None
        await apply(store, entries_of([*HISTORY, gone("a"), gone("b"), put("b", "at home")])[3:])
        await searcher.forget([notes.session_key])

        assert (len(index.rows), index.versions) == (0, {})
        assert (await found(store, searcher, "at home"))[0] == "b"


async def test_a_score_says_how_well_a_document_fits_whatever_the_others_are(tmp_path: Path) -> None:
    async with searching(tmp_path) as (store, searcher):
        await apply(store, entries_of([put("a", "green tea"), put("b", "green tea")]))
        scope = await store.sessions(tenant="default", limit=9)

        same, other = [
            await searcher.search(scope, DocumentSearchRequest(query, 5, 9)) for query in ("green tea", "a train")
        ]

        assert [(hit.score or 0) > 0.9 for hit in same.hits] == [True, True]
        assert [(hit.score or 0) < 0.3 for hit in other.hits] == [True, True]


async def test_a_document_that_changes_during_a_search_is_found_as_it_is_now(tmp_path: Path) -> None:
    entries = entries_of([*HISTORY, put("b", "a train to Faro")])
    async with searching(tmp_path) as (store, searcher):
        await apply(store, entries[:3])
        scope = await store.sessions(tenant="default", limit=9)
        await found(store, searcher, "train")
        await apply(store, entries[3:])

        answer = await searcher.search(scope, DocumentSearchRequest("train", 5, 1))

        assert [hit.row.value for hit in answer.hits] == ['{"text":"a train to Faro"}']


async def test_an_index_is_kept_without_what_is_deleted_while_it_loads(tmp_path: Path) -> None:
    entries = entries_of([*(put(f"k{n}", f"tea {n}") for n in range(600)), *(gone(f"k{n}") for n in range(20))])
    async with searching(tmp_path) as (store, searcher):
        await apply(store, entries[:600])
        [notes] = await store.sessions(tenant="default", limit=9)
        await searcher.search([], DocumentSearchRequest("tea", 5, 1))  # loads the embedder
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(searcher.search([notes], DocumentSearchRequest("tea", 5, 1)))
            for entry in entries[600:]:
                await apply(store, [entry])
                await searcher.forget([notes.session_key])

        index = searcher.indexes.get(notes.session_key)
        assert index is not None
        assert len(index.versions) == 580


async def test_an_expired_document_is_not_found(tmp_path: Path) -> None:
    async with searching(tmp_path) as (store, searcher):
        await apply(store, entries_of([put("a", "tea", expires_at_ms=10), put("b", "tea")]))

        assert sorted(await found(store, searcher, "tea", now_ms=9)) == ["a", "b"]
        assert await found(store, searcher, "tea", now_ms=10) == ["b"]
        assert await found(store, searcher, None, now_ms=10) == ["b"]


async def test_a_condition_is_checked_until_there_are_enough(tmp_path: Path) -> None:
    history = [put(f"k{n:03}", "tea with milk" if n % 2 else "tea", n=n) for n in range(600)]
    rare = Part(("n",), "lt", 3)
    async with searching(tmp_path) as (store, searcher):
        await apply(store, entries_of(history))

        assert sorted(await found(store, searcher, "tea", where=rare, limit=3)) == ["k000", "k001", "k002"]
        assert await found(store, searcher, None, where=rare, limit=2) == ["k002", "k001"]


async def test_the_past_is_searched_as_it_was(tmp_path: Path) -> None:
    entries = entries_of([*HISTORY, put("b", "we stay at home"), put("d", "a boat to Faro")])
    async with searching(tmp_path) as (store, searcher):
        await apply(store, entries)
        past = PastReads(store, MemoryLog(entries), 3)

        assert (await found(store, searcher, "train to Porto", past=past))[0] == "b"
        assert sorted(await found(store, searcher, None, past=past)) == ["a", "b", "c"]


async def test_of_too_many_documents_the_namespaces_that_changed_last_are_searched(tmp_path: Path, monkeypatch) -> None:  # type: ignore[no-untyped-def]
    monkeypatch.setattr(search, "DOCUMENTS_MAX", 2)
    async with searching(tmp_path) as (store, searcher):
        await apply(store, entries_of([put(key, "tea", session_id=namespace_id([key])) for key in "abc"]))
        scope = await store.sessions(tenant="default", limit=9)
        answer = await searcher.search(scope, DocumentSearchRequest("tea", 5, 9))

        assert sorted(hit.row.key for hit in answer.hits) == ["b", "c"]
        assert answer.namespaces_left_out == 1


KEYS = st.sampled_from("abcd")
CHANGES = st.one_of(
    st.builds(put, KEYS, st.sampled_from(["tea", "a train", "tea and rain", "cats", ""])),
    st.builds(gone, KEYS),
    st.just(SessionDeleted(session_id=NOTES, at_ms=1)),
)


@given(st.lists(CHANGES, max_size=20), st.integers(1, 5))
def test_an_index_that_followed_every_change_answers_as_one_built_afresh(history: list[Event], batch: int) -> None:
    async def check() -> None:
        with scratch_folder() as folder:
            async with searching(Path(folder)) as (store, searcher):
                entries: list[Entry] = entries_of(history)
                for start in range(0, len(entries), batch):
                    await apply(store, entries[start : start + batch])
                    await found(store, searcher, "tea")
                scope = await store.sessions(tenant="default", limit=9)
                asked = DocumentSearchRequest("tea in a train", 5, 9)
                followed = await searcher.search(scope, asked)
                searcher.drop()
                assert followed == await searcher.search(scope, asked)

    asyncio.run(check())
