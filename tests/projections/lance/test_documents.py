"""Documents in LanceDB, read there as other tools do."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from engram.events import (
    Event,
    MessageDeleted,
    RecordDeleted,
    RecordPut,
    SessionCreated,
    SessionDeleted,
    SessionExpired,
    UserForgotten,
    owner_hash,
    record_name,
    user_digest,
)
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.observability.metrics import Metrics
from engram.projections.eraser import Eraser
from engram.projections.lance.document_feed import BATCH_ROWS, DocumentFeed, rebuild
from engram.projections.lance.document_feed import POLL_S as FEED_POLL_S
from engram.projections.lance.feed import FeedOptions, LanceFeed
from engram.projections.lance.rows import LanceErasure
from engram.recall.documents.lance_fields import build_search_fields
from engram.session_ids import namespace_session_id
from tests.cluster.waiting import POLL_S, pause
from tests.projections.document_scene import ANN, DAY_S, HOUR_S, MINUTE_S, DocumentHarness, document_keys
from tests.projections.embedded import LOG_END, files_with
from tests.projections.histories import appended, apply, open_store

pytestmark = pytest.mark.slow

MARKER = "MARKER-4711"


@pytest.fixture
async def harness(tmp_path: Path) -> AsyncIterator[DocumentHarness]:
    store = await open_store(tmp_path)
    created = DocumentHarness(tmp_path, store)
    await created.open()
    yield created
    await created.lance.stop()
    await store.close()


@pytest.mark.slow
async def test_document_is_copied_after_an_hour_without_changes(harness: DocumentHarness) -> None:
    at_ms = harness.clock.now_ms()
    version = await harness.put("home", {"city": "Porto", "likes": ["green tea"]}, tenant="acme")

    before = await harness.after(HOUR_S - MINUTE_S), harness.rows()
    written = await harness.after(MINUTE_S)

    assert before == (0, None)
    assert written == 1
    [row] = harness.rows() or []
    text = "city: Porto\nlikes: green tea"
    assert {name: row[name] for name in ("tenant", "namespace", "key", "value", "text", "version")} == {
        "tenant": "acme",
        "namespace": ["users", "ann"],
        "key": "home",
        "value": '{"city":"Porto","likes":["green tea"]}',
        "text": text,
        "version": version,
    }
    assert int(row["updated_at"].timestamp() * 1000) == at_ms
    embedder = await asyncio.to_thread(BuiltinEmbedder)
    assert np.allclose(row["vector"], embedder.embed([text])[0], atol=1e-3)


async def test_a_document_that_changes_all_the_time_costs_nothing(harness: DocumentHarness) -> None:
    for count in range(180):
        await harness.put("mood", {"count": count})
        assert await harness.after(MINUTE_S) == 0

    assert harness.rows() is None


async def test_newer_version_replaces_the_row(harness: DocumentHarness) -> None:
    await harness.put("home", {"city": MARKER})
    await harness.put("other", {"city": "Lisbon"})
    await harness.after(HOUR_S)
    await harness.put("home", {"city": "Porto"})

    await harness.after(MINUTE_S)
    meanwhile = [row["text"] for row in harness.rows() or ()]
    await harness.after(HOUR_S)

    assert meanwhile == [MARKER, "Lisbon"]
    assert [row["text"] for row in harness.rows() or ()] == ["Lisbon", "Porto"]


async def test_deletion_erases_replaced_values(harness: DocumentHarness) -> None:
    await harness.put("home", {"city": MARKER})
    await harness.put("other", {"city": "Lisbon"})
    await harness.after(HOUR_S)
    version = await harness.put("home", {"city": "Porto"})
    await harness.after(HOUR_S)
    before = files_with(harness.folder / "lancedb", MARKER)

    await harness.feed.forget([LanceErasure("default", ANN, None, version, record_name("", "home"))])

    assert before
    assert files_with(harness.folder / "lancedb", MARKER) == []
    assert document_keys(harness.rows()) == ["other"]


@pytest.mark.slow
async def test_a_row_does_not_keep_an_old_value_for_days(harness: DocumentHarness) -> None:
    await harness.put("mood", {"count": 0})
    await harness.after(HOUR_S)
    counts = set()
    for hour in range(49):
        await harness.put("mood", {"count": hour})
        await harness.after(HOUR_S / 2)
        await harness.put("mood", {"count": hour + 0.5})
        await harness.after(HOUR_S / 2)
        [row] = harness.rows() or []
        counts.add(row["value"])

    assert len(counts) == 3


async def test_documents_without_text_are_copied(harness: DocumentHarness) -> None:
    await harness.put("hidden", {"city": "Porto"}, paths=())
    await harness.put("numbers", {"yes": True})
    await harness.put("seen", {"city": "Porto", "more": "x"}, paths=("city",))

    await harness.after(HOUR_S)

    assert [(row["text"], row["vector"] is None) for row in harness.rows() or ()] == [
        ("", True),
        ("", True),
        ("Porto", False),
    ]


async def test_records_other_than_documents_are_not_copied(harness: DocumentHarness) -> None:
    await harness.put("s1", {"says": "Ann rows"}, collection="knowledge")

    await harness.after(HOUR_S)

    assert harness.rows() is None


async def test_a_document_written_while_a_clock_was_ahead_holds_up_no_other(harness: DocumentHarness) -> None:
    harness.clock.seconds += 30 * DAY_S
    await harness.put("early", {"a": "x"})
    harness.clock.seconds -= 30 * DAY_S
    await harness.put("other", {"a": "y"})

    await harness.after(HOUR_S)

    assert document_keys(harness.rows()) == ["early", "other"]


@pytest.mark.slow
async def test_many_documents_go_in_batches_and_none_twice(harness: DocumentHarness) -> None:
    total = 2 * BATCH_ROWS + 5
    await harness.put("first", {"a": "x"})
    for start in range(0, total, 100):
        await harness.happen(
            *(
                RecordPut(session_id=ANN, at_ms=harness.clock.now_ms(), key=f"k{number}", value='{"a":"x"}')
                for number in range(start, min(start + 100, total))
            )
        )

    written = [await harness.after(HOUR_S)]
    while harness.feed.is_behind:
        written.append(await harness.feed.write_due_batch())

    assert sum(written) == total + 1
    assert len(written) > 1
    assert len(set(document_keys(harness.rows()))) == len(harness.rows() or ()) == total + 1


async def test_feed_resumes_from_its_cursor_after_a_restart(harness: DocumentHarness) -> None:
    await harness.put("a", {"a": "x"})
    await harness.after(HOUR_S)
    await harness.put("b", {"a": "y"})
    await harness.lance.close()

    restarted_feed = DocumentFeed(harness.lance, harness.store, harness.clock, build_search_fields)
    await harness.lance.open(log_last_index=LOG_END)
    await restarted_feed.open(log_last_index=LOG_END)
    harness.clock.seconds += HOUR_S

    assert await restarted_feed.write_due_batch() == 1
    assert document_keys(harness.rows()) == ["a", "b"]


async def test_a_table_of_another_log_is_built_afresh(harness: DocumentHarness) -> None:
    await harness.put("a", {"a": "x"})
    await harness.put("b", {"a": "x"})
    await harness.after(HOUR_S)
    await harness.lance.close()

    restarted_feed = DocumentFeed(harness.lance, harness.store, harness.clock, build_search_fields)
    await harness.lance.open(log_last_index=1)
    await restarted_feed.open(log_last_index=1)

    assert harness.rows() is None
    assert await restarted_feed.write_due_batch() == 2


async def test_an_unreadable_table_is_built_afresh(harness: DocumentHarness) -> None:
    await harness.put("a", {"a": "x"})
    await harness.after(HOUR_S)
    await harness.lance.close()
    for path in (harness.folder / "lancedb" / "documents.lance").rglob("*.lance"):
        path.write_bytes(b"no table")

    await harness.open()
    await harness.after(FEED_POLL_S)

    assert document_keys(harness.rows()) == ["a"]


async def test_forgetting_a_document_rewrites_only_its_fragment(
    harness: DocumentHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engram.projections.lance.table.FRAGMENT_BYTES", 16 * 1024)
    await harness.put("doomed", {"a": MARKER}, namespace_session_id(["users", "bob"]))
    for number in range(60):
        await harness.put(f"k{number}", {"a": f"number {number}"})
    await harness.after(HOUR_S)
    await harness.feed.optimize()
    data = harness.folder / "lancedb" / "documents.lance" / "data"
    before = set(data.iterdir())

    await harness.feed.forget([LanceErasure("default", namespace_session_id(["users", "bob"]), None, LOG_END)])

    after = set(data.iterdir())
    assert len(after) > 3
    assert len(before - after) == 1
    assert files_with(harness.folder / "lancedb", MARKER) == []
    assert len(document_keys(harness.rows())) == 60


async def test_rebuild_writes_all_stable_documents(harness: DocumentHarness) -> None:
    for key in "abc":
        await harness.put(key, {"a": "x"})
    await harness.after(HOUR_S)
    await harness.put("c", {"a": "y"})
    progress: list[int] = []

    total = await rebuild(
        harness.lance, harness.store, progress.append, clock=harness.clock, describe=build_search_fields
    )

    assert (total, sum(progress)) == (2, 2)
    assert document_keys(harness.rows()) == ["a", "b"]


async def test_deleting_a_document_leaves_its_neighbours(harness: DocumentHarness) -> None:
    other = namespace_session_id(["users", "ben"])
    for session_id in (ANN, other):
        for key in "ab":
            await harness.put(key, {"a": f"{MARKER} {key}"}, session_id)
    await harness.after(HOUR_S)
    erasure = LanceErasure("default", ANN, None, 4, record_name("", "a"))

    await harness.feed.forget([erasure])
    await harness.put("a", {"a": "again"})
    await harness.after(HOUR_S)
    await harness.feed.forget([erasure])

    assert [(row["namespace"][1], row["key"]) for row in harness.rows() or ()] == [
        ("ann", "b"),
        ("ben", "a"),
        ("ben", "b"),
        ("ann", "a"),
    ]


@asynccontextmanager
async def running_eraser(harness: DocumentHarness) -> AsyncIterator[Eraser]:
    """Run the feed of a whole node, and the eraser that it belongs to."""
    feed = LanceFeed(
        harness.lance, harness.store, clock=harness.clock, observer=Metrics(version="test"), log_last_index=LOG_END,
        options=FeedOptions(period_s=0.001), describe=build_search_fields,
    )  # fmt: skip
    running = asyncio.get_running_loop().create_task(feed.run())
    try:
        yield Eraser.offline(harness.log, harness.store, feed)
    finally:
        running.cancel()
        await asyncio.wait([running])


async def until(is_so: Callable[[], bool]) -> None:
    async with asyncio.timeout(30):
        while not is_so():
            await pause(POLL_S)


@pytest.mark.slow
@pytest.mark.parametrize(
    "deletion",
    [
        RecordDeleted(session_id=ANN, at_ms=9, name=record_name("", "secret")),
        MessageDeleted(session_id=ANN, at_ms=9, message_id="m1"),
        SessionDeleted(session_id=ANN, at_ms=9),
        SessionExpired(session_id=ANN, at_ms=9, last_index=5),
        UserForgotten(
            session_id="", at_ms=9, user_hash=owner_hash("default", "ann"), user_digest=user_digest("default", "ann")
        ),
    ],
    ids=lambda event: type(event).__name__,
)
async def test_what_is_deleted_is_in_no_file_once_the_eraser_is_done(tmp_path: Path, deletion: Event) -> None:
    store = await open_store(tmp_path)
    harness = DocumentHarness(tmp_path, store)
    await harness.happen(SessionCreated(session_id=ANN, at_ms=1, user_id="ann"))
    await harness.happen(appended("m1", session_id=ANN))
    derived: dict[str, Any] = {"message_id": "m1", "source_index": 2} if isinstance(deletion, MessageDeleted) else {}
    await harness.put("secret", {"is": MARKER}, **derived)
    await harness.put("secret", {"is": f"still {MARKER}"}, **derived)
    await harness.put("neighbour", {"is": "milk"})
    await harness.put("kept", {"is": "tea"}, namespace_session_id(["others"]))
    has_neighbour = isinstance(deletion, RecordDeleted | MessageDeleted)
    harness.clock.seconds += HOUR_S

    async with running_eraser(harness) as eraser:
        await until(lambda: len(harness.rows() or ()) == 3)
        files_before = files_with(tmp_path / "lancedb", MARKER)
        await harness.happen(deletion)
        while await eraser.erase_log_batch():
            pass
        left = await store.pending_erasures(limit=9, log_is_clean=True)
        while await eraser.erase_long_term_batch():
            pass

        assert files_before
        assert left
        assert files_with(tmp_path, MARKER) == []
        assert document_keys(harness.rows()) == (["neighbour", "kept"] if has_neighbour else ["kept"])
    await store.close()


async def test_a_node_without_documents_has_no_table_of_them(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    harness = DocumentHarness(tmp_path, store)
    await apply(store, [harness.log.append(appended("m1"))])

    async with running_eraser(harness) as eraser:
        await harness.happen(MessageDeleted(session_id="s", at_ms=9, message_id="m1"))
        await eraser.erase_log_batch()
        await eraser.erase_long_term_batch()

        assert harness.rows() is None
    await store.close()
