import os
import subprocess
import sys

import pytest

from tests.server_process import PROJECT

HANGS_AT_THE_END = """
import threading

def pytest_sessionfinish(session):
    if hasattr(session.config, "workerinput") and session.config.workerinput["workerid"] == "gw0":
        threading.Event().wait()
"""
HANGS_IN_A_FIXTURE = """
import threading
import pytest

@pytest.fixture(scope="session", autouse=True)
def stuck_server():
    yield
    threading.Event().wait()
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("conftest", "function", "exit_code"),
    [(HANGS_AT_THE_END, "pytest_sessionfinish", 0), (HANGS_IN_A_FIXTURE, "stuck_server", 1)],
    ids=["end", "fixture"],
)
def test_a_worker_that_hangs_after_its_last_test_is_ended_with_its_stack(tmp_path, conftest, function, exit_code):
    (tmp_path / "conftest.py").write_text(conftest)
    (tmp_path / "test_one.py").write_text("def test_one():\n    pass\n")
    options = ["-p", "xdist.plugin", "-p", "tests.running.watchdog", "-n1", "--dist=loadfile", "--max-worker-restart=0"]

    run = subprocess.run(
        [sys.executable, "-m", "pytest", *options, "-o", "worker_exit_timeout=3"],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(PROJECT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        timeout=90,
        check=False,
    )

    assert (run.returncode, f"in {function}" in run.stderr) == (exit_code, True), run.stdout
