"""The programs of the README, the tutorial and the page on files print what these pages show."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.server_process import PROJECT

PAGES = [PROJECT / "README.md", PROJECT / "docs" / "tutorial.md", PROJECT / "docs" / "files.md"]


def code_blocks(page: Path, language: str) -> str:
    return "".join(re.findall(rf"^```{language}\n(.*?)^```$", page.read_text(), re.DOTALL | re.MULTILINE))


def mask_variable_parts(output: str) -> str:
    """Replace dates and ports, which differ from run to run."""
    return re.sub(r"\d{4}-\d\d-\d\d|(?<=127\.0\.0\.1:)\d+", "…", output)


def check_page(page: Path, folder: Path, python: Path | None = None) -> None:
    """Run the page's Python blocks as one program, and compare its output with the text blocks.

    `python` is an interpreter with its own installation; by default this one runs the checkout.
    """
    result = subprocess.run(
        [python or sys.executable, "-W", "error", "-c", code_blocks(page, "python")],
        cwd=folder,
        env={} if python else {"PYTHONPATH": f"{PROJECT}:{PROJECT / 'client'}"},
        capture_output=True,
        text=True,
        check=False,
        timeout=100,
    )
    assert (result.returncode, result.stderr) == (0, ""), result.stderr
    assert result.stdout
    assert mask_variable_parts(result.stdout) == mask_variable_parts(code_blocks(page, "text")), result.stdout


@pytest.mark.node
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_program_prints_what_the_page_shows(page: Path, tmp_path: Path) -> None:
    check_page(page, tmp_path)
