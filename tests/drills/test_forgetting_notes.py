"""A forgotten note is in no file of the node, nor is anything that was deleted while the model was reading it."""

import random
import sqlite3
import string
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.held_calls import HeldCalls
from tests.deadlines import DEADLINE_S
from tests.drills.test_forgetting import Node
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess

pytestmark = [pytest.mark.timeout(300), pytest.mark.node, pytest.mark.long]


class Person:
    """A user with one session. The markers have only letters: a note with a long word of letters and digits is dropped as a secret."""

    def __init__(self, name: str) -> None:
        rng = random.Random(name)
        (
            self.user_id,
            self.session_id,
            self.quote,
            self.text,
            self.correction,
            self.other_quote,
            self.cue,
            self.asked,
        ) = ("".join(rng.choices(string.ascii_lowercase, k=32)) for _ in range(8))
        self.paths = {
            "question": f"/sessions/{self.session_id}/messages/m0",
            "message": f"/sessions/{self.session_id}/messages/m1",
            "messages": f"/sessions/{self.session_id}/messages",
            "session": f"/sessions/{self.session_id}",
            "user": f"/users/{self.user_id}",
        }

    def write_messages(self, node: Node) -> None:
        """Write a question and two replies, which the model reads in one call. The note of the first is an edge of the graph, too."""
        messages = [
            {"id": "m0", "role": "assistant", "content": f"Do you still live near {self.asked}?"},
            {"id": "m1", "role": "user", "content": f"[home] I live in {self.quote}"},
            {"id": "m2", "role": "user", "content": f"[likes] I like {self.other_quote}"},
        ]
        body = {"messages": messages, "session": {"user_id": self.user_id}}
        node.request("POST", f"/sessions/{self.session_id}/messages", body)

    def list_notes(self, node: Node) -> dict[str, Any]:
        """Return the notes by the id of their message."""
        return {note["message_id"]: note for note in node.request("GET", f"/users/{self.user_id}/notes")["notes"]}

    def list_traces(self, deleted: str) -> list[str]:
        """Return the markers that must be gone with what a path names."""
        of_note = [self.text, self.cue, self.correction]
        of_session = [*of_note, self.asked, self.quote, self.other_quote]
        return {
            "question": [*of_note, self.asked],
            "message": [*of_note, self.quote],
            "messages": of_session,
            "session": of_session,
            "user": [*of_session, self.user_id, self.session_id],
        }[deleted]


DOOMED, KEPT = Person("doomed"), Person("kept")


class ParaphrasingNoteTaker(FakeNoteTaker):
    """Gives the note of each person's first message a word of the question, and a text and a cue with markers that no message has."""

    mixes_messages = False
    """Whether the note of the doomed person's second message has a word of the first, if both are in the prompt."""

    def answer(self, prompt: str) -> str:
        answer = super().answer(prompt)
        for person in (DOOMED, KEPT):
            asked = person.asked if person.asked in prompt else ""
            answer = answer.replace(
                f'Noted: I live in {person.quote}"',
                f'The user lives in {person.quote} near {asked} {person.text}", "cues": ["the way to {person.cue}"]',
            )
        if self.mixes_messages and DOOMED.quote in prompt:
            answer = answer.replace("Noted: I like", f"The user from {DOOMED.quote} likes")
        return answer


@pytest.fixture
def model() -> Iterator[FakeNoteTaker]:
    with ParaphrasingNoteTaker() as model:
        yield model


@pytest.fixture
def node(tmp_path: Path, free_port: int, model: FakeNoteTaker) -> Iterator[Node]:
    with ServerProcess(tmp_path, free_port, model.environment) as server:
        node = Node(server, tmp_path / "data")
        learn(node, KEPT)
        yield node


def wait_until(node: Node, condition: Callable[[], object]) -> None:
    deadline_s = time.perf_counter() + DEADLINE_S
    while not condition():
        assert time.perf_counter() < deadline_s, node.request("GET", "/learning")
        node.server.leave_alone()


