"""The primary store: what readers get, what survives, and what is thrown away."""

import asyncio
import sqlite3
from collections.abc import AsyncIterator
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from engram.disk.free_space import FreeSpaceGuard
from engram.errors import CorruptionError
from engram.events import (
    TENANT_DEFAULT,
    Event,
    MessageAppended,
    SessionCreated,
    SessionDeleted,
    VisibilityChanged,
    WorkAbandoned,
    encode,
)
from engram.projections.primary.queries import StoreCounts
from engram.projections.primary.rows import EmbeddingSpace, RecallBlob, VectorRow
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.rules import DELETED
from tests.deadlines import DEADLINE_S
from tests.projections.histories import (
    Entry,
    appended,
    apply,
    created,
    deleted,
    embedded,
    open_store,
    pinned,
    session_deleted,
    to_entries,
    unpinned,
    vector,
)


@pytest.fixture
async def store(tmp_path: Path) -> AsyncIterator[PrimaryStore]:
    opened = await open_store(tmp_path)
    yield opened
    await opened.close()


async def test_the_id_of_a_deleted_message_is_refused_in_a_later_batch(store: PrimaryStore) -> None:
    verdicts = await apply(store, to_entries([appended("m1"), deleted("m1"), appended("m1")]), batch=1)

    assert verdicts[-1] == [DELETED]


async def test_a_deleted_message_no_longer_counts_as_usage(store: PrimaryStore) -> None:
    entries = to_entries([appended("m1", "kept"), appended("m2", "deleted"), deleted("m2")])
    await apply(store, entries[:1])
    usage = dict(store.keyring.usage)

    await apply(store, entries[1:], batch=1)

    assert store.keyring.usage == usage != {}


async def test_session_row_has_the_counts_of_its_content(store: PrimaryStore) -> None:
    await apply(
        store,
        to_entries(
            [
                SessionCreated(session_id="s", at_ms=10, agent_id="a", user_id="u", metadata={"plan": "pro", "n": 1}),
                [appended("m1", "12345", at_ms=20), embedded("m1")],
                appended("m2", "123", at_ms=30),
                deleted("m2", at_ms=40),
                appended("m3", "1", at_ms=50),
                pinned("f1"),
            ]
        ),
    )

    row = await store.session("s", TENANT_DEFAULT)

    assert row is not None
    assert row._asdict() == {
        "session_key": 1,
        "tenant": TENANT_DEFAULT,
        "session_id": "s",
        "agent_id": "a",
        "user_id": "u",
        "metadata": {"plan": "pro", "n": 1},
        "project": None,
        "recall": True,
        "changed_index": None,
        "changed_at_ms": None,
        "owned_at_ms": None,
        "visibility": "private",
        "created_at_ms": 10,
        "updated_at_ms": 50,
        "updated_index": 6,
        "message_count": 2,
        "fact_count": 1,
        "token_count": 6,
        "pending_embeddings": 1,
        "abandoned_embeddings": 0,
        "next_ordinal": 3,
        "vectors_index": 4,
        "deletions": 1,
        "summary_count": 0,
        "summarized_count": 0,
        "conversation_ordinal": 0,
        "given_up_ordinal": 0,
        "record_count": 0,
    }


@pytest.mark.parametrize(
    "older",
    [
        appended("m2", at_ms=9),
        pinned("f1"),
        deleted("m1", at_ms=9),
        VisibilityChanged(session_id="s", at_ms=9, visibility="shared"),
    ],
)
@pytest.mark.parametrize("batch", [1, 2])
async def test_older_event_does_not_move_the_update_time_back(store: PrimaryStore, older: Event, batch: int) -> None:
    await apply(store, to_entries([appended("m1", at_ms=50), older]), batch=batch)

    row = await store.session("s", TENANT_DEFAULT)

    assert row is not None
    assert (row.created_at_ms, row.updated_at_ms, row.updated_index) == (50, 50, 2)


