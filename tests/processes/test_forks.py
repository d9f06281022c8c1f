"""Real processes are forked from one that has loaded what they share, and supervised like any other."""

import asyncio
import os
import random
import signal
import socket
import threading
from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from types import NoneType

import pytest

from engram.processes.forks import start_forks
from engram.processes.rpc import open_channel
from engram.processes.rpc_method import RpcMethod
from engram.processes.supervisor import StartedProcess, supervise
from engram.util.clock import SystemClock

pytestmark = [pytest.mark.node, pytest.mark.linux("only Linux lets a process adopt another")]

MODULE = "tests.processes.test_forks"
DESCRIBE = RpcMethod("describe", NoneType, tuple[int, int, list[int]])

loader_pids: list[int] = []


def preload(behaviour: str, port: str = "") -> None:
    loader_pids.append(os.getpid())
    match behaviour:
        case "starts-a-thread":
            threading.Thread(target=threading.Event().wait, daemon=True).start()
        case "fails":
            raise RuntimeError
        case "is-killed":
            os.kill(os.getpid(), signal.SIGKILL)
        case "hangs":
            with socket.create_connection(("127.0.0.1", int(port))) as sock:
                sock.sendall(b"%d" % os.getpid())
            threading.Event().wait()


async def serve(sockets: Sequence[socket.socket]) -> None:
    handler = DESCRIBE.bind_handler(lambda: (os.getpid(), os.getppid(), loader_pids))
    async with open_channel(sockets[-1], [handler]) as channel:
        await channel.ended.wait()


def fork_two(*arguments: str) -> AbstractAsyncContextManager[list[StartedProcess]]:
    return start_forks(f"{MODULE}:serve", f"{MODULE}:preload", arguments, count=2, sockets=2)


def exists(pid: int) -> bool:
    """A zombie counts."""
    return Path(f"/proc/{pid}").exists()


async def test_forks_are_our_children_and_have_what_one_process_loaded() -> None:
    answers = []

    async with fork_two("works") as forks:
        for fork in forks:
            async with open_channel(fork.sockets[-1]) as channel:
                answers.append(await channel.call(DESCRIBE))

    first, second = (fork.process.pid for fork in forks)
    [loader] = answers[0][2]
    assert answers == [(first, os.getpid(), [loader]), (second, os.getpid(), [loader])]
    assert not any(map(exists, (first, second, loader)))


async def test_a_killed_fork_is_replaced_while_the_other_runs(caplog: pytest.LogCaptureFixture) -> None:
    are_forks = []

    async def work(sockets: Sequence[socket.socket], pid: int) -> None:
        async with open_channel(sockets[-1]) as channel:
            are_forks.append(bool((await channel.call(DESCRIBE))[2]))
            if len(are_forks) == 1:
                os.kill(pid, signal.SIGKILL)
            else:
                task.cancel()
            await channel.ended.wait()

    async with fork_two("works") as forks, asyncio.TaskGroup() as tasks:
        options = {"clock": SystemClock(), "rng": random.Random(1), "started": forks.pop()}
        task = tasks.create_task(supervise("fork", f"{MODULE}:serve", work, **options))

    assert are_forks == [True, False]
    assert [vars(each)["exit_code"] for each in caplog.records if each.levelname == "ERROR"] == [-signal.SIGKILL]


async def test_a_fork_that_does_not_end_is_killed() -> None:
    async with fork_two("works") as forks:
        os.kill(forks[0].process.pid, signal.SIGSTOP)

    assert forks[0].process.wait() == -signal.SIGKILL


@pytest.mark.parametrize("behaviour", ["starts-a-thread", "fails", "is-killed"])
async def test_nothing_is_forked_from_an_unfit_loader(behaviour: str, caplog: pytest.LogCaptureFixture) -> None:
    async with fork_two(behaviour) as forks:
        assert forks == []

    assert "each takes more memory" in caplog.text


async def test_a_stop_does_not_wait_for_the_loader() -> None:
    async def start(port: int) -> None:
        async with fork_two("hangs", str(port)):
            pytest.fail("the loader never ends")

    def receive_pid() -> int:
        with server.accept()[0] as connection:
            return int(connection.recv(20))

    with socket.create_server(("127.0.0.1", 0)) as server:
        async with asyncio.TaskGroup() as tasks:
            task = tasks.create_task(start(server.getsockname()[1]))
            pid = await asyncio.to_thread(receive_pid)
            task.cancel()

    assert not exists(pid)
