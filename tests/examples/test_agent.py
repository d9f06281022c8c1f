"""The agent of the example, as a person would run it."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.server_process import PROJECT, ServerProcess, find_free_port


@pytest.mark.node
def test_the_agent_knows_on_friday_what_it_heard_on_monday(tmp_path: Path) -> None:
    with ServerProcess(tmp_path, find_free_port()) as server:
        environ = {**os.environ, "ENGRAM_URL": server.url, "PYTHONPATH": str(PROJECT / "client")}
        command = [sys.executable, str(PROJECT / "examples" / "agent.py")]
        output = subprocess.run(command, env=environ, check=True, capture_output=True, text=True, timeout=60).stdout

    assert output.splitlines() == ["I will remember that.", "Done. A table for 4 is booked at Zum Anker."]
