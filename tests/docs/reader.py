"""Runs the manual's commands verbatim, in a folder whose `.env` has an operator key, and lists the commands of a page."""

import os
import re
import signal
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import msgspec

from tests.server_process import PROJECT, find_free_port, local_node_environ

OPERATOR_KEY = "Zq7" * 14
COMMAND_S_MAX = 90.0
BECOMES_S_MAX = 60.0
POLL_S = 0.05
PORTS = (3000, 3001, 3002, 3003, 4318, 9001, 9002, 9003, 9004)
"""The ports used in the manual. The test maps each to a free port."""


class Reader:
    """Runs the manual's commands in its own folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        (folder / ".env").write_text(f"ENGRAM_OPERATOR_KEY={OPERATOR_KEY}\n")
        program = folder / "bin" / "engram"
        program.parent.mkdir()
        program.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m engram "$@"\n')
        program.chmod(0o700)
        self._ports = {str(port): str(find_free_port()) for port in PORTS}
        self._exported: list[str] = []
        self._started: dict[str, str] = {}
        """The command line that started each node."""
        self._nodes: dict[str, subprocess.Popen[bytes]] = {}

    def here(self, text: str) -> str:
        """Return `text` from the manual with this test's ports substituted."""
        text = re.sub(r"\b([39]00\d|4318)\b", lambda port: self._ports[port[0]], text)
        hosts = set(re.findall(r"([^\s:,=/]+):\d{4,5}\b", text)) | set(re.findall(r"\b\d+(?:\.\d+){3}\b", text))
        assert hosts <= {"127.0.0.1"}, f"only this machine may be asked, not {hosts}: {text}"
        return text

    def run(self, command: str) -> str:
        """Run one command line and return its output; a line that ends with & keeps running in the background."""
        if command.startswith("export "):
            self._exported.append(command)
        elif command.endswith("&"):
            self.start(command)
        else:
            done = subprocess.run(
                self._shell(self.here(command)), cwd=self.folder, env=self._environ(), capture_output=True,
                text=True, timeout=COMMAND_S_MAX, check=False,
            )  # fmt: skip
            assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}\n{self.logs()}"
            return done.stdout
        return ""

    def start(self, command: str, name: str = "1") -> None:
        """Start a node with its command line. Its name is its NODE_ID, if it has one."""
        match = re.search(r"NODE_ID=(\d+)", command)
        name = match[1] if match else name
        self._started[name] = command
        with (self.folder / f"{name}.log").open("ab") as log:
            self._nodes[name] = subprocess.Popen(
                self._shell("exec env " + self.here(command.removesuffix("&"))), cwd=self.folder, env=self._environ(),
                stdout=log, stderr=log,
            )  # fmt: skip

    def stop(self, name: str, number: int = signal.SIGTERM) -> None:
        """Send a signal to a node and wait until it exits."""
        if (
            number == signal.SIGKILL
        ):  # the whole machine dies: a child that finished a write would race with the removal of its disk
            self._nodes[name].send_signal(signal.SIGSTOP)
            subprocess.run(["pkill", "-KILL", "-P", str(self._nodes[name].pid)], check=False)
        self._nodes[name].send_signal(number)
        self._nodes[name].wait(COMMAND_S_MAX)

    def pid(self, name: str) -> int:
        return self._nodes[name].pid

    def restart(self, name: str, change: Callable[[str], str] = str) -> None:
        """Start a node with its previous command line, modified by `change`."""
        self.start(change(self._started[name]), name)

    def close(self) -> None:
        """Kill all running nodes."""
        for node in self._nodes.values():
            if node.poll() is None:
                node.kill()
                node.wait()

    def send_request(self, port: int, path: str, body: object = None) -> bytes:
        """Return the response body from the node at the manual's `port`; empty if the node refuses or is unreachable."""
        data = None if body is None else msgspec.json.encode(body)
        url = self.here(f"http://127.0.0.1:{port}{path}")
        request = urllib.request.Request(url, data, {"Content-Type": "application/json", "X-API-Key": OPERATOR_KEY})
        try:
            with urllib.request.urlopen(request, timeout=5) as response:
                response_body: bytes = response.read()
                return response_body
        except urllib.error.URLError, OSError:
            return b""

    def wait_ready(self, port: int) -> None:
        """Wait until the node at the manual's `port` is ready."""
        self.until(lambda: bool(self.send_request(port, "/ready")), f"the node on port {port} is ready")

    def write(self, text: str) -> None:
        """Write a message to whichever node leads."""

        def is_written() -> bool:
            return any(
                self.send_request(port, "/sessions/s/messages", {"messages": [{"id": text, "role": "user", "content": text}]})
                for port in (3000, 3001, 3002, 3003)
            )  # fmt: skip

        self.until(is_written, f"{text!r} is written")

    def wait_texts(self, port: int, texts: list[str]) -> None:
        """Wait until the node at the manual's `port` has these messages."""

        def has_them() -> bool:
            response = self.send_request(port, "/sessions/s/messages")
            return bool(response) and [one["content"] for one in msgspec.json.decode(response)["messages"]] == texts

        self.until(has_them, f"the node on port {port} has {texts}")

    def logs(self) -> str:
        """Return the tail of each node's log."""
        return "\n".join(f"{log.name}:\n{log.read_text()[-2000:]}" for log in sorted(self.folder.glob("*.log")))

    def until(self, holds: Callable[[], bool], claim: str) -> None:
        """Wait until `holds` returns true; on timeout, fail with the nodes' logs."""
        deadline_s = time.perf_counter() + BECOMES_S_MAX
        while not holds():
            assert time.perf_counter() < deadline_s, f"never: {claim}\n{self.logs()}"
            running = next(node for node in self._nodes.values() if node.poll() is None)
            with suppress(subprocess.TimeoutExpired):
                running.wait(POLL_S)

    def _shell(self, command: str) -> list[str]:
        return ["bash", "-c", "\n".join([*map(self.here, self._exported), command])]

    def _environ(self) -> dict[str, str]:
        """Return an environment with the manual's defaults: commands contact the node on port 3000."""
        passed = {name: os.environ[name] for name in ("PATH", "HOME", "LANG") if name in os.environ}
        passed["PATH"] = f"{self.folder / 'bin'}{os.pathsep}{passed['PATH']}"
        return {**passed, **local_node_environ(), "ENGRAM_BIND_ADDR": self.here("127.0.0.1:3000")}


def list_commands(text: str) -> list[str]:
    """Return the lines of the shell blocks in a text of the manual, and the commands in its sentences, without comments."""
    pieces = re.findall(r"^```(\w*)\n(.*?)^```$|`((?:engram|curl|kill) [^`]+)`", text, re.DOTALL | re.MULTILINE)
    lines = [
        line for language, code, inline in pieces if language in {"", "sh"} for line in (code or inline).splitlines()
    ]
    commands = (re.sub(r"(^|\s+)#.*", "", line).strip() for line in lines)
    return list(dict.fromkeys(filter(None, commands)))


def read_page(name: str) -> str:
    return (PROJECT / "docs" / name).read_text()
