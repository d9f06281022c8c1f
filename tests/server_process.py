"""A real server in a process of its own, for tests and benchmarks that need to kill it."""

import contextlib
import itertools
import os
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Mapping
from pathlib import Path
from types import TracebackType
from typing import Self

from tests.forked import ForkedProcess, can_fork, get_fork_server

PROJECT = Path(__file__).parents[1]

START_S_MAX = 60.0
"""Long enough for a busy machine; a server that takes this long to start is broken."""

STOP_S_MAX = 30.0

KILLED_S_MAX = 5.0
"""How long to wait for killed processes to disappear. Where nothing reaps orphans, they stay in the process table."""

POLL_S = 0.01


def local_node_environ() -> dict[str, str]:
    """Return the environment for a node of this checkout: one process, since on a busy machine frontends could start at any time.

    `TEST_FRONTS=2` gives every node frontends, for example `make drill TEST_FRONTS=2`. No node downloads the recall model,
    unless `TEST_RECALL_MODEL=minilm` is set.
    """
    return {
        "PYTHONPATH": str(PROJECT),
        "ENGRAM_FRONTS": os.environ.get("TEST_FRONTS", "0"),
        "ENGRAM_RECALL_MODEL": os.environ.get("TEST_RECALL_MODEL", "off"),
    }


def coverage_environ() -> dict[str, str]:
    """Return the environment that enables coverage in a server and its child processes, if this run measures coverage.

    Not every test uses it: measuring halves a server's speed, and a killed process writes no coverage data.
    """
    if not os.environ.get("COVERED"):
        return {}
    return {"COVERAGE_PROCESS_START": str(PROJECT / "pyproject.toml"), "COVERAGE_FILE": str(PROJECT / ".coverage")}


class ServerDiedError(Exception):
    """The server exited unexpectedly; the message includes the tail of its log."""


def log_tail(log: str) -> str:
    """Return the tail of a server's log. Include a crash report in full, since its cause comes first."""
    end = max(0, len(log) - 4000)
    crash = log.find("Fatal Python error")
    return log[end if crash < 0 else min(end, crash) :]


