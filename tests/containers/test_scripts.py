"""What the cluster's scripts find out before they begin: the version of Compose, and the nodes' addresses."""

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.server_process import PROJECT

pytestmark = pytest.mark.node

SCRIPTS = PROJECT / "scripts"


def build_path(folder: Path, **programs: str) -> str:
    """Return a PATH with a few tools, and with shell scripts in the place of `programs`: no test can install an old Compose."""
    for tool in ("bash", "curl", "dirname", "sed", "tail", "tr"):
        (folder / tool).symlink_to(shutil.which(tool))
    for name, script in programs.items():
        program = folder / name.replace("_", "-")
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)
    return str(folder)


def run_bash(*arguments: object, cwd: Path, **environ: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["bash", *arguments], cwd=cwd, env=environ, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("plugin", "standalone", "expected"),
    [
        ("echo 2.24.4", "exit 1", "docker compose"),
        ("echo 5.0.1", "echo 1.29.2", "docker compose"),
        ("echo v2.3.3", "echo 2.39.1-desktop.1", "docker-compose"),
        ("exit 1", "echo dev", "docker-compose"),
        ("echo 2.24.3", "exit 1", "Compose 2.24.4 or newer is needed, but docker compose is 2.24.3"),
    ],
)
def test_the_first_compose_that_is_new_enough_is_taken(
    tmp_path: Path, plugin: str, standalone: str, expected: str
) -> None:
    path = build_path(tmp_path, docker=plugin, docker_compose=standalone)

    result = run_bash("-euc", f"source {SCRIPTS}/compose.sh; find_compose", cwd=tmp_path, PATH=path)

    assert result.stdout == f"{expected}\n"


@pytest.mark.parametrize(("script", "exit_code"), [("cluster-try.sh", 0), ("cluster-verify.sh", 2)])
def test_an_old_compose_is_named(tmp_path: Path, script: str, exit_code: int) -> None:
    path = build_path(tmp_path, docker='[ "$1" = info ]', docker_compose="echo 1.29.2")

    result = run_bash(SCRIPTS / script, cwd=tmp_path, PATH=path)

    assert result.returncode == exit_code
    assert "Compose 2.24.4 or newer is needed, but docker-compose is 1.29.2" in result.stdout + result.stderr


@pytest.mark.parametrize(
    ("dotenv", "environ", "expected"),
    [
        ("#PUBLISH_HOST=10.0.0.5", {}, "127.0.0.1 3001 "),
        ("PUBLISH_HOST=10.0.0.5 # ours\nHTTP_PORT_2='81'\r\nENGRAM_OPERATOR_KEY=a#b", {}, "10.0.0.5 81 a#b"),
        ("PUBLISH_HOST=0.0.0.0\nHTTP_PORT_2=81", {"HTTP_PORT_2": "82"}, "127.0.0.1 82 "),
        ("PUBLISH_HOST=10.0.0.5\nENGRAM_OPERATOR_KEY=a", {"NODE_HOST": "node", "ENGRAM_KEY": "b"}, "node 3001 b"),
    ],
)
def test_addresses_and_key_come_from_the_environment_or_else_from_dotenv(
    tmp_path: Path, dotenv: str, environ: dict[str, str], expected: str
) -> None:
    (tmp_path / ".env").write_text(dotenv)
    script = f'source {SCRIPTS}/asking.sh; echo "$host ${{ports[1]}} $key"'

    result = run_bash("-euc", script, cwd=tmp_path, PATH=build_path(tmp_path), **environ)

    assert result.stdout == f"{expected}\n"
