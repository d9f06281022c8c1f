"""Copies wait for what was deleted before them, and are few at a time."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager
from pathlib import Path

import pytest

from engram.errors import NotReadyError, OverloadedError
from engram.import_export import dump
from engram.import_export.backup_format import BackupHeader
from engram.import_export.dump import CONCURRENT_DUMPS_MAX, LogDumper
from engram.projections.eraser import Eraser
from tests.projections.histories import Entry, History, MemoryLog, appended, deleted, open_store, to_entries

HEAD = BackupHeader(engram="0", created_at_ms=1, store_id="a-store", cluster_id="", node_id=1)
SECRET = "the vault opens with 4711"


class Log(MemoryLog):
    """A log whose rewrites are counted."""

    rewrite_count = 0

    @property
    def applied_index(self) -> int:
        return len(self.committed)

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        self.rewrite_count += 1
        await super().rewrite(payloads)


@asynccontextmanager
async def make_dumper(history: History, folder: Path) -> AsyncIterator[tuple[LogDumper, Eraser]]:
    """Give what copies a log of `history`, of which nothing was erased yet, and what erases."""
    entries: Sequence[Entry] = to_entries(history)
    log, store = Log(entries), await open_store(folder)
    await store.apply(entries)
    eraser = Eraser.offline(log, store)
    try:
        yield LogDumper(log, store, eraser, lambda: HEAD), eraser
    finally:
        await store.close()


async def collect(copier: LogDumper) -> bytes:
    return b"".join([part async for part in copier.backup()])


async def test_dump_waits_for_earlier_erasures(tmp_path: Path) -> None:
    history = [appended("m1", SECRET), appended("m2", "hello"), deleted("m1")]

    async with make_dumper(history, tmp_path) as (copier, eraser), asyncio.TaskGroup() as group:
        copy = group.create_task(collect(copier))
        await asyncio.sleep(0)
        assert not copy.done()
        await eraser.erase_log_batch()

    assert SECRET.encode() not in copy.result()
    assert b"hello" in copy.result()


async def test_dump_times_out_waiting_for_erasures(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dump, "ERASURE_TIMEOUT_S", 0.01)

    async with make_dumper([appended("m1", SECRET), deleted("m1")], tmp_path) as (copier, _):
        with pytest.raises(NotReadyError, match=r"not erased from the log within 0\.01 s"):
            await collect(copier)


async def test_concurrent_dumps_are_limited(tmp_path: Path) -> None:
    async with make_dumper([appended("m1")], tmp_path) as (copier, _):
        under_way = [copier.backup() for _ in range(CONCURRENT_DUMPS_MAX)]
        for copy in under_way:
            await anext(copy)
        with pytest.raises(OverloadedError, match="2 copies of the log are under way"):
            await collect(copier)

        async with aclosing(under_way[0]):
            pass  # its client has gone
        assert await collect(copier)

        await under_way[1].aclose()
