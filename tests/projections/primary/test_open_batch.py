"""When deferred rows reach the file. `tests/property/test_open_batch.py` checks that they are the right ones."""

import asyncio
import sqlite3
from collections.abc import AsyncIterator
from contextlib import closing, nullcontext
from pathlib import Path

import pytest

from engram.disk.free_space import AMPLE_BYTES, FreeSpaceGuard
from engram.events import RecordPut
from engram.projections.primary import store as store_module
from engram.projections.primary.session_selection import select_session
from engram.projections.primary.store import OPEN_BATCH_BYTES_MAX, PrimaryStore
from tests.cluster.waiting import wait_until
from tests.deadlines import DEADLINE_S
from tests.projections.histories import (
    appended,
    apply,
    deferring_store,
    deleted,
    pinned,
    summarized,
    summary_abandoned,
    to_entries,
)

TWO_MESSAGES = to_entries([appended("m1"), appended("m2")])


@pytest.fixture
async def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[PrimaryStore]:
    monkeypatch.setattr(store_module, "OPEN_BATCH_S", 3600)
    async with deferring_store(tmp_path) as opened:
        yield opened


async def count_in_file(store: PrimaryStore) -> int:
    """Return how many messages another process would find."""

    def count() -> int:
        with closing(sqlite3.connect(store.path)) as connection:
            return connection.execute("SELECT count(*) FROM messages").fetchone()[0]

    return await asyncio.to_thread(count)


async def test_messages_wait_for_a_query_but_not_for_a_look_up_of_their_session(store: PrimaryStore) -> None:
    await apply(store, TWO_MESSAGES, batch=1)

    assert (await store.session("s", "default")).message_count == 2
    assert await count_in_file(store) == 0
    assert (await store.counts()).messages == 2
    assert await count_in_file(store) == 2


@pytest.mark.parametrize(("private", "in_file"), [(False, 0), (True, 2)])
async def test_the_question_for_private_messages_commits_only_a_batch_that_has_one(
    store: PrimaryStore, in_file: int, *, private: bool
) -> None:
    await apply(store, to_entries([appended("m1", private=private), appended("m2")]), batch=1)

    assert await store.has_private_messages(select_session("default", "s")) == private
    assert await count_in_file(store) == in_file


async def test_a_session_with_deferred_rows_has_the_counts_of_all_else_in_it(store: PrimaryStore) -> None:
    document = RecordPut(session_id="s", at_ms=1, key="home", value="{}")
    earlier = [appended("m1"), appended("m2"), summarized("m1", source_index=1), summary_abandoned("m2")]
    await apply(store, to_entries([*earlier, pinned("f1"), document, appended("m3")]), batch=1)

    deferred = await store.session("s", "default")
    assert await count_in_file(store) == 2
    await store.commit_open_batch()

    assert deferred == await store.session("s", "default")
    assert (deferred.fact_count, deferred.summary_count, deferred.record_count) == (1, 1, 1)


@pytest.mark.slow
async def test_an_old_batch_is_committed_without_a_query(tmp_path: Path) -> None:
    async def is_written() -> bool:
        return await count_in_file(store) == store.applied_index

    async with deferring_store(tmp_path) as store:
        for entry in TWO_MESSAGES:
            await store.apply([entry])
            await wait_until(is_written, "the rows are in the file", within_s=DEADLINE_S)

        assert await count_in_file(store) == 2


async def test_a_batch_is_committed_before_it_outgrows_its_limit(store: PrimaryStore) -> None:
    text_bytes = 10_000
    await apply(store, to_entries([appended(f"m{number}", "x" * text_bytes) for number in range(100)]), batch=1)

    assert 0 < 100 - await count_in_file(store) <= OPEN_BATCH_BYTES_MAX // text_bytes + 1


@pytest.mark.parametrize(("event", "count"), [(pinned("f1"), 2), (deleted("m1"), 1)])
async def test_other_entries_are_written_at_once_with_those_before(store: PrimaryStore, event, count: int) -> None:
    await apply(store, to_entries([appended("m1"), appended("m2"), event]), batch=1)

    assert await count_in_file(store) == count


async def test_the_write_that_flushes_after_a_checkpoint_is_not_left_to_a_query(store: PrimaryStore) -> None:
    assert await store.scrub_deleted_data()

    await apply(store, TWO_MESSAGES, batch=1)

    assert await count_in_file(store) == 1


async def test_a_file_that_frontends_read_has_every_acknowledged_entry(store: PrimaryStore) -> None:
    await store.apply(TWO_MESSAGES[:1])

    await store.share_file(lambda *_: None, nullcontext)
    assert await count_in_file(store) == 1
    await store.apply(TWO_MESSAGES[1:])
    assert await count_in_file(store) == 2


async def test_paused_frontends_hear_only_of_entries_that_the_file_has(store: PrimaryStore) -> None:
    published: list[int] = []
    await store.apply(TWO_MESSAGES[:1])
    await store.share_file(lambda index, _: published.append(index), nullcontext)
    store.pause_sharing()

    await store.apply(TWO_MESSAGES[1:])
    assert (await count_in_file(store), published) == (1, [TWO_MESSAGES[0].index])
    await store.share_file(lambda index, _: published.append(index), nullcontext)
    assert (await count_in_file(store), published[-1]) == (2, TWO_MESSAGES[-1].index)


async def test_closing_commits(store: PrimaryStore) -> None:
    await store.apply(TWO_MESSAGES)

    await store.close()

    assert await count_in_file(store) == 2


async def test_a_reader_that_is_cancelled_during_a_commit_loses_and_doubles_nothing(store: PrimaryStore) -> None:
    entries = to_entries([appended("m1", "too long for the event loop " * 1_000), appended("m2")])
    await store.apply(entries[:1])
    reading = asyncio.get_running_loop().create_task(store.counts())
    await asyncio.sleep(0)
    await asyncio.sleep(0)

    reading.cancel()
    await store.apply(entries[1:])

    assert (await store.counts()).messages == await count_in_file(store) == 2


async def test_nothing_is_deferred_while_the_disk_is_nearly_full(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store_module, "OPEN_BATCH_S", 3600)
    free_bytes = [AMPLE_BYTES - 1, AMPLE_BYTES]
    guard = FreeSpaceGuard({"log": tmp_path}, 0, free_bytes=lambda _: free_bytes[-1])
    async with deferring_store(tmp_path, guard) as store:
        await guard.refresh()
        await store.apply(TWO_MESSAGES[:1])
        assert await count_in_file(store) == 0

        free_bytes.pop()
        await guard.refresh()
        await store.apply(TWO_MESSAGES[1:])

        assert await count_in_file(store) == 2
