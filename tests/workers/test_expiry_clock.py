"""Nothing expires by a clock that other members contradict, or that has jumped far ahead and is not confirmed."""

import asyncio
from functools import partial
from pathlib import Path

import httpx2
import pytest

from engram.log.status import VoterClocks
from engram.util.clock import DAY_MS
from engram.workers.expired_records import IDLE_S
from engram.workers.expiry_clock import JUMP_DAYS_MAX, ExpiryClock, find_stamp_offset_ms
from tests.api.node import NOW_MS
from tests.cluster.waiting import WaitTimeoutError, wait_until
from tests.server_process import ServerProcess, find_free_port

YEAR_MS = 365 * DAY_MS


class SettableClock:
    def __init__(self, now_ms: int = NOW_MS) -> None:
        self.wall_ms, self.uptime_s = now_ms, 0.0

    def now_ms(self) -> int:
        return self.wall_ms

    def monotonic_s(self) -> float:
        return self.uptime_s


async def run_until_saved(clock: ExpiryClock, folder: Path) -> None:
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(clock.run())
        await wait_until(lambda: asyncio.to_thread((folder / "clock").exists), "the time is saved", within_s=20)
        task.cancel()


@pytest.mark.parametrize(("days", "jump_days"), [(31, 0), (JUMP_DAYS_MAX, 0), (365, 365), (-365, 0)])
def test_only_a_far_jump_after_the_log_is_not_followed(tmp_path: Path, days: int, jump_days: int) -> None:
    clock = ExpiryClock(SettableClock(NOW_MS + days * DAY_MS), tmp_path, NOW_MS)

    assert (clock.jump_days, clock.now_ms()) == (jump_days, NOW_MS + (days - jump_days) * DAY_MS)


def test_a_node_that_runs_for_years_has_no_jump(tmp_path: Path) -> None:
    system = SettableClock()
    clock = ExpiryClock(system, tmp_path, NOW_MS)

    system.wall_ms, system.uptime_s = NOW_MS + YEAR_MS, YEAR_MS / 1000

    assert clock.now_ms() == NOW_MS + YEAR_MS


def test_a_clock_that_is_corrected_is_followed_again(tmp_path: Path) -> None:
    system = SettableClock()
    clock = ExpiryClock(system, tmp_path, 0)
    times = []

    for system.wall_ms in (NOW_MS, NOW_MS + YEAR_MS, 0, NOW_MS + DAY_MS):
        times.append(clock.now_ms())

    assert times == [NOW_MS, NOW_MS, 0, NOW_MS + DAY_MS]


def voter_clocks(voter_count: int, *ahead_days: int) -> VoterClocks:
    return VoterClocks(voter_count, [days * DAY_MS for days in ahead_days])


@pytest.mark.parametrize(
    ("voter_count", "ahead_days", "expiry_days", "stamp_days"),
    [
        (1, [0], 0, 0),
        (3, [0, 0, 0], 0, 0),
        (3, [0, -60, -60], -60, 0),
        (3, [0, 60, 60], 0, 60),
        (3, [0, 0, -60], 0, 0),
        (3, [0, 0, 60], 0, 0),
        (3, [0, -60], -60, 0),
        (3, [0, 60], 0, 60),
        (5, [0, 0, -60], -60, 0),
        (5, [0, 0, 60, 60, 60], 0, 60),
        (4, [0, 0, -60, -60], -60, 0),
    ],
)
def test_data_expires_by_the_earlier_time_and_is_stamped_with_the_later(
    tmp_path: Path, voter_count: int, ahead_days: list[int], expiry_days: int, stamp_days: int
) -> None:
    clocks = voter_clocks(voter_count, *ahead_days)
    clock = ExpiryClock(SettableClock(), tmp_path, NOW_MS, lambda: clocks)

    assert clock.now_ms() == NOW_MS + expiry_days * DAY_MS
    assert ("60 days, 0:00:00 ahead of another member's" in clock.explain_delay()) == bool(expiry_days)
    assert find_stamp_offset_ms(clocks, log_ahead_ms=YEAR_MS) == stamp_days * DAY_MS


