"""The programs in the client's pages run as they stand there."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.docs.pages import code_blocks, mask_variable_parts
from tests.server_process import PROJECT, ServerProcess, find_free_port

PAGES = [PROJECT / "client" / "README.md", PROJECT / "docs" / "client.md"]


def program(page: Path) -> str:
    """Return the Python of a page, but for whole programs that ask a model: those are examples, with tests of their own."""
    parts = re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL)
    return "\n".join(part for part in parts if not re.search(r"\b(OpenAI|Anthropic)\b", part))


def run(page: Path, url: str, folder: Path, python: Path | None = None) -> str:
    """Run the program of a page in `folder` against the node at `url` and return what it prints.

    `python` is an interpreter that has a client of its own; else this one runs the client of this project.
    """
    command = [python or sys.executable, "-W", "error", "-c", program(page).replace("http://127.0.0.1:3000", url)]
    environ = {"ENGRAM_URL": url, **({} if python else {"PYTHONPATH": f"{PROJECT}:{PROJECT / 'client'}"})}
    done = subprocess.run(command, cwd=folder, env=environ, check=False, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.node
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.relative_to(PROJECT).as_posix())
def test_the_program_of_a_page_runs(page: Path, node: ServerProcess, tmp_path: Path) -> None:
    printed = run(page, node.url, tmp_path)

    assert ("is allergic to nuts." in printed) == ("print(" in program(page))


@pytest.mark.node
@pytest.mark.parametrize(
    "name",
    ["index.md", "chat.md", "privacy.md", "users.md", "groups.md", "recall.md", "contexts.md", "mem0.md", "rules.md"],
)
def test_a_guide_prints_what_it_says(name: str, tmp_path: Path) -> None:
    page = PROJECT / "docs" / name

    with ServerProcess(tmp_path, find_free_port()) as node:  # the shared one has what other pages say of Ann
        printed = run(page, node.url, tmp_path)

    assert mask_variable_parts(printed) == mask_variable_parts(code_blocks(page, "text"))