async def test_a_message_comes_back_as_it_was_written(store: PrimaryStore) -> None:
    event = MessageAppended(
        session_id="s",
        at_ms=10,
        message_id="m1",
        role="tool",
        text="Grüße 🚀",
        name="search",
        occurred_at_ms=-5,
        tokens=4,
        metadata={"ok": True, "score": 0.5, "none": None},
        data="[1]",
        original='{"tool_call_id":"c1"}',
        utc_offset_min=-210,
        lists={"tags": ("red", 1)},
    )
    await apply(store, to_entries([event]))

    row = await store.message(1, "m1")

    assert row is not None
    assert (row.role, row.text, row.name, row.tokens, row.metadata) == ("tool", "Grüße 🚀", "search", 4, event.labels)
    assert (row.session_key, row.ordinal, row.log_index, row.at_ms, row.when_ms) == (1, 0, 1, 10, -5)
    assert row.embedding == "pending"
    assert (row.data, row.original, row.utc_offset_min) == ("[1]", '{"tool_call_id":"c1"}', -210)


async def test_reads_of_unknown_ids_return_none_or_empty(store: PrimaryStore) -> None:
    assert await store.session("s", TENANT_DEFAULT) is None
    assert await store.conversation("s", TENANT_DEFAULT, 20) is None
    assert await store.message(1, "m1") is None
    assert await store.recall_blobs([1]) == {}
    assert await store.embedding_space() is None
    assert await store.messages(1, limit=5) == await store.messages_at([(1, 0)]) == []
    assert await store.counts() == StoreCounts(0, 0, 0, 0, 0)


async def test_messages_are_paged_by_ordinal_in_both_directions(store: PrimaryStore) -> None:
    await apply(store, to_entries([[appended(f"m{n}") for n in range(5)], deleted("m2")]))

    up = await store.messages(1, after=0, limit=2)
    down = await store.messages(1, after=3, limit=2, descending=True)
    last = await store.messages(1, limit=1, descending=True)

    assert [row.ordinal for row in up] == [1, 3]
    assert [row.ordinal for row in down] == [1, 0]
    assert [row.message_id for row in last] == ["m4"]


async def test_messages_are_fetched_in_the_order_asked_for(store: PrimaryStore) -> None:
    await apply(store, to_entries([[appended("a"), appended("b")], appended("c", session_id="t")]))

    rows = await store.messages_at([(2, 0), (1, 1), (1, 7), (1, 0)])

    assert [row.message_id for row in rows] == ["c", "b", "a"]


async def test_sessions_are_listed_in_the_order_of_their_making(store: PrimaryStore) -> None:
    await apply(
        store,
        to_entries(
            [
                created("c", agent_id="a1"),
                created("b", agent_id="a1", user_id="u1"),
                created("a", agent_id="a2", user_id="u1"),
                SessionCreated(session_id="d", at_ms=1, tenant="other", agent_id="a1"),
            ]
        ),
    )

    everything = await store.sessions(tenant=TENANT_DEFAULT, limit=10)
    behind = await store.sessions(tenant=TENANT_DEFAULT, after=1, limit=1)
    of_agent = await store.owner_sessions(TENANT_DEFAULT, agent_id="a1")
    of_user = await store.sessions(tenant=TENANT_DEFAULT, agent_id="a1", user_id="u1", limit=10)

    assert [row.session_id for row in everything] == ["c", "b", "a"]
    assert [row.session_id for row in behind] == ["b"]
    assert [row.session_id for row in of_agent] == ["c", "b"]
    assert [row.session_id for row in of_user] == ["b"]


async def test_tenants_do_not_see_each_other(store: PrimaryStore) -> None:
    theirs = MessageAppended(tenant="other", session_id="s", at_ms=1, message_id="m", role="user", text="x", tokens=1)
    await apply(store, to_entries([appended("m"), theirs, SessionDeleted(tenant="other", session_id="s", at_ms=2)]))

    assert await store.session("s", "other") is None
    assert await store.session("s", TENANT_DEFAULT) is not None


