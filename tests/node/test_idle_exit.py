"""`engram serve --idle-exit`: when a node counts as idle, and nodes that are started on demand."""

import asyncio
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

import pytest

from engram.api.request_activity import RequestActivity
from engram.cli import main
from engram.node.idle_exit import CHECKS_PER_PERIOD, wait_until_idle
from tests.node.frontends.test_frontends import WAIT_S, Client, wait_until
from tests.server_process import local_node_environ

pytestmark = pytest.mark.long

IDLE_S = 0.01


class SteppingClock:
    """Each reading is a whole idle period later than the one before."""

    def __init__(self) -> None:
        self.now_s = 0.0

    def monotonic_s(self) -> float:
        self.now_s += 2 * IDLE_S
        return self.now_s


@pytest.mark.parametrize("activity", ["new requests", "a request in flight", "work"])
async def test_a_node_is_idle_only_after_its_last_activity(activity: str) -> None:
    frontend, checks, busy_checks = RequestActivity(), 0, CHECKS_PER_PERIOD
    in_flight = ExitStack()

    async def has_work() -> bool:
        nonlocal checks
        checks += 1
        if checks > busy_checks:
            in_flight.close()
        elif activity == "new requests":
            with frontend:
                pass
        elif activity == "a request in flight" and checks == 1:
            in_flight.enter_context(frontend)
        return activity == "work" and checks <= busy_checks

    async with asyncio.timeout(WAIT_S):
        await wait_until_idle(IDLE_S, [RequestActivity(), frontend], has_work, SteppingClock())

    assert checks > busy_checks


@contextmanager
def start_node(folder: Path, idle: str, **environ: str) -> Iterator[subprocess.Popen[str]]:
    settings = {"PATH": os.environ["PATH"], "ENGRAM_BIND_ADDR": "127.0.0.1:0", "ENGRAM_DATA_DIR": "data"}
    with subprocess.Popen(
        [sys.executable, "-m", "engram", "serve", "--idle-exit", idle],
        cwd=folder,
        env=local_node_environ() | settings | environ,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as node:
        try:
            yield node
        finally:
            node.kill()


def read_port(folder: Path) -> int:
    wait_until((folder / "data" / "address").exists, "the node serves")
    return int((folder / "data" / "address").read_text().rpartition(":")[2])


def is_running_after(node: subprocess.Popen[str], seconds: float) -> bool:
    with suppress(subprocess.TimeoutExpired):
        node.wait(seconds)
    return node.returncode is None


@pytest.mark.slow
def test_an_open_event_stream_keeps_a_node_running_and_an_open_connection_does_not(tmp_path: Path) -> None:
    with start_node(tmp_path, "2s") as node, closing(Client(read_port(tmp_path))) as idle:
        with closing(Client(read_port(tmp_path))) as streaming:
            streaming.connection.request("GET", "/events", headers={"Accept": "text/event-stream"})
            with streaming.connection.getresponse():
                assert is_running_after(node, 4)
                idle.add_message("s", "hello")

        assert node.wait(WAIT_S) == 0
    assert not (tmp_path / "data" / "address").exists()


@pytest.mark.slow
def test_requests_that_only_a_frontend_sees_keep_a_node_running(tmp_path: Path) -> None:
    with start_node(tmp_path, "3s", ENGRAM_FRONTS="1") as node, closing(Client(read_port(tmp_path))) as client:

        def post_context() -> str:
            return client.request("POST", "/context", {"user_id": "ann"}).process

        first = post_context()
        wait_until(lambda: post_context() != first, "a frontend has the connection")
        frontend = post_context()

        for _ in range(10):
            assert is_running_after(node, 0.5)
            assert post_context() == frontend

        assert node.wait(WAIT_S) == 0


@pytest.mark.slow
def test_of_ten_nodes_started_at_once_one_serves_and_keeps_its_address(tmp_path: Path) -> None:
    with ExitStack() as stack:
        nodes = [stack.enter_context(start_node(tmp_path, "1h")) for _ in range(10)]
        wait_until(lambda: sum(node.poll() is None for node in nodes) <= 1, "nine have exited")
        [winner] = [node for node in nodes if node.returncode is None]
        port = read_port(tmp_path)
        with start_node(tmp_path, "1h") as late:
            outputs = [node.communicate(timeout=WAIT_S)[0] for node in (*nodes, late) if node is not winner]

        assert [output for output in outputs if "is locked" not in output or "Traceback" in output] == []
        assert read_port(tmp_path) == port
        with closing(Client(port)) as client:
            client.add_message("s", "hello")


@pytest.mark.parametrize("value", ["30", "0s", "1.5h", "5 m", "1234567s", "soon"])
def test_a_bad_duration_is_refused(value: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["serve", "--idle-exit", value]) == 2
    assert f"{value!r} is not a duration" in capsys.readouterr().err


@pytest.mark.slow
def test_a_member_of_a_cluster_refuses_to_exit_when_idle(tmp_path: Path) -> None:
    member = {"NODE_ID": "1", "RAFT_ADDR": "127.0.0.1:9001", "ENGRAM_BIND_ADDR": "127.0.0.1:9000"}
    with start_node(tmp_path, "30m", **member) as node:
        output, _ = node.communicate(timeout=WAIT_S)

    assert node.returncode == 2
    assert "--idle-exit is for a standalone node" in output
    assert not (tmp_path / "data").exists()
