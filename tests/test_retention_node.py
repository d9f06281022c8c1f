"""A black-box test of a node that has old entries in its log and is configured to keep less history."""

import json
import time
import urllib.request
from pathlib import Path
from typing import Any

import pytest

from tests.cli.data_folder import DataFolder, conversation, message
from tests.server_process import ServerProcess

pytestmark = pytest.mark.node

WITHIN_S_MAX = 60.0
REFUSED = "an attempt to say something else under the same id"


def request_json(server: ServerProcess, path: str, body: object = None) -> Any:
    request = urllib.request.Request(
        f"{server.url}{path}",
        data=None if body is None else json.dumps(body).encode(),
        headers={"Content-Type": "application/json"},
    )
    with urllib.request.urlopen(request, timeout=60) as response:
        content = response.read()
    return json.loads(content) if content else None


def reads(server: ServerProcess) -> list[Any]:
    """Return the responses to several reads, without their log index: each start adds an entry."""
    responses = [
        request_json(server, "/sessions/s1/context?query=coffee"),
        request_json(server, "/sessions/s1/messages"),
        request_json(server, "/sessions/s1/core-memory"),
        request_json(server, "/sessions/s1/search", {"query": "coffee machine", "top_k": 5}),
    ]
    return [{name: value for name, value in response.items() if name != "index"} for response in responses]


def reduced_entries(server: ServerProcess) -> float:
    with urllib.request.urlopen(f"{server.url}/metrics", timeout=60) as response:
        lines = response.read().decode().splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith("engram_history_reduced_entries_total "))


def is_in_log(folder: DataFolder, text: str) -> bool:
    return any(text.encode() in path.read_bytes() for path in folder.log_path.parent.iterdir())


async def test_old_history_is_reduced_and_memory_stays_as_it_was(tmp_path: Path, free_port: int) -> None:
    folder = DataFolder(tmp_path / "data")
    await folder.write([*conversation(), message("s1", "m1", REFUSED)])
    with ServerProcess(tmp_path, free_port, {"SNAPSHOT_LOG_THRESHOLD": "1"}) as server:
        request_json(server, "/sessions/s2/messages", {"role": "user", "content": "of today"})
        before = reads(server)
        server.stop()
    assert is_in_log(folder, REFUSED)

    environ = {"SNAPSHOT_LOG_THRESHOLD": "1", "ENGRAM_HISTORY_DAYS": "30"}
    with ServerProcess(tmp_path, free_port, environ) as server:
        deadline_s = time.perf_counter() + WITHIN_S_MAX
        while not reduced_entries(server):
            assert time.perf_counter() < deadline_s, server.log
            server.leave_alone()

        assert reads(server) == before
        assert not is_in_log(folder, REFUSED)
        server.stop()
        digests = await folder.digest()
        for path in folder.path.glob("projections.db*"):
            path.unlink()
        server.start()
        server.stop()

    assert await folder.digest() == digests
