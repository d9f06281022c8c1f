"""Black-box tests of erasure: deleted data remains in no file of the node."""

import json
import random
import shutil
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from engram.cli import main
from engram.projections.lance.indexes import INDEX_NAMES
from tests.drills.subjects import MESSAGES, Subject, find_marker_locations
from tests.projections.index_files import index_files_with, list_committed_segments, list_files
from tests.server_process import ServerProcess

OTHERS = 300
"""Number of short sessions in the deleted tenant: enough to kill the node partway through deleting them."""

LONG_TERM_S_MAX = 60.0
"""The long-term store is updated asynchronously: rows take a second, an erasure less."""


class Node:
    """A server and its files."""

    def __init__(self, server: ServerProcess, data: Path, tenant: str = "default") -> None:
        self.server = server
        self.data = data
        self.tenant = tenant

    def request(self, method: str, path: str, body: object = None) -> Any:
        """Send a request and return the response's JSON, or None if it has no body.

        Raises:
            urllib.error.HTTPError: The response has an error status.
        """
        request = urllib.request.Request(
            f"{self.server.url}{path}",
            method=method,
            data=None if body is None else json.dumps(body).encode(),
            headers={"Content-Type": "application/json", "Engram-Tenant": self.tenant},
        )
        with urllib.request.urlopen(request, timeout=60) as response:
            content = response.read()
        return json.loads(content) if content else None

    def hear(self, subject: Subject) -> None:
        """Write all of a subject's data to the node, in every supported form."""
        messages = f"/sessions/{subject.session_id}/messages"
        for number in range(MESSAGES // 2):
            self.request("POST", messages, subject.message(number))
        self.request(
            "POST", messages, {"messages": [subject.message(number) for number in range(MESSAGES // 2, MESSAGES)]}
        )
        self.request("PUT", f"/sessions/{subject.session_id}/core-memory", {"fact": f"a fact about {subject.marker}"})
        self.search(subject)
        self.request("GET", f"/sessions/{subject.session_id}/context?query=number+7")

    def search(self, subject: Subject) -> list[Any]:
        """Return the hits of a search in the subject's session."""
        response = self.request("POST", f"/sessions/{subject.session_id}/search", {"query": "said number", "top_k": 5})
        hits: list[Any] = response["results"]
        return hits

    def find_marker_locations(self, marker: str) -> set[str]:
        """Return the top-level folders and files in the data folder that contain `marker`."""
        return find_marker_locations(self.data, marker)

    def wait_for_long_term(self, marker: str, *, is_present: bool) -> None:
        """Wait until the presence of `marker` in the long-term store's files equals `is_present`."""
        deadline_s = time.perf_counter() + LONG_TERM_S_MAX
        while ("lancedb" in self.find_marker_locations(marker)) is not is_present:
            assert time.perf_counter() < deadline_s, self.request("GET", "/ready")
            self.server.leave_alone()

    def summarize(self, subject: Subject) -> str:
        """Request a summary of the subject's earliest messages, and return its text."""
        self.request("POST", f"/sessions/{subject.session_id}/consolidate")
        deadline_s = time.perf_counter() + LONG_TERM_S_MAX
        while not (summaries := self.request("GET", f"/sessions/{subject.session_id}/summaries")["summaries"]):
            assert time.perf_counter() < deadline_s, self.request("GET", "/ready")
            self.server.leave_alone()
        text: str = summaries[0]["text"]
        return text

    def finds(self, subject: Subject) -> bool:
        """Return whether a search of the subject's session finds something."""
        try:
            return bool(self.search(subject))
        except urllib.error.HTTPError as error:
            error.close()
            if error.code != 404:
                raise
            return False


@pytest.fixture
def node(tmp_path: Path, free_port: int) -> Iterator[Node]:
    with ServerProcess(tmp_path, free_port) as server:
        yield Node(server, tmp_path / "data")


@pytest.fixture
def doomed() -> Subject:
    return Subject("doomed", random.Random(1))


@pytest.fixture
def survivor() -> Subject:
    return Subject("kept", random.Random(2))


@pytest.mark.node
def test_a_deleted_session_is_in_no_file(node: Node, doomed: Subject, survivor: Subject) -> None:
    node.hear(doomed)
    node.hear(survivor)
    node.wait_for_long_term(doomed.marker, is_present=True)
    before = node.find_marker_locations(doomed.marker)

    node.request("DELETE", f"/sessions/{doomed.session_id}")
    right_after = node.find_marker_locations(doomed.marker)
    node.wait_for_long_term(doomed.marker, is_present=False)

    assert {"raft", "lancedb"} <= before
    assert right_after <= {"lancedb"}
    assert not node.finds(doomed)
    assert node.finds(survivor)
    assert doomed.marker not in node.server.log
    assert node.server.stop() == 0
    assert node.find_marker_locations(doomed.marker) == set()
    assert node.find_marker_locations(survivor.marker) >= {"raft", "projections.db", "lancedb"}


@pytest.mark.node
@pytest.mark.parametrize("is_rebuilt", [False, True])
def test_deleted_metadata_facts_and_statements_are_in_no_file(node: Node, tmp_path: Path, *, is_rebuilt: bool) -> None:
    names = ("key", "value", "fact", "user_fact", "statement", "derived", "kept")
    markers = {name: Subject(name, random.Random(name)).marker for name in names}
    message = {"id": "m", "role": "user", "content": "Hello", "metadata": {markers["key"]: markers["value"]}}
    node.request("POST", "/sessions/s/messages", {**message, "session": {"user_id": "ann"}})
    for path, name in (("/sessions/s", "fact"), ("/sessions/s", "kept"), ("/users/ann", "user_fact")):
        node.request("PUT", f"{path}/core-memory", {"id": name, "fact": markers[name]})
    for name, source in (("statement", {}), ("derived", {"message_id": "m"})):
        statement = {"id": name, "relation": "code", "object": markers[name], **source}
        node.request("POST", "/sessions/s/knowledge", {"statements": [statement]})
    for marker in markers.values():
        node.wait_for_long_term(marker, is_present=True)
    shutil.copytree(node.data / "lancedb", tmp_path / "earlier")

    node.request("DELETE", "/users/ann/core-memory/user_fact")
    node.wait_for_long_term(markers["user_fact"], is_present=False)
    for path in ("core-memory/fact", "knowledge/statements/statement", "messages/m"):
        node.request("DELETE", f"/sessions/s/{path}")
    assert node.server.stop() == 0
    if is_rebuilt:  # as after a crash between the erasure of the log and that of LanceDB, with the read models lost
        shutil.rmtree(node.data / "lancedb")
        shutil.copytree(tmp_path / "earlier", node.data / "lancedb")
        (node.data / "projections.db").unlink()
        node.server.start()
        assert node.server.stop() == 0

    assert [name for name, marker in markers.items() if node.find_marker_locations(marker)] == ["kept"]
    # On a busy machine a stop deletes the tables, and the next start refills them.
    if "has not erased in time" in node.server.log:
        node.server.start()
        node.wait_for_long_term(markers["kept"], is_present=True)
        assert node.server.stop() == 0
    assert "lancedb" in node.find_marker_locations(markers["kept"])
    assert main(["verify", "--data-dir", str(node.data)]) == 0


@pytest.mark.drill
@pytest.mark.timeout(300)
def test_a_deleted_session_is_in_no_file_of_an_index(node: Node, doomed: Subject, survivor: Subject) -> None:
    node.hear(doomed)
    node.hear(survivor)
    for number in count():  # until the session's rows are in a full part, which depends on when small files are merged
        messages = [{"role": "user", "content": f"Parcel {number} {each}"} for each in range(500)]
        node.request("POST", f"/sessions/other{number}/messages", {"messages": messages})
        while "to index" in str(node.request("GET", "/ready")):
            node.server.leave_alone()
        # `/ready` lags behind: a dictionary can be on disk while the other segments of its part are not built yet.
        old_segments = list_committed_segments(node.data / "lancedb" / "memories.lance")
        if any(index_files_with(segment, doomed.marker) for segment in old_segments):
            break

    node.request("DELETE", f"/sessions/{doomed.session_id}")
    node.wait_for_long_term(doomed.marker, is_present=False)

    assert node.server.stop() == 0
    assert node.find_marker_locations(doomed.marker) == set()
    emptied = [segment for segment in old_segments if not list_files(segment)]
    assert len(emptied) >= len(INDEX_NAMES), "one segment of each index had its words, or the codes of its vectors"


@pytest.mark.drill
def test_deleted_session_stays_erased_after_restoring_an_older_backup(
    node: Node, tmp_path: Path, doomed: Subject, survivor: Subject
) -> None:
    node.hear(doomed)
    node.hear(survivor)
    backup, deletions = tmp_path / "older.backup", tmp_path / "deletions.jsonl"
    assert main(["backup", "--url", node.server.url, str(backup)]) == 0

    node.request("DELETE", f"/sessions/{doomed.session_id}")
    assert main(["export", "--url", node.server.url, "--only", "deletions", str(deletions)]) == 0
    node.server.stop()
    shutil.rmtree(node.data)
    assert main(["restore", str(backup), "--forgotten", str(deletions), "--data-dir", str(node.data)]) == 0

    assert doomed.marker.encode() in backup.read_bytes()
    assert node.find_marker_locations(doomed.marker) == set()
    assert node.find_marker_locations(survivor.marker) == {"raft", "projections.db"}
    node.server.start()
    assert node.finds(survivor)
    assert not node.finds(doomed)
    assert node.find_marker_locations(doomed.marker) == set()


@pytest.mark.drill
def test_deleted_session_stays_erased_after_a_rebuild(node: Node, doomed: Subject, survivor: Subject) -> None:
    node.hear(doomed)
    node.hear(survivor)
    node.request("DELETE", f"/sessions/{doomed.session_id}")
    node.server.stop()
    (node.data / "projections.db").unlink()

    node.server.start()
    node.wait_for_long_term(doomed.marker, is_present=False)

    assert not node.finds(doomed)
    assert node.finds(survivor)
    assert node.find_marker_locations(doomed.marker) == set()


@pytest.mark.drill
def test_a_deleted_message_is_in_no_file_and_its_neighbours_stay(
    node: Node, survivor: Subject, doomed: Subject
) -> None:
    node.hear(survivor)
    call = {"id": "call_1", "type": "function", "function": {"name": "tell", "arguments": doomed.marker}}
    message = {
        "id": "secret",
        "role": "assistant",
        "content": f"my secret is {doomed.marker}",
        "tool_calls": [call],
        "data": {"whose": [doomed.marker]},
        "metadata": {"tags": [doomed.marker]},
    }
    node.request(
        "POST",
        f"/sessions/{survivor.session_id}/messages",
        {"messages": [message, {**survivor.message(0), "id": "next"}]},
    )
    node.wait_for_long_term(doomed.marker, is_present=True)

    node.request("DELETE", f"/sessions/{survivor.session_id}/messages/secret")
    right_after = node.find_marker_locations(doomed.marker)
    node.wait_for_long_term(doomed.marker, is_present=False)

    assert right_after <= {"lancedb"}
    assert node.request("GET", f"/sessions/{survivor.session_id}/messages/next")["content"] == first_message_text(
        survivor
    )
    node.server.stop()
    assert node.find_marker_locations(doomed.marker) == set()


@pytest.mark.drill
def test_a_summary_goes_with_a_message_that_it_quotes(
    tmp_path: Path, free_port: int, survivor: Subject, doomed: Subject
) -> None:
    with ServerProcess(tmp_path, free_port, {"SUMMARIZER": "mock"}) as server:
        node = Node(server, tmp_path / "data")
        message = {"id": "secret", "role": "user", "content": f"my secret is {doomed.marker}"}
        others = [survivor.message(number) for number in range(MESSAGES)]
        node.request("POST", f"/sessions/{survivor.session_id}/messages", {"messages": [message, *others]})
        quoting = node.summarize(survivor)

        node.request("DELETE", f"/sessions/{survivor.session_id}/messages/secret")
        right_after = node.find_marker_locations(doomed.marker)
        new_summary = node.summarize(survivor)
        node.wait_for_long_term(doomed.marker, is_present=False)

        assert doomed.marker in quoting
        assert right_after <= {"lancedb"}
        assert doomed.marker not in new_summary
        assert survivor.marker in new_summary
        assert server.stop() == 0
        assert node.find_marker_locations(doomed.marker) == set()


def first_message_text(subject: Subject) -> str:
    content: str = subject.message(0)["content"]
    return content


@pytest.mark.drill
def test_erasure_completes_after_a_crash_right_after_the_deletion(
    node: Node, doomed: Subject, survivor: Subject
) -> None:
    node.hear(doomed)
    node.hear(survivor)
    node.wait_for_long_term(doomed.marker, is_present=True)

    node.request("DELETE", f"/sessions/{doomed.session_id}")
    node.server.kill()
    node.server.start()
    node.wait_for_long_term(doomed.marker, is_present=False)

    assert not node.finds(doomed)
    assert node.finds(survivor)
    assert node.find_marker_locations(doomed.marker) == set()


@pytest.mark.drill
def test_a_deleted_tenant_is_in_no_file_though_the_node_is_killed_halfway(
    node: Node, doomed: Subject, survivor: Subject
) -> None:
    node.request("PUT", "/tenants/acme")
    theirs = Node(node.server, node.data, "acme")
    theirs.hear(doomed)
    for number in range(OTHERS):
        theirs.request("POST", f"/sessions/other-{number}/messages", doomed.message(number))
    node.hear(survivor)
    node.wait_for_long_term(doomed.marker, is_present=True)

    node.request("DELETE", "/tenants/acme")
    while (left := sessions_left(node)) == OTHERS + 1:
        pass
    node.server.kill()
    node.server.start()
    while sessions_left(node) is not None:
        node.server.leave_alone()
    right_after = node.find_marker_locations(doomed.marker)
    node.wait_for_long_term(doomed.marker, is_present=False)

    assert left is not None
    assert 0 < left < OTHERS + 1
    assert right_after <= {"lancedb"}
    assert node.finds(survivor)
    assert doomed.marker not in node.server.log
    node.server.stop()
    assert node.find_marker_locations(doomed.marker) == set()


def sessions_left(node: Node) -> int | None:
    """Return how many sessions of the deleted tenant remain, or None once the tenant no longer exists."""
    try:
        left: int = node.request("GET", "/tenants/acme")["sessions"]
    except urllib.error.HTTPError as error:
        error.close()
        if error.code != 404:
            raise
        return None
    return left
