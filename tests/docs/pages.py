"""Runs the programs of the README, the tutorial and the page on files, and compares their output with what these pages show.

`python tests/docs/pages.py` does so with the installed packages. It needs only the standard library, so it runs on every system.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

PROJECT = Path(__file__).parents[2]

PAGES = [PROJECT / "README.md", PROJECT / "docs" / "tutorial.md", PROJECT / "docs" / "files.md"]

PASSED_VARIABLES = ("PATH", "SYSTEMROOT", "TEMP", "USERPROFILE", "USERNAME")

START_NODE = """\
import atexit, os, engram_client
_node = engram_client.Engram.local()
atexit.register(_node.close)
os.environ["ENGRAM_URL"] = _node.console_url
"""
"""Stands in for `make serve`: a page's `Engram()` finds a temporary node on a free port."""


def code_blocks(page: Path, language: str) -> str:
    return "".join(re.findall(rf"^```{language}\n(.*?)^```$", page.read_text("utf-8"), re.DOTALL | re.MULTILINE))


def find_fragment(page_name: str, words: str) -> str:
    """Return the one `py` block of a page that has these words. Such a block uses names that the text around it explains."""
    text = (PROJECT / "docs" / page_name).read_text("utf-8")
    [block] = [each for each in re.findall(r"^```py\n(.*?)^```$", text, re.DOTALL | re.MULTILINE) if words in each]
    return block


def run_fragment(page_name: str, words: str, **names: object) -> dict:
    """Run such a block with these names, and return all names that it has afterwards."""
    exec(find_fragment(page_name, words), names)
    return names


def mask_variable_parts(output: str) -> str:
    """Replace dates, times, ports and the numbers of sessions, which differ from run to run."""
    return re.sub(
        r"(?:\w+day, )?\d{4}-\d\d-\d\d(?: \d\d:\d\d(?=\]))?|(?<=Time now: )\d\d:\d\d|(?<=127\.0\.0\.1:)\d+|(?<=#)\d+(?=:)",
        "…",
        output,
    )


def check_page(page: Path, folder: Path, python: Path | None = None) -> None:
    """Run the page's Python blocks as one program, and compare its output with the text blocks.

    `python` is an interpreter with its own installation; by default this one runs the checkout.
    """
    environ = {name: os.environ[name] for name in PASSED_VARIABLES if name in os.environ}
    result = subprocess.run(
        [python or sys.executable, "-W", "error", "-c", START_NODE + code_blocks(page, "python")],
        cwd=folder,
        env=environ if python else {"PYTHONPATH": f"{PROJECT}{os.pathsep}{PROJECT / 'client'}"},
        capture_output=True,
        text=True,
        check=False,
        timeout=100,
    )
    assert (result.returncode, result.stderr) == (0, ""), result.stderr
    assert result.stdout
    assert mask_variable_parts(result.stdout) == mask_variable_parts(code_blocks(page, "text")), result.stdout


def main() -> None:
    for page in PAGES:
        with tempfile.TemporaryDirectory(prefix="Zoë 李 ") as folder:
            check_page(page, Path(folder), Path(sys.executable))
        sys.stdout.write(f"{page.name} prints what it shows\n")


if __name__ == "__main__":
    main()
