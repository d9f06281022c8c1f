"""No version of a forgotten statement remains in any file of the node, nor does knowledge from a deleted message."""

import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.drills.test_forgetting import Node
from tests.server_process import ServerProcess

MARKERS = {name: f"{random.Random(name).getrandbits(128):032x}" for name in ("said", "corrected", "forgotten", "kept")}


@pytest.fixture
def node(tmp_path: Path, free_port: int) -> Iterator[Node]:
    with ServerProcess(tmp_path, free_port) as server:
        yield Node(server, tmp_path / "data")


@pytest.mark.node
def test_a_forgotten_statement_is_in_no_file(node: Node) -> None:
    def state(url: str, name: str, statement_id: str, **others: str) -> None:
        statement = {"relation": "code", "object": MARKERS[name], "id": statement_id, **others}
        node.request("POST", url, {"statements": [statement]})

    text = f"My friend Ana{MARKERS['said']} called"
    node.request(
        "POST", "/sessions/s1/messages", {"role": "user", "content": text, "id": "m1", "session": {"user_id": "ann"}}
    )
    state("/sessions/s1/knowledge", "said", "st-1", message_id="m1")
    state("/users/ann/knowledge", "corrected", "st-2")
    state("/users/ann/knowledge", "forgotten", "st-2")
    state("/users/ann/knowledge", "kept", "st-3")
    node.request("PUT", "/sessions/s1/visibility", {"visibility": "Shared"})
    edges = node.request("GET", "/knowledge/global")["edges"]
    assert len(edges) == 2  # what the message says, too
    stated = edges[-1]["sources"][0]["index"]
    assert MARKERS["forgotten"] in node.request("GET", "/sessions/s1/context")["context"]
    assert all(node.find_marker_locations(marker) for marker in MARKERS.values())

    node.request("DELETE", "/sessions/s1/messages/m1")
    node.request("DELETE", "/users/ann/knowledge/statements/st-2")

    assert [name for name, marker in MARKERS.items() if node.find_marker_locations(marker)] == ["kept"]
    for path in ("/sessions/s1/knowledge?history=true", "/sessions/s1/knowledge/export", "/knowledge/global"):
        assert node.request("GET", path)["edges"] == []
    assert node.request("GET", f"/sessions/s1/knowledge?as_of={stated}")["edges"] == []
    context = node.request("GET", "/sessions/s1/context")["context"]
    assert [name for name, marker in MARKERS.items() if marker in context] == ["kept"]
    assert [edge["to"] for edge in node.request("GET", "/users/ann/knowledge")["edges"]] == [MARKERS["kept"]]
