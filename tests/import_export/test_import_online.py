"""`engram import --url`: real nodes, real commands."""

import asyncio
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from engram.cli import import_online
from engram.cli.node_client import RemoteError
from engram.cli.progress import ProgressReporter
from engram.import_export.export_format import ExportHeader, ExportWriter
from tests.projections.contents import read_contents
from tests.server_process import PROJECT, ServerProcess, find_free_port

QUIET = {"SUMMARIZER": "off"}
"""Events are counted here: a node that summarizes writes some of its own, in its own time."""


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[ServerProcess, ServerProcess]]:
    """Return a node with something in it, and one with nothing."""
    folder = tmp_path_factory.mktemp("import")
    with (
        ServerProcess(folder / "source", find_free_port(), QUIET) as source,
        ServerProcess(folder / "target", find_free_port(), QUIET) as target,
    ):
        asyncio.run(fill(source.url))
        yield source, target


async def fill(url: str) -> None:
    async with aiohttp.ClientSession(url) as http:
        for session_id in ("s1", "s2"):
            await http.post("/sessions", json={"session_id": session_id, "agent_id": "a"})
            await http.put(f"/sessions/{session_id}/core-memory", json={"fact": "likes tea", "id": "f1"})
            for number in range(10):
                batch = [{"role": "user", "content": f"text {number} {n}", "id": f"m{number}-{n}"} for n in range(50)]
                async with http.post(f"/sessions/{session_id}/messages", json={"messages": batch}) as response:
                    assert response.ok
        await change(http)


async def change(http: aiohttp.ClientSession) -> None:
    """Refuse something, forget something of every kind, and open a session."""
    async with http.post(
        "/sessions/s1/messages", json={"role": "user", "content": "another", "id": "m0-0"}
    ) as response:
        assert response.status == 409
    await http.post("/sessions/s3/messages", json={"role": "user", "content": "soon gone", "id": "m1"})
    await http.put("/sessions/s1/core-memory", json={"fact": "likes gin", "id": "f2"})
    for path in ("/sessions/s1/messages/m0-1", "/sessions/s1/core-memory/f2", "/sessions/s3"):
        async with http.delete(path) as response:
            assert response.ok
    async with http.put("/sessions/s2/visibility", json={"visibility": "Shared"}) as response:
        assert response.ok


def engram(*argv: str, cwd: Path) -> subprocess.CompletedProcess[str]:
    environ = {"PATH": os.environ["PATH"], "PYTHONPATH": str(PROJECT), "HOME": str(cwd)}
    command = [sys.executable, "-m", "engram", *argv]
    return subprocess.run(command, cwd=cwd, env=environ, capture_output=True, text=True, check=False)


async def get_json(url: str, path: str) -> Any:
    async with aiohttp.ClientSession(url) as http, http.get(path) as response:
        assert response.ok
        return await response.json()


@pytest.mark.node
def test_import_copies_a_node_into_a_running_one(nodes: tuple[ServerProcess, ServerProcess], tmp_path: Path) -> None:
    source, target = nodes
    exported = engram("export", "--url", source.url, str(tmp_path / "all.jsonl"), cwd=tmp_path)
    assert exported.returncode == 0, exported.stderr

    first = engram("import", "--url", target.url, "all.jsonl", cwd=tmp_path)
    repeated = engram("import", "--url", target.url, "all.jsonl", cwd=tmp_path)

    assert (first.returncode, repeated.returncode) == (0, 0), first.stderr + repeated.stderr
    # of the deletion of a message its place and its end; that of a session that never came is of no use
    assert "2007 events imported, 0 already here, 1 not needed here" in first.stderr
    assert "0 events imported, 2005 already here, 3 not needed here" in repeated.stderr
    for path in ("/sessions/s1/core-memory", "/sessions/s2/context?query=text&max_tokens=500"):
        ours, theirs = [asyncio.run(get_json(url, path)) for url in (source.url, target.url)]
        assert without_indexes(ours) == without_indexes(theirs)
    source_contents, target_contents = (read_contents(node.data / "projections.db") for node in nodes)
    assert target_contents == source_contents


def without_indexes(value: Any) -> Any:
    if isinstance(value, list):
        return [without_indexes(each) for each in value]
    if not isinstance(value, dict):
        return value
    return {name: without_indexes(each) for name, each in value.items() if "index" not in name}


@pytest.mark.node
def test_conflict_is_reported_and_can_be_skipped(nodes: tuple[ServerProcess, ServerProcess], tmp_path: Path) -> None:
    source, _ = nodes
    file = tmp_path / "s1.jsonl"
    assert engram("export", "--url", source.url, "--session", "s1", str(file), cwd=tmp_path).returncode == 0
    with ServerProcess(tmp_path / "third", find_free_port(), QUIET) as third:
        asyncio.run(pin(third.url))

        stopped = engram("import", "--url", third.url, "s1.jsonl", cwd=tmp_path)
        behind = engram("import", "--url", third.url, "--from-line", "3", "s1.jsonl", cwd=tmp_path)
        done = engram("import", "--url", third.url, "--on-conflict", "skip", "s1.jsonl", cwd=tmp_path)

    assert (stopped.returncode, done.returncode) == (1, 1)
    assert "line 2: session 's1' is here with another agent, user or metadata (session_conflict)" in stopped.stderr
    assert "--on-conflict skip" in stopped.stderr
    assert "nothing of it is known to be imported" in stopped.stderr
    assert "everything up to line 2 is imported" in behind.stderr
    assert "line 3: fact 'f1' of session 's1' is here with other content" in done.stderr
    assert "998 events imported" in done.stderr
    assert "2 lines left out for conflicts" in done.stderr


async def pin(url: str) -> None:
    async with aiohttp.ClientSession(url) as http:
        await http.put("/sessions/s1/core-memory", json={"fact": "hates tea", "id": "f1"})


async def test_unreachable_node_is_retried_and_then_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, closed_port: int
) -> None:
    monkeypatch.setattr("engram.cli.node_client.RETRY_S", 0.001)
    monkeypatch.setattr("engram.cli.node_client.RETRY_MAX_S", 0.001)
    file = tmp_path / "empty.jsonl"
    writer = ExportWriter()
    head = ExportHeader(engram="0", created_at_ms=0, store_id="s", cluster_id="", after=0, session_id=None)
    await asyncio.to_thread(file.write_bytes, writer.encode_header(head) + writer.encode_trailer(0))
    url = f"http://127.0.0.1:{closed_port}"
    manner = import_online.ImportPolicy(on_conflict="stop", deletions="apply", from_line=2)

    with pytest.raises(RemoteError, match=r"no node answers at http.*nothing of it is known to be imported"):
        await import_online.import_into_node(url, [str(file)], manner, ProgressReporter())
