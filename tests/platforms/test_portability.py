"""What keeps the code and a clone working on other systems."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from tests.server_process import PROJECT

PLATFORM_MODULES = ("util/system.py", "disk/files.py", "processes/")

PLATFORM_TEST = re.compile(r"sys\.platform|os\.name\b|platform\.system")


@pytest.mark.slow
def test_only_a_few_modules_of_the_node_ask_for_the_platform() -> None:
    package = PROJECT / "engram"
    asking = [path for path in package.rglob("*.py") if PLATFORM_TEST.search(path.read_text())]

    assert [path for path in asking if not path.relative_to(package).as_posix().startswith(PLATFORM_MODULES)] == []


@pytest.mark.skipif(not (PROJECT / ".git").exists(), reason="it needs a clone")
def test_git_for_windows_keeps_the_line_ends_of_bundled_files_and_scripts(tmp_path: Path) -> None:
    names = ["engram/inference/cl100k_base.tiktoken", "engram/inference/lexicon_english.txt", ".ci/run"]
    checkout = ["git", "-c", "core.autocrlf=true", "checkout-index", f"--prefix={tmp_path}{os.sep}"]

    subprocess.run([*checkout, ".gitattributes", *names], cwd=PROJECT, check=True)

    assert [name for name in names if b"\r" in (tmp_path / name).read_bytes()] == []
