"""Deleted documents remain in no file of the node."""

import random
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from engram.cli import main
from engram.events import Event, RecordPut, SessionCreated
from engram.import_export.export_format import ExportHeader, ExportWriter
from engram.session_ids import namespace_session_id
from tests.cli.data_folder import AT_MS
from tests.drills.test_forgetting import Node
from tests.server_process import ServerProcess

pytestmark = pytest.mark.drill

MARKERS = {name: f"{random.Random(name).getrandbits(128):032x}" for name in ("deleted", "replaced", "owned", "kept")}


def put(namespace: str, key: str, marker: str) -> Event:
    return RecordPut(session_id=namespace_session_id([namespace]), at_ms=AT_MS, key=key, value=f'{{"is":"{marker}"}}')


def exported(entries: Sequence[Sequence[Event]]) -> bytes:
    writer = ExportWriter()
    lines = [
        writer.encode_header(
            ExportHeader(engram="0", created_at_ms=1, store_id="a-store", cluster_id="", after=0, session_id=None)
        )
    ]
    lines += [writer.encode_entry(index, events) for index, events in enumerate(entries, 1)]
    return b"".join([*lines, writer.encode_trailer(len(entries))])


@pytest.fixture
def node(tmp_path: Path, free_port: int) -> Iterator[Node]:
    """Return a node with the documents of MARKERS."""
    owned = SessionCreated(session_id=namespace_session_id(["owned"]), at_ms=AT_MS, user_id="ann")
    export = tmp_path / "documents.jsonl"
    export.write_bytes(
        exported(
            [
                [owned],
                [put("notes", "doomed", MARKERS["replaced"])],
                [put("notes", "doomed", MARKERS["deleted"])],
                [put("notes", "kept", MARKERS["kept"])],
                [put("owned", "k", MARKERS["owned"])],
            ]
        )
    )
    assert main(["import", str(export), "--data-dir", str(tmp_path / "data")]) == 0
    with ServerProcess(tmp_path, free_port) as server:
        yield Node(server, tmp_path / "data")


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_deleted_document_is_in_no_file(node: Node, *, is_killed: bool) -> None:
    before = node.find_marker_locations(MARKERS["deleted"])

    node.request("DELETE", "/documents/notes/doomed")
    right_after = node.find_marker_locations(MARKERS["deleted"]) | node.find_marker_locations(MARKERS["replaced"])
    if is_killed:
        node.server.kill()
        node.server.start()

    assert "raft" in before
    assert right_after == set()
    assert node.request("GET", "/documents/notes/kept")["value"] == {"is": MARKERS["kept"]}
    assert node.server.stop() == 0
    assert node.find_marker_locations(MARKERS["deleted"]) | node.find_marker_locations(MARKERS["replaced"]) == set()
    assert node.find_marker_locations(MARKERS["kept"]) >= {"raft", "projections.db"}


def test_documents_of_a_forgotten_user_are_in_no_file(node: Node) -> None:
    assert "raft" in node.find_marker_locations(MARKERS["owned"])

    node.request("DELETE", "/users/ann")

    assert node.server.stop() == 0
    assert node.find_marker_locations(MARKERS["owned"]) == set()
    assert node.find_marker_locations(MARKERS["kept"]) >= {"raft", "projections.db"}
