"""The recorder: one entry, one verdict, and what a caller may conclude when no verdict arrives."""

import asyncio
from collections.abc import Sequence
from itertools import zip_longest

import pytest
from msgspec.structs import replace

from engram.errors import (
    DeletedMeanwhileError,
    HandingOverError,
    NoLeaderError,
    NotLeaderError,
    OverloadedError,
    TimedOutError,
)
from engram.events import Event, FactPinned, SessionDeleted, decode
from engram.log.request_batching import LogPosition
from engram.projections.deletion_fence import DeletionFence
from engram.projections.state_machine.state import Outcome, Verdict
from engram.util.clock import DAY_MS
from engram.writes.recorder import Recorder
from tests.deadlines import DEADLINE_S

NOW_MS = 1_800_000_000_000
EVENT = FactPinned(session_id="s1", at_ms=1, fact_id="f1", text="likes tea", tokens=2)
ACCEPTED = Verdict(Outcome.ACCEPTED, 7)


class StoppedClock:
    """A clock that returns the time that the test sets."""

    def __init__(self, now_ms: int) -> None:
        self.time_ms = now_ms

    def now_ms(self) -> int:
        return self.time_ms

    def monotonic_s(self) -> float:
        return 0.0


class OneNodeLog:
    """Appends to a list, at term 3, from index 7 on."""

    def __init__(self) -> None:
        self.entries: list[bytes] = []

    def propose(self, data: bytes) -> LogPosition:
        self.entries.append(data)
        return LogPosition(6 + len(self.entries), 3)

    async def wait_leadership_transfer(self, timeout_s: float) -> None:
        raise AssertionError("nobody hands over")


class FullLog:
    """Rejects proposals, like a log whose uncommitted bytes are at the limit."""

    def propose(self, data: bytes) -> LogPosition:
        raise OverloadedError(f"no room for {len(data)} bytes")

    async def wait_leadership_transfer(self, timeout_s: float) -> None:
        raise AssertionError("nobody hands over")


class TransferringLog:
    """A leader that is transferring leadership to node 2, and stays leader if the transfer fails."""

    def __init__(self, *, succeeds: bool) -> None:
        self._succeeds = succeeds
        self._has_waited = False

    def propose(self, data: bytes) -> LogPosition:
        if not self._has_waited:
            raise HandingOverError("node 2 is about to lead")
        if self._succeeds:
            raise NotLeaderError(2)
        return LogPosition(7, 3)

    async def wait_leadership_transfer(self, timeout_s: float) -> None:
        self._has_waited = True


class FixedVerdicts:
    """Resolves immediately with the verdicts or the error that it was created with."""

    def __init__(self, outcome: Sequence[Verdict] | Exception) -> None:
        self._outcome = outcome
        self.expected: list[tuple[int, int]] = []

    def expect_verdicts(self, log_index: int, term: int) -> asyncio.Future[Sequence[Verdict]]:
        self.expected.append((log_index, term))
        future: asyncio.Future[Sequence[Verdict]] = asyncio.get_running_loop().create_future()
        if isinstance(self._outcome, Exception):
            future.set_exception(self._outcome)
        else:
            future.set_result(self._outcome)
        return future


class StalledProjector:
    """A projector that is stuck."""

    def expect_verdicts(self, log_index: int, term: int) -> asyncio.Future[Sequence[Verdict]]:
        return asyncio.get_running_loop().create_future()


def recorder(
    log: OneNodeLog | FullLog | TransferringLog,
    verdicts: FixedVerdicts | StalledProjector,
    clock: StoppedClock | None = None,
) -> Recorder:
    return Recorder(
        log, verdicts, clock or StoppedClock(1000), fence=DeletionFence(), last_at_ms=lambda: 0, timeout_s=0.01
    )


async def test_write_is_one_entry_and_returns_its_index_and_verdicts() -> None:
    log, verdicts = OneNodeLog(), FixedVerdicts([ACCEPTED])

    receipt = await recorder(log, verdicts).record([EVENT])

    events: list[Event] = [EVENT]
    assert decode(log.entries[0]) == events
    assert receipt == (7, [ACCEPTED])
    assert verdicts.expected == [(7, 3)]


async def test_a_stalled_projector_leaves_the_outcome_unknown() -> None:
    with pytest.raises(TimedOutError, match=r"entry 7 .* within 0\.01 s.* retry with the same ids"):
        await recorder(OneNodeLog(), StalledProjector()).record([EVENT])


async def test_each_stalled_write_gets_the_whole_timeout() -> None:
    recording, clock = recorder(OneNodeLog(), StalledProjector()), asyncio.get_running_loop().time
    with pytest.raises((TimeoutError, TimedOutError)):  # its client gives up, and its timer is still set
        await asyncio.wait_for(recording.record([EVENT]), 0.005)

    for _ in range(2):
        started_s = clock()
        with pytest.raises(TimedOutError):
            await asyncio.wait_for(recording.record([EVENT]), DEADLINE_S)
        assert clock() - started_s >= 0.009


async def test_overwritten_entry_is_not_acknowledged() -> None:
    with pytest.raises(NoLeaderError):
        await recorder(OneNodeLog(), FixedVerdicts(NoLeaderError("another leader"))).record([EVENT])


async def test_rejected_proposal_leaves_no_waiter() -> None:
    verdicts = FixedVerdicts([ACCEPTED])

    with pytest.raises(OverloadedError):
        await recorder(FullLog(), verdicts).record([EVENT])
    assert verdicts.expected == []


