"""A client's model of its sessions, and checks of responses against that model. No I/O.

Each check returns a description of the problem, or None if the response is correct.
"""

from collections import deque
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import msgspec

from benchmarks.measurement.http_connection import session_path
from tests.projection_drill.expectations import ExpectedSession, format_tail


class PastState(NamedTuple):
    """The message ids of a session as of a log index."""

    log_index: int
    ids: Sequence[str]


@dataclass
class Session:
    """A session that only one client writes to."""

    expected: ExpectedSession
    messages_max: int
    """The session is deleted when it has this many messages, which keeps the node's data bounded."""
    first_index: int = 0
    past: deque[PastState] = field(default_factory=lambda: deque(maxlen=4))
    notes: dict[str, str] = field(default_factory=dict)
    """The text of the note that a message has or will get, by the message's id."""
    read_ids: set[str] = field(default_factory=set)
    """The messages that the model is known to have read."""

    def path(self, rest: str = "") -> str:
        """Return the path of the session, or of something below it."""
        return session_path(self.expected.session_id, rest)

    def unique_word(self, message_id: str) -> str:
        """Return the word that only this message has."""
        return unique_word(self.expected.session_id, message_id)


def unique_word(session_id: str, message_id: str) -> str:
    """Return a word that occurs in only this message, across all sessions."""
    return f"zq{session_id}{message_id}k".replace("-", "x")


def check_forgotten_absent(forgotten: Collection[str], body: bytes) -> str | None:
    """Check that a response body contains no unique word of a deleted message."""
    leaked_words = [each for each in forgotten if each.encode() in body]
    return (
        f"{format_tail(leaked_words)} was forgotten, and is there: {format_tail(body.decode(errors='replace'))}"
        if leaked_words
        else None
    )


def check_context(session: Session, response: Mapping[str, Any]) -> str | None:
    """Check that a context stays within its token budget and includes the newest message, in every format."""
    if response["tokens"] > response["max_tokens"]:
        return f"{response['tokens']} tokens, and {response['max_tokens']} were asked for"
    if not session.expected.messages:
        return None
    newest = list(session.expected.messages)[-1]
    items = {item["id"]: item for section in response["sections"] for item in section["items"]}
    if newest not in items:
        return f"the newest message {newest} is not in {format_tail(response['context'])}"
    if "left_out_tokens" in items[newest]:  # its middle had no room, and in a very small budget its end neither
        return None
    is_included = session.unique_word(newest) in response["context"]
    return (
        None if is_included else f"the text of the newest message {newest} is not in {format_tail(response['context'])}"
    )


def check_counts(session: Session, response: Mapping[str, Any]) -> str | None:
    """Check a session's message and fact counts."""
    counts = response["counts"]
    expected = (len(session.expected.messages), len(session.expected.facts))
    actual = (counts["messages"], counts["facts"])
    return None if actual == expected else f"messages and facts are {actual}, and have to be {expected}"


def check_as_of(session: Session, past: PastState, response: Mapping[str, Any]) -> str | None:
    """Check the messages as of a log index: those that existed then, minus those deleted since."""
    expected = [key for key in past.ids if key in session.expected.messages]
    actual = [message["id"] for message in response["messages"]]
    return (
        None
        if actual == expected
        else f"as of {past.log_index} {format_tail(actual)}, and it was {format_tail(expected)}"
    )


def check_session_list(sessions: Collection[str], response: Mapping[str, Any]) -> str | None:
    """Check the list of a user's sessions."""
    actual = [each["session_id"] for each in response["sessions"]]
    return (
        None
        if sorted(actual) == sorted(sessions)
        else f"{format_tail(actual)}, and it has to be {format_tail(list(sessions))}"
    )


def check_export(session: Session, body: bytes) -> str | None:
    """Check that an export is complete and contains every message once, in order."""
    lines = [msgspec.json.decode(line) for line in body.splitlines()]
    if not lines or not lines[-1].get("end"):
        return f"it has no end, and {len(lines)} lines"
    events = [event for line in lines[1:-1] for event in line["events"]]
    actual = [event["message_id"] for event in events if event["type"] == "MessageAppended"]
    expected = list(session.expected.messages)
    return (
        None
        if actual == expected
        else f"its messages are {format_tail(actual)}, and have to be {format_tail(expected)}"
    )


def check_history(response: Mapping[str, Any]) -> str | None:
    """Check that a page of events is ordered newest first and has no duplicates."""
    positions = [(event["index"], event["position"]) for event in response["events"]]
    return (
        None
        if positions == sorted(set(positions), reverse=True)
        else f"events are out of order: {format_tail(positions)}"
    )