async def test_a_conversation_is_the_end_of_a_session_and_its_facts(store: PrimaryStore) -> None:
    await apply(store, to_entries([*(appended(f"m{n}") for n in range(4)), pinned("f2", "b"), pinned("f1", "a")]))

    conversation = await store.conversation("s", TENANT_DEFAULT, 2)

    assert conversation is not None
    assert [row.message_id for row in conversation.recent] == ["m2", "m3"]
    assert [(fact.fact_id, fact.log_index) for fact in conversation.facts] == [("f2", 5), ("f1", 6)]


async def test_messages_that_were_read_lately_are_not_read_again(store: PrimaryStore) -> None:
    entries = to_entries(
        [*([appended(f"m{n}"), embedded(f"m{n}")] for n in range(4)), [appended("m4"), embedded("m4")]]
    )
    await apply(store, entries[:-1])
    earlier = await store.conversation("s", TENANT_DEFAULT, 3)
    assert earlier is not None
    key = earlier.session.session_key
    first_read = await store.messages_at([(key, 2), (key, 0)])

    await apply(store, entries[-1:])
    later = await store.conversation("s", TENANT_DEFAULT, 3)

    assert later is not None
    assert [row.message_id for row in later.recent] == ["m2", "m3", "m4"]
    assert [later.recent[0] is earlier.recent[1], later.recent[1] is earlier.recent[2]] == [True, True]
    second_read = await store.messages_at([(key, 0), (key, 4), (key, 2)])
    assert [row.message_id for row in second_read] == ["m0", "m4", "m2"]
    assert [second_read[0] is first_read[1], second_read[2] is first_read[0]] == [True, True]


async def test_the_latest_messages_are_those_of_the_given_row_of_the_session(store: PrimaryStore) -> None:
    entries = to_entries([[appended("m1"), embedded("m1")], [appended("m2"), embedded("m2")], deleted("m2")])
    message_ids = []

    for entry in entries:
        await apply(store, [entry])
        session = await store.session("s", TENANT_DEFAULT)
        assert session is not None
        message_ids += [[row.message_id for row in await store.latest_messages(session, 3)] for _ in range(2)]

    assert message_ids == [["m1"], ["m1"], ["m1", "m2"], ["m1", "m2"], ["m1"], ["m1"]]


async def test_the_sessions_of_an_owner_are_read_again_only_after_a_batch(store: PrimaryStore) -> None:
    entries = to_entries([appended("m1"), appended("m2")])
    await apply(store, entries[:1])
    (first,), (again,) = await store.owner_sessions(TENANT_DEFAULT), await store.owner_sessions(TENANT_DEFAULT)

    await apply(store, entries[1:])

    assert again is first
    assert [row.message_count for row in await store.owner_sessions(TENANT_DEFAULT)] == [2]
    assert await store.owner_sessions("other") == await store.owner_sessions(TENANT_DEFAULT, user_id="bob") == []


async def test_a_session_is_read_again_only_after_a_batch(store: PrimaryStore) -> None:
    entries = to_entries([appended("m1"), appended("m2")])
    await apply(store, entries[:1])
    first, again = await store.session("s", TENANT_DEFAULT), await store.session("s", TENANT_DEFAULT)

    await apply(store, entries[1:])

    later = await store.session("s", TENANT_DEFAULT)
    assert (again is first, later and later.message_count) == (True, 2)
    assert await store.session("s", "other") is None


async def test_deleted_messages_are_dropped_from_the_cache(store: PrimaryStore) -> None:
    entries = to_entries([[appended("m1"), embedded("m1")], [appended("m2"), embedded("m2")], deleted("m1")])
    await apply(store, entries[:-1])
    conversation = await store.conversation("s", TENANT_DEFAULT, 3)
    assert conversation is not None
    locations = [(conversation.session.session_key, 0), (conversation.session.session_key, 1)]
    assert len(await store.messages_at(locations)) == 2

    await apply(store, entries[-1:])

    assert [row.message_id for row in await store.messages_at(locations)] == ["m2"]
    conversation = await store.conversation("s", TENANT_DEFAULT, 3)
    assert conversation is not None
    assert [row.message_id for row in conversation.recent] == ["m2"]


