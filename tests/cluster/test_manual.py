"""Run the manual's commands verbatim: they form, grow, move, repair and recover a cluster of real processes."""

import os
import re
import shutil
import signal
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
import pytest

from tests.server_process import PROJECT, find_free_port

PAGES = [PROJECT / "docs" / "cluster.md", PROJECT / "docs" / "rules-operations.md"]
COMMAND_S_MAX = 90.0
BECOMES_S_MAX = 60.0
POLL_S = 0.05
PORTS = (3000, 3001, 3002, 3003, 9001, 9002, 9003, 9004)
"""The ports used in the manual. The test maps each to a free port."""


class Reader:
    """Runs the manual's commands in its own folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._ports = {str(port): str(find_free_port()) for port in PORTS}
        self._exported: list[str] = []
        self._started: dict[str, str] = {}
        """The command line that started each node."""
        self._nodes: dict[str, subprocess.Popen[bytes]] = {}

    def here(self, text: str) -> str:
        """Return `text` from the manual with this test's ports and executable substituted."""
        text = text.replace(".venv/bin/engram", "engram")
        text = re.sub(r"\bengram (?=serve|cluster|backup|restore)", f"{sys.executable} -m engram ", text)
        text = re.sub(r"\b(3|9)00\d\b", lambda port: self._ports[port[0]], text)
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

    def start(self, command: str) -> None:
        """Start a node with its command line."""
        match = re.search(r"NODE_ID=(\d+)", command)
        name = match[1] if match else "1"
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

    def restart(self, name: str, change: Callable[[str], str] = str) -> None:
        """Start a node with its previous command line, modified by `change`."""
        self.start(change(self._started[name]))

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
        request = urllib.request.Request(url, data, {"Content-Type": "application/json"})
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
        return {**passed, "PYTHONPATH": str(PROJECT), "ENGRAM_BIND_ADDR": self.here("127.0.0.1:3000")}


def section(title: str) -> str:
    """Return a section of the manual."""
    manual = "".join(page.read_text() for page in PAGES)
    match = re.search(rf"^##+ {re.escape(title)}\n(.*?)(?=^##+ |\Z)", manual, re.DOTALL | re.MULTILINE)
    assert match is not None, f"the manual has no section {title!r}"
    return match[1]


def block(title: str) -> list[str]:
    """Return the lines of a section's first code block."""
    match = re.search(r"^```\n(.*?)^```", section(title), re.DOTALL | re.MULTILINE)
    assert match is not None, f"{title!r} has no commands"
    return match[1].splitlines()


def command(title: str, beginning: str) -> str:
    """Return the inline command in a section that starts with `beginning`."""
    match = re.search(rf"`({re.escape(beginning)}[^`]*)`", section(title))
    assert match is not None, f"{title!r} does not say `{beginning}`"
    return match[1]


def test_manual_commands_contact_only_this_machine(tmp_path: Path) -> None:
    reader = Reader(tmp_path)

    assert reader.here("CLUSTER_PEERS=1:127.0.0.1:9001 engram cluster add 2 127.0.0.1:9002")
    for line in ("engram cluster add 3 137.0.0.1:9003", "engram cluster status --url http://node-1:3000"):
        with pytest.raises(AssertionError, match="only this machine"):
            reader.here(line)


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    reader = Reader(tmp_path)
    yield reader
    reader.close()


@pytest.mark.drill
@pytest.mark.timeout(1200)
def test_cluster_runs_as_documented(reader: Reader) -> None:
    texts = ["alone"]
    reader.start("ENGRAM_DATA_DIR=data/1 .venv/bin/engram serve &")  # a node that ran alone keeps its memories
    reader.wait_ready(3000)
    reader.write("alone")
    reader.stop("1")

    for line in block("Three nodes on one machine"):
        reader.run(line)
    _write_and_find(reader, texts, "formed", (3000, 3001, 3002))

    for line in block("Bring in a node"):
        reader.run(line)
    _write_and_find(reader, texts, "grown", (3000, 3001, 3002, 3003))

    reader.run(command("Take a node out", "engram cluster remove"))
    reader.stop("4")
    _write_and_find(reader, texts, "shrunk", (3000, 3001, 3002))

    reader.stop("3", signal.SIGKILL)
    shutil.rmtree(reader.folder / "data/3")
    reader.restart("3")  # the leader does the rest
    _write_and_find(reader, texts, "replaced", (3000, 3001, 3002))

    for name, port in (("3", 3002), ("2", 3001), ("1", 3000)):
        reader.stop(name)
        reader.restart(name)
        reader.wait_ready(port)
    _write_and_find(reader, texts, "restarted", (3000, 3001, 3002))

    reader.stop("2")
    (reader.folder / "data/2").rename(reader.folder / "moved")
    reader.restart("2", _moved)
    _write_and_find(reader, texts, "moved", (3000, 3003, 3002))


def _moved(line: str) -> str:
    """Return node 2's command line with a new folder and new addresses, and without its old address in the peer list."""
    moved = line.replace("9002", "9004").replace("3001", "3003").replace("data/2", "moved")
    return f"CLUSTER_PEERS=1:127.0.0.1:9001,3:127.0.0.1:9003 {moved}"


@pytest.mark.drill
@pytest.mark.timeout(1200)
def test_cluster_recovers_as_documented(reader: Reader) -> None:
    title = "Recover when a majority is lost"
    reader.run("export ENGRAM_REPLACE_LOST_DISKS=off")
    for line in block("Three nodes on one machine"):
        reader.run(line)
    texts: list[str] = []
    _write_and_find(reader, texts, "before", (3000, 3001, 3002))
    reader.stop("3", signal.SIGKILL)
    shutil.rmtree(reader.folder / "data/3")
    reader.restart("3")
    reader.until(lambda: bool(reader.send_request(3002, "/health")), "node 3 answers")
    for line in block("Replace a node by hand"):
        reader.run(line)
    _write_and_find(reader, texts, "replaced", (3000, 3001, 3002))
    for name in ("2", "3"):
        reader.stop(name, signal.SIGKILL)
        shutil.rmtree(reader.folder / "data" / name)

    assert "log:" in reader.run(command(title, "engram cluster status --url") + " http://127.0.0.1:3000")
    reader.run(command(title, "engram backup").replace("FILE", "copy"))
    assert (reader.folder / "copy").stat().st_size
    reader.stop("1")
    settings = "NODE_ID=1 RAFT_ADDR=127.0.0.1:9001 ENGRAM_DATA_DIR=data/1 "
    reader.run(settings + command(title, "engram cluster recover"))
    reader.restart("1")
    reader.wait_ready(3000)
    add = command(title, "engram cluster add 2 127.0.0.1:9002")
    for name, line in (("2", add), ("3", "engram cluster add 3 127.0.0.1:9003")):
        reader.restart(name)
        reader.run(line)

    _write_and_find(reader, texts, "after", (3000, 3001, 3002))

    title = "Back to one node"
    for name in ("2", "3"):
        reader.run(f"engram cluster remove {name}")
        reader.stop(name)
    reader.stop("1")
    reader.run(settings + command(title, "engram backup"))
    reader.run("ENGRAM_DATA_DIR=alone " + command(title, "engram restore"))
    reader.start("ENGRAM_DATA_DIR=alone engram serve &")
    reader.wait_ready(3000)
    _write_and_find(reader, texts, "alone", (3000,))


def _write_and_find(reader: Reader, texts: list[str], text: str, ports: tuple[int, ...]) -> None:
    reader.write(text)
    if text not in texts:
        texts.append(text)
    for port in ports:
        reader.wait_texts(port, texts)
