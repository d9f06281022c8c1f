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
from engram.inference.builtin import BuiltinEmbedder
from engram.observability.metrics import Metrics
from engram.projections.eraser import Eraser
from engram.projections.lance.document_feed import BATCH_ROWS, LOOK_S, DocumentFeed, rebuild
from engram.projections.lance.feed import FeedOptions, LanceFeed
from engram.projections.lance.rows import LanceErasure
from engram.recall.documents.lance_fields import describe
from engram.session_ids import namespace_id
from tests.cluster.waiting import POLL_S, pause
from tests.projections.document_scene import ANN, DAY_S, HOUR_S, MINUTE_S, Scene, keys_of
from tests.projections.embedded import LOG_END, files_with
from tests.projections.histories import apply, open_store, said

MARKER = "MARKER-4711"


@pytest.fixture
async def scene(tmp_path: Path) -> AsyncIterator[Scene]:
    store = await open_store(tmp_path)
    made = Scene(tmp_path, store)
    await made.open()
    yield made
    await made.lance.stop()
    await store.close()


async def test_a_document_is_there_once_it_has_stood_for_an_hour(scene: Scene) -> None:
    at_ms = scene.clock.now_ms()
    version = await scene.put("home", {"city": "Porto", "likes": ["green tea"]}, tenant="acme")

    before = await scene.after(HOUR_S - MINUTE_S), scene.rows()
    written = await scene.after(MINUTE_S)

    assert before == (0, None)
    assert written == 1
    [row] = scene.rows() or []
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


async def test_a_document_that_changes_all_the_time_costs_nothing(scene: Scene) -> None:
    for count in range(180):
        await scene.put("mood", {"count": count})
        assert await scene.after(MINUTE_S) == 0

    assert scene.rows() is None


async def test_a_newer_version_takes_the_place_of_the_row(scene: Scene) -> None:
    await scene.put("home", {"city": MARKER})
    await scene.put("other", {"city": "Lisbon"})
    await scene.after(HOUR_S)
    await scene.put("home", {"city": "Porto"})

    await scene.after(MINUTE_S)
    meanwhile = [row["text"] for row in scene.rows() or ()]
    await scene.after(HOUR_S)

    assert meanwhile == [MARKER, "Lisbon"]
    assert [row["text"] for row in scene.rows() or ()] == ["Lisbon", "Porto"]


async def test_replaced_values_go_with_a_deletion(scene: Scene) -> None:
    await scene.put("home", {"city": MARKER})
    await scene.put("other", {"city": "Lisbon"})
    await scene.after(HOUR_S)
    version = await scene.put("home", {"city": "Porto"})
    await scene.after(HOUR_S)
    before = files_with(scene.folder / "lancedb", MARKER)

    await scene.feed.forget([LanceErasure("default", ANN, None, version, record_name("", "home"))])

    assert before
    assert files_with(scene.folder / "lancedb", MARKER) == []
    assert keys_of(scene.rows()) == ["other"]


async def test_a_row_does_not_keep_an_old_value_for_days(scene: Scene) -> None:
    await scene.put("mood", {"count": 0})
    await scene.after(HOUR_S)
    counts = set()
    for hour in range(49):
        await scene.put("mood", {"count": hour})
        await scene.after(HOUR_S / 2)
        await scene.put("mood", {"count": hour + 0.5})
        await scene.after(HOUR_S / 2)
        [row] = scene.rows() or []
        counts.add(row["value"])

    assert len(counts) == 3


async def test_documents_without_a_text_are_there_too(scene: Scene) -> None:
    await scene.put("hidden", {"city": "Porto"}, paths=())
    await scene.put("numbers", {"yes": True})
    await scene.put("seen", {"city": "Porto", "more": "x"}, paths=("city",))

    await scene.after(HOUR_S)

    assert [(row["text"], row["vector"] is None) for row in scene.rows() or ()] == [
        ("", True),
        ("", True),
        ("Porto", False),
    ]


async def test_only_documents_are_there(scene: Scene) -> None:
    await scene.put("s1", {"says": "Ann rows"}, collection="knowledge")

    await scene.after(HOUR_S)

    assert scene.rows() is None


async def test_a_document_written_while_a_clock_was_ahead_holds_up_no_other(scene: Scene) -> None:
    scene.clock.seconds += 30 * DAY_S
    await scene.put("early", {"a": "x"})
    scene.clock.seconds -= 30 * DAY_S
    await scene.put("other", {"a": "y"})

    await scene.after(HOUR_S)

    assert keys_of(scene.rows()) == ["early", "other"]


async def test_many_documents_go_in_batches_and_none_twice(scene: Scene) -> None:
    total = 2 * BATCH_ROWS + 5
    await scene.put("first", {"a": "x"})
    for start in range(0, total, 100):
        await scene.happen(
            *(
                RecordPut(session_id=ANN, at_ms=scene.clock.now_ms(), key=f"k{number}", value='{"a":"x"}')
                for number in range(start, min(start + 100, total))
            )
        )

    written = [await scene.after(HOUR_S)]
    while scene.feed.is_behind:
        written.append(await scene.feed.write())

    assert sum(written) == total + 1
    assert len(written) > 1
    assert len(set(keys_of(scene.rows()))) == len(scene.rows() or ()) == total + 1


