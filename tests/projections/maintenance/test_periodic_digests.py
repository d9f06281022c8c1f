"""Digests of the read models beside the index they are of, taken from what is stored."""

import asyncio
import threading
from pathlib import Path

import pytest

from engram.disk.database import Connection, Database, get_wal_path
from engram.projections.maintenance.periodic_digests import (
    ABORTED_PASSES_MAX,
    ERASURE_DELAY_MAX_S,
    INTERVAL_S,
    STEP_PAUSE_FACTOR,
    WAL_BYTES_MAX,
    Digests,
    DigestThrottle,
    PeriodicDigester,
)
from engram.projections.primary.digest import ReadAbortedError, compute_digests_with_index
from engram.util.clock import SystemClock
from tests.projections.histories import History, appended, apply, created, deleted, embedded, open_store, to_entries

HISTORY: History = [created(), [appended("m1"), embedded("m1")], appended("m2"), deleted("m2")]


class Clock(SystemClock):
    """Moves when it is told to."""

    def __init__(self) -> None:
        self.at_s = 0.0

    def monotonic_s(self) -> float:
        return self.at_s


class Rounds:
    """Lets a taker do one round at a time."""

    def __init__(self) -> None:
        self._slept = asyncio.Semaphore(0)
        self._may_go_on = asyncio.Semaphore(0)

    async def sleep(self, _: float) -> None:
        self._slept.release()
        await self._may_go_on.acquire()

    async def first(self) -> None:
        """Return when the first round is over."""
        await self._slept.acquire()

    async def one(self) -> None:
        """Return when one more is."""
        self._may_go_on.release()
        await self._slept.acquire()


async def test_a_digest_is_taken_when_something_is_new_and_its_time_has_come(tmp_path: Path) -> None:
    store, clock, rounds = await open_store(tmp_path), Clock(), Rounds()
    entries = to_entries(HISTORY)
    await apply(store, entries[:2])
    taker = PeriodicDigester(tmp_path / "projections.db", store, clock, sleep=rounds.sleep)
    running = asyncio.get_running_loop().create_task(taker.run())
    await rounds.first()
    first = taker.latest
    await apply(store, entries[2:])
    await rounds.one()
    too_early = taker.latest
    clock.at_s += INTERVAL_S
    await rounds.one()

    assert first is not None
    assert first.log_index == 2
    assert too_early is first
    assert taker.latest == Digests(4, await store.digest())
    running.cancel()
    await asyncio.wait([running])
    await store.close()


async def test_stores_that_folded_the_same_have_the_same_digests_at_the_same_index(tmp_path: Path) -> None:
    digests = []
    for name, batch in (("one", 1), ("two", 3)):
        (folder := tmp_path / name).mkdir()
        store = await open_store(folder)
        await apply(store, to_entries(HISTORY), batch=batch)
        digests.append(await store.run_query(compute_digests_with_index))
        await store.close()

    assert digests[0] == digests[1]


