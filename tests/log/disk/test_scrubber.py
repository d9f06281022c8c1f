"""An erasure leaves none of the copies that SQLite makes when it moves rows, and needs neither much room nor the log for itself."""

import asyncio
import errno
import os
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from engram.disk import files
from engram.disk.page_gaps import find_stale_gap
from engram.errors import CorruptionError
from engram.log.consensus.types import HardState
from engram.log.disk import scrubber
from engram.log.disk.pragmas import PAGE_BYTES
from engram.log.disk.write_plan import AppendRequest
from tests.disk.held_guard import HeldGuard
from tests.log.logs import committed, entry, file_bytes, opened, read_outside, retained, run, snapshot_at
from tests.log.moved_rows import SECRET, SEEDS, History, draw_history, erase_as_last_release, write_as_last_release

pytestmark = pytest.mark.slow


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "raft.db"


async def find_secrets(path: Path) -> list[bytes]:
    return SECRET.findall(await asyncio.to_thread(read_outside, path.parent))


def create_with_page_size(path: Path, page_bytes: int) -> None:
    with closing(sqlite3.connect(path)) as connection:
        connection.executescript(f"PRAGMA page_size = {page_bytes}; PRAGMA journal_mode = wal;")


@pytest.mark.parametrize(("kind", "page_bytes"), SEEDS)
async def test_copies_that_the_last_release_left_of_erased_text_go_after_the_start(
    path: Path, monkeypatch: pytest.MonkeyPatch, kind: str, page_bytes: int
) -> None:
    monkeypatch.setattr(scrubber, "READ_BYTES", 4 * PAGE_BYTES)
    history = draw_history(kind, page_bytes)
    await asyncio.to_thread(write_as_last_release, path, history, page_bytes)
    await asyncio.to_thread(erase_as_last_release, path, history)
    assert await find_secrets(path), "this SQLite leaves no copy with that seed: find another"

    async with opened(path) as log:
        await log.check_history()

        assert await find_secrets(path) == []
        assert await log.verify() == []
    async with opened(path) as log:
        assert not log.state.scrub_due


@pytest.mark.parametrize(("kind", "page_bytes"), SEEDS)
async def test_the_first_erasure_in_a_log_of_the_last_release_leaves_no_copy(
    path: Path, kind: str, page_bytes: int
) -> None:
    history = draw_history(kind, page_bytes)
    await asyncio.to_thread(write_as_last_release, path, history, page_bytes)
    await asyncio.to_thread(shutil.copy, path, path.with_name("raft.db.vacuum"))  # as after a kill

    async with opened(path) as log:
        await log.rewrite(history.erasure)

        assert await find_secrets(path) == []
        assert await log.verify() == []


@pytest.mark.parametrize(("kind", "page_bytes"), SEEDS)
async def test_an_erasure_leaves_no_copy_of_a_row_that_was_moved(path: Path, kind: str, page_bytes: int) -> None:
    history = draw_history(kind, page_bytes)
    await asyncio.to_thread(create_with_page_size, path, page_bytes)

    async with opened(path) as log:
        await history.play(log)
        await log.rewrite(history.erasure)
        assert await find_secrets(path) == []
        await log.rewrite(dict.fromkeys(history.erasure, b"."))  # writes the pages again, from SQLite's cache

        assert await find_secrets(path) == []
        assert await log.verify() == []


async def test_the_entries_that_a_snapshot_replaces_leave_no_copy(path: Path) -> None:
    history = draw_history("truncation")
    assert history.replacement is not None
    index = history.replacement.index
    async with opened(path) as log:
        await log.append([AppendRequest(entries=history.entries, hard_state=HardState(term=1, commit=index - 1))])
        await log.stage_snapshot_entries([history.replacement])

        await log.install_snapshot(snapshot_at(index, 2), HardState(term=2, commit=index))
        await log.rewrite(history.erasure)

        assert await find_secrets(path) == []


async def test_a_truncation_is_scrubbed_between_appends_and_harms_no_entry(path: Path) -> None:
    history = draw_history("truncation")
    kept = [*history.entries[: history.last_index - 1], history.replacement]
    async with opened(path) as log:
        await history.play(log)

        await log.checkpoint_if_due()

    async with opened(path) as log:
        assert not log.state.scrub_due
        assert await retained(log) == kept
    assert set(await find_secrets(path)) == {one.data[:12] for one in history.entries[: history.last_index - 1]}


async def test_an_ordinary_erasure_asks_for_no_scrub(path: Path) -> None:
    async with opened(path) as log, asyncio.TaskGroup() as tasks:
        await log.append(committed([entry(1, data=b"x" * 100), entry(2, data=b"x" * 100_000)]))
        erasure = tasks.create_task(log.rewrite({1: b"x" * 50, 2: b""}))
        while not erasure.done():
            assert not log.state.scrub_due
            await asyncio.sleep(0)


def damage_a_page_with_a_stale_gap(path: Path, history: History) -> bytes:
    """Let the header of such a page claim that its first rows are in the gap; return the page."""
    write_as_last_release(path, history)
    data = bytearray(path.read_bytes())
    start = next(at for at in range(0, len(data), PAGE_BYTES) if find_stale_gap(bytes(data[at : at + PAGE_BYTES])))
    data[start + 5 : start + 7] = (PAGE_BYTES - 1).to_bytes(2)
    path.write_bytes(data)
    return bytes(data[start : start + PAGE_BYTES])


def test_a_damaged_page_is_reported_and_not_zeroed(path: Path) -> None:
    page = damage_a_page_with_a_stale_gap(path, draw_history("shortening"))

    with closing(sqlite3.connect(path)) as connection:
        pages = scrubber.PageScrubber(connection, path, needs_scan=True)
        while pages.needs_scan:
            pages.run_step(connection)
        with pytest.raises(CorruptionError, match=r"page \d+ is damaged"):
            pages.run_step(connection)
    pages.close()

    assert page in file_bytes(path)


@pytest.mark.linux("os.pwrite")
async def test_appends_go_on_while_the_zeros_wait_for_room(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A file system that copies on write needs room even for that."""
    history, guard = draw_history("truncation"), HeldGuard(path.parent)

    def write_unless_zeros(descriptor: int, data: bytes, offset: int) -> int:
        if not any(data) and not guard.has_room.is_set():
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return os.pwrite(descriptor, data, offset)

    monkeypatch.setattr(files, "_pwrite", write_unless_zeros)
    async with opened(path) as log, asyncio.TaskGroup() as tasks:
        log.retry_on_full_disk(guard)
        await history.play(log)
        erasure = tasks.create_task(log.rewrite(history.erasure))
        await guard.is_waiting.wait()

        await log.append(committed(run(history.last_index + 1, history.last_index + 1, term=2)))
        await log.checkpoint_if_due()

        assert not erasure.done()
        guard.has_room.set()
    assert await find_secrets(path) == []