async def test_facts_are_listed_until_they_are_unpinned(store: PrimaryStore) -> None:
    await apply(store, to_entries([pinned("f1", "a"), pinned("f2", "b"), pinned("f3", "c")]))
    await store.apply([Entry(4, encode([unpinned("f2")]))])

    assert [fact.text for fact in await store.facts(1)] == ["a", "c"]
    assert (await store.counts()).facts == 2


async def test_recall_delta_has_the_rows_after_the_cursors(store: PrimaryStore) -> None:
    await apply(store, to_entries([[appended("m1"), embedded("m1")], appended("m2"), [appended("m3"), embedded("m3")]]))
    await store.apply([Entry(4, encode([embedded("m2", 2, chunks=[vector(start=1, end=2, fill=7)])]))])

    everything = await store.recall_delta(1, next_ordinal=0, vectors_index=0)
    behind = await store.recall_delta(1, next_ordinal=2, vectors_index=3)

    assert [row.message_id for row in everything.messages] == ["m1", "m2", "m3"]
    assert [row.ordinal for row in everything.vectors] == [0, 2, 1]
    assert [row.message_id for row in behind.messages] == ["m3"]
    assert behind.vectors == [VectorRow(1, 1, 2, bytes([7, 0]) * 4, "model-a")]


async def test_replaced_vectors_are_gone_from_the_next_delta(store: PrimaryStore) -> None:
    await apply(
        store, to_entries([[appended("m1"), embedded("m1", chunks=[vector(), vector()])], embedded("m1", 1)]), batch=1
    )

    delta = await store.recall_delta(1, next_ordinal=0, vectors_index=0)

    assert len(delta.vectors) == 1


async def test_waiting_messages_are_paged_without_cutting_an_entry(store: PrimaryStore) -> None:
    await apply(
        store, to_entries([appended("m0"), [appended(f"m{n}") for n in range(1, 5)], appended("m9", session_id="t")])
    )

    first = await store.pending_embeddings(limit=2)
    second = await store.pending_embeddings(after=first[-1].log_index, limit=2)

    assert [row.message_id for row in first] == ["m0", "m1", "m2", "m3", "m4"]
    assert [(row.session_id, row.message_id, row.log_index, row.text) for row in second] == [("t", "m9", 3, "hello")]


async def test_the_next_messages_to_embed_are_of_all_tenants_in_turn_where_not_all_fit(store: PrimaryStore) -> None:
    many = [[appended(f"m{n}") for n in range(10)], appended("m10")]
    few = [replace(appended("m1", session_id=name), tenant=tenant) for name, tenant in (("t", "b"), ("u", "c"))]
    await apply(store, to_entries([*many, *few]))

    pending = await store.next_embedding_batch(limit=6)
    assert sorted((row.tenant, row.session_id, row.message_id, row.log_index) for row in pending) == [
        ("b", "t", "m1", 3),
        ("c", "u", "m1", 4),
        ("default", "s", "m0", 1),
        ("default", "s", "m1", 1),
    ]
    assert len(await store.next_embedding_batch(limit=14)) == 13


async def test_given_up_messages_are_listed_apart(store: PrimaryStore) -> None:
    abandoned = WorkAbandoned(session_id="s", at_ms=1, work="embedding", message_id="m1", error="away", attempts=3)
    await apply(store, to_entries([appended("m1"), appended("m2"), abandoned]), batch=1)

    assert [row.message_id for row in await store.pending_embeddings(limit=9)] == ["m2"]
    assert [row.message_id for row in await store.abandoned_embeddings(limit=9)] == ["m1"]
    assert await store.counts() == StoreCounts(1, 2, 0, 1, 1)


async def test_the_embedding_space_is_that_of_the_newest_vectors(store: PrimaryStore) -> None:
    await apply(
        store,
        to_entries(
            [[appended("m1"), embedded("m1")], [appended("m2"), embedded("m2", model="model-b")], appended("m3")]
        ),
    )
    space = await store.embedding_space()
    await store.apply([Entry(4, encode([deleted("m2")]))])

    assert space == EmbeddingSpace("model-b", 4)
    assert await store.embedding_space() == EmbeddingSpace("model-a", 4)