def learn(node: Node, person: Person) -> None:
    """Write a person's messages, wait for their notes, and read these in every way that could leave a copy."""
    person.write_messages(node)
    wait_until(node, lambda: len(person.list_notes(node)) == 2)
    assert person.text in node.request("GET", f"/sessions/{person.session_id}/context?query=live")["context"]
    node.request("GET", f"/users/{person.user_id}/knowledge")
    node.request("POST", f"/sessions/{person.session_id}/search", {"query": f"the way to {person.cue}"})
    node.wait_for_long_term(person.quote, is_present=True)
    node.wait_for_long_term(person.text, is_present=True)
    assert node.find_marker_locations(person.cue)


def correct_note(node: Node, person: Person) -> str:
    """Give the note of the first message a second version, and return its path."""
    path = f"/users/{person.user_id}/notes/{person.list_notes(node)['m1']['id']}"
    node.request("PATCH", path, {"text": f"The user lives at {person.correction}"})
    assert node.find_marker_locations(person.correction)
    return path


def count_pending_erasures(node: Node) -> int:
    with closing(sqlite3.connect(f"file:{node.data / 'projections.db'}?mode=ro", uri=True)) as connection:
        return int(connection.execute("SELECT count(*) FROM erasures").fetchone()[0])


def find_traces(node: Node, markers: list[str]) -> dict[str, set[str]]:
    """Return where the markers are once all erasures are complete: while the node runs, or after it has stopped."""
    wait_until(node, lambda: not count_pending_erasures(node))
    for marker in markers:
        node.wait_for_long_term(marker, is_present=False)
    if (
        DOOMED.session_id in markers
    ):  # the erasures name the session, and are scrubbed from the file after they are complete
        wait_until(node, lambda: not node.find_marker_locations(DOOMED.session_id))
    running = {marker: node.find_marker_locations(marker) for marker in markers}
    node.server.stop()
    traces = {marker: running.get(marker, set()) | node.find_marker_locations(marker) for marker in markers}
    return {marker: locations for marker, locations in traces.items() if locations}


@pytest.mark.parametrize("deleted", DOOMED.paths)
def test_a_note_is_in_no_file_after_its_source_is_deleted(node: Node, deleted: str) -> None:
    learn(node, DOOMED)
    correct_note(node, DOOMED)

    node.request("DELETE", DOOMED.paths[deleted])

    assert find_traces(node, DOOMED.list_traces(deleted)) == {}
    assert node.find_marker_locations(KEPT.text)
    assert DOOMED.text not in node.server.log


def test_no_version_of_a_deleted_note_is_in_any_file_and_its_message_stays(node: Node) -> None:
    learn(node, DOOMED)
    path = correct_note(node, DOOMED)

    node.request("DELETE", path)

    assert list(DOOMED.list_notes(node)) == ["m2"]
    assert DOOMED.quote in node.request("GET", DOOMED.paths["message"])["content"]
    assert find_traces(node, [DOOMED.text, DOOMED.cue, DOOMED.correction]) == {}
    assert node.find_marker_locations(KEPT.text)


@pytest.mark.parametrize("deleted", ["message", "session", "user"])
def test_what_is_deleted_during_a_model_call_is_in_no_file(
    node: Node, model: ParaphrasingNoteTaker, deleted: str
) -> None:
    model.mixes_messages = True
    model.override = held = HeldCalls(DOOMED.quote)
    DOOMED.write_messages(node)
    wait_until(node, lambda: held.prompts)

    node.request("DELETE", DOOMED.paths[deleted])
    held.release()
    wait_until(node, lambda: node.request("GET", "/learning")["pending_messages"] == 0)

    assert list(DOOMED.list_notes(node)) == (["m2"] if deleted == "message" else [])
    assert find_traces(node, DOOMED.list_traces(deleted)) == {}
    assert len(held.prompts) == 1
    assert node.find_marker_locations(KEPT.text)
    assert DOOMED.quote not in node.server.log
