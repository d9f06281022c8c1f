"""Which sessions' indexes are saved, and when."""

import asyncio
from itertools import count

import pytest

from engram.disk import batches
from engram.events import Chunk, MessageAppended, MessageDeleted, MessageEmbedded
from engram.projections.primary import recall_blobs
from engram.projections.primary.recall_blobs import DOUBLED_ROWS_MIN, SessionPage
from engram.projections.primary.schema import UNSEALED_ROWS_MIN
from engram.projections.primary.store import PrimaryStore
from engram.recall.index import persistence
from engram.recall.index.cache import PAGE_ROWS, PERSIST_ROWS_MIN, SLICE_ROWS, IndexCache
from engram.recall.index.persistence import IMPORT_MESSAGES_MIN, REST_S, IndexPersister, IndexSaveQueue
from engram.recall.index.session import SessionIndex
from engram.util.clock import SystemClock
from tests.cluster.waiting import wait_until
from tests.deadlines import DEADLINE_S
from tests.recall import rows
from tests.recall.stored import ImmediateRecorder


class Memory(SystemClock):
    """A store with its persister, and their clock."""

    def __init__(self, store: PrimaryStore) -> None:
        self.store, self.log, self.skipped_s = store, ImmediateRecorder(store, rows.TOKENS), 0.0
        self.saves = IndexSaveQueue(store)
        self.indexes = IndexCache(store, cache_bytes_max=10**8, persist=self.saves.enqueue, count_requests=lambda: 0)
        self.persister = IndexPersister(store, self.indexes, self, interval_s=0.001, pause_factor=0)
        self._numbers = count()

    def monotonic_s(self) -> float:
        return super().monotonic_s() + self.skipped_s

    async def add(self, session_id: str, message_count: int) -> None:
        events = []
        for _ in range(message_count):
            key = {"session_id": session_id, "at_ms": 1, "message_id": f"m{next(self._numbers)}"}
            events.append(MessageAppended(**key, role="user", text="the lake", tokens=2))
            chunk = Chunk(start=0, end=8, vector=b"\0\x3c")
            events.append(MessageEmbedded(**key, source_index=0, model="m", dimension=1, chunks=[chunk]))
        await self.log.record(events)

    async def count_saved(self, session_id: str) -> int:
        session = await self.store.session(session_id, "default")
        blobs = await self.store.recall_blobs([session.session_key])
        return sum(len(SessionIndex.from_bytes(blob.data)) for blob in blobs.values())

    async def run_rounds(self, round_count: int) -> list[int]:
        return [await self.persister.persist_resting_sessions() for _ in range(round_count)]


@pytest.fixture
async def memory(tmp_path, monkeypatch):
    monkeypatch.setattr(persistence, "SCAN_PAUSE_FACTOR", 0)
    memory = Memory(await PrimaryStore.open(tmp_path / "projections.db"))
    yield memory
    memory.indexes.close()
    await memory.store.close()


async def test_a_session_that_grew_much_is_saved_at_once(memory) -> None:
    await memory.add("long", UNSEALED_ROWS_MIN)
    await memory.add("short", UNSEALED_ROWS_MIN - 1)

    assert [await memory.persister.persist_grown_sessions() for _ in range(2)] == [1, 0]
    assert [await memory.count_saved(each) for each in ("long", "short")] == [UNSEALED_ROWS_MIN, 0]


async def test_a_long_session_is_saved_only_after_growing_by_its_share(memory, monkeypatch) -> None:
    monkeypatch.setattr(persistence, "GROWTH_DIVISOR", 2)
    saved = []
    for _ in range(4):
        await memory.add("long", UNSEALED_ROWS_MIN)
        saved.append(await memory.persister.persist_grown_sessions())

    assert saved == [1, 1, 0, 1]


async def test_all_short_chats_are_saved_at_their_first_pause_without_filling_the_cache(memory, monkeypatch) -> None:
    monkeypatch.setattr(persistence, "SESSIONS_MAX", 2)
    for session_id in "abcde":
        await memory.add(session_id, 1)

    assert await memory.run_rounds(3) == [0, 5, 0]
    assert [await memory.count_saved(each) for each in "abcde"] == [1] * 5
    assert memory.indexes.size_bytes == 0


async def test_a_chat_that_goes_on_is_saved_again_only_after_a_long_pause(memory) -> None:
    await memory.add("chat", 2)
    await memory.run_rounds(2)
    await memory.add("chat", 2)
    assert await memory.run_rounds(3) == [0, 0, 0]

    memory.skipped_s += REST_S

    assert await memory.run_rounds(2) == [1, 0]
    assert await memory.count_saved("chat") == 4


async def test_a_chat_that_has_doubled_is_saved_again_at_its_next_pause(memory) -> None:
    for session_id, message_count in ("doubled", 2), ("grown", DOUBLED_ROWS_MIN + 1):
        await memory.add(session_id, message_count)
    await memory.run_rounds(2)
    for session_id in "doubled", "grown":
        await memory.add(session_id, DOUBLED_ROWS_MIN)

    assert await memory.run_rounds(3) == [0, 1, 0]
    assert await memory.count_saved("doubled") == 2 + DOUBLED_ROWS_MIN


