"""Documents whose time is over are deleted, but never a version that a client has written since."""

from pathlib import Path

from engram.events import RecordPut, decode
from engram.projections.eraser import Eraser
from engram.projections.primary.store import PrimaryStore
from engram.workers.expired_records import BATCH_SIZE, RecordExpiryWorker
from tests.api.node import StoppedClock
from tests.projections.histories import MemoryLog, open_store
from tests.workers.test_tenant_removal import Writer


def put(key: str, expires_at_ms: int | None) -> RecordPut:
    return RecordPut(session_id="s", at_ms=1, key=key, value='{"a":"secret"}', expires_at_ms=expires_at_ms)


async def names(store: PrimaryStore) -> list[str]:
    [session] = await store.sessions(tenant="default", limit=1)
    return [row.key for row in await store.record_rows(session.session_key, limit=99)]


async def test_only_what_has_expired_is_deleted_and_erased(tmp_path: Path) -> None:
    clock = StoppedClock()
    now_ms = clock.now_ms()
    store, log = await open_store(tmp_path), MemoryLog([])
    writer = Writer(store, log)
    for event in (put("old", now_ms), put("kept", None), put("young", now_ms + 1), put("again", 5), put("again", None)):
        await writer.record([event])

    assert await RecordExpiryWorker(store, writer, clock).delete_expired() == 1
    while await Eraser.offline(log, store).erase_log_batch():
        pass

    assert sorted(await names(store)) == ["again", "kept", "young"]
    assert [decode(entry.data)[0].session_id for entry in log.committed if b"old" in entry.data] == []
    await store.close()


async def test_a_version_that_was_written_meanwhile_stays(tmp_path: Path) -> None:
    clock = StoppedClock()
    store = await open_store(tmp_path)
    writer = Writer(store, MemoryLog([]))
    await writer.record([put("k", 5)])

    class Slow(RecordExpiryWorker):
        """A client is faster than it."""

    record = writer.record

    async def later(events):  # type: ignore[no-untyped-def]
        writer.record = record  # type: ignore[method-assign]
        await record([put("k", None)])
        return await record(events)

    writer.record = later  # type: ignore[method-assign]
    await Slow(store, writer, clock).delete_expired()

    assert await names(store) == ["k"]
    await store.close()


async def test_expired_documents_are_deleted_in_batches(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    writer = Writer(store, MemoryLog([]))
    for number in range(BATCH_SIZE + 1):
        await writer.record([put(f"k{number}", 5)])
    worker = RecordExpiryWorker(store, writer, StoppedClock())

    assert [await worker.delete_expired() for _ in range(3)] == [BATCH_SIZE, 1, 0]
    await store.close()
