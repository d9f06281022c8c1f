"""Run the image's commands with only the data folder and /tmp writable. Requires Docker, and runs only on request."""

import os
import subprocess

import pytest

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


@pytest.mark.drill
@pytest.mark.timeout(600)
def test_commands_run_as_a_user_that_can_write_nothing_else() -> None:
    """The cluster test has already built the image, where that is possible."""
    try:
        subprocess.run(["docker", "image", "inspect", IMAGE], capture_output=True, check=True)
    except (FileNotFoundError, subprocess.CalledProcessError):
        pytest.skip(f"NOT CHECKED: there is no image {IMAGE}")

    done = subprocess.run(
        ["docker", "run", "--rm", *CONFINED, IMAGE, "bash", "-euc", WALK], capture_output=True, text=True, check=False
    )

    assert done.returncode == 0, done.stdout + done.stderr
    assert "everything is as it was written" in done.stderr
