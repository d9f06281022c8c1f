"""Which of the expensive checks `make verify` has to run: those whose files changed since `make verify-all` last passed.

    python -m tools.verified due        print their names
    python -m tools.verified record     write the hashes of their files to .ci/verified.json; commit that file

Hashes, not the history, decide: a clean checkout does not know which of its commits were verified.
"""

import hashlib
import json
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

PROJECT: Final = Path(__file__).parents[1]
RECORD: Final = Path(".ci/verified.json")

INPUTS: Final[Mapping[str, Sequence[str]]] = {
    "drills": (
        "engram/log", "engram/node", "engram/projections", "engram/disk", "engram/events", "Dockerfile", "docker-compose*.yml", "scripts",
        "requirements/runtime.txt", "tests/cluster", "tests/containers", "tests/deployment", "tests/drills", "tests/linearizability",
        "tests/projection_drill", "tests/simulation", "tests/soak", "engram/workers/learning", "tests/test_learning_cluster.py",
    ),
    "frameworks": ("client", "examples", "tests/client", "tests/examples", "requirements/frameworks.txt", "requirements/peers.txt"),
    "hosts": ("client/engram_hooks", "client/engram_client/mcp", "tests/client/hooks", "requirements/hosts.txt"),
    "client-ts": ("client-ts", "tests/client/behaviours.json", "tests/client/test_typescript.py", "requirements/typescript.txt"),
    "console": ("engram/api/static", "tests/console", "requirements/browser.txt"),
    "charts": ("deploy", "tests/deployment", "requirements/charts.txt"),
    "bench-once": ("benchmarks/*.py",),
}  # fmt: skip
"""The files of each check. The clients and the console have types generated from the OpenAPI document, so they change with it."""


def hash_files(project: Path, patterns: Sequence[str]) -> str:
    """Return a hash of the names and contents of the files that match, committed or not; ignored files do not count."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *patterns]
    names = subprocess.run(command, cwd=project, capture_output=True, text=True, check=True).stdout.split("\0")
    digest = hashlib.sha256()
    for name in sorted(set(names)):
        if (project / name).is_file():
            digest.update(name.encode() + hashlib.sha256((project / name).read_bytes()).digest())
    return digest.hexdigest()


def due_checks(project: Path) -> list[str]:
    """Return the checks whose files changed; all of them without a record, or without git."""
    try:
        recorded = json.loads((project / RECORD).read_text())
        return [check for check, patterns in INPUTS.items() if recorded.get(check) != hash_files(project, patterns)]
    except (OSError, ValueError, subprocess.CalledProcessError):
        return list(INPUTS)


def record_hashes(project: Path) -> None:
    """Record that all checks passed with the files as they are."""
    hashes = {check: hash_files(project, patterns) for check, patterns in INPUTS.items()}
    (project / RECORD).write_text(json.dumps(hashes, indent=2) + "\n")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["due"]:
            sys.stdout.write(" ".join(due_checks(PROJECT)) + "\n")
        case ["record"]:
            record_hashes(PROJECT)
        case _:
            sys.exit(__doc__)