async def test_digest_pass_is_aborted_for_a_scrub(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    await apply(store, to_entries(HISTORY))

    store.is_scrubbing = True
    pace = DigestThrottle(store.path, store, Clock())

    def question(connection: Connection) -> object:
        return compute_digests_with_index(connection, pace.after_step)

    reader = await Database.open(tmp_path / "projections.db", (), read_only=True)
    with pytest.raises(ReadAbortedError):
        await reader.run(question)
    store.is_scrubbing = False

    assert await store.scrub_deleted_data()
    assert not store.is_scrubbing
    await reader.close()
    await store.close()


async def test_digests_complete_under_constant_erasures(tmp_path: Path) -> None:
    store, clock, rounds = await open_store(tmp_path), Clock(), Rounds()
    await apply(store, to_entries(HISTORY))
    store.is_scrubbing = True
    taker = PeriodicDigester(tmp_path / "projections.db", store, clock, sleep=rounds.sleep)
    running = asyncio.get_running_loop().create_task(taker.run())
    await rounds.first()
    digests = [taker.latest]
    for _ in range(ABORTED_PASSES_MAX):
        clock.at_s += INTERVAL_S
        await rounds.one()
        digests.append(taker.latest)

    assert digests == [None] * ABORTED_PASSES_MAX + [Digests(4, await store.digest())]
    running.cancel()
    await asyncio.wait([running])
    await store.close()


async def test_failed_digest_pass_logs_the_reason(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    class Slow(Clock):
        """A clock by which everything takes long."""

        def monotonic_s(self) -> float:
            self.at_s += INTERVAL_S
            return self.at_s

    store, rounds = await open_store(tmp_path), Rounds()
    await apply(store, to_entries(HISTORY))
    store.is_scrubbing = True
    taker = PeriodicDigester(tmp_path / "projections.db", store, Slow(), sleep=rounds.sleep)
    running = asyncio.get_running_loop().create_task(taker.run())
    await rounds.first()
    while not caplog.messages:
        await rounds.one()

    assert caplog.messages == ["no digests of the read models: deletions come faster than all can be read"]
    assert taker.latest is None
    running.cancel()
    await asyncio.wait([running])
    await store.close()


async def test_priority_pass_delays_an_erasure_only_briefly(tmp_path: Path) -> None:
    store, clock, rests = await open_store(tmp_path), Clock(), list[float]()
    pace = DigestThrottle(store.path, store, clock, rests.append, has_priority=True)

    for is_scrubbing in (True, False, True):  # another one begins to wait at each True
        store.is_scrubbing = is_scrubbing
        clock.at_s += ERASURE_DELAY_MAX_S - 0.1
        pace.after_step()
    clock.at_s += ERASURE_DELAY_MAX_S
    with pytest.raises(ReadAbortedError):
        pace.after_step()

    assert not rests
    await store.close()


async def test_a_node_that_stops_does_not_wait_for_the_rest_of_a_digest(tmp_path: Path) -> None:
    class Asked(Clock):
        """A clock that says when a pass has made its first step, and lets it go on when it is told to."""

        def __init__(self) -> None:
            super().__init__()
            self.in_passes = 0
            self.stepped, self.may_go_on = threading.Event(), threading.Event()

        def monotonic_s(self) -> float:
            if threading.current_thread() is not threading.main_thread():
                self.in_passes += 1
                self.stepped.set()
                self.may_go_on.wait()
            return super().monotonic_s()

    store, stepping_clock = await open_store(tmp_path), Asked()
    await apply(store, to_entries(HISTORY))
    taking = asyncio.get_running_loop().create_task(PeriodicDigester(store.path, store, stepping_clock).run())
    await asyncio.to_thread(stepping_clock.stepped.wait)

    taking.cancel()
    await asyncio.sleep(0)
    stepping_clock.may_go_on.set()
    await asyncio.wait([taking])

    assert stepping_clock.in_passes == 2, "a step asks twice"
    await store.close()


async def test_a_digest_leaves_most_of_the_time_to_others_unless_the_write_ahead_log_gets_long(tmp_path: Path) -> None:
    store, clock, rests = await open_store(tmp_path), Clock(), list[float]()
    pace = DigestThrottle(path := tmp_path / "other.db", store, clock, rests.append)
    clock.at_s = 0.5

    await asyncio.to_thread(pace.after_step)
    with get_wal_path(path).open("ab") as wal:
        wal.truncate(WAL_BYTES_MAX)
    clock.at_s = 0.75
    await asyncio.to_thread(pace.after_step)

    assert rests == [0.5 * STEP_PAUSE_FACTOR]
    assert pace.worked_s == 0.75
    await store.close()


def test_a_gauge_gets_the_last_bits() -> None:
    assert Digests(7, {"messages": "f" * 56 + "0000001f"}).low_bits() == {"messages": 0x1F}
