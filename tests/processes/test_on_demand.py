"""A process that is there while it is wanted; a real one."""

import asyncio
import os
import random
import signal
from collections.abc import Awaitable, Callable

import pytest

from engram.processes.on_demand import OnDemandProcess
from engram.util.clock import SystemClock
from tests.cluster.waiting import pause, wait_until
from tests.processes.test_supervisor import TARGET, WHO, answer_until_the_end

pytestmark = pytest.mark.slow


WITHIN_S = 60.0


async def run_with_process(
    use: Callable[[OnDemandProcess], Awaitable[None]], idle_s: float, target: str = TARGET
) -> None:
    process = OnDemandProcess("echo", target, clock=SystemClock(), rng=random.Random(1), idle_s=idle_s)
    async with asyncio.TaskGroup() as tasks:
        supervising = tasks.create_task(process.run())
        await use(process)
        supervising.cancel()


async def wait_for_pid(process: OnDemandProcess) -> int:
    """Ask until the process answers, and return its id."""
    pids: list[int] = []

    async def answers() -> bool:
        response = await process.call(WHO, "")
        pids.extend([] if response is None else [response[0]])
        return bool(pids)

    await wait_until(answers, "it answers", within_s=WITHIN_S)
    return pids[0]


async def has_exited(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return True
    return False


async def test_process_starts_on_first_use_and_ends_with_its_supervisor() -> None:
    pids = []

    async def use(process: OnDemandProcess) -> None:
        assert await process.call(WHO, "") is None
        pids.append(await wait_for_pid(process))

    await run_with_process(use, idle_s=60)

    assert await has_exited(pids[0])


async def test_call_returns_none_if_the_process_dies_and_a_new_one_starts() -> None:
    async def use(process: OnDemandProcess) -> None:
        first = await wait_for_pid(process)
        os.kill(first, signal.SIGKILL)
        assert await process.call(WHO, "") is None
        assert await wait_for_pid(process) != first

    await run_with_process(use, idle_s=60)


async def test_idle_process_exits_and_restarts_on_demand() -> None:
    async def use(process: OnDemandProcess) -> None:
        first = await wait_for_pid(process)
        await wait_until(lambda: has_exited(first), "it ends", within_s=WITHIN_S)
        assert await wait_for_pid(process) != first

    await run_with_process(use, idle_s=3)


async def start_slowly(sockets) -> None:
    """What runs in the process."""
    await pause(2)
    await answer_until_the_end(sockets)


async def test_a_process_that_is_needed_is_not_idle_while_it_starts() -> None:
    async def use(process: OnDemandProcess) -> None:
        assert await wait_for_pid(process) != os.getpid()

    await run_with_process(use, idle_s=1.5, target=f"{__name__}:start_slowly")
