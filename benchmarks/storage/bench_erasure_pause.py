"""How long does an erasure hold writes, and how much disk space does it take, when the log is large?

    python -m benchmarks.storage.bench_erasure_pause            a log of 1 GiB; two minutes and 3 GB of disk
    python -m benchmarks.storage.bench_erasure_pause --quick    16 MiB

A node's log, read models and eraser run in this process, without HTTP and Raft. One client writes all the time: each write is appended,
flushed and applied. Every second message has 20 KB, and each of ten users has every tenth session.
"""

import argparse
import asyncio
import tempfile
import time
from collections.abc import Callable, Coroutine, Sequence
from functools import partial
from itertools import batched
from pathlib import Path

from rich.console import Console
from rich.table import Table

from engram.events import TENANT_DEFAULT, Event, UserForgotten, encode, owner_hash, user_digest
from engram.log.consensus.types import Entry, HardState
from engram.log.disk.sqlite import SqliteLog
from engram.log.disk.write_plan import AppendRequest
from engram.node.offline_log import OfflineLog
from engram.projections.eraser import Eraser
from engram.projections.primary.store import PrimaryStore
from tests.projections.histories import appended, created, deleted

MEBIBYTE = 1024 * 1024
LOG_BYTES, LOG_BYTES_QUICK = 1024 * MEBIBYTE, 16 * MEBIBYTE
SHORT_TEXT = "The ferry to the island leaves at nine, and the tickets are sold on board, so bring some coins. "
LONG_TEXT = SHORT_TEXT * 200
SESSION_MESSAGES, USERS = 100, 10
WRITE_INTERVAL_S = 0.002
IDLE_S = 3.0
BASE_MOVE_ENTRIES = 10_000

type Scenario = Callable[[], Coroutine[object, object, None]]


class Stores:
    """The log and the read models of one node."""

    def __init__(self, folder: Path, log: SqliteLog, store: PrimaryStore) -> None:
        self._folder = folder
        self._log = log
        self._store = store
        self._term = 1
        self._write_lock = asyncio.Lock()

    async def write(self, events: Sequence[Event]) -> None:
        """Append and apply an entry for each event."""
        async with self._write_lock:
            first = self._store.applied_index + 1
            entries = [Entry(self._term, index, data=encode([event])) for index, event in enumerate(events, first)]
            state = HardState(term=self._term, commit=entries[-1].index)
            await self._log.append([AppendRequest(entries=entries, hard_state=state)])
            await self._store.apply(entries)
            if self._log.needs_base_move(state.commit, BASE_MOVE_ENTRIES):
                await self._log.move_base(state.commit, self._log.state.base_members, {})
            self._log.trim_cache(state.commit)
            await self._log.checkpoint_if_due()

    async def erase(self, deletion: Event) -> None:
        """Write a deletion, and carry it out."""
        await self.write([deletion])
        eraser = Eraser.offline(OfflineLog(self._log, self._store.applied_index), self._store)
        while await eraser.erase_log_batch():
            pass

    async def erase_as_former_leader(self, deletion: Event) -> None:
        """Leave an unconfirmed entry, which the next write replaces, and then erase."""
        async with self._write_lock:
            await self._append_unconfirmed()
        await self.erase(deletion)

    async def restart_after_truncation(self) -> None:
        """Open the log again before it is scrubbed, so that the next erasure searches the whole file, as after an upgrade."""
        await self._append_unconfirmed()
        await self._append_unconfirmed()
        await self._log.close()
        self._log = await SqliteLog.open(self._folder / "engram.db")

    async def close(self) -> None:
        """Close both files."""
        await self._store.close()
        await self._log.close()

    def measure_disk_bytes(self) -> int:
        """Return the size of all files."""
        return sum(path.stat().st_size for path in self._folder.iterdir())

    async def _append_unconfirmed(self) -> None:
        entry = Entry(self._term, self._store.applied_index + 1, data=LONG_TEXT.encode())
        await self._log.append([AppendRequest(entries=[entry], hard_state=HardState(term=self._term))])
        self._term += 1


