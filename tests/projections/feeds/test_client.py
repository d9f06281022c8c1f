"""A node's feeds, in their real process."""

import asyncio
import os
import random
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import NamedTuple

import numpy as np
import pytest

from engram.disk.database import Database
from engram.observability.metrics import Metrics
from engram.projections.feeds import client
from engram.projections.feeds.client import FeedsClient
from engram.projections.feeds.rpc_methods import FeedsConfig
from engram.projections.lance.rows import SearchScope
from engram.projections.maintenance.job import MaintenanceJob
from engram.projections.maintenance.periodic_digests import Digests
from engram.projections.primary.rows import EmbeddingSpace
from engram.projections.primary.store import PrimaryStore
from engram.util.clock import SystemClock
from tests.cluster.waiting import POLL_S, pause
from tests.projections.embedded import FixedMembers, files_with
from tests.projections.histories import (
    History,
    MemoryLog,
    appended,
    apply,
    created,
    deleted,
    embedded,
    to_entries,
    vector,
)

pytestmark = pytest.mark.node

MARKER = "MARKER-4711"
SPACE = EmbeddingSpace("model-a", 4)
HISTORY: History = [
    created(),
    [appended("m1", MARKER), embedded("m1", chunks=[vector(end=len(MARKER))])],
    [appended("m2"), embedded("m2")],
    appended("m3"),
]


class FeedsHarness(NamedTuple):
    """A store folded from a log, and its feeds, which have held all of it once."""

    log: MemoryLog
    store: PrimaryStore
    feeds: FeedsClient
    folder: Path
    metrics: Metrics
    plans: Sequence[int]
    """One for each process that was told what to begin with: the log's last index then."""

    def pid(self) -> int | None:
        """Return the process that feeds now, if there is one."""
        command = ["pgrep", "-P", str(os.getpid()), "-f", "node.feeds"]
        completed = subprocess.run(command, check=False, capture_output=True, text=True)
        return next(map(int, completed.stdout.split()), None)


async def until(is_so: Callable[[], bool]) -> None:
    """Return when it is so; the test's own timeout bounds the wait. The other process has the processor meanwhile."""
    while not is_so():
        await pause(POLL_S)


@asynccontextmanager
async def running_feeds(folder: Path, history: History = HISTORY) -> AsyncIterator[FeedsHarness]:
    members = FixedMembers({"a-store"})
    log, metrics, plans = MemoryLog(to_entries(history)), Metrics(version="test"), list[int]()

    def last_index() -> int:
        plans.append(len(log.committed))
        return plans[-1]

    await asyncio.to_thread(folder.mkdir, exist_ok=True)
    store = await PrimaryStore.open(folder / "projections.db")
    await apply(store, log.committed)
    feeds = FeedsClient(
        FeedsConfig(str(store.path), str(folder / "lancedb"), str(folder), "a-store", SPACE), store, log.read, last_index,
        members=members, observer=metrics, clock=SystemClock(), rng=random.Random(1), on_space_changed=lambda: None,
    )  # fmt: skip
    running = asyncio.get_running_loop().create_task(feeds.run())
    try:
        await until(lambda: feeds.status().cursor == 3)
        yield FeedsHarness(log, store, feeds, folder, metrics, plans)
    finally:
        running.cancel()
        await asyncio.wait([running])
        await store.close()


async def test_another_process_feeds_searches_and_verifies(tmp_path: Path) -> None:
    async with running_feeds(tmp_path) as node:
        near = None
        while near is None:  # on a busy machine, the process loads LanceDB for longer than a search may take
            await pause(POLL_S)
            near = await node.feeds.search_nearest(np.ones(4, np.float32), SearchScope("default", session_ids={"s"}), 9)
        await until(lambda: node.feeds.digests is not None)
        digests = Digests(4, await node.store.digest())
        clean, damaged = MaintenanceJob("verify", 1), MaintenanceJob("verify", 2)
        await node.feeds.verify(clean)
        writer = await Database.open(node.store.path, ())
        await writer.run(
            lambda connection: connection.execute("UPDATE contents SET text = 'jello' WHERE text = 'hello'")
        )
        await writer.close()
        await node.feeds.verify(damaged)

        assert sorted(hit.message_id for hit in near.hits) == ["m1", "m2"]
        assert node.feeds.digests == digests
        assert (clean.findings, clean.notes, clean.log_index) == ([], [], 4)
        assert [(each.model, each.key) for each in damaged.findings] == [("messages", "message m2")]
        assert node.metrics.registry.get_sample_value("engram_memory_long_term_store_rows_total") == 2


