"""Supervises a child process of the node: started as a fresh interpreter, and restarted whenever it ends."""

import asyncio
import logging
import os
import random
import socket
import subprocess
import sys
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Never

from engram.observability import logs
from engram.util.backoff import backoff_s
from engram.util.clock import Clock

SETTLED_S: Final = 30.0
"""After this uptime the restart backoff is reset."""

FIRST_PAUSE_S: Final = 0.1
PAUSE_S_MAX: Final = 10.0

END_S: Final = 1.0
"""How long a process may take to end once its sockets are closed, before it is killed."""

START: Final = (
    "import os, sys; sys.path[:] = sys.argv.pop(1).split(os.pathsep); from engram.processes.child import run; run()"
)
"""Gives the child this process's import path, without the working directory."""

Work = Callable[[Sequence[socket.socket], int], Awaitable[None]]
"""Uses a started process until that has ended; gets its sockets and its process id."""

_log = logging.getLogger(__name__)


async def supervise(name: str, target: str, work: Work, *, clock: Clock, rng: random.Random, sockets: int = 1) -> Never:
    """Run `target`, `module:function`, in a process until cancelled, which ends the process; restart it when it ends.

    The function gets the other ends of the `sockets` that `work` gets. See `child`.
    """
    failures = 0
    while True:
        started_s = clock.monotonic_s()
        code = await _run(target, work, sockets)
        ran_s = clock.monotonic_s() - started_s
        failures = 1 if ran_s >= SETTLED_S else failures + 1
        pause_s = backoff_s(failures, rng, first_s=FIRST_PAUSE_S, max_s=PAUSE_S_MAX)
        _log.error(
            "a process of this node ended; it is started again",
            extra={"what": name, "exit_code": code, "ran_s": round(ran_s, 1), "pause_s": round(pause_s, 1)},
        )
        await asyncio.sleep(pause_s)


async def _run(target: str, work: Work, count: int) -> int:
    """Start the process, let `work` use it, end it, and return its exit code; negative: the signal that killed it."""
    pairs = [socket.socketpair() for _ in range(count)]
    ours, theirs = [pair[0] for pair in pairs], [pair[1] for pair in pairs]
    starting = asyncio.get_running_loop().run_in_executor(None, _start, target, theirs)
    try:
        process = await asyncio.shield(starting)
        await work(ours, process.pid)
    finally:
        for end in ours:  # the process reads EOF, and ends
            end.close()
        code = await _ended(starting)
    return code


async def _ended(starting: asyncio.Future[subprocess.Popen[bytes]]) -> int:
    process = await starting
    try:
        return await asyncio.to_thread(process.wait, END_S)
    except subprocess.TimeoutExpired:
        process.kill()
        return await asyncio.to_thread(process.wait)


def _start(target: str, ends: Sequence[socket.socket]) -> subprocess.Popen[bytes]:
    numbers = [end.fileno() for end in ends]
    try:
        return subprocess.Popen(  # noqa: S603 - this interpreter, and a function of ours
            [
                sys.executable,
                "-P",
                "-c",
                START,
                os.pathsep.join(sys.path),
                target,
                *logs.configured(),
                *map(str, numbers),
            ],
            stdin=subprocess.DEVNULL,
            pass_fds=numbers,
        )
    finally:
        for end in ends:
            end.close()
