"""Starts several equal processes that share what they have loaded. Linux only.

A fresh interpreter (`fork_loader`) loads it, forks them, and ends; the node adopts them. So nothing forks that has
threads, an event loop, a database or a user's text, and no idle process stays behind.
"""

import asyncio
import ctypes
import logging
import os
import socket
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager, contextmanager
from typing import Final

from engram.processes.spawn import kill_process
from engram.processes.supervisor import StartedProcess, create_socket_pairs, end_process, spawn_process

LOADER: Final = "engram.processes.fork_loader"
PR_SET_CHILD_SUBREAPER: Final = 36
POLL_S: Final = 0.01

_log = logging.getLogger(__name__)


class AdoptedProcess:
    """A child that this process has not started itself, with the methods of `Popen` that end one."""

    def __init__(self, pid: int) -> None:
        self.pid = pid
        self._exit_code: int | None = None

    def wait(self, timeout: float | None = None) -> int:
        """Return its exit code, or raise `TimeoutExpired`. It blocks."""
        started_s = time.perf_counter()
        while (code := self._poll()) is None:
            if timeout is not None and time.perf_counter() - started_s > timeout:
                raise subprocess.TimeoutExpired(str(self.pid), timeout)
            time.sleep(POLL_S)
        return code

    def kill(self) -> None:
        """End it at once, unless it has ended: its id may be another's then."""
        if self._poll() is None:
            kill_process(self.pid)

    def _poll(self) -> int | None:
        if sys.platform != "win32" and self._exit_code is None:
            try:
                pid, status = os.waitpid(self.pid, os.WNOHANG)
            except ChildProcessError:  # SIGCHLD is ignored, so no exit code was kept
                pid, status = self.pid, 0
            if pid:
                self._exit_code = os.waitstatus_to_exitcode(status)
        return self._exit_code


@asynccontextmanager
async def start_forks(
    target: str, preload: str, arguments: Sequence[str], *, count: int, sockets: int
) -> AsyncIterator[list[StartedProcess]]:
    """Start `count` processes for `supervise`; fewer or none if that fails. Those still in the list end with the context.

    Before they fork, `preload`, a `module:function`, is called with `arguments`, which are words. It must
    leave no thread running.
    """
    forks: list[StartedProcess] = []
    with ExitStack() as opened:
        try:
            ours, theirs = create_socket_pairs(1 + count * sockets)
            for sock in (*ours, *theirs):
                opened.enter_context(sock)
            pids = await _run_loader([target, preload, " ".join(arguments), str(count)], ours[0], theirs)
            for number, pid in enumerate(pids):
                first = 1 + number * sockets
                forks.append(StartedProcess(AdoptedProcess(pid), ours[first : first + sockets]))
        except OSError as error:
            _log.info("cannot fork: %s", error)
        if len(forks) < count:
            _log.warning("processes of this node start separately, so each takes more memory", extra={"what": target})
        try:
            yield forks
        finally:
            await asyncio.gather(*map(end_process, forks))


async def _run_loader(
    arguments: Sequence[str], report_socket: socket.socket, theirs: Sequence[socket.socket]
) -> list[int]:
    """Return the ids of the forks, once they are children of this process."""
    loop = asyncio.get_running_loop()
    report = b""
    report_socket.settimeout(0)
    with _adopt_orphans():
        starting = loop.run_in_executor(None, spawn_process, LOADER, arguments, theirs)
        try:
            await asyncio.shield(starting)
            while data := await loop.sock_recv(report_socket, 4096):
                report += data
        finally:
            await asyncio.wait([starting])
            if starting.exception() is None:
                starting.result().kill()  # it is done, or would not notice a stop before its imports are
                await asyncio.to_thread(starting.result().wait)
    return [int(pid) for pid in report.split()]


@contextmanager
def _adopt_orphans() -> Iterator[None]:
    """Only for a while: nothing here would wait for other orphans, so they would stay as zombies."""
    _set_subreaper(1)
    try:
        yield
    finally:
        _set_subreaper(0)


def _set_subreaper(value: int) -> None:
    arguments = map(ctypes.c_ulong, (value, 0, 0, 0))
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, *arguments):
        raise OSError(ctypes.get_errno(), "this system lets no process adopt another")
