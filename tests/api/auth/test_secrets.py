"""Nothing that a node writes opens it: keys are made and used, and then all its files, copies and log lines are searched."""

import base64
import json
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from engram.api.auth.key_format import BASE62_DIGITS, SEED_BYTES
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.node

OPERATOR = "an operator's key, forty characters long"


def send_request(node: ServerProcess, method: str, path: str, key: str, body: Any = None, **headers: str) -> bytes:
    data = None if body is None else json.dumps(body).encode()
    sent = {"Authorization": f"Bearer {key}", "Content-Type": "application/json", **headers}
    request = urllib.request.Request(node.url + path, data, sent, method=method)
    try:
        with urllib.request.urlopen(request, timeout=60) as response:
            return bytes(response.read())
    except urllib.error.HTTPError as error:
        return error.read()


def list_secret_encodings(key: str) -> Sequence[bytes]:
    """Return what would be enough to use a key: its secret as it is written, and the number that this stands for."""
    secret = key.rpartition("_")[2][:43]
    number = 0
    for digit in secret:
        number = number * len(BASE62_DIGITS) + BASE62_DIGITS.index(digit)
    seed = number.to_bytes(SEED_BYTES, "big")
    return [
        secret.encode(),
        seed,
        seed.hex().encode(),
        base64.b64encode(seed),
        base64.urlsafe_b64encode(seed).rstrip(b"="),
    ]


@pytest.fixture
def node(tmp_path: Path) -> Iterator[ServerProcess]:
    (tmp_path / "operator.key").write_text(OPERATOR)
    settings = {"ENGRAM_OPERATOR_KEY_FILE": str(tmp_path / "operator.key"), "LOG_LEVEL": "debug"}
    with ServerProcess(tmp_path / "node", find_free_port(), settings) as started:
        yield started


def test_no_file_backup_or_log_contains_a_key_secret(node: ServerProcess, tmp_path: Path) -> None:
    def make(by: str, **fields: Any) -> Mapping[str, str]:
        created: Mapping[str, str] = json.loads(send_request(node, "POST", "/keys", by, {"name": "a key", **fields}))
        return created

    admin = make(OPERATOR, rights=["operator"])
    owner = make(admin["key"], rights=["tenant"])
    created = [admin, owner, make(owner["key"], rights=["read", "write"], user_id="ann")]
    created.append(
        json.loads(send_request(node, "POST", f"/keys/{created[-1]['id']}/rotate", owner["key"], {"overlap_s": 60}))
    )
    for key in [OPERATOR, *(each["key"] for each in created)]:
        for method, path, body in (
            ("GET", "/me", None),
            ("POST", "/sessions/s1/messages", {"role": "user", "content": "hello"}),
            ("POST", "/sessions/s1/search", {"query": "hello"}),
            ("GET", "/nowhere", None),
            ("POST", "/sessions", {"session_id": 1}),
        ):
            send_request(node, method, path, key, body, **{"Engram-Tenant": "default"})
            send_request(node, method, path, f"{key}x", body)  # a typing error
    send_request(node, "DELETE", f"/keys/{created[2]['id']}", owner["key"])
    copies = {
        path: send_request(node, "GET", path, admin["key"], **{"Engram-Tenant": "default"})
        for path in ("/backup", "/export", "/events?include=refused", "/metrics", "/recalls", "/keys", "/ready")
    }
    node.stop()

    written = {str(path): path.read_bytes() for path in (tmp_path / "node").rglob("*") if path.is_file()}
    secrets = [OPERATOR.encode(), *(form for each in created for form in list_secret_encodings(each["key"]))]
    holding = {location for location, data in (written | copies).items() if admin["id"].encode() in data}
    assert {"/backup", "/keys", str(node.data / "projections.db")} <= holding
    assert "request refused" in node.log
    leaks = [
        (location, secret) for location, data in (written | copies).items() for secret in secrets if secret in data
    ]
    assert leaks == []
