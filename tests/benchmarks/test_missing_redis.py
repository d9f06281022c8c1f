"""Benchmarks on a machine without a redis-server."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.server_process import PROJECT

pytestmark = pytest.mark.node


def test_benchmarks_that_need_redis_report_the_skip(tmp_path: Path) -> None:
    """The rest is measured all the same."""
    assert "SKIP: there is no redis-server here" in _run("bench_redis", path=tmp_path)
    output = _run("bench_rebuild", "--only", "redis", path=tmp_path)
    assert "SKIP: rebuild redis" in output
    assert "rebuild projections" in output


def _run(name: str, *arguments: str, path: Path) -> str:
    """Run a benchmark, small, with nothing to find on `path`; return what it printed."""
    command = [sys.executable, "-m", f"benchmarks.storage.{name}", "--quick", *arguments]
    environ = {**os.environ, "PATH": str(path), "COLUMNS": "120"}
    done = subprocess.run(command, cwd=PROJECT, env=environ, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout
