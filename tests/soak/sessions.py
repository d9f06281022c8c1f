"""What a client knows of its sessions, and what that says about an answer. No I/O.

Every judgement returns what is wrong in words, and nothing when the answer is what it has to be.
"""

from collections import deque
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import msgspec

from benchmarks.measurement.http_connection import session_path
from tests.projection_drill.expectations import Expected, shown


class Past(NamedTuple):
    """The messages of a session as of an entry of the log."""

    log_index: int
    ids: Sequence[str]


@dataclass
class Session:
    """One session, which one client alone writes."""

    expected: Expected
    messages_max: int
    """When it has so many, it is forgotten: what a node keeps stays within bounds."""
    first_index: int = 0
    past: deque[Past] = field(default_factory=lambda: deque(maxlen=4))

    def path(self, rest: str = "") -> str:
        """Return the path of the session, or of something below it."""
        return session_path(self.expected.session_id, rest)

    def word(self, message_id: str) -> str:
        """Return the word that only this message has."""
        return word(self.expected.session_id, message_id)


def word(session_id: str, message_id: str) -> str:
    """Return the word that only one message of all has."""
    return f"zq{session_id}{message_id}k".replace("-", "x")


def remembered(forgotten: Collection[str], body: bytes) -> str | None:
    """Judge any answer: no word of a forgotten message stands in it."""
    found = [each for each in forgotten if each.encode() in body]
    return f"{shown(found)} was forgotten, and is there: {shown(body.decode(errors='replace'))}" if found else None


def wrong_context(session: Session, answer: Mapping[str, Any]) -> str | None:
    """Judge a context of any budget: it is kept to, and the newest message is there, in every form."""
    if answer["tokens"] > answer["max_tokens"]:
        return f"{answer['tokens']} tokens, and {answer['max_tokens']} were asked for"
    if not session.expected.messages:
        return None
    newest = list(session.expected.messages)[-1]
    items = {item["id"]: item for section in answer["sections"] for item in section["items"]}
    if newest not in items:
        return f"the newest message {newest} is not in {shown(answer['context'])}"
    if "left_out_tokens" in items[newest]:  # its middle had no room, and in a very small budget its end neither
        return None
    is_told = all(session.word(newest) in str(answer[form]) for form in ("context", "messages") if form in answer)
    return None if is_told else f"the text of the newest message {newest} is not in {shown(answer['context'])}"


def wrong_counts(session: Session, answer: Mapping[str, Any]) -> str | None:
    """Judge what a session says of itself."""
    counts = answer["counts"]
    wanted = (len(session.expected.messages), len(session.expected.facts))
    found = (counts["messages"], counts["facts"])
    return None if found == wanted else f"messages and facts are {found}, and have to be {wanted}"


def wrong_past(session: Session, past: Past, answer: Mapping[str, Any]) -> str | None:
    """Judge the messages as of an entry: those of then, less what was forgotten since."""
    wanted = [key for key in past.ids if key in session.expected.messages]
    found = [message["id"] for message in answer["messages"]]
    return None if found == wanted else f"as of {past.log_index} {shown(found)}, and it was {shown(wanted)}"


def wrong_sessions(sessions: Collection[str], answer: Mapping[str, Any]) -> str | None:
    """Judge the list of a user's sessions."""
    found = [each["session_id"] for each in answer["sessions"]]
    return None if sorted(found) == sorted(sessions) else f"{shown(found)}, and it has to be {shown(list(sessions))}"


def wrong_export(session: Session, body: bytes) -> str | None:
    """Judge an export: it is whole, and has every message once, in order."""
    lines = [msgspec.json.decode(line) for line in body.splitlines()]
    if not lines or not lines[-1].get("end"):
        return f"it has no end, and {len(lines)} lines"
    events = [event for line in lines[1:-1] for event in line["events"]]
    found = [event["message_id"] for event in events if event["type"] == "MessageAppended"]
    wanted = list(session.expected.messages)
    return None if found == wanted else f"its messages are {shown(found)}, and have to be {shown(wanted)}"


def wrong_history(answer: Mapping[str, Any]) -> str | None:
    """Judge a page of events, latest first: each comes once, in order."""
    places = [(event["index"], event["position"]) for event in answer["events"]]
    return None if places == sorted(set(places), reverse=True) else f"events are out of order: {shown(places)}"