@pytest.mark.parametrize("is_running", [True, False], ids=["while it runs", "before its start"])
async def test_after_an_import_no_round_is_awaited_and_a_search_indexes_nothing(
    memory, monkeypatch, is_running
) -> None:
    monkeypatch.setattr(persistence, "QUIET_S", 0.001)
    sizes = {"short": 3, "half": IMPORT_MESSAGES_MIN // 2, "other half": IMPORT_MESSAGES_MIN // 2 - 3}

    async def is_saved() -> bool:
        return {each: await memory.count_saved(each) for each in sizes} == sizes

    async with asyncio.TaskGroup() as group:
        persister = IndexPersister(memory.store, memory.indexes, memory, interval_s=1e9, pause_factor=0)
        task = group.create_task(persister.run()) if is_running else None
        for session_id, size in sizes.items():
            await memory.add(session_id, size)
        task = task or group.create_task(persister.run())
        await wait_until(is_saved, "the indexes are saved", within_s=DEADLINE_S, every_s=0.01)
        task.cancel()

    monkeypatch.setattr(SessionIndex, "fold", lambda *_: pytest.fail("a message is indexed again"))
    indexes = await memory.indexes.load_uncached([await memory.store.session(each, "default") for each in sizes])
    assert [len(each.index) for each in indexes] == list(sizes.values())


async def test_a_chat_that_lost_a_message_while_it_was_indexed_is_saved_later(memory, monkeypatch) -> None:
    read_delta = memory.store.recall_delta

    async def read_and_delete(*arguments, **options):
        delta = await read_delta(*arguments, **options)
        await memory.log.record([MessageDeleted(session_id="chat", at_ms=1, message_id="m0")])
        return delta

    await memory.add("chat", 3)
    with monkeypatch.context() as patch:
        patch.setattr(memory.store, "recall_delta", read_and_delete)
        await memory.run_rounds(2)
    assert await memory.count_saved("chat") == 0

    await memory.run_rounds(2)

    assert await memory.count_saved("chat") == 2


async def test_an_idle_node_scans_again_only_after_its_read_models_were_replaced(memory, monkeypatch) -> None:
    await memory.add("chat", 1)
    await memory.run_rounds(2)

    async def find_the_chat(*_):
        return SessionPage([await memory.store.session("chat", "default")], None)

    monkeypatch.setattr(memory.store, "resting_sessions", find_the_chat)
    assert await memory.run_rounds(1) == [0]

    memory.indexes.clear()

    assert await memory.run_rounds(2) == [1, 0]


async def test_an_index_that_a_search_had_to_build_is_saved_unless_it_is_short(memory) -> None:
    for session_id, message_count in (("a", PERSIST_ROWS_MIN), ("b", PERSIST_ROWS_MIN - 1)):
        await memory.add(session_id, message_count)
        await memory.indexes.get_current(await memory.store.session(session_id, "default"))
    await memory.saves.flush()

    assert [await memory.count_saved(each) for each in "ab"] == [PERSIST_ROWS_MIN, 0]


async def test_an_index_reads_a_batch_of_bytes_at_a_time_and_ends_up_the_same(memory, monkeypatch) -> None:
    await memory.add("a", 100)
    session, read_page, counts = await memory.store.session("a", "default"), memory.store.recall_page, []
    expected = (await memory.indexes.get_without_caching(session)).index.to_bytes()

    async def count_page(*bounds):
        counts.append(len(page := await read_page(*bounds)))
        return page

    monkeypatch.setattr(batches, "BYTES_MAX", 100)
    monkeypatch.setattr(memory.store, "recall_page", count_page)
    [together] = await memory.indexes.load_uncached([session])

    assert (sum(counts) > 80, max(counts) < 30) == (True, True)
    assert together.index.to_bytes() == expected


async def test_sessions_that_are_indexed_together_are_saved_as_if_each_were_indexed_alone(memory, monkeypatch) -> None:
    monkeypatch.setattr(persistence, "BATCH_BYTES", 2_000)
    sizes = [1, SLICE_ROWS + 1, 2, PAGE_ROWS // 2, PAGE_ROWS // 2, 3, 4]
    for number, size in enumerate(sizes):
        await memory.add(str(number), size)
    sessions = [await memory.store.session(str(number), "default") for number in range(len(sizes))]
    alone = {
        each.session_key: await memory.indexes.serialize(
            each.session_key, await memory.indexes.get_without_caching(each)
        )
        for each in sessions
    }

    await memory.indexes.load_uncached(sessions)
    await memory.saves.flush()

    assert await memory.store.recall_blobs(list(alone)) == alone


async def test_one_round_saves_more_resting_chats_than_a_page_lists(memory, monkeypatch) -> None:
    monkeypatch.setattr(recall_blobs, "RESTING_SESSIONS_MAX", 2)
    for session_id in "abcde":
        await memory.add(session_id, 1)

    assert await memory.run_rounds(3) == [0, 5, 0]


async def test_saving_goes_on_until_it_is_cancelled(memory) -> None:
    async with asyncio.TaskGroup() as group:
        task = group.create_task(memory.persister.run())
        for added, total in ((1, 1), (UNSEALED_ROWS_MIN, UNSEALED_ROWS_MIN + 1)):
            await memory.add("chat", added)

            async def is_saved(total=total) -> bool:
                return await memory.count_saved("chat") == total

            await wait_until(is_saved, "the index is saved", within_s=DEADLINE_S, every_s=0.01)
        task.cancel()

    assert task.cancelled()


@pytest.mark.slow
async def test_the_persister_pauses_only_while_the_log_is_written(memory) -> None:
    for session_id in "ab":
        await memory.add(session_id, UNSEALED_ROWS_MIN)

    async with asyncio.timeout(DEADLINE_S):
        assert (
            await IndexPersister(memory.store, memory.indexes, memory, pause_factor=1e9).persist_grown_sessions() == 2
        )