class ServerProcess:
    """`python -m engram serve` with its data in `folder`, isolated from the settings of whoever runs the tests.

    `python` is an interpreter with its own engram installation. By default, the current interpreter runs this checkout.
    """

    is_forked = False
    """Whether to fork servers from a process that has already imported engram, where that affects only the start time."""

    probe_path = "/ready"
    """A server has started when this path returns 200."""

    def __init__(
        self, folder: Path, port: int, environ: Mapping[str, str] | None = None, *, python: Path | None = None
    ) -> None:
        self.port = port
        self.url = f"http://127.0.0.1:{port}"
        self.data = folder / "data"
        self._folder = folder
        self._log_path = folder / "server.log"
        self._python = str(python or sys.executable)
        self._environ = {**({} if python else local_node_environ()), **(environ or {})}
        sources = self._environ.get("PYTHONPATH", "").split(os.pathsep)
        has_recall_model = any(Path(each, "engram/recall/models/recall_model.py").exists() for each in sources)
        if not has_recall_model and "ENGRAM_RECALL_MODEL" not in (environ or {}):
            self._environ.pop("ENGRAM_RECALL_MODEL", None)  # an early version would refuse the name
        self._process: subprocess.Popen[bytes] | ForkedProcess | None = None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.end()
        failures = [line for line in self.log.splitlines() if "a text could not be analysed" in line]
        assert not failures, f"a rule has raised, which the node has only logged: {failures[0]}"

    @property
    def pid(self) -> int:
        """The id of the current or most recent server process."""
        assert self._process is not None, "not started"
        return self._process.pid

    @property
    def log(self) -> str:
        """The server's standard output and error so far."""
        return self._log_path.read_text(errors="replace") if self._log_path.exists() else ""

    def start(self, *, within_s: float = START_S_MAX) -> float:
        """Start the server, and return the seconds it took to become ready.

        Raises:
            ServerDiedError: It exited, or was not ready in time.
        """
        started_s = time.perf_counter()
        self._process = self._spawn()
        while not self._is_ready():
            if self._ended(POLL_S):
                raise ServerDiedError(f"exit code {self._process.returncode}:\n{log_tail(self.log)}")
            if time.perf_counter() - started_s > within_s:
                self._process.send_signal(signal.SIGUSR1)  # its threads say where they stand
                self._ended(POLL_S)
                self.kill()
                raise ServerDiedError(f"not ready within {within_s:g} s:\n{log_tail(self.log)}")
        return time.perf_counter() - started_s

    def start_and_kill(self, after_s: float) -> None:
        """Start the server and kill it after `after_s` seconds, ready or not."""
        self._process = self._spawn()
        self._ended(after_s)
        self.kill()

    def kill(self) -> None:
        """Kill the main process like a power cut: no handler runs and no buffer is flushed.

        Its child processes notice this, and may finish their current writes first.
        """
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def end(self) -> None:
        """Kill the server and its child processes; afterwards its folder can be deleted."""
        self.kill()
        if self._process is None:
            return
        with contextlib.suppress(ProcessLookupError):  # none is left
            os.killpg(self._process.pid, signal.SIGKILL)
            for _ in range(int(KILLED_S_MAX / POLL_S)):
                os.killpg(self._process.pid, 0)
                _ = threading.Event().wait(POLL_S)  # nobody is told of the end of a process that is no child of his

    def stop(self) -> int:
        """Send SIGTERM, wait for the server to exit, and return its exit code."""
        assert self._process is not None, "not started"
        self._process.send_signal(signal.SIGTERM)
        return self._process.wait(STOP_S_MAX)

    def leave_alone(self) -> None:
        """Pause briefly between two polls, so that the server gets the CPU time to do the awaited work."""
        self._ended(POLL_S)

    def rss_bytes(self) -> int:
        """Return the resident memory of the main process."""
        pages = int(Path(f"/proc/{self.pid}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE")

    def _spawn(self) -> subprocess.Popen[bytes] | ForkedProcess:
        self._folder.mkdir(parents=True, exist_ok=True)
        environ = self._environment()
        if self.is_forked and self._python == sys.executable and can_fork(environ):
            return get_fork_server().start(self._folder, environ, self._log_path)
        with self._log_path.open("ab") as log:
            return subprocess.Popen(
                [self._python, "-m", "engram", "serve"],
                cwd=self._folder,
                env=environ,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                process_group=0,
            )

    def _environment(self) -> dict[str, str]:
        passed = {name: os.environ[name] for name in ("PATH", "HOME", "LANG", "LD_LIBRARY_PATH") if name in os.environ}
        ours = {
            "ENGRAM_BIND_ADDR": f"127.0.0.1:{self.port}",
            "ENGRAM_DATA_DIR": str(self.data),
        }
        return {**passed, **ours, **self._environ}

    def _is_ready(self) -> bool:
        try:
            with urllib.request.urlopen(f"{self.url}{self.probe_path}", timeout=5) as response:
                return bool(response.status == 200)
        except urllib.error.URLError, OSError:
            return False

    def _ended(self, within_s: float) -> bool:
        """Wait up to `within_s` seconds for the process to exit, and return whether it did."""
        assert self._process is not None, "not started"
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(within_s)
        return self._process.returncode is not None


def _port_range() -> list[int]:
    """Return the ports of this process. A port is probed and bound later, so each worker of pytest-xdist has a range of its own."""
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    size = 12_000 // int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    offset = (
        os.getpid() * 4_999
    )  # processes that share a range, such as the children of a test, begin at different ports
    return [20_000 + worker * size + (offset + step) % size for step in range(size)]


_ports = itertools.cycle(_port_range())


def find_free_port() -> int:
    """Return a TCP port of 127.0.0.1 that was free a moment ago.

    The port is outside the ephemeral range. Otherwise a test's client could be assigned a node's port, and a client that
    dials a stopped node could connect to itself.
    """
    for port in _ports:
        with socket.socket() as listener, contextlib.suppress(OSError):
            listener.bind(("127.0.0.1", port))
            return port
    raise AssertionError("the range has no end")
