"""Start servers by forking a process that has already imported engram.

Imports, the vocabulary of tokens and their vectors account for most of the CPU time of a start, and the tests start hundreds of servers.
Everything else, beginning with reading the settings, happens in the fork. All forks of one run share a hash seed, so tests that check independence from the
seed start their own interpreters.

    python -m tests.forked FD       the process that forks; `ForkServer` starts it
"""

import ctypes
import os
import select
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Final

import msgspec

from engram.settings.catalog import SETTINGS
from tests.shifted_clock import ShiftedClock, follow_shift

PROJECT: Final = Path(__file__).parents[1]
MESSAGE_BYTES_MAX: Final = 65_536
PIDFD_OPEN_SYSCALL: Final = 434

BASE: Final = frozenset({"PATH", "HOME", "LANG", "LD_LIBRARY_PATH"})
"""Environment variables that a server gets besides its settings. Any other could affect Python or a library at import time."""

SETTING_NAMES: Final = frozenset(setting.name for setting in SETTINGS)

IMPORTED: Final = (
    "engram.__main__",
    "engram.cli.node_client",
    "engram.inference.builtin_embedder",
    "engram.node.server",
)
"""The modules that a server with the usual settings needs; they are imported before forking."""


class StartRequest(msgspec.Struct, tag=True):
    """A request to start a server; the reply is its process id."""

    folder: str
    environ: dict[str, str]
    log: str
    clock: str | None
    """The path of a `ShiftedClock`; None: the server has the machine's clock."""


class ReapRequest(msgspec.Struct, tag=True):
    """A request for the exit code of a server that has exited."""

    pid: int


_question = msgspec.json.Decoder(StartRequest | ReapRequest)


def _open_pidfd(pid: int) -> int:
    """Do what `os.pidfd_open` does, which a Python lacks if it was built for older kernels."""
    descriptor: int = ctypes.CDLL(None, use_errno=True).syscall(PIDFD_OPEN_SYSCALL, pid, 0)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), f"pidfd_open of process {pid} failed")
    return descriptor


class ForkedProcess:
    """A forked server process, with a subset of the `subprocess.Popen` interface."""

    def __init__(self, pid: int, template: ForkServer) -> None:
        self.pid = pid
        self.returncode: int | None = None
        self._template = template
        self._ended = _open_pidfd(pid)

    def poll(self) -> int | None:
        """Return the exit code, or None if the process is still running."""
        with suppress(subprocess.TimeoutExpired):
            self.wait(0)
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        """Wait for the process to exit, and return its exit code.

        Raises:
            subprocess.TimeoutExpired: It is still running after `timeout` seconds.
        """
        if self.returncode is None:
            poller = select.poll()
            poller.register(self._ended, select.POLLIN)
            if not poller.poll(None if timeout is None else 1000 * timeout):
                raise subprocess.TimeoutExpired("engram serve", timeout or 0)
            self.returncode = self._template.request(ReapRequest(self.pid))
            os.close(self._ended)
        return self.returncode

    def send_signal(self, number: int) -> None:
        """Send a signal to the process, unless it has exited."""
        if self.poll() is None:
            os.kill(self.pid, number)

    def kill(self) -> None:
        """Kill the process with SIGKILL, like a power cut."""
        self.send_signal(signal.SIGKILL)


class ForkServer:
    """The helper process that forks servers; it exits when the current process does."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._socket, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-m", "tests.forked", str(theirs.fileno())],
                cwd=PROJECT,
                env={name: value for name, value in os.environ.items() if name in BASE},
                stdin=subprocess.DEVNULL,
                pass_fds=[theirs.fileno()],
                process_group=0,
            )

    def start(
        self, folder: Path, environ: Mapping[str, str], log: Path, clock: ShiftedClock | None = None
    ) -> ForkedProcess:
        """Start `engram serve` in `folder`."""
        request = StartRequest(str(folder), dict(environ), str(log), None if clock is None else str(clock.path))
        return ForkedProcess(self.request(request), self)

    def request(self, request: StartRequest | ReapRequest) -> int:
        """Send `request` to the helper process, and return its reply."""
        with self._lock:
            self._socket.send(msgspec.json.encode(request))
            return int(self._socket.recv(MESSAGE_BYTES_MAX))


@cache
def get_fork_server() -> ForkServer:
    """Return the fork server of this process, starting it on first use."""
    return ForkServer()


def can_fork(environ: Mapping[str, str]) -> bool:
    """Return whether a forked server would behave the same as a newly started one with this environment."""
    return (
        sys.platform == "linux"
        and environ.get("PYTHONPATH") == str(PROJECT)
        and environ.keys() - BASE - SETTING_NAMES == {"PYTHONPATH"}
    )


def _serve(start: StartRequest) -> None:
    """Run `engram serve` in the forked child."""
    os.setpgid(0, 0)
    os.chdir(start.folder)
    log = os.open(start.log, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o666)
    os.dup2(log, sys.stdout.fileno())
    os.dup2(log, sys.stderr.fileno())
    os.environ.update(start.environ)
    if start.clock is not None:
        follow_shift(Path(start.clock))
    sys.argv = ["engram", "serve"]
    import_module("engram.__main__").main()


def _main(descriptor: int) -> None:
    for name in IMPORTED:
        import_module(name)
    import_module("engram.inference.tokens").load_encoding()
    import_module("engram.inference.builtin_embedder").get_token_matrix()
    with socket.socket(fileno=descriptor) as channel:
        while payload := channel.recv(MESSAGE_BYTES_MAX):
            request = _question.decode(payload)
            if isinstance(request, ReapRequest):
                reply = os.waitstatus_to_exitcode(os.waitpid(request.pid, 0)[1])
            elif (reply := os.fork()) == 0:
                channel.close()
                _serve(request)
            channel.send(str(reply).encode())


if __name__ == "__main__":
    _main(int(sys.argv[1]))
