"""Frontends that started on demand are paused for a single client, and clients notice nothing."""

import json
import os
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import count
from pathlib import Path

import pytest

from tests.node.frontends.test_frontends import WAIT_S, Client
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = [pytest.mark.linux("frontends run only there"), pytest.mark.node]

EAGER_AUTOSCALING = """
from engram.node import memory_plan
from engram.node.frontends import autoscale
autoscale.BUSY_CPU_SHARE = 0
autoscale.SINGLE_CLIENT_REQUESTS_MIN = 1
memory_plan.detect_machine = lambda: memory_plan.Machine(2, 8 * 1024**3, None)
"""
"""A busy test machine gives a node neither a whole core nor many requests a second."""


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ServerProcess]:
    (tmp_path / "sitecustomize.py").write_text(EAGER_AUTOSCALING)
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