def test_until_clocks_are_compared_no_stamp_is_before_the_time_of_the_log() -> None:
    assert [find_stamp_offset_ms(voter_clocks(3, 0), ahead_ms) for ahead_ms in (YEAR_MS, -YEAR_MS)] == [YEAR_MS, 0]


def test_without_a_majority_the_time_stands_still(tmp_path: Path) -> None:
    system, clocks = SettableClock(), voter_clocks(3, 0)
    clock = ExpiryClock(system, tmp_path, NOW_MS, lambda: clocks)
    at_start_ms = clock.now_ms()
    clocks = voter_clocks(3, 0, 0)
    compared_ms = clock.now_ms()

    clocks = voter_clocks(3, 0)
    system.wall_ms += 60 * DAY_MS

    assert (at_start_ms, compared_ms, clock.now_ms()) == (0, NOW_MS, NOW_MS)
    assert "not been compared" in clock.explain_delay()


@pytest.mark.parametrize(("own_days", "ahead_days"), [(0, [0, -100]), (-100, [0, 100]), (-100, [0, 100, 100])])
def test_the_correction_of_one_clock_is_no_jump(tmp_path: Path, own_days: int, ahead_days: list[int]) -> None:
    now_ms = NOW_MS + YEAR_MS
    system, clocks = SettableClock(now_ms + own_days * DAY_MS), voter_clocks(3, *ahead_days)
    clock = ExpiryClock(system, tmp_path, now_ms, lambda: clocks)
    assert clock.now_ms() == now_ms - 100 * DAY_MS

    system.wall_ms, clocks = now_ms, voter_clocks(3, 0, 0)

    assert (clock.now_ms(), clock.explain_delay()) == (now_ms, "")


async def test_a_confirmation_does_not_overrule_the_other_members(tmp_path: Path) -> None:
    system, clocks = SettableClock(NOW_MS + YEAR_MS), voter_clocks(3, 0, -365)
    clock = await asyncio.to_thread(ExpiryClock, system, tmp_path, NOW_MS, lambda: clocks)

    await clock.confirm()

    assert clock.now_ms() == NOW_MS


async def test_a_restart_does_not_end_the_pause_but_a_confirmation_does(tmp_path: Path) -> None:
    system = SettableClock(NOW_MS + YEAR_MS)
    start = partial(asyncio.to_thread, ExpiryClock, system, tmp_path)
    await run_until_saved(await start(NOW_MS), tmp_path)
    restarted = await start(system.now_ms())  # the log has the wrong time by now
    days_before = restarted.jump_days

    await restarted.confirm()

    assert (days_before, restarted.jump_days, (await start(NOW_MS)).jump_days) == (365, 0, 0)


@pytest.mark.slow
async def test_a_node_keeps_expired_documents_until_its_clock_is_confirmed(tmp_path: Path) -> None:
    server = ServerProcess(tmp_path, find_free_port())
    server.data.mkdir()
    (server.data / "clock").write_text(str(NOW_MS))

    with server, httpx2.Client(base_url=server.url) as http:

        async def is_erased() -> bool:
            return b"RecordDeleted" in http.get("/events").content

        http.put("/documents/a/b", json={"value": {"text": "brief"}, "expires_in_s": 0.001}).raise_for_status()
        http.put("/documents/a/c", json={"value": {}, "expires_in_s": 0.001}).raise_for_status()
        [status] = [each for each in http.get("/ready").json()["dependencies"] if each["name"] == "clock"]
        http.put("/documents/a/c", json={"value": {"text": "written again"}}).raise_for_status()
        with pytest.raises(WaitTimeoutError):
            await wait_until(is_erased, "it is erased", within_s=IDLE_S + 1)
        http.post("/admin/clock").raise_for_status()

        await wait_until(is_erased, "it is erased", within_s=60)
    assert not status["ready"]
    assert "POST /admin/clock" in status["detail"]