async def test_chunks_are_fed_on_in_the_order_their_vectors_came(store: PrimaryStore) -> None:
    await apply(
        store,
        to_entries(
            [
                created(agent_id="a"),
                appended("m1", "one two"),
                [appended("m2"), embedded("m2")],
                embedded("m1", 2, chunks=[vector(end=3, fill=1), vector(start=4, end=7, fill=2)]),
            ]
        ),
    )

    rows = await store.chunks_embedded_after(0, 1)
    rest = await store.chunks_embedded_after(rows[-1].log_index, 1)

    assert [(row.message_id, row.chunk, row.log_index) for row in rows] == [("m2", 0, 3)]
    assert [(row.message_id, row.chunk, row.start, row.end) for row in rest] == [("m1", 0, 0, 3), ("m1", 1, 4, 7)]
    assert (rest[0].agent_id, rest[0].text, rest[0].model, rest[0].vector) == ("a", "one two", "model-a", b"\1\0" * 4)


async def test_the_timeline_names_the_entries_of_a_session(store: PrimaryStore) -> None:
    await apply(
        store, to_entries([appended("m1"), appended("m", session_id="t"), appended("m1"), appended("m2"), pinned("f")])
    )

    assert await store.timeline(1, limit=9) == [1, 4, 5]
    assert await store.timeline(1, after=1, limit=1) == [4]


BLOB = RecallBlob(next_ordinal=300, vectors_index=1, deletions=0, data=b"sealed")


async def test_a_sealed_index_is_kept_beside_its_session(store: PrimaryStore) -> None:
    await apply(
        store,
        to_entries([[appended(f"m{n}") for n in range(300)], [appended(f"m{n}", session_id="t") for n in range(255)]]),
    )
    before = await store.grown_sessions(16, 10)

    is_saved = await store.save_recall_blob(1, BLOB)

    assert is_saved
    assert [row.session_id for row in before] == ["s"]
    assert await store.recall_blobs([1]) == {1: BLOB}
    assert await store.grown_sessions(16, 10) == []


async def test_no_index_is_saved_into_the_reserve_of_a_full_disk(tmp_path: Path) -> None:
    guard = FreeSpaceGuard({"log": tmp_path}, 10**6, free_bytes=lambda _: 1)
    store = await PrimaryStore.open(tmp_path / "projections.db", space_guard=guard)
    await apply(store, to_entries([appended("m1")]))
    saved = [await store.save_recall_blob(1, BLOB)]

    await guard.refresh()
    saved.append(await store.save_recall_blob(1, BLOB))
    await store.close()

    assert saved == [True, False]


async def test_a_sealed_index_goes_with_the_first_message_that_is_deleted(store: PrimaryStore) -> None:
    await apply(store, to_entries([[appended(f"m{n}") for n in range(300)]]))
    await store.save_recall_blob(1, BLOB)

    await store.apply([Entry(2, encode([deleted("m7")]))])

    assert await store.recall_blobs([1]) == {}
    assert [row.session_id for row in await store.grown_sessions(16, 10)] == ["s"]


@pytest.mark.parametrize("deletion", [deleted("m1"), session_deleted()], ids=["message", "session"])
async def test_an_index_sealed_before_a_deletion_is_not_kept_after_it(
    store: PrimaryStore, deletion: SessionDeleted
) -> None:
    await apply(store, to_entries([appended("m1"), deletion]))

    assert not await store.save_recall_blob(1, BLOB)
    assert await store.recall_blobs([1]) == {}


async def test_a_deleted_session_is_gone_from_every_read(store: PrimaryStore) -> None:
    await apply(
        store, to_entries([[appended("m1"), embedded("m1")], appended("m2"), pinned("f1"), deleted("m2")]), batch=1
    )
    await store.save_recall_blob(1, BLOB._replace(deletions=1))

    await store.apply([Entry(5, encode([session_deleted()]))])

    assert await store.session("s", TENANT_DEFAULT) is None
    assert await store.messages(1, limit=9) == []
    assert await store.facts(1) == []
    assert await store.chunks_embedded_after(0, 9) == []
    assert await store.recall_blobs([1]) == {}
    assert await store.counts() == StoreCounts(0, 0, 0, 0, 0)