async def test_a_write_during_a_handover_learns_who_leads() -> None:
    with pytest.raises(NotLeaderError) as raised:
        await recorder(TransferringLog(succeeds=True), FixedVerdicts([ACCEPTED])).record([EVENT])

    assert raised.value.leader_id == 2


async def test_write_succeeds_after_a_failed_leadership_transfer() -> None:
    receipt = await recorder(TransferringLog(succeeds=False), FixedVerdicts([ACCEPTED])).record([EVENT])

    assert receipt.log_index == 7


def stamps(*clock_ms: int, folded_ms: Sequence[int] = ()) -> list[int]:
    """Return the timestamps issued at the clock times `clock_ms`; `folded_ms` has the log's latest time at each of them."""
    clock, folded = StoppedClock(0), [0]
    stamping = Recorder(
        OneNodeLog(),
        FixedVerdicts([ACCEPTED]),
        clock,
        fence=DeletionFence(),
        last_at_ms=lambda: folded[0],
        timeout_s=DEADLINE_S,
    )
    timestamps = []
    for clock.time_ms, folded[0] in zip_longest(clock_ms, folded_ms, fillvalue=0):
        timestamps.append(stamping.next_timestamp_ms())
    return timestamps


def test_small_clock_step_back_keeps_timestamps_monotonic() -> None:
    assert stamps(NOW_MS, NOW_MS - 900, NOW_MS + 1) == [NOW_MS, NOW_MS, NOW_MS + 1]


def test_stamps_go_on_after_those_of_another_leader_whose_clock_is_a_moment_ahead() -> None:
    assert stamps(NOW_MS, NOW_MS, folded_ms=[0, NOW_MS + 900]) == [NOW_MS, NOW_MS + 900]


@pytest.mark.parametrize("ahead_ms", [2_000, 3_600_000, 10 * 365 * 86_400_000])
def test_clock_far_ahead_does_not_affect_later_timestamps(ahead_ms: int) -> None:
    future_ms = NOW_MS + ahead_ms

    assert stamps(future_ms, NOW_MS, NOW_MS + 5) == [future_ms, NOW_MS, NOW_MS + 5]
    assert stamps(NOW_MS, NOW_MS + 5, folded_ms=[future_ms, future_ms]) == [NOW_MS, NOW_MS + 5]


def test_a_clock_that_was_never_set_is_not_believed() -> None:
    assert stamps(NOW_MS, 5_000, NOW_MS + 1) == [NOW_MS, NOW_MS, NOW_MS + 1]


async def test_events_are_flagged_when_the_log_is_ahead_of_the_clock(caplog: pytest.LogCaptureFixture) -> None:
    log, clock, folded = OneNodeLog(), StoppedClock(NOW_MS), [NOW_MS + 60_000]
    recording = Recorder(
        log, FixedVerdicts([ACCEPTED]), clock, fence=DeletionFence(), last_at_ms=lambda: folded[0], timeout_s=DEADLINE_S
    )

    await recording.record([EVENT])
    await recording.record([EVENT])
    ahead_ms = recording.log_ahead_of_clock_ms()
    clock.time_ms += 60_000
    await recording.record([EVENT])

    assert [decode(data)[0].clock_back for data in log.entries] == [True, True, False]
    assert (ahead_ms, recording.log_ahead_of_clock_ms()) == (60_000, 0)
    assert [record.getMessage() for record in caplog.records] == [
        "the log has a later time than the clock: a clock was ahead, or this one is behind"
    ]


async def test_a_leader_whose_clock_is_behind_stamps_and_fences_by_the_time_of_the_others() -> None:
    log, clock, behind_ms = OneNodeLog(), StoppedClock(NOW_MS - DAY_MS), DAY_MS
    recording = Recorder(
        log, FixedVerdicts([ACCEPTED]), clock, fence=DeletionFence(), last_at_ms=lambda: NOW_MS, timeout_s=DEADLINE_S,
        find_clock_offset_ms=lambda: behind_ms,
    )  # fmt: skip
    await recording.record([SessionDeleted(session_id="s1", at_ms=recording.next_timestamp_ms())])

    await recording.record([EVENT], began_ms=clock.time_ms)
    with pytest.raises(DeletedMeanwhileError):
        await recording.record([EVENT], began_ms=clock.time_ms - 5_000)

    assert decode(log.entries[0]) == [SessionDeleted(session_id="s1", at_ms=NOW_MS)]


async def test_imported_events_have_no_clock_back_flag() -> None:
    log = OneNodeLog()

    await recorder(log, FixedVerdicts([ACCEPTED])).record_in_order([[replace(EVENT, clock_back=True)]])

    assert decode(log.entries[0]) == [EVENT]


class FillingLog(OneNodeLog):
    """Accepts one entry, rejects the next, and would accept later ones."""

    def propose(self, data: bytes) -> LogPosition:
        if len(self.entries) == 1:
            self.entries.append(b"")
            raise OverloadedError("full")
        return super().propose(data)


async def test_record_in_order_stops_at_the_first_rejected_entry() -> None:
    log = FillingLog()

    recorded = await recorder(log, FixedVerdicts([ACCEPTED])).record_in_order([[EVENT]] * 3)

    assert recorded.receipts == [(7, [ACCEPTED])]
    assert isinstance(recorded.error, OverloadedError)
    assert len(log.entries) == 2


@pytest.mark.slow
async def test_record_in_order_returns_receipts_of_confirmed_entries() -> None:
    recorded = await recorder(OneNodeLog(), StalledProjector()).record_in_order([[EVENT]] * 2)

    assert recorded.receipts == []
    assert isinstance(recorded.error, TimedOutError)
