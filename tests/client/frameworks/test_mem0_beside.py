"""One program with mem0's own `Memory` and with ours: what it gets back has the same fields, texts and errors."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

import pytest

from benchmarks.speed import bench_peers
from engram_client import Engram
from engram_client.mem0 import Memory
from tests.client.frameworks.mem0_program import program
from tests.server_process import PROJECT


@pytest.fixture
def theirs(tmp_path: Path) -> Any:
    """Return what the program gets from mem0."""
    if not bench_peers.PYTHON.exists():
        pytest.skip("mem0ai is not installed: make frameworks")
    environ = {**os.environ, "MEM0_TELEMETRY": "False", "MEM0_DIR": str(tmp_path / "mem0")}
    command = [str(bench_peers.PYTHON), "-m", "tests.client.frameworks.mem0_program", str(tmp_path)]
    done = subprocess.run(command, cwd=PROJECT, env=environ, stdout=subprocess.PIPE, check=True)
    return json.loads(done.stdout)


def test_program_gets_the_same_results_as_with_mem0(theirs: Any, engram: Engram) -> None:
    ours = program(Memory(client=engram))

    for step, (expected, actual) in enumerate(zip(theirs, ours, strict=True)):
        assert actual == expected, f"answer {step}"
