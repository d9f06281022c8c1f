"""Verifying and rebuilding beside a node that goes on."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Literal, NamedTuple

import pytest

from engram.disk.database import Database
from engram.disk.files import file_size_bytes
from engram.errors import ConflictError, InvalidError
from engram.events import encode
from engram.observability.metrics import Metrics
from engram.projections.eraser import Eraser
from engram.projections.lance.feed import FeedOptions as LanceOptions
from engram.projections.lance.feed import LanceFeed
from engram.projections.lance.rows import LanceErasure
from engram.projections.lance.store import LanceStore
from engram.projections.maintenance import runner
from engram.projections.maintenance.job import JobKind, MaintenanceJob
from engram.projections.maintenance.runner import MaintenanceRunner
from engram.projections.maintenance.verify import verify_running_node
from engram.projections.primary.compaction import copy_live_rows
from engram.projections.primary.rows import RecallBlob
from engram.projections.primary.schema import BLANKED_MAX
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.client import RedisStore
from engram.projections.redis.layout import KeySpace
from engram.projections.redis.projection import RedisProjection
from engram.recall.lines.lance_rows import LINE_EMBEDDER
from engram.util.clock import SystemClock
from tests.deadlines import DEADLINE_S
from tests.projections.damage import drop_row_from_index
from tests.projections.histories import (
    History,
    MemoryLog,
    appended,
    apply,
    created,
    deleted,
    embedded,
    pinned,
    session_deleted,
    to_entries,
    unpinned,
)
from tests.projections.redis_scene import TTL_S, Failures, HistoryClock, needs_redis
from tests.redis_server import RedisServer
from tests.server_process import find_free_port

pytestmark = pytest.mark.slow

LOG_STORE = "a-store"
HISTORY: History = [created(), [appended("m1"), embedded("m1")], appended("m2"), appended("m3"), deleted("m3")]
MODEL, DIMENSION = "model-a", 4


class ObservedLock(asyncio.Lock):
    """A lock that tells when somebody wants it."""

    def __init__(self) -> None:
        super().__init__()
        self.requested = asyncio.Event()

    async def acquire(self) -> Literal[True]:
        self.requested.set()
        return await super().acquire()


class MaintenanceHarness(NamedTuple):
    """A store folded from a log, LanceDB fed from it, and the upkeep of both."""

    log: MemoryLog
    store: PrimaryStore
    lance: LanceStore
    maintenance: MaintenanceRunner
    path: Path
    rewriting: ObservedLock

    async def run(self, what: JobKind) -> MaintenanceJob:
        """Run one job to its end."""
        job = self.maintenance.start_job(what)
        working = asyncio.get_running_loop().create_task(self.maintenance.run())
        await self.maintenance.wait_ended()
        working.cancel()
        await asyncio.wait([working])
        return job

    async def alter(self, statement: str) -> None:
        """Change the read models as a bug would."""
        database = await Database.open(self.path, ())
        await database.run(lambda connection: connection.execute(statement))
        await database.close()


def projection(url: str, store: PrimaryStore) -> RedisProjection:
    redis = RedisStore(url, KeySpace(1), window=6)
    ids = map(str, itertools.count())
    return RedisProjection(
        redis,
        store,
        log_store=LOG_STORE,
        ttl_s=TTL_S,
        clock=HistoryClock(),
        observer=Failures(),
        new_id=lambda: next(ids),
    )


@asynccontextmanager
async def running_node(
    folder: Path,
    history: History = HISTORY,
    meanwhile: Callable[[MemoryLog, PrimaryStore], Awaitable[None]] | None = None,
    redis_url: str | None = None,
    replaced: Callable[[], None] = lambda: None,
) -> AsyncIterator[MaintenanceHarness]:
    log = MemoryLog(to_entries(history))
    path = folder / "projections.db"
    store = await PrimaryStore.open(path)
    await apply(store, log.committed)
    uri = str(folder / "lancedb")
    lance = LanceStore(uri, model=MODEL, dimension=DIMENSION)
    clock = SystemClock()
    feed = LanceFeed(
        lance, store, clock=clock, observer=Metrics(version="test"), log_last_index=len(log.committed),
        options=LanceOptions(period_s=0.01),
    )  # fmt: skip

    redis = None if redis_url is None else projection(redis_url, store)

    async def rest(_: float) -> None:
        nonlocal meanwhile
        if (happens := meanwhile) is not None:
            meanwhile = None
            await happens(log, store)
        await asyncio.sleep(0)

    async def compare(job: MaintenanceJob) -> None:
        lance = LanceStore(uri, model=MODEL, dimension=DIMENSION)
        await verify_running_node(
            job, log.read, store, lance, clock=clock, sleep=rest, line_embedder=LINE_EMBEDDER
        )  # fmt: skip

    rewriting = ObservedLock()
    maintenance = MaintenanceRunner(
        log.read, store, folder, verify=compare, feed=feed, redis=redis,
        log_store=LOG_STORE, rewrite_lock=rewriting, on_replaced=replaced, clock=clock, sleep=rest,
    )  # fmt: skip
    runs = [feed.run(), *([] if redis is None else [redis.feed.run()])]
    feeding = [asyncio.get_running_loop().create_task(run) for run in runs]
    try:
        yield MaintenanceHarness(log, store, lance, maintenance, path, rewriting)
    finally:
        for task in feeding:
            task.cancel()
        await asyncio.wait(feeding)
        await store.close()


def scratch_folders(folder: Path) -> list[Path]:
    return list(folder.glob(".*"))


async def test_verify_finds_nothing_on_an_intact_node(tmp_path: Path) -> None:
    async with running_node(tmp_path) as node:
        job = await node.run("verify")

    assert (job.state, job.findings, job.error) == ("done", [], None)
    assert job.log_index == len(HISTORY)
    assert scratch_folders(tmp_path) == []


async def test_the_first_key_that_differs_is_named_with_its_entry(tmp_path: Path) -> None:
    async with running_node(tmp_path) as node:
        await node.alter("UPDATE contents SET text = 'jello' WHERE text = 'hello'")

        job = await node.run("verify")

    assert [(each.model, each.session_id, each.key, each.log_index) for each in job.findings] == [
        ("messages", "s", "message m1", 2)
    ]
    assert "hello" not in str(job.findings)


@pytest.mark.slow
async def test_an_index_of_sqlite_that_lacks_a_row_is_found_beside_a_node_that_runs(tmp_path: Path) -> None:
    async with running_node(tmp_path) as node:
        await asyncio.to_thread(drop_row_from_index, node.path, "messages_by_id", "message_id = 'm2'")

        job = await node.run("verify")
        await node.run("projections")
        after = await node.run("verify")

    assert [(each.model, each.session_id) for each in job.findings][:1] == [("indexes", None)]
    assert "messages_by_id" in job.findings[0].what
    assert after.findings == []


async def test_verify_finds_nothing_during_writes_and_erasures(tmp_path: Path) -> None:
    async def forget(log: MemoryLog, store: PrimaryStore) -> None:
        await store.apply([log.append(deleted("m200")), log.append(appended("a new one"))])
        await log.rewrite({201: encode([deleted("m200")])})

    history = [appended(f"m{number}") for number in range(300)]
    async with running_node(tmp_path, history, forget) as node:
        job = await node.run("verify")

    assert (job.state, job.findings, job.error) == ("done", [], None)
    assert job.log_index == 302


async def test_one_job_runs_at_a_time(tmp_path: Path) -> None:
    async with running_node(tmp_path) as node:
        node.maintenance.start_job("verify")

        with pytest.raises(ConflictError, match="verify is under way"):
            node.maintenance.start_job("lancedb")


async def test_without_redis_there_is_none_to_rebuild(tmp_path: Path) -> None:
    async with running_node(tmp_path) as node:
        with pytest.raises(InvalidError, match="REDIS_URL is not set"):
            node.maintenance.start_job("redis")


@pytest.mark.slow
async def test_lancedb_is_dropped_and_written_again(tmp_path: Path) -> None:
    history: History = [*HISTORY, [appended("m9"), embedded("m9")]]
    async with running_node(tmp_path, history) as node:
        assert (await node.run("lancedb")).state == "done"
        await node.lance.forget([LanceErasure("default", "s", "m1", 99)])
        lost = await node.run("verify")

        rebuilt = await node.run("lancedb")

        assert (rebuilt.state, rebuilt.done) == ("done", rebuilt.total)
        assert [(each.projection, each.key, each.what) for each in lost.findings] == [
            ("lancedb", "message m1, chunk 0", "is missing")
        ]
        assert (await node.run("verify")).findings == []


async def test_rebuild_repairs_altered_read_models(tmp_path: Path) -> None:
    dropped: list[bool] = []
    async with running_node(tmp_path, replaced=lambda: dropped.append(True)) as node:
        digests = await node.store.digest()
        await node.alter("UPDATE contents SET text = 'jello' WHERE text = 'hello'")

        job = await node.run("projections")

        assert (job.state, job.error) == ("done", None)
        assert dropped == [True]
        assert scratch_folders(tmp_path) == []
        assert await node.store.digest() == digests


@pytest.mark.slow
async def test_rebuild_includes_concurrent_writes_and_erasures(tmp_path: Path) -> None:
    async def go_on(log: MemoryLog, store: PrimaryStore) -> None:
        await store.apply([log.append(deleted("m200")), log.append(appended("a new one"))])
        await log.rewrite({201: encode([deleted("m200")])})

    history = [appended(f"m{number}") for number in range(300)]
    async with running_node(tmp_path, history, go_on) as node:
        job = await node.run("projections")
        await node.store.apply([node.log.append(appended("behind it"))])

        assert (job.state, node.store.applied_index) == ("done", 303)
        assert (await node.store.counts()).messages == 301
        assert await node.store.pending_erasures(limit=9, log_is_clean=False) != []
        assert node.store.erasure_requested.is_set()
        assert (await node.run("verify")).findings == []


async def test_an_erasure_and_the_exchange_of_the_files_wait_for_each_other(tmp_path: Path) -> None:
    async with running_node(tmp_path) as node:
        before = (tmp_path / "projections.db").stat().st_ino
        async with node.rewriting:
            job = node.maintenance.start_job("projections")
            working = asyncio.get_running_loop().create_task(node.maintenance.run())
            node.rewriting.requested.clear()
            await node.rewriting.requested.wait()
            meanwhile = (tmp_path / "projections.db").stat().st_ino
        await node.maintenance.wait_ended()
        working.cancel()
        await asyncio.wait([working])

    assert meanwhile == before
    assert job.state == "done"
    assert (tmp_path / "projections.db").stat().st_ino != before


@pytest.mark.slow
async def test_rebuild_all_does_the_read_models_and_then_the_feeds(tmp_path: Path) -> None:
    history: History = [*HISTORY, [appended("m9"), embedded("m9")]]
    async with running_node(tmp_path, history) as node:
        await node.alter("UPDATE contents SET text = 'jello' WHERE text = 'hello'")

        job = await node.run("all")

        assert (job.state, job.step) == ("done", "writing vectors to LanceDB")
        assert [note.split(" ")[:2] for note in job.notes] == [["writes", "waited"]]
        assert (await node.run("verify")).findings == []


async def test_a_log_that_cannot_be_folded_leaves_the_read_models_as_they_are(tmp_path: Path) -> None:
    async with running_node(tmp_path) as node:
        digests = await node.store.digest()
        await node.log.rewrite({3: b"no events"})

        job = await node.run("projections")

        assert job.state == "failed"
        assert await node.store.digest() == digests
        assert scratch_folders(tmp_path) == []


async def test_a_log_that_cannot_be_folded_fails_the_job_alone(tmp_path: Path) -> None:
    async with running_node(tmp_path) as node:
        await node.log.rewrite({3: b"no events"})

        job = await node.run("verify")

        assert job.state == "failed"
        assert job.error is not None
        assert "log entry 3" in job.error


@pytest.mark.node
@needs_redis
async def test_redis_is_compared_and_written_again(tmp_path: Path) -> None:
    with RedisServer(tmp_path / "redis", find_free_port()) as server:
        async with running_node(tmp_path, redis_url=server.url) as node:
            assert (await node.run("redis")).state == "done"
            clean = await node.run("verify")
            with server.client() as client:
                client.lset("engram:1:default:s:messages", 0, "nonsense")
            spoilt = await node.run("verify")
            rebuilt = await node.run("redis")
            after_rebuild = await node.run("verify")

    assert (clean.findings, clean.notes[1:]) == ([], [])
    assert [(each.projection, each.model, each.session_id) for each in spoilt.findings] == [("redis", "session", "s")]
    assert (rebuilt.state, rebuilt.done, rebuilt.error) == ("done", 1, None)
    assert after_rebuild.findings == []


@needs_redis
async def test_unreachable_redis_is_a_note_and_no_difference(tmp_path: Path, closed_port: int) -> None:
    async with running_node(tmp_path, redis_url=f"redis://127.0.0.1:{closed_port}/0") as node:
        job = await node.run("verify")

    assert (job.state, job.findings) == ("done", [])
    assert any(note.startswith("Redis is not compared") for note in job.notes)


KEPT_COUNT = 100
MIXED_HISTORY: History = [
    entry
    for number in range(KEPT_COUNT)
    for entry in (
        appended(f"m{number}", f"kept text {number}", session_id="kept"),
        [appended(f"m{number}-{each}", "x" * 500) for each in range(BLANKED_MAX // KEPT_COUNT + 1)],
    )
]
"""Two sessions that share their pages; `s` is worth a compaction."""


async def erase_all(node: MaintenanceHarness) -> None:
    while await Eraser.offline(node.log, node.store).erase_log_batch():
        pass


def read_files(folder: Path) -> bytes:
    return b"".join(path.read_bytes() for path in folder.rglob("*.db*"))


@pytest.mark.parametrize("is_facts", [False, True])
async def test_a_running_node_gives_the_room_of_deleted_data_back(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, is_facts: bool
) -> None:
    monkeypatch.setattr(runner, "COMPACTION_CHECK_S", 0)
    facts = [MIXED_HISTORY[0], *(pinned(f"f{number}", f"{number:500}") for number in range(BLANKED_MAX + 1))]
    replaced = asyncio.Event()
    async with running_node(tmp_path, facts if is_facts else MIXED_HISTORY, replaced=replaced.set) as node:
        await node.maintenance.compact_if_due()
        assert not replaced.is_set()
        await node.store.apply([node.log.append(session_deleted())])
        await node.store.save_recall_blob(1, blob := RecallBlob(1, 0, 0, b"an index"))
        await erase_all(node)
        size_bytes = await asyncio.to_thread(file_size_bytes, node.path)
        digest = await node.store.digest()

        async with asyncio.timeout(DEADLINE_S), asyncio.TaskGroup() as tasks:
            working = tasks.create_task(node.maintenance.run())
            await replaced.wait()
            async with node.rewriting:
                working.cancel()

        assert await asyncio.to_thread(file_size_bytes, node.path) < size_bytes / 3
        assert (await node.store.digest(), await node.store.recall_blobs([1])) == (digest, {1: blob})
        assert scratch_folders(tmp_path) == []


async def test_a_compaction_keeps_the_writes_and_the_erasures_that_are_under_way(tmp_path: Path) -> None:
    async with running_node(tmp_path, [*MIXED_HISTORY, pinned("f", "kept text", session_id="t")]) as node:
        await node.store.apply([node.log.append(session_deleted()), node.log.append(unpinned("f", session_id="t"))])
        copied = asyncio.Event()
        node.store.add_scrubbing_listener(lambda _: copied.set())

        async with asyncio.TaskGroup() as tasks, node.store.open_lock:
            compacting = tasks.create_task(node.maintenance.compact_if_due())
            await copied.wait()
            assert node.rewriting.locked()
            await node.store.apply([node.log.append(session_deleted("kept")), node.log.append(appended("late"))])
            digest = await node.store.digest()
        await erase_all(node)

        assert compacting.result()
        assert await node.store.digest() == digest
        assert b"kept text" not in await asyncio.to_thread(read_files, tmp_path)
        assert not any(b"kept text" in entry.data or b"xxx" in entry.data for entry in node.log.committed)


async def test_a_stop_does_not_wait_for_the_copy_of_a_compaction(tmp_path: Path) -> None:
    async with running_node(tmp_path, MIXED_HISTORY) as node:
        assert not await copy_live_rows(node.path, tmp_path / "copy.db", is_stopping=lambda: True)
