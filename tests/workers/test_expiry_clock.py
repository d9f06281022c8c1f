"""Nothing expires by a clock that has jumped far ahead, until it is confirmed."""

import asyncio
from functools import partial
from pathlib import Path

import httpx2
import pytest

from engram.util.clock import DAY_MS
from engram.workers.expired_records import IDLE_S
from engram.workers.expiry_clock import JUMP_DAYS_MAX, ExpiryClock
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
        [status] = [each for each in http.get("/ready").json()["dependencies"] if each["name"] == "clock"]
        with pytest.raises(WaitTimeoutError):
            await wait_until(is_erased, "it is erased", within_s=IDLE_S + 1)
        http.post("/admin/clock").raise_for_status()

        await wait_until(is_erased, "it is erased", within_s=60)
    assert not status["ready"]
    assert "POST /admin/clock" in status["detail"]
