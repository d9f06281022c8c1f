"""A node whose processes are killed, or cannot start."""

import json
import re
import sys
import urllib.error
import urllib.request
from pathlib import Path

import psutil
import pytest

from tests.deadlines import DEADLINE_S, wait_until
from tests.node.test_server import request
from tests.server_process import ServerProcess, local_node_environ

pytestmark = [pytest.mark.node, pytest.mark.skipif(sys.platform == "win32", reason="needs a symbolic link")]

LONG_TEXT = "I keep bees. " * 10_000


def read_problems(server: ServerProcess) -> dict[str, str]:
    dependencies = json.loads(request(f"{server.url}/ready"))["dependencies"]
    return {each["name"]: each["detail"] for each in dependencies if not each["ready"]}


def upload_page(server: ServerProcess) -> int:
    upload = urllib.request.Request(f"{server.url}/files/a.html?user_id=ann", b"<p>Cats are allowed.", method="PUT")
    upload.add_header("Content-Type", "text/html")
    try:
        with urllib.request.urlopen(upload, timeout=DEADLINE_S) as response:
            return int(response.status)
    except urllib.error.HTTPError as error:
        with error:
            return error.code


def test_node_reports_children_that_cannot_start_and_starts_them_later(tmp_path: Path, free_port: int) -> None:
    release = tmp_path / "release"
    release.symlink_to(sys.prefix)
    environ = local_node_environ() | {"ENGRAM_FRONTS": "1"}
    with ServerProcess(tmp_path, free_port, environ, python=release / "bin" / "python") as server:
        wait_until(lambda: "a frontend is serving" in server.log and not read_problems(server))
        release.unlink()
        for child in psutil.Process(server.pid).children():
            child.kill()
        wait_until(lambda: 'tried again what="frontend 0"' in server.log)  # until then it may be given a connection

        written = request(f"{server.url}/sessions/s/messages", "POST", {"role": "user", "content": LONG_TEXT})
        refused = upload_page(server)
        wait_until(lambda: read_problems(server)["processes"].count("cannot start") == 4, lambda: server.log)
        problems = read_problems(server)
        release.symlink_to(sys.prefix)
        accepted = upload_page(server)
        wait_until(lambda: not read_problems(server), lambda: server.log)

        assert (written, refused, accepted) == ("", 503, 200)
        assert problems.keys() == {"lancedb", "processes"}
        for name in ("feeds", "file parser", "frontend 0", "long texts"):
            assert f"{name} cannot start (No such file or directory)" in problems["processes"]
        assert server.stop() == 0


def read_failures(server: ServerProcess) -> dict[str, int]:
    counts = re.findall(r'process_failures_total{process="(.*)"} (\d+)', request(f"{server.url}/metrics"))
    return {name: int(count) for name, count in counts}


@pytest.mark.linux("frontends run only there")
def test_the_kernel_would_take_each_child_first_and_each_kill_is_counted(tmp_path: Path, free_port: int) -> None:
    with ServerProcess(tmp_path, free_port, {"ENGRAM_FRONTS": "1"}) as server:
        wait_until(lambda: "a frontend is serving" in server.log and not read_problems(server))
        before, children = read_failures(server), psutil.Process(server.pid).children()
        adjustments = [int(Path(f"/proc/{child.pid}/oom_score_adj").read_text()) for child in children]

        for child in children:
            child.kill()
        wait_until(lambda: server.log.count("was killed, perhaps for lack of memory") == 2, lambda: server.log)

        assert adjustments == [1000, 1000]
        assert set(before.values()) == {0}
        assert read_failures(server) == before | {"feeds": 1, "frontend": 1}


def test_only_a_start_after_a_kill_says_that_the_last_run_did_not_end_cleanly(tmp_path: Path, free_port: int) -> None:
    counts = []
    with ServerProcess(tmp_path, free_port) as server:
        for end in (server.stop, server.kill, server.stop):
            end()
            server.start()
            counts.append(server.log.count("did not end cleanly"))

    assert counts == [0, 1, 1]
