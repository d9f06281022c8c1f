"""The projector: who waits for an entry gets its verdicts, or hears what became of it."""

import asyncio
import gc
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from engram.errors import CorruptionError, NoLeaderError, NotReadyError, TimedOutError
from engram.projections.entries import LogEntry
from engram.projections.primary.store import PrimaryStore
from engram.projections.projector import BATCH_DELAY_LAG_MAX, Projector
from engram.projections.state_machine.state import Outcome, Verdict
from tests.cluster.waiting import wait_until
from tests.deadlines import DEADLINE_S
from tests.projections.histories import Entry, MemoryLog, Status, appended, open_store, to_entries


@pytest.fixture
async def store(tmp_path: Path) -> AsyncIterator[PrimaryStore]:
    opened = await open_store(tmp_path)
    yield opened
    await opened.close()


@asynccontextmanager
async def running(projector: Projector) -> AsyncIterator[None]:
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(projector.run())
        await asyncio.sleep(0)
        yield
        task.cancel()


async def test_a_proposer_gets_the_verdicts_once_reads_see_the_entry(store: PrimaryStore) -> None:
    log = MemoryLog()
    projector = Projector(log, store)

    async with running(projector):
        waiting = projector.expect_verdicts(1, 1)
        log.append(appended("m1"), appended("m2"))
        verdicts = await waiting

        assert verdicts == [Verdict(Outcome.ACCEPTED, 1)] * 2
        assert await store.message(1, "m2") is not None


async def test_every_proposer_of_a_batch_gets_its_own_verdicts(store: PrimaryStore) -> None:
    log = MemoryLog()
    projector = Projector(log, store)

    async with running(projector):
        waiting = [projector.expect_verdicts(index, 1) for index in (1, 2, 3)]
        for event in (appended("m1"), appended("m1"), appended("m1", "other")):
            log.append(event)
        outcomes = [(await each)[0].outcome for each in waiting]

    assert outcomes == [Outcome.ACCEPTED, Outcome.DUPLICATE, Outcome.CONFLICT]


async def test_an_entry_of_another_term_tells_the_proposer_that_nothing_was_written(store: PrimaryStore) -> None:
    log = MemoryLog()
    projector = Projector(log, store)

    async with running(projector):
        lost, won = projector.expect_verdicts(1, 1), projector.expect_verdicts(1, 2)
        log.append(appended("m1"), term=2)

        assert await won == [Verdict(Outcome.ACCEPTED, 1)]
        with pytest.raises(NoLeaderError, match="nothing was written"):
            await lost


async def test_cancelled_proposer_does_not_affect_others(store: PrimaryStore) -> None:
    log = MemoryLog()
    projector = Projector(log, store)

    async with running(projector):
        projector.expect_verdicts(1, 1).cancel()
        waiting = projector.expect_verdicts(1, 1)
        log.append(appended("m1"))

        assert await waiting == [Verdict(Outcome.ACCEPTED, 1)]


async def test_stopping_leaves_the_outcome_unknown(store: PrimaryStore) -> None:
    projector = Projector(MemoryLog(), store)
    async with running(projector):
        waiting = projector.expect_verdicts(7, 1)

    with pytest.raises(TimedOutError, match="entry 7"):
        await waiting
    with pytest.raises(TimedOutError, match="entry 8"):
        await projector.expect_verdicts(8, 1)


async def test_proposals_of_a_deposed_leader_fail_with_outcome_unknown(store: PrimaryStore) -> None:
    projector = Projector(MemoryLog(), store)
    async with running(projector):
        fallen, later = projector.expect_verdicts(7, 1), projector.expect_verdicts(8, 2)

        projector.fail_pending_proposals(1)

        with pytest.raises(TimedOutError, match=r"entry 7.*may or may not be written"):
            await fallen
        assert not later.done()


async def test_an_entry_that_cannot_be_decoded_stops_the_projector(store: PrimaryStore) -> None:
    projector = Projector(MemoryLog([*to_entries([appended("m1")]), Entry(2, b"\xc1")], batch=1), store)
    waiting = projector.expect_verdicts(2, 1)

    with pytest.raises(CorruptionError, match="log entry 2"):
        await projector.run()

    assert store.applied_index == 1
    with pytest.raises(TimedOutError):
        await waiting


async def test_waiting_for_an_index_ends_when_reads_see_it(store: PrimaryStore) -> None:
    log = MemoryLog(to_entries([appended("m1"), appended("m2")]))
    projector = Projector(log, store)

    async with running(projector):
        await projector.wait_applied(2, timeout_s=DEADLINE_S)
        async with asyncio.TaskGroup() as tasks:
            for index in (4, 3, 1):
                tasks.create_task(projector.wait_applied(index, timeout_s=DEADLINE_S))
            await asyncio.sleep(0)
            log.append(appended("m3"))
            log.append(appended("m4"))

    assert store.applied_index == 4


