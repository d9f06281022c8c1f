"""A process that is there while it is wanted; a real one."""

import asyncio
import os
import random
import signal
from collections.abc import Awaitable, Callable

import pytest

from engram.processes.on_demand import OnDemandProcess
from engram.util.clock import SystemClock
from tests.cluster.waiting import wait_until
from tests.processes.test_supervisor import TARGET, WHO

pytestmark = pytest.mark.thorough


WITHIN_S = 60.0


async def used(use: Callable[[OnDemandProcess], Awaitable[None]], idle_s: float) -> None:
    aside = OnDemandProcess("echo", TARGET, clock=SystemClock(), rng=random.Random(1), idle_s=idle_s)
    async with asyncio.TaskGroup() as tasks:
        keeping = tasks.create_task(aside.run())
        await use(aside)
        keeping.cancel()


async def pid_of(aside: OnDemandProcess) -> int:
    """Ask until the process answers, and return its id."""
    found: list[int] = []

    async def answers() -> bool:
        answer = await aside.ask(WHO, "")
        found.extend([] if answer is None else [answer[0]])
        return bool(found)

    await wait_until(answers, "it answers", within_s=WITHIN_S)
    return found[0]


async def is_gone(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return True
    return False


async def test_it_is_started_when_it_is_first_wanted_and_ends_with_its_keeper() -> None:
    found = []

    async def use(aside: OnDemandProcess) -> None:
        assert await aside.ask(WHO, "") is None
        found.append(await pid_of(aside))

    await used(use, idle_s=60)

    assert await is_gone(found[0])


async def test_who_asks_a_process_that_dies_does_the_work_himself_and_the_next_one_is_asked_later() -> None:
    async def use(aside: OnDemandProcess) -> None:
        first = await pid_of(aside)
        os.kill(first, signal.SIGKILL)
        assert await aside.ask(WHO, "") is None
        assert await pid_of(aside) != first

    await used(use, idle_s=60)


async def test_it_ends_when_it_is_not_wanted_for_a_while_and_comes_back() -> None:
    async def use(aside: OnDemandProcess) -> None:
        first = await pid_of(aside)
        await wait_until(lambda: is_gone(first), "it ends", within_s=WITHIN_S)
        assert await pid_of(aside) != first

    await used(use, idle_s=3)
