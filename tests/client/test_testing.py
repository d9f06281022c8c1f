"""The pytest plugin, in a run of its own."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.server_process import PROJECT

TESTS = """
import pytest
from engram_client import Engram

@pytest.mark.parametrize("text", ["One", "Two"])
def test_each_has_its_own_sessions(engram, text):
    engram.session("s").add(text)
    assert [message.content for message in engram.session("s").messages()] == [text]

@pytest.mark.parametrize("text", ["My boat is red.", "My boat is blue."])
def test_a_user_has_no_messages_of_other_tests(engram, text):
    user = engram.user("ann")
    user.add(text)
    user.session("trip").add("Hi")
    assert [hit.text for hit in user.search("boat") if "boat" in hit.text] == [text]
    assert len(engram.session("trip").messages().all()) == 1

def test_a_client_of_ones_own_has_the_same_node(engram, engram_node):
    session = engram.create_session("s")
    assert Engram(engram_node).session(session.session_id).view().session_id.endswith("/s")
"""


@pytest.mark.node
def test_the_plugin_gives_each_test_a_client(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(TESTS)
    (tmp_path / "conftest.py").write_text('pytest_plugins = ["engram_client.testing"]')
    environ = {"PATH": os.environ["PATH"], "PYTHONPATH": f"{PROJECT}{os.pathsep}{PROJECT / 'client'}"}

    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"],
        cwd=tmp_path, env=environ, capture_output=True, text=True, check=False, timeout=100,
    )  # fmt: skip
    assert "5 passed" in done.stdout, done.stdout + done.stderr
