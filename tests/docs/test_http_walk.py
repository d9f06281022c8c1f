"""The walkthroughs with curl in the manual, run verbatim against a real server."""

import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.docs.pages import code_blocks
from tests.server_process import PROJECT, ServerProcess, find_free_port

PAGE = PROJECT / "docs" / "api.md"

PAGES = [PAGE, PAGE.with_name("debugging.md")]

needs_curl = pytest.mark.skipif(
    shutil.which("curl") is None, reason="NOT CHECKED: the walk needs curl (Debian: apt-get install curl)"
)

DEFINE_ENGRAM = f'engram() {{ PYTHONPATH={shlex.quote(str(PROJECT))} {shlex.quote(sys.executable)} -m engram "$@"; }}; '


def steps(page: Path) -> Iterator[tuple[str, str]]:
    """Yield each command of the console blocks with its documented output."""
    for block in re.findall(r"```console\n(.*?)```", page.read_text(), re.DOTALL):
        for step in re.split(r"^\$ ", block, flags=re.MULTILINE)[1:]:
            command, _, printed = step.partition("\n")
            yield command, printed.strip()


def as_pattern(printed: str) -> str:
    """Return a regular expression for the documented output; an ellipsis matches anything."""
    return ".*".join(map(re.escape, printed.split("…")))


def walk(port: int, page: Path = PAGE, folder: Path | None = None) -> int:
    """Run every step against the local node at `port`, in `folder`, and return the number of steps.

    Raises:
        AssertionError: A step's output differs from the page.
    """
    step_count = 0
    for command, printed in steps(page):
        local_command = command.replace("localhost:3000", f"127.0.0.1:{port}").removeprefix(".venv/bin/")
        done = subprocess.run(
            ["bash", "-c", DEFINE_ENGRAM + local_command],
            cwd=folder,
            capture_output=True,
            text=True,
            check=True,
            timeout=90,
        )
        assert re.fullmatch(as_pattern(printed), done.stdout.strip(), re.DOTALL), f"{command}\n{done.stdout}"
        step_count += 1
    return step_count


@pytest.mark.node
@needs_curl
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_every_step_prints_what_the_page_says(tmp_path: Path, page: Path) -> None:
    with ServerProcess(tmp_path, find_free_port()) as server:
        assert walk(server.port, page, tmp_path) > 2


@pytest.mark.node
@needs_curl
def test_the_rest_block_of_the_readme_runs_after_its_first_example(tmp_path: Path) -> None:
    readme = PROJECT / "README.md"
    [block] = [each for each in re.findall(r"```sh\n(.*?)```", readme.read_text(), re.DOTALL) if "curl" in each]
    with ServerProcess(tmp_path, find_free_port()) as server:
        environ = {"ENGRAM_URL": server.url, "PYTHONPATH": str(PROJECT / "client")}
        subprocess.run([sys.executable, "-c", code_blocks(readme, "python")], env=environ, check=True, timeout=90)
        script = block.replace("localhost:3000", f"127.0.0.1:{server.port}").replace(".venv/bin/", "")
        printed = subprocess.check_output(["bash", "-ec", DEFINE_ENGRAM + script], cwd=tmp_path, text=True, timeout=90)

    prompt, _, replayed = printed.partition("user bob: 1 session")
    assert "user: I live in Porto.\\n</recalled_memory>" in prompt
    assert "I live in Porto." in replayed
    assert "Where do I live?" not in replayed
