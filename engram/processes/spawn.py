"""Starts this interpreter as a child process, passes sockets to it, and kills it."""

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

DETACHED: Final[Mapping[str, Any]] = {
    "start_new_session": True,
    "creationflags": getattr(subprocess, "CREATE_NO_WINDOW", 0),
}
"""Options of `Popen` for a child that does not get the terminal's Ctrl-C. Each is ignored where the other applies."""

OOM_SCORE_ADJUSTMENT: Final = 1000
"""The highest: when memory runs out, Linux kills any child before the main process, which can start it again.

Kubernetes has all processes of a container killed together, so there the memory plan is the only guard.
"""


def start_python(
    arguments: Sequence[str], environ: Mapping[str, str] = os.environ, **options: Any
) -> subprocess.Popen[bytes]:
    """Start this interpreter in the same virtual environment, with `Popen`'s options. The process id is that of the interpreter."""
    program = sys.executable
    if (
        sys.platform == "win32"
    ):  # an environment's `python.exe` only launches another, so skip it as `multiprocessing` does
        program, environ = getattr(sys, "_base_executable", program), {**environ, "__PYVENV_LAUNCHER__": program}
    process = subprocess.Popen([program, *arguments], env=environ, **options)  # noqa: S603 - this interpreter
    if sys.platform == "linux":
        with suppress(OSError):  # it has ended already, or /proc is read-only
            Path(f"/proc/{process.pid}/oom_score_adj").write_bytes(b"%d" % OOM_SCORE_ADJUSTMENT)
    return process


def start_with_sockets(arguments: Sequence[str], sockets: Sequence[socket.socket]) -> subprocess.Popen[bytes]:
    """Start this interpreter; it gets copies of `sockets` from `receive_sockets`."""
    if sys.platform == "win32":
        process = start_python(arguments, stdin=subprocess.PIPE)
        assert process.stdin is not None, "it is a pipe"
        with suppress(OSError), process.stdin:  # it has ended already, which its sockets show
            process.stdin.write(" ".join(sock.share(process.pid).hex() for sock in sockets).encode())
    else:
        fds = [sock.fileno() for sock in sockets]
        process = start_python([*arguments, *map(str, fds)], stdin=subprocess.DEVNULL, pass_fds=fds)
    return process


def receive_sockets(extra_arguments: Sequence[str]) -> list[socket.socket]:
    """Return the sockets of `start_with_sockets`, given the arguments that it has appended."""
    if sys.platform == "win32":
        sockets = [socket.fromshare(bytes.fromhex(each)) for each in sys.stdin.read().split()]
    else:
        sockets = [socket.socket(fileno=int(number)) for number in extra_arguments]
    return sockets


def create_socket_pair() -> tuple[socket.socket, socket.socket]:
    """Return two connected sockets."""
    pair = socket.socketpair()
    if sys.platform == "win32":  # they use TCP, which would hold back short messages
        for sock in pair:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return pair


def kill_process(pid: int) -> None:
    """End a child process at once, unless it has ended."""
    with suppress(OSError):
        os.kill(pid, getattr(signal, "SIGKILL", signal.SIGTERM))  # on Windows every signal kills
