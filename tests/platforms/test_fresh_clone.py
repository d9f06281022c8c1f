"""The README's first steps work in a clone of the last commit, on the system's Python and the newest: `make pythons`.

Debian 12 has 3.11.2, which needs other packages than later versions, and lacks some of their library and their fixes.
"""

import os
import shutil
import signal
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from engram_client import Engram
from tests.docs.pages import check_page
from tests.server_process import PROJECT, find_free_port

pytestmark = [pytest.mark.drill, pytest.mark.timeout(1800), pytest.mark.linux("it uses the distribution's Python")]

SYSTEM_PYTHON = Path("/usr/bin/python3")

OUTER_VARIABLES = ("MAKE", "MFLAGS", "ARGS", "PYTEST_", "PYTHON", "ENGRAM_", "THOROUGH")
"""Prefixes of what the outer make and pytest, or their user, would pass on to those of the clone."""


def find_system_python() -> Path:
    check = "import ensurepip, sys; sys.exit(sys.version_info < (3, 11))"
    if not SYSTEM_PYTHON.exists() or subprocess.run([SYSTEM_PYTHON, "-c", check], check=False).returncode:
        pytest.skip(f"NOT CHECKED: {SYSTEM_PYTHON} must be 3.11 or newer, with venv (apt install python3-venv)")
    return SYSTEM_PYTHON


def install_newest_python(folder: Path) -> Path:
    if shutil.which("micromamba") is None:
        pytest.skip("NOT CHECKED: the newest Python needs micromamba (see mamba.readthedocs.io)")
    source = ["--override-channels", "-c", "conda-forge", "python"]
    subprocess.run(["micromamba", "create", "--yes", "--quiet", "--prefix", folder, *source], check=True)
    return folder / "bin" / "python"


@pytest.fixture(scope="module", params=["system", "newest"])
def python(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    if request.param == "system":
        return find_system_python()
    return install_newest_python(tmp_path_factory.mktemp("newest") / "python")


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
            # A possessive group misread this sentence on 3.11.2.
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
