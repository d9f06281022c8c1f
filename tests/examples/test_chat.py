"""The example, as a person would run it: a process with lines on its standard input."""

import subprocess
import sys
from collections.abc import Iterator

import pytest

from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = pytest.mark.node


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """Start one server for the module; each test talks in a session of its own."""
    with ServerProcess(tmp_path_factory.mktemp("chat"), find_free_port()) as running:
        yield running


def chat(url: str, session_id: str, *lines: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, PROJECT / "examples" / "chat.py", "--url", url, "--session", session_id],
        input="".join(f"{line}\n" for line in lines),
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
    )


def test_next_process_remembers_earlier_messages(server: ServerProcess) -> None:
    chat(server.url, "pets", "My cat is called Miso.", "The car needs new tyres in May.")

    completed = chat(server.url, "pets", "What is my cat called?")

    assert completed.returncode == 0, completed.stderr
    assert completed.stdout.startswith("bot> I remember what you said on 20")
    assert completed.stdout.rstrip().endswith(": My cat is called Miso.")


def test_pinned_fact_is_in_the_context(server: ServerProcess) -> None:
    completed = chat(server.url, "facts", "/pin Allergic to nuts.", "Hello there.", "/prompt lunch")

    assert "Core memories:\n- Allergic to nuts." in completed.stdout
    assert "Hello there.\nassistant: " in completed.stdout


def test_commands_work_without_an_argument(server: ServerProcess) -> None:
    completed = chat(server.url, "bare", "The bus leaves at nine.", "/pin", "/context", "/forget", "/context")

    assert completed.returncode == 0, completed.stderr
    assert "The bus leaves at nine.\nassistant: " in completed.stdout
    assert completed.stdout.endswith("bot> Forgotten.\nbot> (nothing yet)\n")


def test_nothing_is_left_of_a_forgotten_session(server: ServerProcess) -> None:
    completed = chat(server.url, "secret", "The code is 4711.", "/forget", "/context code")

    assert completed.stdout.splitlines() == ["bot> I will remember that.", "bot> Forgotten.", "bot> (nothing yet)"]


def test_missing_server_is_reported_in_one_line(free_port: int) -> None:
    completed = chat(f"http://127.0.0.1:{free_port}", "x", "Hello?")

    assert (completed.returncode, completed.stdout, len(completed.stderr.splitlines())) == (1, "", 1)
    assert "engram serve" in completed.stderr
