"""The examples that ask a model, as a person would run them: against a server that refuses what the real APIs refuse."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path

import pytest

from engram_client import Engram
from tests.chat_apis.server import UNKNOWN, ModelServer
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = pytest.mark.node

NEEDS = {
    "openai_sdk": "openai",
    "anthropic_sdk": "anthropic",
    "openai_agent": "agents",
    "langchain_chat": "langchain_openai",
    "langgraph_agent": "langgraph",
    "llama_index_chat": "llama_index",
    "pydantic_ai_agent": "pydantic_ai",
    "google_adk_agent": "google.adk",
}
"""Examples, and what is installed where they run."""

WITHOUT_SESSIONS = {"langgraph_agent"}
"""Examples that keep what the user says in documents."""

IN_DEFAULT_SESSION = {"openai_sdk", "anthropic_sdk"}
"""Examples that name no session."""

PAGES = [PROJECT / "docs" / name for name in ("client.md", "agents.md")]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as server:
        yield server


@pytest.fixture(scope="module")
def models() -> Iterator[ModelServer]:
    with ModelServer() as server:
        yield server


@pytest.fixture
def engram(node: ServerProcess) -> Iterator[Engram]:
    """Return a client; what the example has left is gone at the end."""
    with Engram(node.url) as client:
        yield client
        for session in client.sessions().all():
            client.session(session.session_id).delete()


def is_installed(module: str) -> bool:
    package = module.partition(".")[0]
    return find_spec(package) is not None and find_spec(module) is not None


@pytest.mark.parametrize("name", NEEDS)
def test_example_recalls_mondays_message_on_friday(
    name: str, engram: Engram, models: ModelServer, node: ServerProcess
) -> None:
    if not is_installed(NEEDS[name]):
        pytest.skip(f"{NEEDS[name]} is not installed: make frameworks")
    environ = {**os.environ, **models.environ, "ENGRAM_URL": node.url, "PYTHONPATH": str(PROJECT / "client")}
    program = PROJECT / "examples" / f"{name}.py"

    done = subprocess.run(
        [sys.executable, program], env=environ, check=False, capture_output=True, text=True, timeout=100
    )

    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines() == [UNKNOWN, "My boat is called Otter."]
    if name in WITHOUT_SESSIONS:
        assert len(engram.documents().search().results) == 2
        return
    transcripts = [engram.session(each.session_id).messages().all() for each in engram.sessions()]
    roles = [[message.role for message in messages] for messages in transcripts if messages]
    assert roles == ([["user", "assistant"] * 2] if name in IN_DEFAULT_SESSION else [["user", "assistant"]] * 2)


def test_the_manual_shows_the_examples_as_they_are() -> None:
    code_blocks = [block for page in PAGES for block in re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL)]

    for name in NEEDS:
        program = Path(PROJECT / "examples" / f"{name}.py").read_text()
        assert [block for block in code_blocks if block in program], f"no page shows a part of {name}.py"