async def test_after_a_start_the_feed_goes_on_where_it_was(scene: Scene) -> None:
    await scene.put("a", {"a": "x"})
    await scene.after(HOUR_S)
    await scene.put("b", {"a": "y"})
    await scene.lance.close()

    again = DocumentFeed(scene.lance, scene.store, scene.clock, describe)
    await scene.lance.open(log_last_index=LOG_END)
    await again.open(log_last_index=LOG_END)
    scene.clock.seconds += HOUR_S

    assert await again.write() == 1
    assert keys_of(scene.rows()) == ["a", "b"]


async def test_a_table_of_another_log_is_built_afresh(scene: Scene) -> None:
    await scene.put("a", {"a": "x"})
    await scene.put("b", {"a": "x"})
    await scene.after(HOUR_S)
    await scene.lance.close()

    again = DocumentFeed(scene.lance, scene.store, scene.clock, describe)
    await scene.lance.open(log_last_index=1)
    await again.open(log_last_index=1)

    assert scene.rows() is None
    assert await again.write() == 2


async def test_an_unreadable_table_is_built_afresh(scene: Scene) -> None:
    await scene.put("a", {"a": "x"})
    await scene.after(HOUR_S)
    await scene.lance.close()
    for path in (scene.folder / "lancedb" / "documents.lance").rglob("*.lance"):
        path.write_bytes(b"no table")

    await scene.open()
    await scene.after(LOOK_S)

    assert keys_of(scene.rows()) == ["a"]


async def test_a_rebuild_writes_all_that_has_stood(scene: Scene) -> None:
    for key in "abc":
        await scene.put(key, {"a": "x"})
    await scene.after(HOUR_S)
    await scene.put("c", {"a": "y"})
    progress: list[int] = []

    total = await rebuild(scene.lance, scene.store, progress.append, clock=scene.clock, describe=describe)

    assert (total, sum(progress)) == (2, 2)
    assert keys_of(scene.rows()) == ["a", "b"]


async def test_deleting_a_document_leaves_its_neighbours(scene: Scene) -> None:
    other = namespace_id(["users", "ben"])
    for session_id in (ANN, other):
        for key in "ab":
            await scene.put(key, {"a": f"{MARKER} {key}"}, session_id)
    await scene.after(HOUR_S)
    erasure = LanceErasure("default", ANN, None, 4, record_name("", "a"))

    await scene.feed.forget([erasure])
    await scene.put("a", {"a": "again"})
    await scene.after(HOUR_S)
    await scene.feed.forget([erasure])

    assert [(row["namespace"][1], row["key"]) for row in scene.rows() or ()] == [
        ("ann", "b"),
        ("ben", "a"),
        ("ben", "b"),
        ("ann", "a"),
    ]


@asynccontextmanager
async def working(scene: Scene) -> AsyncIterator[Eraser]:
    """Run the feed of a whole node, and the eraser that it belongs to."""
    feed = LanceFeed(
        scene.lance, scene.store, clock=scene.clock, observer=Metrics(version="test"), log_last_index=LOG_END,
        options=FeedOptions(period_s=0.001), describe=describe,
    )  # fmt: skip
    running = asyncio.get_running_loop().create_task(feed.run())
    try:
        yield Eraser(scene.log, scene.store, feed)
    finally:
        running.cancel()
        await asyncio.wait([running])


async def until(is_so: Callable[[], bool]) -> None:
    async with asyncio.timeout(30):
        while not is_so():
            await pause(POLL_S)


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
    scene = Scene(tmp_path, store)
    await scene.happen(SessionCreated(session_id=ANN, at_ms=1, user_id="ann"))
    await scene.happen(said("m1", session_id=ANN))
    derived: dict[str, Any] = {"message_id": "m1", "source_index": 2} if isinstance(deletion, MessageDeleted) else {}
    await scene.put("secret", {"is": MARKER}, **derived)
    await scene.put("secret", {"is": f"still {MARKER}"}, **derived)
    await scene.put("neighbour", {"is": "milk"})
    await scene.put("kept", {"is": "tea"}, namespace_id(["others"]))
    has_neighbour = isinstance(deletion, RecordDeleted | MessageDeleted)
    scene.clock.seconds += HOUR_S

    async with working(scene) as eraser:
        await until(lambda: len(scene.rows() or ()) == 3)
        there = files_with(tmp_path / "lancedb", MARKER)
        await scene.happen(deletion)
        while await eraser.clean_log():
            pass
        left = await store.erasures(limit=9, log_is_clean=True)
        while await eraser.clean_long_term():
            pass

        assert there
        assert left
        assert files_with(tmp_path, MARKER) == []
        assert keys_of(scene.rows()) == (["neighbour", "kept"] if has_neighbour else ["kept"])
    await store.close()


async def test_a_node_without_documents_has_no_table_of_them(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    scene = Scene(tmp_path, store)
    await apply(store, [scene.log.append(said("m1"))])

    async with working(scene) as eraser:
        await scene.happen(MessageDeleted(session_id="s", at_ms=9, message_id="m1"))
        await eraser.clean_log()
        await eraser.clean_long_term()

        assert scene.rows() is None
    await store.close()
