"""The audit of reads: what stands in its files, who may read them, and how long they are kept."""

import asyncio
import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from engram.api.audit import Audit
from engram.api.auth.rights import OPEN
from tests.api.auth.keyed import Keyed
from tests.api.node import Node, StoppedClock

MESSAGE = {"role": "user", "content": "a secret of ann"}


def lines(folder: Path) -> Sequence[Any]:
    return [json.loads(line) for path in sorted(folder.glob("*.jsonl")) for line in path.read_text().splitlines()]


def names(folder: Path) -> Sequence[str]:
    return sorted(path.name for path in folder.iterdir())


async def written(audit: Audit) -> None:
    """Let the audit run until it has written everything."""
    task = asyncio.get_running_loop().create_task(audit.run())
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])


@pytest.fixture
def audit(node: Node) -> Audit:
    """Let the node write down what is read; ask for it before `http`."""
    node.audit = Audit(node.folder / "audit", StoppedClock())
    return node.audit


async def test_each_read_is_a_line_without_ids_and_texts(audit: Audit, http: aiohttp.ClientSession, node: Node) -> None:
    client = Keyed(http, {})
    _, admin = await client.make(None, rights=["operator"])
    _, made = await client.make(admin["key"], rights=["read", "write"])
    key = made["key"]
    await client.ask("POST", "/sessions/of-ann/messages", key, json=MESSAGE)
    asked = {"X-Request-ID": "r-1"}

    await client.ask("GET", "/sessions/of-ann/context?query=secret", key, headers=asked)
    await client.ask("POST", "/search", key, json={"query": "secret", "user_id": "ann"}, headers=asked)
    await client.ask("GET", "/sessions/unknown", key, headers=asked)
    await client.ask("GET", "/backup", key, headers=asked)
    await client.ask("GET", "/events", headers=asked)
    await client.ask("GET", "/health", key)
    await written(audit)

    said = lines(node.folder / "audit")
    assert [(each["route"], each["key"], each["session"], each["status"]) for each in said] == [
        ("GET /sessions/{session_id}/context", made["id"], 3, 200),
        ("POST /search", made["id"], None, 200),
        ("GET /sessions/{session_id}", made["id"], None, 404),
        ("GET /backup", made["id"], None, 403),
        ("GET /events", None, None, 401),
    ]
    assert [each["tenant"] for each in said] == ["default"] * 4 + [None]
    assert said[0] == {
        "at": "2026-05-01T00:00:00.000Z", "key": made["id"], "tenant": "default",
        "route": "GET /sessions/{session_id}/context", "session": 3, "status": 200, "index": 3, "request_id": "r-1",
    }  # fmt: skip
    [path] = (node.folder / "audit").iterdir()
    assert (path.name, path.stat().st_mode & 0o777) == ("2026-05-01.jsonl", 0o600)
    assert not [word for word in ("of-ann", "secret", "unknown") if word in path.read_text()]


async def test_a_batch_of_documents_is_recorded_since_it_may_read(
    audit: Audit, http: aiohttp.ClientSession, node: Node
) -> None:
    await http.post("/documents/batch", json={"ops": [{"get": {"namespace": ["notes"], "key": "home"}}]})
    await written(audit)

    assert [(each["route"], each["status"]) for each in lines(node.folder / "audit")] == [
        ("POST /documents/batch", 200)
    ]


async def test_files_are_kept_for_90_days(tmp_path: Path) -> None:
    for name in ("2026-01-30.jsonl", "2026-01-31.jsonl", "notes.txt"):
        (tmp_path / name).touch()

    await written(Audit(tmp_path, StoppedClock()))

    assert names(tmp_path) == ["2026-01-31.jsonl", "notes.txt"]


async def test_what_the_disk_refuses_is_written_later(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    folder = tmp_path / "audit"
    folder.touch()
    audit = Audit(folder, StoppedClock())
    audit.note(OPEN, "GET /sessions", None, 200, 1, "r")

    await written(audit)
    assert "cannot be written" in caplog.text
    folder.unlink()
    await written(audit)

    assert len(lines(folder)) == 1
