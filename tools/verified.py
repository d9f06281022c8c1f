"""Which of the expensive checks `make verify` has to run: those that have not passed on exactly these files.

    python -m tools.verified due                print their names
    python -m tools.verified record CHECK       run one, and record it in .ci/verified.json if it passes and skips nothing

Hashes, not the history, decide: a clean checkout does not know which of its commits were verified. Every check depends on every file
that is not excluded here, so a new file or folder cannot be forgotten.
"""

import fcntl  # noqa: TID251 - this never runs on Windows
import hashlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Sequence
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final

PROJECT: Final = Path(__file__).parents[1]
RECORD: Final = Path(".ci/verified.json")

CHECKS: Final = ("drills", "wine-drills", "frameworks", "hosts", "client-ts", "console", "charts", "bench-once")
"""The expensive checks; each is a target of the Makefile."""

EXCLUDED: Final = (
    RECORD.as_posix(),
    "CHANGELOG.md",
    "benchmarks/README.md",
    "benchmarks/results/*",
    "docs/pictures/*",
    "tests/README.md",
)
"""Files that no expensive check reads. Other pages are excluded unless a test names them."""

_PAGE: Final = re.compile(r"(?:docs/)?([\w-]+\.md)")
_QUOTED_PAGE: Final = re.compile(rb"([\w-]+\.md)[\"']")

_SKIP_LINE: Final = re.compile(r"^(?:\x1b\[[\d;]*m)*SKIP.*", re.MULTILINE)
"""How pytest's summary, the benchmarks and the scripts report what they left out; the line may be coloured."""

_NARROWING_VARIABLES: Final = frozenset({"ARGS", "MAKEFLAGS", "MFLAGS", "PYTEST_ADDOPTS"})
"""Variables that could select a part of a check, or make it ignore errors."""


def list_inputs(project: Path) -> list[str]:
    """Return the files that the checks depend on, committed or not; ignored files do not count."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    listing = subprocess.run(command, cwd=project, capture_output=True, text=True, check=True).stdout
    names = [name for name in sorted(set(listing.split("\0"))) if (project / name).is_file()]
    tests = [project / name for name in names if fnmatchcase(name, "tests/*.py")]
    tested_pages = {page.decode() for test in tests for page in _QUOTED_PAGE.findall(test.read_bytes())}

    def is_input(name: str) -> bool:
        if any(fnmatchcase(name, pattern) for pattern in EXCLUDED):
            return False
        page = _PAGE.fullmatch(name)
        return page is None or page[1] in tested_pages

    return [name for name in names if is_input(name)]


def hash_inputs(project: Path) -> str:
    """Return a hash of the names and contents of the checks' files, and of which of them are executable."""
    digest = hashlib.sha256()
    for name in list_inputs(project):
        path = project / name
        digest.update(f"{name}\0{os.access(path, os.X_OK)}".encode() + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


def due_checks(project: Path) -> list[str]:
    """Return the checks that have not passed on these files; all of them without a record, or without git."""
    try:
        recorded, current = _parse_record((project / RECORD).read_text()), hash_inputs(project)
    except (OSError, subprocess.CalledProcessError):
        return list(CHECKS)
    return [check for check in CHECKS if recorded.get(check) != current]


def record_check(project: Path, check: str) -> int:
    """Run the whole of `check` and return its exit code. Record it if it passed, skipped nothing, and no file changed meanwhile.

    A check that fails loses its earlier record.
    """
    before = hash_inputs(project)
    code, output = _run_target(project, check)
    if code != 0:
        _update_record(project, check, None)
        result = f"NOT RECORDED: it failed with exit code {code}"
    elif skips := _SKIP_LINE.findall(output):
        result = "\n  ".join(["NOT RECORDED: these parts did not run", *skips])
    elif hash_inputs(project) != before:
        result = "NOT RECORDED: files changed while it ran"
    else:
        _update_record(project, check, before)
        result = f"passed, and recorded in {RECORD}"
    sys.stdout.write(f"{check}: {result}\n")
    return code


def _run_target(project: Path, target: str) -> tuple[int, str]:
    """Run a make target, showing its output as it comes; return its exit code and that output."""
    environ = {name: value for name, value in os.environ.items() if name not in _NARROWING_VARIABLES}
    command, output = ["make", "--no-print-directory", target], bytearray()
    with subprocess.Popen(
        command, cwd=project, env=environ | {"THOROUGH": "1"}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    ) as process:
        assert process.stdout is not None
        while chunk := os.read(process.stdout.fileno(), 1 << 16):
            sys.stdout.buffer.write(chunk)
            sys.stdout.flush()
            output += chunk
    return process.returncode, output.decode(errors="replace")


def _parse_record(text: str) -> dict[str, str]:
    """Return the hash of each recorded check; none if the text is damaged, as by a merge conflict."""
    try:
        return dict(json.loads(text))
    except (TypeError, ValueError):
        return {}


def _update_record(project: Path, check: str, digest: str | None) -> None:
    with (project / RECORD).open("a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)  # `make verify-all` runs several checks at once
        file.seek(0)
        hashes = {**_parse_record(file.read()), check: digest}
        file.truncate(0)
        file.write(json.dumps({name: hashes[name] for name in CHECKS if hashes.get(name)}, indent=2) + "\n")


def main(arguments: Sequence[str]) -> int:
    """Run a command of this module's docstring, and return its exit code."""
    match arguments:
        case ["due"]:
            sys.stdout.write(" ".join(due_checks(PROJECT)) + "\n")
            return 0
        case ["record", check] if check in CHECKS:
            return record_check(PROJECT, check)
        case ["record", check]:
            sys.stderr.write(f"there is no check {check!r}; the checks are {', '.join(CHECKS)}\n")
        case _:
            sys.stderr.write(__doc__ or "")
    return 2


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