async def test_readers_see_a_batch_once_it_is_applied(store: PrimaryStore) -> None:
    for index in range(1, 20):
        await store.apply([Entry(index, encode([appended(f"m{index}")]))])
        assert await store.message(1, f"m{index}") is not None
        assert store.applied_index == index


async def test_entries_that_hold_no_events_only_advance_the_index(store: PrimaryStore) -> None:
    verdicts = await store.apply([Entry(1, b""), Entry(2, b"\xff no events", term=3, kind=1)])

    assert verdicts == [[], []]
    assert (store.applied_index, store.applied_term) == (2, 3)


async def test_an_entry_that_cannot_be_decoded_stops_the_batch_and_says_which(store: PrimaryStore) -> None:
    with pytest.raises(CorruptionError, match="log entry 2"):
        await store.apply([Entry(1, encode([appended("m1")])), Entry(2, b"\xff")])

    assert store.applied_index == 0
    assert await store.session("s", TENANT_DEFAULT) is None


async def test_reopened_store_resumes_at_its_applied_index(tmp_path: Path) -> None:
    entries = to_entries([appended("m1", at_ms=70), appended("m2", at_ms=80), appended("m1")])
    first = await open_store(tmp_path)
    await first.apply(entries[:2])
    await first.close()

    second = await open_store(tmp_path)
    [[verdict]] = await second.apply(entries[2:])

    assert (second.applied_index, second.last_at_ms, verdict.first_index) == (3, 80, 1)
    await second.close()


def names_in(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


async def test_closed_file_has_no_sidecar_files(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    await apply(store, to_entries([appended(f"m{n}", "x" * 1000) for n in range(100)]))
    await store.close()

    assert names_in(tmp_path) == ["projections.db"]


def copy_of(tmp_path: Path, name: str) -> Path:
    """Copy the files of an open store as a kill would leave them; they are consistent between batches."""
    copied = tmp_path / name
    copied.mkdir()
    for path in tmp_path.glob("projections.db*"):
        if not path.name.endswith("-shm"):
            (copied / path.name).write_bytes(path.read_bytes())
    return copied


@pytest.mark.slow
async def test_a_kill_between_batches_loses_nothing_and_replays_to_the_same_state(tmp_path: Path) -> None:
    entries = to_entries(
        [appended(f"m{n % 7}", "x" * n) for n in range(30)] + [deleted("m3"), session_deleted(), appended("m1")]
    )
    store = await open_store(tmp_path)
    killed = []
    for start in range(0, len(entries), 10):
        await store.apply(entries[start : start + 10])
        killed.append(copy_of(tmp_path, f"killed-{start}"))
    digest = await store.digest()
    await store.close()

    for folder in killed:
        survivor = await open_store(folder)
        assert survivor.applied_index > 0
        if survivor.applied_index < len(entries):
            await survivor.apply(entries[survivor.applied_index :])
        assert await survivor.digest() == digest
        await survivor.close()


async def test_a_file_of_another_version_is_built_afresh(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    await apply(store, to_entries([appended("m1")]))
    await store.close()
    with sqlite3.connect(tmp_path / "projections.db") as connection:
        connection.execute("PRAGMA user_version = 99")
    connection.close()

    rebuilt = await open_store(tmp_path)

    assert rebuilt.applied_index == 0
    await rebuilt.close()


@pytest.mark.parametrize("damage", ["not sqlite", "overwritten", "cut"])
async def test_a_damaged_file_is_built_afresh(tmp_path: Path, damage: str) -> None:
    path = tmp_path / "projections.db"
    store = await open_store(tmp_path)
    await apply(store, to_entries([appended(f"m{n}", "x" * 500) for n in range(100)]))
    await store.close()
    intact = path.read_bytes()
    path.write_bytes(
        {"not sqlite": b"forgotten text " * 1000, "overwritten": intact[:100] + b"\xff" * 8000, "cut": intact[:5000]}[
            damage
        ]
    )

    rebuilt = await open_store(tmp_path)

    assert rebuilt.applied_index == 0
    await rebuilt.close()
    assert b"forgotten" not in path.read_bytes()


def damage(path: Path) -> None:
    """Overwrite some pages of rows: they come after the first page of each table."""
    with path.open("r+b") as file:
        file.seek(path.stat().st_size * 3 // 4 // 4096 * 4096)
        file.write(b"\xff" * 16 * 4096)


async def test_a_file_found_damaged_while_it_is_read_is_built_afresh_at_the_next_start(tmp_path: Path) -> None:
    path = tmp_path / "projections.db"
    store = await open_store(tmp_path)
    await apply(store, to_entries([appended(f"m{n}", "x" * 500) for n in range(200)]))
    assert await store.scrub_deleted_data()
    damage(path)

    with pytest.raises(CorruptionError):
        await store.messages(1, limit=200)
    await store.close()

    rebuilt = await open_store(tmp_path)
    assert rebuilt.applied_index == 0
    await rebuilt.close()


async def test_while_deleted_pages_wait_for_a_long_read_others_write(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    entries = to_entries([appended(f"m{number}") for number in range(10)])
    await apply(store, entries[:5])
    with closing(sqlite3.connect(store.path, isolation_level=None)) as reader:
        reader.executescript("BEGIN; SELECT count(*) FROM state")
        await apply(store, entries[5:7])
        scrubbing = asyncio.get_running_loop().create_task(store.scrub_deleted_data())
        await asyncio.sleep(0)
        async with asyncio.timeout(2):
            for entry in entries[7:]:
                await apply(store, [entry])
        still_waits = not scrubbing.done()

    assert await scrubbing
    assert still_waits
    assert store.applied_index == 10
    await store.close()


@pytest.mark.slow
async def test_a_read_that_outlasts_the_wait_for_it_holds_no_write(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engram.projections.primary.db_file.BUSY_TIMEOUT_S", 2 * DEADLINE_S)
    store = await open_store(tmp_path)  # its writer would wait that long for a reader
    monkeypatch.setattr("engram.projections.primary.db_file.BUSY_TIMEOUT_S", 0.05)
    entries = to_entries([appended("m1"), appended("m2")])
    await apply(store, entries[:1])
    with closing(sqlite3.connect(store.path, isolation_level=None)) as reader:
        reader.executescript("BEGIN; SELECT count(*) FROM state")
        await apply(store, entries[1:])

        async with asyncio.timeout(DEADLINE_S):
            assert not await store.scrub_deleted_data()

    assert await store.scrub_deleted_data()
    await store.close()


@pytest.mark.slow
async def test_a_file_that_is_mostly_blanked_is_compacted_when_it_is_opened(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    batch = [[appended(f"m{n}-{k}", "x" * 200) for k in range(500)] for n in range(21)]
    await apply(store, to_entries([*batch, session_deleted(), appended("kept", session_id="t")]), batch=7)
    await store.save_recall_blob(23, BLOB)
    digest = await store.digest()
    await store.close()
    before = (tmp_path / "projections.db").stat().st_size

    compacted = await open_store(tmp_path)

    assert (tmp_path / "projections.db").stat().st_size < before / 10
    assert await compacted.digest() == digest
    assert await compacted.recall_blobs([23]) == {23: BLOB}
    await compacted.close()


async def test_a_message_is_found_by_exactly_its_id_whether_or_not_that_is_a_uuid(store: PrimaryStore) -> None:
    uuid = "00c4a2fe-9b1d-7e30-8a5f-0000000d00b0"
    ids = [uuid, uuid.upper(), uuid.replace("-", ""), uuid + "0", "0123456789abcdef", "12", "012"]
    await apply(store, to_entries([appended(message_id, f"text of {message_id}") for message_id in ids]))

    [[repeated]] = await apply(store, [Entry(len(ids) + 1, encode([appended(uuid, f"text of {uuid}")]))])

    assert repeated == ("duplicate", 1)
    assert [row.message_id for row in await store.messages(1, limit=10)] == ids
    assert [(await store.message(1, message_id)).ordinal for message_id in ids] == list(range(len(ids)))
