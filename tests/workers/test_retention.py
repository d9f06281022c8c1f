"""Retention at work: what is old enough is reduced, at a gentle pace, and never against the eraser."""

import asyncio
import logging
from collections.abc import AsyncIterator, Mapping, Sequence
from pathlib import Path

import pytest
from msgspec.structs import replace

from engram.events import (
    Event,
    MessageDeleted,
    MessageEmbedded,
    SessionCreated,
    WorkAbandoned,
    decode,
    encode,
)
from engram.log.consensus.types import Entry, Role
from engram.log.replica import Replica
from engram.log.status import ReplicaStatus
from engram.observability.metrics import Metrics
from engram.projections.eraser import Eraser
from engram.projections.primary.store import PrimaryStore
from engram.util.clock import DAY_MS
from engram.workers.retention import DUTY_CYCLE, PASS_INTERVAL_S, STEP_ENTRIES, ReductionResult, RetentionWorker
from tests.projections.histories import (
    TERM,
    History,
    appended,
    apply,
    deleted,
    embedded,
    open_store,
    pinned,
    to_entries,
    vector,
)
from tests.workers.memory import Naps

HISTORY_DAYS = 30


class HistoryLog(Replica):
    """A committed log in memory, with a base; all of it is history unless that is said."""

    def __init__(self, history: History, base_index: int | None = None) -> None:
        self.committed = [Entry(term=TERM, index=each.index, data=each.data) for each in to_entries(history)]
        self.rewritten: list[dict[int, bytes]] = []
        self.base_index = len(self.committed) if base_index is None else base_index

    @property
    def applied_index(self) -> int:
        return len(self.committed)

    def status(self) -> ReplicaStatus:
        last_index = len(self.committed)
        return ReplicaStatus(
            node_id=1, role=Role.LEADER, leader_id=1, term=TERM, commit_index=last_index, last_index=last_index,
            base_index=self.base_index, applied_index=last_index, is_joint=False, has_pending_change=False,
            is_handing_over=False, progress={},
        )  # fmt: skip

    def append(self, *events: Event) -> Entry:
        self.committed.append(Entry(term=TERM, index=len(self.committed) + 1, data=encode(events)))
        return self.committed[-1]

    async def read(self, after: int, limit: int = STEP_ENTRIES) -> Sequence[Entry]:
        return self.committed[after : after + limit]

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        self.rewritten.append(dict(payloads))
        for index, data in payloads.items():
            self.committed[index - 1] = replace(self.committed[index - 1], data=data)


class Clock:
    """Shows so many days after the first entry; each look costs a second."""

    def __init__(self, days: float = HISTORY_DAYS + 1) -> None:
        self.days = days
        self.now_s = 0.0

    def now_ms(self) -> int:
        return int(self.days * DAY_MS)

    def monotonic_s(self) -> float:
        self.now_s += 1.0
        return self.now_s


class Counter(Metrics):
    def __init__(self) -> None:
        super().__init__(version="test")
        self.entries = self.bytes_saved = 0

    def count_history_reduction(self, entries: int, bytes_saved: int) -> None:
        self.entries += entries
        self.bytes_saved += bytes_saved


@pytest.fixture
async def store(tmp_path: Path) -> AsyncIterator[PrimaryStore]:
    opened = await open_store(tmp_path)
    yield opened
    await opened.close()


class Rig:
    """A store with a log, and what keeps its history short."""

    def __init__(self, store: PrimaryStore, log: HistoryLog, *, is_rehearsal: bool = False) -> None:
        self.store = store
        self.log = log
        self.clock = Clock()
        self.naps = Naps()
        self.counted = Counter()
        self.eraser = Eraser.offline(log, store)
        self.retention = RetentionWorker(
            log,
            store,
            self.clock,
            history_days=HISTORY_DAYS,
            rewrite_lock=self.eraser.rewrite_lock,
            metrics=self.counted,
            sleep=self.naps,
            is_dry_run=is_rehearsal,
        )

    async def reduce(self) -> ReductionResult:
        await self.retention.find_horizon()
        return await self.retention.reduce_history()

    def left(self) -> list[list[Event]]:
        return [decode(entry.data) if entry.data else [] for entry in self.log.committed]


async def make_rig(store: PrimaryStore, history: History, base_index: int | None = None) -> Rig:
    log = HistoryLog(history, base_index)
    await apply(store, log.committed)
    return Rig(store, log)


def abandoned(message_id: str, at_ms: int = 1) -> WorkAbandoned:
    return WorkAbandoned(session_id="s", at_ms=at_ms, work="embedding", message_id=message_id, error="away", attempts=2)


EDITED: History = [
    SessionCreated(session_id="s", at_ms=1),
    [appended("m1"), embedded("m1", chunks=[vector(fill=7)])],
    SessionCreated(session_id="s", at_ms=1),
    appended("m2"),
    appended("m1"),
    appended("m1", "in conflict"),
    abandoned("m2"),
    embedded("m2", 4),
    abandoned("m2"),
    [embedded("m1", 2, model="b"), embedded("m2", 4, model="b")],
    pinned("f1", "fact"),
    [appended("m3"), appended("m1"), pinned("f2", "fact")],
    deleted("gone"),
]


async def test_retention_keeps_current_state_and_drops_old_edits(store: PrimaryStore) -> None:
    old = await make_rig(store, EDITED)
    before = old.left()

    reduced = await old.reduce()

    left = old.left()
    assert [index for index, events in enumerate(left, start=1) if not events] == [3, 5, 6, 9]
    assert left[1] == [before[1][0], embedded("m1", chunks=[])]
    assert left[6] == [WorkAbandoned(session_id="s", at_ms=1, work="embedding", message_id="m2", error="", attempts=2)]
    assert left[7] == [embedded("m2", 4, chunks=[])]
    assert left[11] == [appended("m3")]
    assert [left[index] for index in (0, 3, 9, 10, 12)] == [before[index] for index in (0, 3, 9, 10, 12)]
    assert reduced.entries == old.counted.entries == 8
    assert reduced.bytes_saved == old.counted.bytes_saved > 0


