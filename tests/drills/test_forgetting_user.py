"""Erasure of a user with a thousand sessions, while agents keep writing, and when the node is killed partway."""

import json
import random
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from tests.drills.test_forgetting import LONG_TERM_S_MAX, Node
from tests.server_process import ServerProcess

pytestmark = [pytest.mark.timeout(600), pytest.mark.drill]

SESSIONS, MESSAGES, AGENTS = 1_000, 20, 4


@pytest.fixture
def node(tmp_path: Path, free_port: int) -> Iterator[Node]:
    with ServerProcess(tmp_path, free_port) as server:
        yield Node(server, tmp_path / "data")


class Person:
    """A user with a lot of data. The data and the user's id are both recognizable by unique markers."""

    def __init__(self, seed: int) -> None:
        chance = random.Random(seed)
        self.user_id, self.marker = (f"{chance.getrandbits(128):032x}" for _ in range(2))
        self.owner = {"session": {"user_id": self.user_id}}

    def write_data(self, node: Node) -> None:
        """Write the user's data as sessions, facts and documents."""
        for number in range(SESSIONS):
            messages = [
                {"role": "user", "content": f"{self.marker} said {number} {position}"} for position in range(MESSAGES)
            ]
            node.request("POST", f"/sessions/s{number}/messages", {"messages": messages, **self.owner})
        node.request("PUT", f"/users/{self.user_id}/core-memory", {"fact": f"a fact about {self.marker}"})
        node.request("PUT", "/sessions/s1/core-memory", {"fact": f"another fact about {self.marker}"})
        value = {"value": {"of": self.marker}, "user_id": self.user_id}
        node.request("PUT", f"/documents/notes.{self.user_id}/{self.marker}", value)


class Agent(threading.Thread):
    """Writes to a user's session until stopped, and records the log index of each write."""

    def __init__(self, node: Node, person: Person, number: int) -> None:
        super().__init__()
        self.written: list[tuple[int, str]] = []
        self.refused: list[tuple[str, str]] = []
        """The problem code and the text of each write that failed."""
        self.waited_s = 0.0
        self.is_over = threading.Event()
        self._url = f"{node.server.url}/sessions/agent-{number}/messages"
        self._owner = person.owner
        self._chance = random.Random(f"agent {number}")

    def run(self) -> None:
        while not self.is_over.is_set():
            text = f"{self._chance.getrandbits(128):032x}"
            body: dict[str, Any] = {"role": "user", "content": text, **self._owner}
            request = urllib.request.Request(
                self._url, method="POST", data=json.dumps(body).encode(), headers={"Content-Type": "application/json"}
            )
            began_s = time.perf_counter()
            try:
                with urllib.request.urlopen(request, timeout=60) as response:
                    self.written.append((int(response.headers["Engram-Index"]), text))
            except urllib.error.HTTPError as error:
                with error:
                    self.refused.append((json.load(error)["code"], text))
            self.waited_s = max(self.waited_s, time.perf_counter() - began_s)


def content(folder: Path) -> bytes:
    return b"".join(path.read_bytes() for path in folder.rglob("*") if path.is_file())


def test_a_user_is_in_no_file_though_agents_go_on_writing(node: Node, capsys: pytest.CaptureFixture[str]) -> None:
    person, other = Person(1), Person(2)
    person.write_data(node)
    node.request("POST", "/sessions/kept/messages", {"role": "user", "content": other.marker, **other.owner})
    node.wait_for_long_term(person.marker, is_present=True)
    agents = [Agent(node, person, number) for number in range(AGENTS)]
    for agent in agents:
        agent.start()
    while min(len(agent.written) for agent in agents) < 20:
        node.server.leave_alone()

    began_s = time.perf_counter()
    request = urllib.request.Request(f"{node.server.url}/users/{person.user_id}", method="DELETE")
    with urllib.request.urlopen(request, timeout=60) as response:
        index, report = int(response.headers["Engram-Index"]), json.loads(response.read())
    took_s = time.perf_counter() - began_s
    right_after = node.find_marker_locations(person.marker)
    for agent in agents:
        agent.is_over.set()
        agent.join()
    written = [each for agent in agents for each in agent.written]
    node.wait_for_long_term(person.marker, is_present=False)
    for text in (agent.written[-1][1] for agent in agents if agent.written[-1][0] < index):
        node.wait_for_long_term(text, is_present=False)

    node.server.stop()
    left = content(node.data)
    with capsys.disabled():
        waited_s = max(agent.waited_s for agent in agents)
        sys.stderr.write(
            f"\n{report['session_count']} sessions with {SESSIONS * MESSAGES} messages were forgotten in {took_s:.1f} s; "
            f"of {len(written)} other writes none waited longer than {waited_s:.2f} s\n"
        )
    assert report["session_count"] == SESSIONS + AGENTS
    assert report["namespaces"] == [["notes", person.user_id]]
    assert right_after <= {"lancedb"}
    assert person.marker.encode() not in left
    assert [text for at, text in written if at < index and text.encode() in left] == []
    assert [text for at, text in written if at > index and text.encode() not in left] == []
    assert other.marker.encode() in left
    for agent in agents:  # only the write that was under way may fail
        assert [(code, text.encode() in left) for code, text in agent.refused] in ([], [("deleted_meanwhile", False)])

    node.server.start()
    node.request("DELETE", f"/users/{person.user_id}")  # the one who came after
    node.wait_for_long_term(person.user_id, is_present=False)
    node.server.stop()
    assert person.user_id.encode() not in content(node.data)


def test_erasure_completes_after_a_crash_following_the_deletion(node: Node) -> None:
    person = Person(3)
    person.write_data(node)

    deletion = threading.Thread(target=forget, args=(node, person))
    deletion.start()
    while node.request("GET", "/users")["users"]:
        pass
    node.server.kill()
    deletion.join()
    before = node.find_marker_locations(person.marker)
    node.server.start()
    deadline_s = time.perf_counter() + LONG_TERM_S_MAX
    while node.find_marker_locations(person.marker):
        assert time.perf_counter() < deadline_s, node.request("GET", "/ready")
        node.server.leave_alone()

    assert "raft" in before
    assert node.request("GET", "/users")["users"] == []
    assert person.marker not in node.server.log
    node.server.stop()
    assert person.user_id.encode() not in content(node.data)


def forget(node: Node, person: Person) -> None:
    """Request the deletion, tolerating that the node may be killed before it responds."""
    with suppress(OSError):
        node.request("DELETE", f"/users/{person.user_id}")
