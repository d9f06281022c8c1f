"""Three nodes in containers, as `make cluster` runs them. Requires Docker, and runs only on request."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.server_process import find_free_port

PROJECT = Path(__file__).parents[2]

TRY_S_MAX = 1500
"""An image that has to be built from nothing takes ten minutes on a busy machine."""


@pytest.mark.drill
@pytest.mark.timeout(TRY_S_MAX)
def test_three_nodes_in_containers_pass_every_criterion() -> None:
    names = [*(f"HTTP_PORT_{number}" for number in (1, 2, 3)), *(f"RAFT_PORT_{number}" for number in (1, 2, 3))]
    ports = {name: str(find_free_port()) for name in names}

    outcome = subprocess.run(
        [PROJECT / "scripts" / "cluster-try.sh"],
        env={**os.environ, **ports, "COMPOSE_PROJECT_NAME": "engram-test"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )

    if outcome.stdout.startswith("SKIP"):
        pytest.skip(f"NOT CHECKED: {outcome.stdout.removeprefix('SKIP ').strip()}")
    if outcome.returncode != 0 or "PASS: all" not in outcome.stdout:
        pytest.fail(f"exit code {outcome.returncode}:\n{outcome.stdout}", pytrace=False)


@pytest.mark.node
@pytest.mark.skipif(shutil.which("shellcheck") is None, reason="NOT CHECKED: scripts/*.sh; needs shellcheck")
def test_shellcheck_finds_nothing_in_the_scripts() -> None:
    outcome = subprocess.run(
        ["shellcheck", *sorted((PROJECT / "scripts").glob("*.sh"))], capture_output=True, text=True, check=False
    )

    assert outcome.returncode == 0, outcome.stdout


def test_script_reports_missing_docker_without_failing(tmp_path: Path) -> None:
    for tool in ("bash", "dirname"):
        tool_path = shutil.which(tool)
        assert tool_path is not None
        (tmp_path / tool).symlink_to(tool_path)

    outcome = subprocess.run(
        ["bash", PROJECT / "scripts" / "cluster-try.sh"],
        env={"PATH": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )

    assert (outcome.returncode, outcome.stdout) == (
        0,
        "SKIP the three-node cluster in containers: docker is not installed\n",
    )
