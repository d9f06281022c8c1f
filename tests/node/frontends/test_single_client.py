"""Frontends that started on demand are paused for a single client, and end on a quiet node; clients notice nothing."""

import json
import os
import re
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import count
from pathlib import Path

import psutil
import pytest

from tests.node.frontends.test_frontends import WAIT_S, Client
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = [pytest.mark.linux("frontends run only there"), pytest.mark.node, pytest.mark.long]

EAGER_AUTOSCALING = """
from engram.node import memory_plan
from engram.node.frontends import autoscale
autoscale.BUSY_CPU_SHARE = 0
autoscale.SINGLE_CLIENT_REQUESTS_MIN = 1
memory_plan.detect_machine = lambda: memory_plan.Machine(2, 8 * 1024**3, None)
"""
"""A busy test machine gives a node neither a whole core nor many requests a second."""

SHORT_QUIET = """
from engram.node.frontends import pool
autoscale.QUIET_S, autoscale.QUIET_REQUESTS_PER_S, pool.LINGER_S = 2, 10, 0.5
autoscale.SINGLE_CLIENT_REQUESTS_MIN = 10_000
"""


@pytest.fixture
def server(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[ServerProcess]:
    (tmp_path / "sitecustomize.py").write_text(EAGER_AUTOSCALING + getattr(request, "param", ""))
    settings = {"ENGRAM_FRONTS": "auto", "PYTHONPATH": os.pathsep.join([str(PROJECT), str(tmp_path)])}
    with ServerProcess(tmp_path, find_free_port(), settings) as server:
        yield server


def repeat_until(step: Callable[[], bool], what: str) -> None:
    end_s = time.perf_counter() + WAIT_S
    while not step():
        assert time.perf_counter() < end_s, f"not within {WAIT_S:g} s: {what}"


def test_a_single_client_moves_to_the_main_process_and_back_without_a_stale_read(server: ServerProcess) -> None:
    with closing(Client(server.port)) as writer, closing(Client(server.port)) as reader:
        main_process = writer.request("GET", "/sessions").process
        writer.connection.auto_open = 0
        numbers = count(1)

        def write(message_id: str) -> str:
            return writer.add_message("s", "Some text.", message_id).process

        def write_and_read() -> bool:
            message_id = f"m{next(numbers)}"
            processes = [
                write(message_id),
                (read := reader.request("GET", f"/sessions/s/messages/{message_id}")).process,
            ]
            assert read.status == 200
            return main_process not in processes

        for _ in range(3):
            repeat_until(write_and_read, "frontends serve both clients")
            repeat_until(lambda: write(f"m{next(numbers)}") == main_process, "the main process serves the writer")
            paused_until_s = time.perf_counter() + 1
            while time.perf_counter() < paused_until_s:
                assert write(f"m{next(numbers)}") == main_process

        stored = json.loads(reader.request("GET", "/sessions/s").body)["counts"]["messages"]
        assert stored == next(numbers) - 1


def list_frontends(server: ServerProcess) -> list[psutil.Process]:
    return [
        child for child in psutil.Process(server.pid).children() if "frontends.process" in " ".join(child.cmdline())
    ]


@pytest.mark.parametrize("server", [SHORT_QUIET], indirect=True, ids=["short quiet"])
def test_frontends_end_on_a_quiet_node_and_return_under_load_on_the_same_connections(server: ServerProcess) -> None:
    with closing(Client(server.port)) as first, closing(Client(server.port)) as second:
        main_process = first.request("GET", "/sessions").process
        second.request("GET", "/sessions")
        first.connection.auto_open = second.connection.auto_open = 0
        numbers = count()

        def write(client: Client) -> str:
            return client.add_message("s", "Some text.", f"m{next(numbers)}").process

        def trickle() -> bool:
            write(first)
            threading.Event().wait(0.3)
            return server.log.count("its frontends have ended") == round_number

        for round_number in (1, 2):  # noqa: B007 - `trickle` reads it
            repeat_until(lambda: main_process not in (write(first), write(second)), "frontends serve both clients")
            repeat_until(trickle, "the frontends end")
            assert list_frontends(server) == []

        metrics = first.request("GET", "/metrics").body.decode()
        stored = json.loads(second.request("GET", "/sessions/s").body)["counts"]["messages"]
        assert stored == next(numbers) == int(re.search(r'messages_added_total{role="user"} (\d+)', metrics)[1])
        assert 'engram_process_failures_total{process="frontend"} 0' in metrics
