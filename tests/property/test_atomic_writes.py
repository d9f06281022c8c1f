"""A write that fails at any of its statements has happened wholly or not at all, as the next run finds it."""

import sqlite3
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from engram.errors import StorageError
from engram.events import Event
from engram.log.address_book import Member
from engram.log.consensus.types import ConfState, HardState
from engram.log.disk.sqlite import SqliteLog
from engram.log.disk.write_plan import AppendRequest
from engram.projections.primary.store import PrimaryStore
from tests.log.logs import opened, retained, run, snapshot_at
from tests.projections.histories import appended, apply, deleted, embedded, open_store, pinned, to_entries

STATEMENTS_MAX = 200


class Fuse:
    """How many statements succeed until the disk fails; None: it does not."""

    statements: int | None = None


class FailingConnection(sqlite3.Connection):
    """A connection to a disk that fails at a statement."""

    def execute(self, *arguments: Any) -> sqlite3.Cursor:
        """Run a statement, or fail."""
        self._burn(arguments[0])
        return super().execute(*arguments)

    def executemany(self, *arguments: Any) -> sqlite3.Cursor:
        """Run a statement for many rows, or fail."""
        self._burn(arguments[0])
        return super().executemany(*arguments)

    def _burn(self, statement: str) -> None:
        if Fuse.statements is None or statement == "ROLLBACK":
            return
        if Fuse.statements == 0:
            error = sqlite3.OperationalError("disk I/O error")
            error.sqlite_errorcode = sqlite3.SQLITE_IOERR
            error.sqlite_errorname = "SQLITE_IOERR"
            raise error
        Fuse.statements -= 1


@pytest.fixture(autouse=True)
def _failing_disks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Fuse, "statements", None)
    monkeypatch.setattr(sqlite3, "connect", partial(sqlite3.connect, factory=FailingConnection))


async def fails_at(statement: int, work: Callable[[], Awaitable[object]]) -> bool:
    """Do `work` on a disk that fails at that statement, and return whether it needed so many."""
    Fuse.statements = statement
    try:
        await work()
    except StorageError:
        return True
    finally:
        Fuse.statements = None
    return False


# The log.

ADDRESS_BOOK = {1: Member(address="10.0.0.1:9001", store_id="disk-1")}

LogWork = Callable[[SqliteLog], Awaitable[object]]
LOG_WORKS: dict[str, LogWork] = {
    "append": lambda log: log.append(
        [
            AppendRequest(entries=run(7, 9), hard_state=HardState(term=2, vote=2, commit=6)),
            AppendRequest(entries=run(9, 12, term=2)),
        ]
    ),
    "append in place of others": lambda log: log.append(
        [AppendRequest(entries=run(5, 6, term=2), hard_state=HardState(term=2, vote=3, commit=4))]
    ),
    "move the base": lambda log: log.move_base(4, ConfState(voters=(1, 2)), ADDRESS_BOOK),
    "join": lambda log: log.join_cluster("7c9e6679"),
    "stage": lambda log: log.stage_snapshot_entries(run(10, 11, term=2)),
    "install": lambda log: log.install_snapshot(snapshot_at(8, 2), HardState(term=2, vote=0, commit=8)),
    "install all that is staged": lambda log: log.install_snapshot(
        snapshot_at(9, 2), HardState(term=2, vote=0, commit=9)
    ),
    "erase": lambda log: log.rewrite({2: b"", 3: b"shorter", 4: b"longer" * 1000}),
}


async def prepare_log(path: Path) -> None:
    """Make a log of six entries, four of them committed, with more that are staged."""
    async with opened(path) as log:
        await log.append([AppendRequest(entries=run(1, 6), hard_state=HardState(term=1, vote=1, commit=4))])
        await log.stage_snapshot_entries(run(5, 9, term=2))


async def read_log_content(path: Path) -> tuple[object, ...]:
    """Return what a run that begins now finds."""
    async with opened(path) as log:
        await log.check_history()  # it finishes a scrub that was due
        state = replace(log.state, boot_epoch=0)
        return state, await retained(log), log.staged_index, log.snapshot(), log.first_index()


@pytest.mark.slow
@pytest.mark.parametrize("name", LOG_WORKS)
async def test_log_write_is_atomic(tmp_path: Path, name: str) -> None:
    await prepare_log(tmp_path / "old.db")
    await prepare_log(tmp_path / "new.db")
    async with opened(tmp_path / "new.db") as log:
        await LOG_WORKS[name](log)
    old, new = await read_log_content(tmp_path / "old.db"), await read_log_content(tmp_path / "new.db")
    outcomes: list[bool] = []
    for statement in range(STATEMENTS_MAX):
        path = tmp_path / f"{statement}.db"
        await prepare_log(path)
        async with opened(path) as log:
            has_failed = await fails_at(statement, partial(LOG_WORKS[name], log))
        stored = await read_log_content(path)
        assert stored in (old, new)
        outcomes.append(stored == new)
        if not has_failed:
            break

    assert (outcomes[0], outcomes[-1]) == (False, True)
    assert sorted(outcomes) == outcomes


# The primary store.

FIRST = [appended("m1", "one"), appended("m2", "two"), pinned("f1", "a fact"), embedded("m1", 1)]
SECOND: list[Event | Sequence[Event]] = [
    [appended("m3", "three"), appended("m4", "four")],
    deleted("m1"),
    [appended("m5", "five"), embedded("m5")],
    pinned("f2", "another"),
    appended("m1", "again"),
]


async def read_state(store: PrimaryStore) -> tuple[object, ...]:
    erasures = await store.pending_erasures(limit=100, log_is_clean=False)
    return await store.digest(), store.applied_index, store.last_at_ms, erasures


@pytest.mark.slow
async def test_store_batch_is_atomic(tmp_path: Path) -> None:
    entries = to_entries([*FIRST, *SECOND])
    old, new = entries[: len(FIRST)], entries[len(FIRST) :]
    states: list[tuple[object, ...]] = []
    outcomes: list[bool] = []
    for statement in range(STATEMENTS_MAX):
        folder = tmp_path / str(statement)
        folder.mkdir()
        store = await open_store(folder)
        await apply(store, old)
        before = await read_state(store)
        has_failed = await fails_at(statement, partial(store.apply, new))
        await abandoned(store)
        store = await open_store(folder)
        states.append(await read_state(store))
        outcomes.append(states[-1] != before)
        if states[-1] == before:  # and it can be done again
            await store.apply(new)
            states[-1] = await read_state(store)
        await store.close()
        if not has_failed:
            break

    assert len(outcomes) > 10
    assert sorted(outcomes) == outcomes
    assert outcomes[-1]
    assert all(state == states[-1] for state in states)


async def abandoned(store: PrimaryStore) -> None:
    """Close a store whose disk may have failed."""
    try:
        await store.close()
    except StorageError:
        return
