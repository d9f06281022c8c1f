"""Nothing that a node writes opens it: keys are made and used, and then all its files, copies and log lines are searched."""

import base64
import json
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from engram.api.auth.credentials import DIGITS, SEED_BYTES
from tests.server_process import ServerProcess, find_free_port

pytestmark = pytest.mark.thorough

OPERATOR = "an operator's key, forty characters long"


def ask(node: ServerProcess, method: str, path: str, key: str, body: Any = None, **headers: str) -> bytes:
    data = None if body is None else json.dumps(body).encode()
    sent = {"Authorization": f"Bearer {key}", "Content-Type": "application/json", **headers}
    request = urllib.request.Request(node.url + path, data, sent, method=method)
    try:
        with urllib.request.urlopen(request, timeout=60) as answer:
            return bytes(answer.read())
    except urllib.error.HTTPError as error:
        return error.read()


def forms(key: str) -> Sequence[bytes]:
    """Return what would be enough to use a key: its secret as it is written, and the number that this stands for."""
    secret = key.rpartition("_")[2][:43]
    number = 0
    for digit in secret:
        number = number * len(DIGITS) + DIGITS.index(digit)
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


def test_nothing_that_is_written_opens_a_door(node: ServerProcess, tmp_path: Path) -> None:
    def make(by: str, **wanted: Any) -> Mapping[str, str]:
        made: Mapping[str, str] = json.loads(ask(node, "POST", "/keys", by, {"name": "a key", **wanted}))
        return made

    admin = make(OPERATOR, rights=["operator"])
    owner = make(admin["key"], rights=["tenant"])
    made = [admin, owner, make(owner["key"], rights=["read", "write"], user_id="ann")]
    made.append(json.loads(ask(node, "POST", f"/keys/{made[-1]['id']}/rotate", owner["key"], {"overlap_s": 60})))
    for key in [OPERATOR, *(each["key"] for each in made)]:
        for method, path, body in (
            ("GET", "/me", None),
            ("POST", "/sessions/s1/messages", {"role": "user", "content": "hello"}),
            ("POST", "/sessions/s1/search", {"query": "hello"}),
            ("GET", "/nowhere", None),
            ("POST", "/sessions", {"session_id": 1}),
        ):
            ask(node, method, path, key, body, **{"Engram-Tenant": "default"})
            ask(node, method, path, f"{key}x", body)  # a typing error
    ask(node, "DELETE", f"/keys/{made[2]['id']}", owner["key"])
    copies = {
        path: ask(node, "GET", path, admin["key"], **{"Engram-Tenant": "default"})
        for path in ("/backup", "/export", "/events?include=refused", "/metrics", "/recalls", "/keys", "/ready")
    }
    node.stop()

    written = {str(path): path.read_bytes() for path in (tmp_path / "node").rglob("*") if path.is_file()}
    secrets = [OPERATOR.encode(), *(form for each in made for form in forms(each["key"]))]
    holding = {place for place, data in (written | copies).items() if admin["id"].encode() in data}
    assert {"/backup", "/keys", str(node.data / "projections.db")} <= holding
    assert "request refused" in node.log
    found = [(place, secret) for place, data in (written | copies).items() for secret in secrets if secret in data]
    assert found == []