async def test_wait_applied_timeout_reports_the_applied_index(store: PrimaryStore) -> None:
    log = MemoryLog(to_entries([appended("m1")]))
    projector = Projector(log, store)

    async with running(projector):
        await projector.wait_applied(1, timeout_s=DEADLINE_S)

        with pytest.raises(NotReadyError, match=r"entry 9 was not applied here within 0\.01 s; entry 1 was"):
            await projector.wait_applied(9, timeout_s=0.01)


async def test_cancelled_wait_leaks_no_future(store: PrimaryStore) -> None:
    """For an entry that may never come; each left a future in the heap for as long as the node ran."""
    projector = Projector(MemoryLog(), store)
    before = futures_alive()
    for _ in range(50):
        with pytest.raises(NotReadyError):
            await projector.wait_applied(10**9, timeout_s=0)

    assert futures_alive() - before < 5


def futures_alive() -> int:
    gc.collect()
    return sum(type(one) is asyncio.Future for one in gc.get_objects())


class LateCommitLog(MemoryLog):
    """A log right after a start: durable entries are there, but not known to be committed yet."""

    def status(self) -> Status:
        return Status(3)

    async def read(self, after: int, limit: int) -> Sequence[Entry]:
        return []


async def test_a_store_may_be_ahead_of_what_is_known_to_be_committed(store: PrimaryStore) -> None:
    await store.apply(to_entries([appended("m1"), appended("m2"), appended("m3")]))
    log = LateCommitLog(to_entries([appended("m1"), appended("m2"), appended("m3")]))
    projector = Projector(log, store)

    async with running(projector):
        log.append(appended("m4"))
        await projector.wait_applied(4, timeout_s=DEADLINE_S)

    assert store.applied_index == 4


class Follower(PrimaryStore):
    """A store that counts its transactions, behind a projector that may rest."""

    def __init__(self, log: MemoryLog, store: PrimaryStore) -> None:
        self._store = store
        self.batches: list[int] = []
        self.projector = Projector(log, self, may_delay=lambda: True)

    @property
    def applied_index(self) -> int:
        return self._store.applied_index

    @property
    def applied_term(self) -> int:
        return self._store.applied_term

    async def apply(self, entries: Sequence[LogEntry]) -> list[list[Verdict]]:
        self.batches.append(len(entries))
        return await self._store.apply(entries)


async def rest_begins(log: MemoryLog, store: PrimaryStore) -> None:
    """Wait until all is folded: from then on a follower's projector rests."""

    async def rests() -> bool:
        return store.applied_index == log.applied_index

    await wait_until(rests, "the projector rests", within_s=DEADLINE_S)


async def test_read_ends_the_batch_delay_of_a_follower(store: PrimaryStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("engram.projections.projector.BATCH_DELAY_S", 3600.0)
    log = MemoryLog()
    follower = Follower(log, store)

    async with running(follower.projector):
        log.append(appended("m1"))
        await rest_begins(log, store)
        log.append(appended("m2"))
        log.append(appended("m3"))
        await follower.projector.catch_up()

    assert store.applied_index == 3
    assert follower.batches == [1, 2]


async def test_follower_folds_after_the_batch_delay_without_reads(store: PrimaryStore) -> None:
    log = MemoryLog()
    follower = Follower(log, store)

    async def is_folded() -> bool:
        return store.applied_index == 2

    async with running(follower.projector):
        log.append(appended("m1"))
        await rest_begins(log, store)
        log.append(appended("m2"))

        await wait_until(is_folded, "the second entry is folded", within_s=DEADLINE_S)


async def test_lagging_follower_does_not_delay_batches(store: PrimaryStore, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("engram.projections.projector.BATCH_DELAY_S", 3600.0)
    entries = to_entries([appended(f"m{number}") for number in range(3 * BATCH_DELAY_LAG_MAX)])
    follower = Follower(MemoryLog(entries, batch=64), store)

    async def has_caught_up() -> bool:
        return store.applied_index >= 2 * BATCH_DELAY_LAG_MAX

    async with running(follower.projector):
        await wait_until(has_caught_up, "it folds batch after batch", within_s=DEADLINE_S)


async def test_proposal_ends_the_batch_delay_of_a_former_follower(
    store: PrimaryStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("engram.projections.projector.BATCH_DELAY_S", 3600.0)
    log = MemoryLog()
    projector = Follower(log, store).projector

    async with running(projector):
        log.append(appended("m1"))
        await rest_begins(log, store)
        waiting = projector.expect_verdicts(2, 1)
        log.append(appended("m2"))

        assert await waiting == [Verdict(Outcome.ACCEPTED, 2)]
