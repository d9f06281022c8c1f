"""Three nodes in containers, as `make cluster` runs them, and the image that it builds. Requires Docker."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.file_formats.samples import build_pdf
from tests.server_process import find_free_port

PROJECT = Path(__file__).parents[2]

INSTALL_DOCKER = "apt-get install docker.io, and Compose from docker.com"

TRY_S_MAX = 1500
"""An image that has to be built from nothing takes ten minutes on a busy machine."""

IMAGE = os.environ.get("NODE_IMAGE", "engram:local")
"""The image name that the compose files use."""

CONFINED = [
    "--read-only", "--cap-drop=ALL", "--security-opt=no-new-privileges", "--user=10001:10001", "--network=none",
    "--tmpfs=/tmp", "--tmpfs=/data:uid=10001,gid=10001,mode=700",
]  # fmt: skip

WALK = """
engram serve & node=$!
until (exec 3<>/dev/tcp/127.0.0.1/3000) 2>/dev/null; do kill -0 $node; sleep 0.2; done
engram key pair /tmp/backups.key >/tmp/backups.pub
engram backup --url http://127.0.0.1:3000 --encrypt-to /tmp/backups.pub /tmp/a.backup
kill $node; wait $node
engram restore /tmp/a.backup --decrypt-with /tmp/backups.key --data-dir /data/copy
ENGRAM_DATA_DIR=/data/copy engram verify
if touch /usr/local/x 2>/dev/null; then echo 'the image can be written to'; exit 1; fi
"""

READ_PDF = """
engram serve >&2 </dev/null & node=$!
until (exec 3<>/dev/tcp/127.0.0.1/3000) 2>/dev/null; do kill -0 $node; sleep 0.2; done
python -c '
import json, sys
from urllib.request import Request, urlopen
url = "http://127.0.0.1:3000/files/lease.pdf?user_id=ann"
urlopen(Request(url, sys.stdin.buffer.read(), {"Content-Type": "application/pdf"}, method="PUT"))
print(json.load(urlopen(url))["text"])
'
"""


@pytest.fixture(scope="module")
def cluster_run() -> subprocess.CompletedProcess[str]:
    """Return the run of the script, which builds the image from the files as they are now."""
    ports = {f"HTTP_PORT_{number}": str(find_free_port()) for number in (1, 2, 3)}

    outcome = subprocess.run(
        [PROJECT / "scripts" / "cluster-try.sh"],
        env={**os.environ, **ports, "COMPOSE_PROJECT_NAME": "engram-test"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )

    if outcome.stdout.startswith("SKIP"):
        pytest.skip(f"NOT CHECKED: {outcome.stdout.removeprefix('SKIP ').strip()} (Debian: {INSTALL_DOCKER})")
    return outcome


@pytest.mark.drill
@pytest.mark.long
@pytest.mark.timeout(TRY_S_MAX)
def test_three_nodes_in_containers_pass_every_criterion(cluster_run: subprocess.CompletedProcess[str]) -> None:
    if cluster_run.returncode != 0 or "PASS: all" not in cluster_run.stdout:
        pytest.fail(f"exit code {cluster_run.returncode}:\n{cluster_run.stdout}", pytrace=False)


@pytest.mark.drill
@pytest.mark.long
@pytest.mark.timeout(TRY_S_MAX)
@pytest.mark.usefixtures("cluster_run")
def test_commands_run_as_a_user_that_can_write_only_to_the_data_folder_and_tmp() -> None:
    done = subprocess.run(
        ["docker", "run", "--rm", *CONFINED, IMAGE, "bash", "-euc", WALK], capture_output=True, text=True, check=False
    )

    assert done.returncode == 0, done.stdout + done.stderr
    assert "everything is as it was written" in done.stderr


@pytest.mark.drill
@pytest.mark.long
@pytest.mark.timeout(TRY_S_MAX)
@pytest.mark.usefixtures("cluster_run")
def test_the_image_reads_a_pdf_without_privileges_or_a_network() -> None:
    done = subprocess.run(
        ["docker", "run", "--rm", "--interactive", *CONFINED, IMAGE, "bash", "-euc", READ_PDF],
        input=build_pdf(["Cats are allowed."]),
        capture_output=True,
        check=False,
    )

    assert (done.returncode, done.stdout.strip()) == (0, b"Cats are allowed."), done.stderr.decode()


@pytest.mark.node
@pytest.mark.skipif(
    shutil.which("shellcheck") is None,
    reason="NOT CHECKED: scripts/*.sh; needs shellcheck (Debian: apt-get install shellcheck)",
)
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
