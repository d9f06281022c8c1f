"""The process of a frontend, as it starts."""

import socket
import subprocess
import sys

import pytest

from engram.node.frontends.shared_state import SharedState
from tests.server_process import PROJECT

pytestmark = pytest.mark.linux("frontends run only there")

CHILD = [
    "-c",
    "from engram.processes import child; child.run()",
    "engram.node.frontends.process:serve",
    "info",
    "pretty",
]


@pytest.mark.node
def test_frontend_exits_cleanly_if_the_node_stops_during_startup() -> None:
    of_node, handing = socket.socketpair()
    with of_node:
        SharedState.create().send_to_process(of_node)

    with handing, socket.socket() as talking:
        numbers = [talking.fileno(), handing.fileno()]
        ended = subprocess.run(
            [sys.executable, *CHILD, *map(str, numbers)],
            cwd=PROJECT,
            pass_fds=numbers,
            capture_output=True,
            check=False,
        )

    assert (ended.returncode, ended.stderr) == (0, b"")
