"""The README's first steps work in a clone of the last commit, on the project's Python and the newest: `make pythons`.

The client also works on the oldest Python that it supports.
"""

import os
import shutil
import signal
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from engram_client import Engram
from tests.client import test_pages
from tests.docs.pages import check_page, code_blocks, mask_variable_parts
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = [
    pytest.mark.drill,
    pytest.mark.timeout(1800),
    pytest.mark.linux("it runs make, and kills its process group"),
]


OUTER_VARIABLES = ("MAKE", "MFLAGS", "ARGS", "PYTEST_", "PYTHON", "ENGRAM_", "THOROUGH")
"""Prefixes of what the outer make and pytest, or their user, would pass on to those of the clone."""


def install_python(folder: Path, package: str) -> Path:
    if shutil.which("micromamba") is None:
        pytest.skip("NOT CHECKED: another Python needs micromamba (see mamba.readthedocs.io)")
    source = ["--override-channels", "-c", "conda-forge", package, "pip"]
    subprocess.run(["micromamba", "create", "--yes", "--quiet", "--prefix", folder, *source], check=True)
    return folder / "bin" / "python"


@pytest.fixture(scope="module", params=["this", "newest"])
def python(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    if request.param == "this":
        return Path(sys.executable).resolve()
    return install_python(tmp_path_factory.mktemp("newest") / "python", "python")


@pytest.fixture(scope="module")
def clone(python: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    folder = tmp_path_factory.mktemp("clone")
    subprocess.run(["git", "clone", "--quiet", PROJECT, folder], check=True)
    yield folder
    shutil.rmtree(folder)  # pytest would keep its environment of a gigabyte


@contextmanager
def start_make(target: str, clone: Path, python: Path, **settings: str) -> Iterator[subprocess.Popen[bytes]]:
    environ = {name: value for name, value in os.environ.items() if not name.startswith(OUTER_VARIABLES)}
    environ["DATA_DIR"] = str(PROJECT / os.environ.get("DATA_DIR", "downloads"))
    command = ["make", target, f"PYTHON={python}"]
    with subprocess.Popen(command, cwd=clone, env=environ | settings, process_group=0) as make:
        try:
            yield make
        finally:
            with suppress(ProcessLookupError):
                os.killpg(make.pid, signal.SIGKILL)


def wait_ready(make: subprocess.Popen[bytes], url: str) -> None:
    while make.returncode is None:
        with suppress(OSError), urllib.request.urlopen(f"{url}/ready", timeout=5):
            return
        with suppress(subprocess.TimeoutExpired):
            make.wait(0.5)
    pytest.fail(f"`make serve` ended with {make.returncode}")


def test_make_serve_starts_a_node_and_the_chat_of_the_readme_works(clone: Path, python: Path, tmp_path: Path) -> None:
    address = f"127.0.0.1:{find_free_port()}"
    installed = clone / ".venv" / "bin" / "python"

    with start_make("serve", clone, python, ENGRAM_BIND_ADDR=address) as make:
        wait_ready(make, f"http://{address}")
        check_page(clone / "README.md", tmp_path, installed)
        with Engram(f"http://{address}") as engram:
            engram.user("ann").session("monday").add("My daughter turns 10 on the 3rd of May.")
            chat = engram.user("ann").session("friday")
            chat.add("What could I give my daughter?")
            prompt = chat.prompt()

    assert "turns 10 on the 3rd of May" in prompt["messages"][-1]["content"]
    assert installed.resolve() == python.resolve()
    assert subprocess.run([installed, "-m", "pip", "check"], check=False).returncode == 0


def test_make_test_passes(clone: Path, python: Path) -> None:
    with start_make("test", clone, python) as make:
        assert make.wait() == 0


def test_the_client_runs_the_guides_on_python_3_11(tmp_path: Path) -> None:
    python = install_python(tmp_path / "python", "python=3.11")
    subprocess.run([python, "-m", "pip", "install", "--quiet", f"{PROJECT / 'client'}[mcp]"], check=True)
    modules = "engram_client.mcp.command, engram_hooks.command, engram_hooks.hook"
    subprocess.run([python, "-c", f"import {modules}"], cwd=tmp_path, check=True)

    for name in ("chat", "privacy", "mem0"):
        page = PROJECT / "docs" / f"{name}.md"
        with ServerProcess(tmp_path / name, find_free_port()) as node:
            printed = test_pages.run(page, node.url, tmp_path, python)
        assert mask_variable_parts(printed) == mask_variable_parts(code_blocks(page, "text"))
