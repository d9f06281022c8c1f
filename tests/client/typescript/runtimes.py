"""Finds and runs the runtimes of JavaScript. `make client-ts` installs Deno and the frameworks; Node.js is the one on PATH."""

import os
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

import pytest

from tests.server_process import PROJECT

CLIENT = PROJECT / "client-ts"
FRAMEWORKS = CLIENT / "test" / "frameworks"

ONLY_LOOPBACK = ("--import", FRAMEWORKS / "only_loopback.mjs")
"""Node's arguments for a program that uses a framework."""

PROGRAM_PATH = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
"""Where programs are looked for: in this environment, else on PATH."""

DENO = shutil.which("deno", path=PROGRAM_PATH)
NODE = shutil.which("node")
NPM = shutil.which("npm")
BUN = shutil.which("bun")

RUNTIMES = {
    name: (path, tests, script)
    for name, path, tests, script in (
        ("node", NODE, ["--test"], []),
        ("deno", DENO, ["test", "-A", "--no-check"], ["run", "-A", "--no-check"]),
        ("bun", BUN, ["test", "--timeout=60000"], []),
    )
    if path is not None
}
"""Those that are there, each with its arguments to run tests, and to run a script."""

needs_runtimes = pytest.mark.skipif(
    DENO is None or NODE is None, reason="Deno or Node is missing: `make client-ts` runs these tests"
)


def run(*command: str | Path | None, cwd: Path = CLIENT, environ: Mapping[str, str] | None = None) -> str:
    """Run a command, which must succeed, and return what it prints."""
    assert command[0]
    quiet = {"DENO_NO_UPDATE_CHECK": "1", "NO_COLOR": "1", "PATH": PROGRAM_PATH, "HOME": os.environ.get("HOME", "/")}
    done = subprocess.run(
        list(map(str, command)), cwd=cwd, env={**quiet, **(environ or {})}, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr
