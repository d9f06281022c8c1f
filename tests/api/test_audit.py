"""The audit of reads: what stands in its files, who may read them, and how long they are kept."""

import asyncio
import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from engram.api.audit import AuditLog
from engram.api.auth.rights import OPEN_ACCESS
from engram.util.clock import DAY_MS
from tests.api.auth.keyed import KeyedClient
from tests.api.node import NOW_MS, Node, StoppedClock
from tests.workers.test_expiry_clock import SettableClock

MESSAGE = {"role": "user", "content": "a secret of ann"}


def read_audit_lines(folder: Path) -> Sequence[Any]:
    return [json.loads(line) for path in sorted(folder.glob("*.jsonl")) for line in path.read_text().splitlines()]


def names(folder: Path) -> Sequence[str]:
    return sorted(path.name for path in folder.iterdir())


async def written(audit: AuditLog) -> None:
    """Let the audit run until it has written everything."""
    task = asyncio.get_running_loop().create_task(audit.run())
    await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])


@pytest.fixture
def audit(node: Node) -> AuditLog:
    """Let the node write down what is read; ask for it before `http`."""
    node.audit = AuditLog(node.folder / "audit", StoppedClock())
    return node.audit


async def test_each_read_is_a_line_without_ids_and_texts(
    audit: AuditLog, http: aiohttp.ClientSession, node: Node
) -> None:
    client = KeyedClient(http, {})
    _, admin = await client.create_key(None, rights=["operator"])
    _, created = await client.create_key(admin["key"], rights=["read", "write"])
    key = created["key"]
    await client.request("POST", "/sessions/of-ann/messages", key, json=MESSAGE)
    headers = {"X-Request-ID": "r-1"}

    await client.request("GET", "/sessions/of-ann/context?query=secret", key, headers=headers)
    await client.request("POST", "/search", key, json={"query": "secret", "user_id": "ann"}, headers=headers)
    await client.request("POST", "/context", key, json={"query": "secret", "user_id": "ann"}, headers=headers)
    await client.request("GET", "/sessions/unknown", key, headers=headers)
    await client.request("GET", "/backup", key, headers=headers)
    await client.request("GET", "/events", headers=headers)
    await client.request("GET", "/health", key)
    await written(audit)

    records = read_audit_lines(node.folder / "audit")
    assert [(each["route"], each["key"], each["session"], each["status"]) for each in records] == [
        ("GET /sessions/{session_id}/context", created["id"], 3, 200),
        ("POST /search", created["id"], None, 200),
        ("POST /context", created["id"], None, 200),
        ("GET /sessions/{session_id}", created["id"], None, 404),
        ("GET /backup", created["id"], None, 403),
        ("GET /events", None, None, 401),
    ]
    assert [each["tenant"] for each in records] == ["default"] * 5 + [None]
    assert records[0] == {
        "at": "2026-05-01T00:00:00.000Z", "key": created["id"], "tenant": "default",
        "route": "GET /sessions/{session_id}/context", "session": 3, "status": 200, "index": 3, "request_id": "r-1",
    }  # fmt: skip
    [path] = (node.folder / "audit").iterdir()
    assert (path.name, path.stat().st_mode & 0o777) == ("2026-05-01.jsonl", 0o600)
    assert not [word for word in ("of-ann", "secret", "unknown") if word in path.read_text()]


async def test_a_batch_of_documents_is_recorded_since_it_may_read(
    audit: AuditLog, http: aiohttp.ClientSession, node: Node
) -> None:
    await http.post("/documents/batch", json={"ops": [{"get": {"namespace": ["notes"], "key": "home"}}]})
    await written(audit)

    assert [(each["route"], each["status"]) for each in read_audit_lines(node.folder / "audit")] == [
        ("POST /documents/batch", 200)
    ]


async def test_files_are_kept_for_90_days_of_the_expiry_clock(tmp_path: Path) -> None:
    for name in ("2026-01-30.jsonl", "2026-01-31.jsonl", "notes.txt"):
        (tmp_path / name).touch()

    await written(AuditLog(tmp_path, SettableClock(NOW_MS + 60 * DAY_MS), StoppedClock()))

    assert names(tmp_path) == ["2026-01-31.jsonl", "notes.txt"]


async def test_lines_are_written_later_after_a_disk_error(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    folder = tmp_path / "audit"
    folder.touch()
    audit = AuditLog(folder, StoppedClock())
    audit.record_read(OPEN_ACCESS, "GET /sessions", None, 200, 1, "r")

    await written(audit)
    assert "cannot be written" in caplog.text
    folder.unlink()
    await written(audit)

    assert len(read_audit_lines(folder)) == 1