async def test_a_second_pass_finds_nothing_to_do(store: PrimaryStore) -> None:
    old = await make_rig(store, EDITED)
    await old.reduce()
    rewritten = len(old.log.rewritten)

    assert (await old.reduce()).entries == 0
    assert len(old.log.rewritten) == rewritten


async def test_dry_run_counts_and_changes_nothing(store: PrimaryStore) -> None:
    log = HistoryLog(EDITED)
    await apply(store, log.committed)

    assert (await Rig(store, log, is_rehearsal=True).reduce()).entries == 8
    assert log.rewritten == []


def dated(*days: int) -> History:
    """Return a repetition a day: each but the first can go once it is old enough. A negative day is that of an import."""
    return [
        replace(appended("m1", at_ms=max(0, day) * DAY_MS), clock_back=0 <= day < max(days[: position + 1]))
        for position, day in enumerate(days)
    ]


@pytest.mark.parametrize(
    ("days", "base_index", "horizon_index"),
    [
        ([0, 1, 2, 3], None, 1),
        ([0, 0, 0, 9], None, 3),
        ([0, 0, 0, 9], 2, 2),
        ([9, 0, 0, 0], None, 0),
        ([0, 0, 9, 0], None, 2),
        ([0, 0, 99, 0], None, 4),
        ([0, 0, 0, 99], None, 3),
        ([0, 0, 99, -1], None, 2),
    ],
)
async def test_only_what_is_history_and_older_than_the_days_is_reduced(
    store: PrimaryStore, days: list[int], base_index: int | None, horizon_index: int
) -> None:
    """The clock shows day 31, so what is of day 1 or later stays, and so does all behind it.

    What is of a later day was stamped by a clock that was ahead, and is as old as what comes after it.
    """
    old = await make_rig(store, dated(*days), base_index)

    reduced = await old.reduce()

    assert reduced.horizon_index == horizon_index
    assert [bool(events) for events in old.left()] == [not 0 < n < horizon_index for n in range(4)]


async def test_vectors_that_were_in_use_within_the_days_stay(store: PrimaryStore) -> None:
    young = MessageEmbedded(
        session_id="s",
        at_ms=20 * DAY_MS,
        message_id="m1",
        source_index=1,
        model="b",
        dimension=4,
        chunks=[vector()],
    )
    old = await make_rig(store, [[appended("m1"), embedded("m1")], young])
    before = old.left()

    await old.reduce()
    assert old.left() == before

    old.clock.days = 20 + HISTORY_DAYS + 1
    await old.reduce()
    assert old.left()[0] == [appended("m1"), embedded("m1", chunks=[])]


async def test_what_the_store_has_not_folded_yet_is_left_alone(store: PrimaryStore) -> None:
    log = HistoryLog([appended("m1"), appended("m1"), appended("m1")])
    await store.apply(log.committed[:2])

    assert (await Rig(store, log).reduce()) == ReductionResult(2, 1, len(log.committed[2].data))


async def test_retention_keeps_to_its_duty_cycle(store: PrimaryStore) -> None:
    old = await make_rig(store, [appended(f"m{n}") for n in range(3 * STEP_ENTRIES)])

    await old.reduce()

    assert old.naps.taken_s == [pytest.approx(1.0 / DUTY_CYCLE - 1.0)] * 6


async def test_a_pass_is_made_when_the_horizon_has_moved(store: PrimaryStore, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "engram.workers.retention")
    old = await make_rig(store, dated(0, 0, 5, 5))
    passes: list[tuple[int, int]] = []

    class StoppedError(Exception):
        pass

    async def sleep(seconds: float) -> None:
        if seconds == PASS_INTERVAL_S:
            passes.append((len(caplog.records), old.counted.entries))
            old.clock.days += 2.5
            if len(passes) == 4:
                raise StoppedError
        await asyncio.sleep(0)

    retention = RetentionWorker(
        old.log,
        store,
        old.clock,
        history_days=HISTORY_DAYS,
        rewrite_lock=old.eraser.rewrite_lock,
        metrics=old.counted,
        sleep=sleep,
    )
    with pytest.raises(StoppedError):
        await retention.run()

    assert passes == [(1, 1), (1, 1), (2, 3), (2, 3)]


class SlowLog(HistoryLog):
    """Lets others run between reading an entry and rewriting it."""

    def __init__(self, history: History) -> None:
        super().__init__(history)
        self.has_read = asyncio.Event()
        self.may_rewrite = asyncio.Event()

    async def read(self, after: int, limit: int = STEP_ENTRIES) -> Sequence[Entry]:
        entries = await super().read(after, limit)
        self.has_read.set()
        return entries

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        await self.may_rewrite.wait()
        await super().rewrite(payloads)


async def test_what_is_erased_meanwhile_does_not_come_back(store: PrimaryStore) -> None:
    log = SlowLog([[appended("m1", "secret"), embedded("m1"), appended("m2")], embedded("m1", 1, model="b")])
    await apply(store, log.committed)
    old = Rig(store, log)

    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(old.reduce())
        await log.has_read.wait()
        await store.apply([log.append(deleted("m1"))])
        tasks.create_task(old.eraser.erase_log_batch())
        await store.counts()  # both have come as far as they can
        log.may_rewrite.set()

    assert [type(event) for event in old.left()[0][:2]] == [SessionCreated, MessageDeleted]
    assert not any(b"secret" in entry.data for entry in log.committed)