async def _fill(stores: Stores, log_bytes: int) -> None:
    sessions = 2 * log_bytes // len(LONG_TEXT) // SESSION_MESSAGES
    await stores.write([created(f"s{number}", user_id=f"user-{number % USERS}") for number in range(sessions)])
    for group in batched(range(sessions), USERS, strict=False):  # the users' messages alternate
        for turns in batched(range(SESSION_MESSAGES), 20, strict=False):
            texts = {turn: LONG_TEXT if turn % 2 else SHORT_TEXT for turn in turns}
            await stores.write(
                [appended(f"m{turn}", texts[turn], session_id=f"s{number}") for turn in turns for number in group]
            )


async def _measure(stores: Stores, scenario: Scenario) -> tuple[float, float, int]:
    """Return the seconds that `scenario` took, those of the longest write meanwhile, and the most bytes that the files grew by."""
    before_bytes, started_s = await asyncio.to_thread(stores.measure_disk_bytes), time.perf_counter()
    longest_s, added_bytes = 0.0, 0
    async with asyncio.TaskGroup() as tasks:
        running = tasks.create_task(scenario())
        while not running.done():
            write_started_s = time.perf_counter()
            await stores.write([appended(f"w{write_started_s}", SHORT_TEXT, session_id="writer")])
            longest_s = max(longest_s, time.perf_counter() - write_started_s)
            added_bytes = max(added_bytes, await asyncio.to_thread(stores.measure_disk_bytes) - before_bytes)
            await asyncio.sleep(WRITE_INTERVAL_S)
    return time.perf_counter() - started_s, longest_s, added_bytes


async def _run_scenarios(stores: Stores, table: Table) -> None:
    idle_longest_s = 0.0

    async def add_row(name: str, scenario: Scenario) -> None:
        nonlocal idle_longest_s
        total_s, longest_s, added_bytes = await _measure(stores, scenario)
        idle_longest_s = idle_longest_s or longest_s
        figures = (f"{total_s:.2f}", f"{longest_s * 1000:.0f}", f"{longest_s / idle_longest_s:.1f}")
        table.add_row(name, *figures, f"{added_bytes / MEBIBYTE:.1f}")

    user = (TENANT_DEFAULT, "user-0")
    forgetting = UserForgotten(session_id="", at_ms=9, user_hash=owner_hash(*user), user_digest=user_digest(*user))
    await add_row("no erasure", partial(asyncio.sleep, IDLE_S))
    await add_row("a message", partial(stores.erase, deleted("m1", session_id="s1")))
    await add_row(
        "a message, on a former leader", partial(stores.erase_as_former_leader, deleted("m3", session_id="s1"))
    )
    await stores.restart_after_truncation()
    await add_row("a message, after an upgrade", partial(stores.erase, deleted("m5", session_id="s1")))
    await add_row("a user with a tenth of the log", partial(stores.erase, forgetting))


async def _run(folder: Path, log_bytes: int) -> Table:
    log = await SqliteLog.open(folder / "engram.db")
    stores = Stores(folder, log, await PrimaryStore.open(folder / "projections.db"))
    table = Table("erased", "took, s", "longest write, ms", "times the idle one", "more disk, MiB")
    try:
        await _fill(stores, log_bytes)
        table.title = f"A log of {(await asyncio.to_thread((folder / 'engram.db').stat)).st_size // MEBIBYTE} MiB"
        await _run_scenarios(stores, table)
    finally:
        await stores.close()
    return table


def main() -> None:
    """Measure, and show a table."""
    parser = argparse.ArgumentParser(prog="bench_erasure_pause", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="with a small log")
    log_bytes = LOG_BYTES_QUICK if parser.parse_args().quick else LOG_BYTES
    with tempfile.TemporaryDirectory() as folder:
        Console().print(asyncio.run(_run(Path(folder), log_bytes)))


if __name__ == "__main__":
    main()
