"""Processes that are started, talked to, started anew and ended; real ones."""

import asyncio
import errno
import os
import random
import signal
import socket
import subprocess
import threading
from collections.abc import Awaitable, Callable, Sequence

import pytest

from engram.processes.failures import list_failures
from engram.processes.on_demand import READY
from engram.processes.rpc import RpcChannel, open_channel
from engram.processes.rpc_method import RpcMethod
from engram.processes.supervisor import supervise
from engram.util.clock import SystemClock
from tests.deadlines import DEADLINE_S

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
    assert vars(error_record)["reason"] == "was killed, perhaps for lack of memory"
    for pid in pids:
        with pytest.raises(ProcessLookupError):
            os.kill(pid, 0)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("module", "function", "code"),
    [(subprocess, "Popen", errno.EAGAIN), (socket, "socketpair", errno.EMFILE)],
    ids=["fork", "sockets"],
)
async def test_process_that_cannot_start_is_listed_until_another_attempt_succeeds(
    monkeypatch: pytest.MonkeyPatch, module: object, function: str, code: int
) -> None:
    reasons: list[str | None] = []
    is_running = asyncio.Event()

    def refuse(*_: object, **__: object) -> None:
        raise OSError(code, os.strerror(code))

    def repair() -> None:
        reasons.append(list_failures().get("echo"))
        monkeypatch.undo()

    async def use(channel: RpcChannel, _: int) -> None:
        await channel.call(READY)
        reasons.append(list_failures().get("echo"))
        is_running.set()

    monkeypatch.setattr(module, function, refuse)
    async with asyncio.TaskGroup() as tasks:
        keeping = tasks.create_task(
            supervise("echo", TARGET, working(use), clock=SystemClock(), rng=random.Random(1), on_start_error=repair)
        )
        await is_running.wait()
        keeping.cancel()

    assert reasons == [f"cannot start ({os.strerror(code)})", None]


async def test_start_that_fails_during_a_stop_does_not_prevent_the_stop(monkeypatch: pytest.MonkeyPatch) -> None:
    is_starting, is_cancelled = threading.Event(), threading.Event()

    def refuse_late(*_: object, **__: object) -> None:
        is_starting.set()
        is_cancelled.wait()
        raise FileNotFoundError

    async def use(_channel: RpcChannel, _pid: int) -> None:
        pytest.fail("no process has started")

    monkeypatch.setattr(subprocess, "Popen", refuse_late)
    async with asyncio.TaskGroup() as tasks:
        keeping = tasks.create_task(supervise("echo", TARGET, working(use), clock=SystemClock(), rng=random.Random(1)))
        await asyncio.to_thread(is_starting.wait)

        keeping.cancel()
        is_cancelled.set()
        await asyncio.wait([keeping], timeout=DEADLINE_S)

        assert keeping.cancelled()
