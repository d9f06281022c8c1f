"""The programs in the last release's manual and examples, taken from git, print what it says against today's node.

Each runs with that release's client, as after an upgrade of the node, and with today's, as after an upgrade of both.
"""

import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from engram.recall.context.layout.memory_block import MESSAGES_NOTICE
from tests.client.test_pages import program
from tests.docs.pages import code_blocks, mask_variable_parts
from tests.docs.test_http_walk import walk
from tests.fake_note_taker import FakeNoteTaker
from tests.golden.releases import LAST_RELEASE, require_commit
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = pytest.mark.node

GUIDES = ("tutorial", "files", "index", "chat", "privacy", "users", "groups", "recall", "contexts", "mem0", "rules")

PAGES_WITHOUT_OUTPUT = {
    "client/README.md": "My sister Ana is allergic to nuts.",
    "docs/client.md": "",
    "docs/concepts.md": "I use a wheelchair.",
    "docs/learning.md": "wheelchair",
}
"""Pages that do not show all that their programs print, with words that those must print."""


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with the release's pages, examples and client."""
    require_commit(LAST_RELEASE)
    folder = tmp_path_factory.mktemp(LAST_RELEASE)
    command = ["git", "archive", LAST_RELEASE, "README.md", "docs", "examples", "client"]
    archive = subprocess.run(command, cwd=PROJECT, check=True, capture_output=True)
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    return folder


@pytest.fixture(params=["released client", "today's client"])
def client(request: pytest.FixtureRequest, release: Path) -> Path:
    return (release if request.param == "released client" else PROJECT) / "client"


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ServerProcess]:
    """Yield an empty node, since all pages write about the same user. Its model reads only on request."""
    with FakeNoteTaker() as model:
        model.override = lambda prompt: model.answer(prompt.replace("I use a wheel", "[health] I use a wheel"))
        settings = {**model.environment, "KNOWLEDGE_DELAY_S": "3600"}
        with ServerProcess(tmp_path / "node", find_free_port(), settings) as running:
            yield running


def run_python(client: Path, server: ServerProcess, folder: Path, *argv: object, stdin: str = "") -> str:
    """Run Python with a client on its path, and return what it prints."""
    environ = {"PYTHONPATH": f"{client}:{PROJECT}", "ENGRAM_URL": server.url}
    command = [sys.executable, *map(str, argv)]
    result = subprocess.run(
        command, cwd=folder, env=environ, input=stdin, capture_output=True, text=True, check=False, timeout=100
    )
    assert result.returncode == 0, result.stderr
    return result.stdout


def run_page(page: Path, client: Path, server: ServerProcess, folder: Path) -> str:
    return run_python(client, server, folder, "-c", program(page).replace("http://127.0.0.1:3000", server.url))


@pytest.mark.skipif(shutil.which("curl") is None, reason="the walk needs curl; run `apt-get install curl`")
def test_the_walk_with_curl_prints_what_the_release_says(release: Path, server: ServerProcess) -> None:
    assert walk(server.port, release / "docs/api.md") == 5


@pytest.mark.parametrize("page", ["README.md", *(f"docs/{name}.md" for name in GUIDES)])
def test_a_program_prints_what_its_page_shows(
    page: str, release: Path, client: Path, server: ServerProcess, tmp_path: Path
) -> None:
    output = run_page(release / page, client, server, tmp_path)
    output = output.replace(f" {MESSAGES_NOTICE}", "")  # a block's wording is no promise

    assert mask_variable_parts(output) == mask_variable_parts(code_blocks(release / page, "text"))


@pytest.mark.parametrize(("page", "words"), PAGES_WITHOUT_OUTPUT.items(), ids=PAGES_WITHOUT_OUTPUT)
def test_a_program_runs(
    page: str, words: str, release: Path, client: Path, server: ServerProcess, tmp_path: Path
) -> None:
    assert words in run_page(release / page, client, server, tmp_path)


def test_the_example_chat_remembers(release: Path, client: Path, server: ServerProcess, tmp_path: Path) -> None:
    lines = (
        "My cat is called Miso.\nThe car needs new tyres.\n/pin Allergic to nuts.\nWhat is my cat called?\n/context\n"
    )

    output = run_python(client, server, tmp_path, release / "examples/chat.py", "--url", server.url, stdin=lines)

    assert re.search(r"I remember .*: My cat is called Miso\.", output), output
    assert "Core memories:\n- Allergic to nuts." in output


def test_the_example_agent_knows_on_friday_what_it_heard_on_monday(
    release: Path, client: Path, server: ServerProcess, tmp_path: Path
) -> None:
    output = run_python(client, server, tmp_path, release / "examples/agent.py")

    assert output.splitlines() == ["I will remember that.", "Done. A table for 4 is booked at Zum Anker."]