async def test_the_process_writes_gathered_rows_when_the_node_stops(tmp_path: Path) -> None:
    async with running_feeds(tmp_path) as node:
        later = [appended("m4", "MARKER-4712"), embedded("m4", chunks=[vector(end=len(MARKER))])]
        await apply(node.store, to_entries([*HISTORY, later])[-1:])
        await until(lambda: node.feeds.status().lag_rows == 1)
        assert files_with(tmp_path / "lancedb", "MARKER-4712") == []

    assert files_with(tmp_path / "lancedb", "MARKER-4712")


async def test_what_a_killed_process_left_of_an_unfinished_index_is_removed(tmp_path: Path) -> None:
    left = tmp_path / ".tmpAb12Cd"
    left.mkdir()
    (left / "shuffle_data.lance").write_text("codes of vectors")

    async with running_feeds(tmp_path):
        assert not left.exists()


async def test_erasure_sent_to_a_killed_process_is_done_by_the_next_one(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with running_feeds(tmp_path) as node:
        assert files_with(tmp_path / "lancedb", MARKER)
        pid = node.pid()
        assert pid is not None
        os.kill(pid, signal.SIGSTOP)
        await node.store.apply([node.log.append(deleted("m1"))])
        forgetting = asyncio.get_running_loop().create_task(node.feeds.forget("s", "default", "m1", 5))
        await until(lambda: node.feeds.status().waiting_erasures == 1)
        os.kill(pid, signal.SIGKILL)
        await until(lambda: not node.feeds.status().ready)
        away = await node.feeds.search_nearest(np.ones(4, np.float32), SearchScope("default"), 9)
        await forgetting

        assert away is None
        assert files_with(tmp_path / "lancedb", MARKER) == []
        assert node.pid() not in {None, pid}
    assert "a process of this node ended; it is started again" in caplog.messages
    assert node.pid() is None


async def test_a_frozen_store_is_behind_and_not_ready_and_its_erasure_waits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with running_feeds(tmp_path) as node:
        await until(lambda: not node.feeds.status().lag_entries)
        monkeypatch.setattr(client, "STALL_S", 0.5)
        pid = node.pid()
        os.kill(pid, signal.SIGSTOP)
        try:
            await node.store.apply([node.log.append(deleted("m1"))])
            forgetting = asyncio.get_running_loop().create_task(node.feeds.forget("s", "default", "m1", 5))
            await until(lambda: node.feeds.status().is_stalled and node.feeds.measure_erasure_waits_s()["lancedb"] > 0)
            frozen = node.feeds.status()
        finally:
            os.kill(pid, signal.SIGCONT)
        await forgetting
        await until(lambda: node.feeds.status().ready and not node.feeds.status().lag_entries)

        assert (frozen.ready, frozen.lag_entries) == (False, 1)
        assert node.feeds.measure_erasure_waits_s() == {"lancedb": 0, "old_tables": 0}


async def test_request_during_process_start_is_carried_out(tmp_path: Path) -> None:
    async with running_feeds(tmp_path) as node:
        pid = node.pid()
        assert pid is not None
        os.kill(pid, signal.SIGKILL)
        await until(lambda: len(node.plans) == 2)

        node.feeds.refill()
        node.feeds.switch_space(EmbeddingSpace("model-b", 4))

        await until(lambda: not node.feeds.is_refilling and node.feeds.space == EmbeddingSpace("model-b", 4))


async def test_process_that_starts_during_a_replacement_reads_the_new_file(tmp_path: Path) -> None:
    async with running_feeds(tmp_path) as node:
        fresh = await PrimaryStore.open(tmp_path / "fresh.db")
        await apply(fresh, node.log.committed)
        await fresh.close()
        os.kill(node.pid(), signal.SIGKILL)
        await until(lambda: len(node.plans) == 2)

        async def nothing_is_left() -> None: ...

        async with node.feeds.replacing_file():
            assert await node.store.replace_file(fresh, nothing_is_left)
        await node.store.apply([node.log.append(appended("m9"), embedded("m9"))])

        await until(lambda: node.feeds.status().cursor == 5)
        assert len(node.plans) == 2


async def test_process_reads_the_replaced_file_and_refills_for_another_model(tmp_path: Path) -> None:
    async with running_feeds(tmp_path) as node:
        fresh = await PrimaryStore.open(tmp_path / "fresh.db")
        await apply(fresh, node.log.committed)
        await fresh.close()

        async def nothing_is_left() -> None: ...

        async with node.feeds.replacing_file():
            assert await node.store.replace_file(fresh, nothing_is_left)
        await node.store.apply([node.log.append(appended("m9"), embedded("m9"))])
        await until(lambda: node.feeds.status().cursor == 5)
        node.feeds.refill()
        is_refilling = node.feeds.is_refilling
        await until(lambda: not node.feeds.is_refilling)
        rows = node.metrics.registry.get_sample_value("engram_memory_long_term_store_rows_total")
        node.feeds.switch_space(EmbeddingSpace("model-b", 4))
        await until(lambda: node.feeds.space == EmbeddingSpace("model-b", 4))

        assert is_refilling
        assert rows == 3 + 3, "each was written twice"


async def write_one(node: FeedsHarness) -> None:
    await node.store.apply([node.log.append(appended("m9"), embedded("m9"))])


async def check_only_many_writes_resume(node: FeedsHarness) -> None:
    await write_one(node)
    await pause(3 * client.IDLE_POLL_S)
    assert (len(node.plans), node.feeds.status().lag_rows) == (1, 1)
    ids = [f"n{number}" for number in range(client.RESUME_ENTRIES - 1)]
    await node.store.apply([node.log.append(appended(each), embedded(each)) for each in ids])
    while (status := node.feeds.status()).cursor != node.store.applied_index:
        assert status.ready, "readiness does not flicker"
        await pause(POLL_S)


async def check_one_write_resumes_after_a_while(node: FeedsHarness) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(client, "RESUME_DELAY_S", 1.0)
        await write_one(node)
        await until(lambda: node.feeds.status().cursor == 5)


async def check_request_for_digests_resumes(node: FeedsHarness) -> None:
    await write_one(node)
    await until(lambda: node.feeds.request_digests().log_index == 5)


async def check_erasure_resumes(node: FeedsHarness) -> None:
    assert await asyncio.to_thread(files_with, node.folder / "lancedb", MARKER)
    await node.feeds.forget("s", "default", "m1", 4)
    assert await asyncio.to_thread(files_with, node.folder / "lancedb", MARKER) == []


async def check_verification_resumes(node: FeedsHarness) -> None:
    job = MaintenanceJob("verify", 1)
    await node.feeds.verify(job)
    assert (job.log_index, job.findings) == (4, [])


async def check_search_resumes(node: FeedsHarness) -> None:
    await node.feeds.search_nearest(np.ones(4, np.float32), SearchScope("default", session_ids={"s"}), 9)
    assert len(node.plans) == 2, "it waited for the process"


async def check_refill_resumes(node: FeedsHarness) -> None:
    node.feeds.refill()
    await until(lambda: not node.feeds.is_refilling)


async def check_other_space_resumes(node: FeedsHarness) -> None:
    node.feeds.switch_space(EmbeddingSpace("model-b", 4))
    await until(lambda: node.feeds.space == EmbeddingSpace("model-b", 4))


async def check_failed_start_is_repeated(node: FeedsHarness) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "executable", str(node.folder / "removed"))
        await write_one(node)
        node.feeds.request_digests()
        await until(lambda: not node.feeds.status().ready)
    await until(lambda: node.feeds.status().cursor == 5)


