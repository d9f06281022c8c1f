"""A node on Linux without what macOS lacks: /proc, /sys, and the names of `like_macos/sitecustomize.py`."""

import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

from tests.docs.pages import START_NODE, code_blocks, mask_variable_parts
from tests.server_process import PROJECT

pytestmark = [pytest.mark.node, pytest.mark.linux("it hides /proc with `unshare`")]

IMPORT_PATH = f"{Path(__file__).with_name('like_macos')}:{PROJECT}:{PROJECT / 'client'}"

HIDE_FOLDERS = 'mount -t tmpfs none /proc && mount -t tmpfs none /sys && exec "$@"'

WAIT_FOR_LANCE = """
import pathlib, threading
with Engram.local("memory", ENGRAM_RECALL_MODEL="off") as engram:
    engram.user("ann").add("long " * 20_000)
    while not any(pathlib.Path("memory").glob("lancedb/*/data/*")):
        threading.Event().wait(0.05)
"""
"""Starts the node's child processes, which the README's example ends too soon for."""


def build_hiding_command() -> list[str]:
    for options in ("-m", "-rm") if shutil.which("unshare") else ():
        command = ["unshare", options, "sh", "-c", HIDE_FOLDERS, "sh"]
        if subprocess.run([*command, "true"], capture_output=True, check=False).returncode == 0:
            return command
    pytest.skip("NOT CHECKED: `unshare -m` cannot hide /proc; on Linux: sudo make checks")


def run(folder: Path, *command: str, **environ: str) -> subprocess.CompletedProcess[str]:
    environ |= {"PYTHONPATH": IMPORT_PATH, "PATH": "/usr/bin:/bin"}
    return subprocess.run(command, cwd=folder, env=environ, capture_output=True, text=True, check=False, timeout=100)


def test_the_readme_runs_without_what_only_linux_has(tmp_path: Path) -> None:
    readme, log = PROJECT / "README.md", tmp_path / "processes"
    program = [sys.executable, "-W", "error", "-c", START_NODE + code_blocks(readme, "python") + WAIT_FOR_LANCE]

    result = run(tmp_path, *build_hiding_command(), *program, LIKE_MACOS_LOG=str(log))

    assert (result.returncode, result.stderr) == (0, "")
    assert mask_variable_parts(result.stdout) == mask_variable_parts(code_blocks(readme, "text"))
    assert {line.split()[0] for line in log.read_text().splitlines()} == {"False"}
    assert [name for name in ("'serve'", "feeds", "long_text_process") if name not in log.read_text()] == []


def test_a_killed_node_rebuilds_nothing_and_raises_its_limit_on_files(tmp_path: Path) -> None:
    program = textwrap.dedent("""
        import psutil, resource
        from engram_client import Engram
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
        with Engram.local("memory") as engram:
            engram.user("ann").add("Hello")
            [node] = psutil.Process().children()
            assert "psutil" in open(f"/proc/{node.pid}/maps").read(), "it has not taken the way of macOS"
            print(open(f"/proc/{node.pid}/limits").read().partition("open files")[2].split()[0])
            node.kill()
        with Engram.local("memory") as engram:
            print(engram.user("ann").search("hello")[0].text)
    """)

    result = run(tmp_path, sys.executable, "-c", program)

    assert result.stdout == "10240\nHello\n"
    assert ["did not end cleanly" in line for line in result.stderr.splitlines()] == [True]


def test_frontends_are_refused_before_a_folder_is_made(tmp_path: Path) -> None:
    result = run(tmp_path, sys.executable, "-m", "engram", "serve", ENGRAM_FRONTS="2")

    assert result.stderr == "engram: ENGRAM_FRONTS is 2, but frontends need Linux: set it to 0 or auto\n"
    assert (result.returncode, list(tmp_path.iterdir())) == (2, [])
