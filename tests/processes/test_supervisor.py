"""Processes that are started, talked to, started anew and ended; real ones."""

import asyncio
import os
import random
import signal
import socket
from collections.abc import Awaitable, Callable, Sequence

import pytest

from engram.processes.on_demand import READY
from engram.processes.rpc import RpcChannel, open_channel
from engram.processes.rpc_method import RpcMethod
from engram.processes.supervisor import supervise
from engram.util.clock import SystemClock

WHO = RpcMethod("who", str, tuple[int, str])

TARGET = "tests.processes.test_supervisor:answer_until_the_end"


async def answer_until_the_end(sockets: Sequence[socket.socket]) -> None:
    """What runs in the process."""
    handlers = [READY.bind_handler(lambda: None), WHO.bind_handler(lambda text: (os.getpid(), text))]
    async with open_channel(sockets[0], handlers) as channel:
        await channel.ended.wait()


def working(
    use: Callable[[RpcChannel, int], Awaitable[None]],
) -> Callable[[Sequence[socket.socket], int], Awaitable[None]]:
    async def work(sockets: Sequence[socket.socket], pid: int) -> None:
        async with open_channel(sockets[0]) as channel:
            await use(channel, pid)
            await channel.ended.wait()

    return work


@pytest.mark.slow
async def test_killed_process_is_restarted_and_ends_with_its_supervisor(
    caplog: pytest.LogCaptureFixture,
) -> None:
    pids: list[int] = []
    is_second = asyncio.Event()

    async def use(channel: RpcChannel, pid: int) -> None:
        assert await channel.call(WHO, "hello") == (pid, "hello")
        pids.append(pid)
        if len(pids) == 1:
            os.kill(pid, signal.SIGTERM)  # left to the node: it goes on
            assert await channel.call(WHO, "again") == (pid, "again")
            os.kill(pid, signal.SIGKILL)
        else:
            is_second.set()

    async with asyncio.TaskGroup() as tasks:
        keeping = tasks.create_task(supervise("echo", TARGET, working(use), clock=SystemClock(), rng=random.Random(1)))
        await is_second.wait()
        keeping.cancel()

    [error_record] = [record for record in caplog.records if record.levelname == "ERROR"]
    assert (vars(error_record)["what"], vars(error_record)["exit_code"]) == ("echo", -signal.SIGKILL)
    for pid in pids:
        with pytest.raises(ProcessLookupError):
            os.kill(pid, 0)