@pytest.mark.drill
@pytest.mark.long
@pytest.mark.timeout(400)
async def test_an_idle_process_ends_and_each_kind_of_work_starts_it_again(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "SEARCHED_IDLE_S", 5.0)
    checks = [
        check_only_many_writes_resume, check_one_write_resumes_after_a_while, check_request_for_digests_resumes,
        check_erasure_resumes, check_verification_resumes, check_search_resumes,
        check_refill_resumes, check_other_space_resumes, check_failed_start_is_repeated,
    ]  # fmt: skip
    async with AsyncExitStack() as stack:  # they wait together, as each takes a minute and a half to become idle
        nodes = [await stack.enter_async_context(running_feeds(tmp_path / check.__name__)) for check in checks]
        await nodes[0].feeds.search_nearest(np.ones(4, np.float32), SearchScope("default"), 9)  # it ends all the same
        while await asyncio.to_thread(nodes[0].pid) is not None:
            await pause(1.0)
        assert [(node.feeds.status().ready, len(node.plans)) for node in nodes] == [(True, 1)] * len(checks)

        for check, node in zip(checks, nodes, strict=True):
            await check(node)

        assert [len(node.plans) for node in nodes] == [2] * len(checks)
    assert "a process of this node ended; it is started again" not in caplog.messages
