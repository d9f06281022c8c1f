"""The session state that its only writer expects, and checks of the node's responses against it. No I/O.

Every check returns a description of what is wrong, or None if the response is correct. No check tolerates a lagging
store: a client must see its acknowledged write in its next read.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import Any, NamedTuple

EVIDENCE_CHARS_MAX = 200
"""The most characters of a value that are shown as evidence."""

PAGE_MESSAGES = 50
"""The default page size of a message list."""


class ExpectedMessage(NamedTuple):
    """A message."""

    role: str
    text: str


@dataclass
class ExpectedSession:
    """The state that reads of a session must return."""

    session_id: str
    exists: bool = False
    messages: dict[str, ExpectedMessage] = field(default_factory=dict)
    """By id, in order."""
    facts: dict[str, str] = field(default_factory=dict)
    """By id, in order of pinning."""
    log_index: int = 0
    """The log index of the last acknowledged write; no read may be older."""

    def forget(self) -> None:
        """Note that the session is deleted."""
        self.exists = False
        self.messages.clear()
        self.facts.clear()


def check_context(expected: ExpectedSession, short_term_count: int, context: Mapping[str, Any]) -> str | None:
    """Check a context whose token budget fits everything: it must have all facts and end with the newest message."""
    sections = {section["name"]: section["items"] for section in context["sections"]}
    facts = [item["id"] for item in sections["core"]]
    if facts != list(expected.facts):
        return f"core memory in the context is {format_tail(facts)}, and has to be {format_tail(list(expected.facts))}"
    missing = [text for text in expected.facts.values() if f"- {text}" not in context["context"]]
    if missing:
        return f"the context does not have the facts {format_tail(missing)}"
    if context["index"] < expected.log_index:
        return f"the context is of entry {context['index']}, and entry {expected.log_index} was acknowledged"
    return _check_conversation(expected, short_term_count, [item["id"] for item in sections["conversation"]])


def _check_conversation(expected: ExpectedSession, short_term_count: int, ids: Sequence[str]) -> str | None:
    """Check that the conversation is the latest messages; leading answers whose question is outside the window may be missing.

    Further ones may come before, since the replies of the last two turns count as one each.
    """
    expected_ids = list(expected.messages)[-short_term_count:]
    starts_with_question = not expected_ids or expected.messages[expected_ids[0]].role == "user"
    roles = [message.role for message in expected.messages.values()]
    reply_counts = [len(list(run)) for is_user, run in groupby(roles, "user".__eq__) if not is_user]
    length_max = short_term_count + sum(count - 1 for count in reply_counts[-2:])
    is_whole = (len(ids) >= len(expected_ids) or not starts_with_question) and len(ids) <= length_max
    if (
        list(ids) == list(expected.messages)[len(expected.messages) - len(ids) :]
        and is_whole
        and (ids or not expected_ids)
    ):
        return None
    return f"the conversation is {format_tail(ids)}, and has to be {format_tail(expected_ids)}"


def check_facts(expected: ExpectedSession, listed: Mapping[str, Any]) -> str | None:
    """Check the list of facts."""
    actual = {fact["id"]: fact["fact"] for fact in listed["facts"]}
    if list(actual.items()) == list(expected.facts.items()) and len(actual) == len(listed["facts"]):
        return None
    return f"the facts are {format_tail(actual)}, and have to be {format_tail(expected.facts)}"


def check_page(expected: ExpectedSession, listed: Mapping[str, Any]) -> str | None:
    """Check the newest page of messages, listed newest first."""
    actual = [(message["id"], ExpectedMessage(message["role"], message["content"])) for message in listed["messages"]]
    expected_messages = list(reversed(expected.messages.items()))[:PAGE_MESSAGES]
    if actual == expected_messages:
        return None
    return f"the newest messages are {format_tail([key for key, _ in actual])}, and have to be {format_tail([key for key, _ in expected_messages])}"


def check_messages(expected: ExpectedSession, listed: Sequence[Mapping[str, Any]]) -> str | None:
    """Check the full message list, oldest first: each message must appear once, in order and unchanged."""
    actual = [(message["id"], ExpectedMessage(message["role"], message["content"])) for message in listed]
    expected_messages = list(expected.messages.items())
    if actual == expected_messages:
        return None
    ids = [key for key, _ in actual]
    lost = [key for key in expected.messages if key not in set(ids)]
    twice = sorted({key for key in ids if ids.count(key) > 1})
    stray = [key for key in ids if key not in expected.messages]
    return f"of {len(expected_messages)} messages: lost {format_tail(lost)}, twice {format_tail(twice)}, not to be there {format_tail(stray)}, or altered"


def check_hits(expected: ExpectedSession, target_id: str, response: Mapping[str, Any]) -> str | None:
    """Check the results of a search for a word that only message `target_id` contains."""
    ids = [hit["id"] for hit in response["results"]]
    stray = [key for key in ids if key not in expected.messages]
    if ids.count(target_id) == 1 and not stray:
        return None
    return (
        f"{target_id} is {ids.count(target_id)} times among the hits, with {format_tail(stray)} that must not be there"
    )


def format_tail(what: object) -> str:
    """Format a value; if it is long, keep only its end, where the newest items are."""
    text = str(what)
    return text if len(text) <= EVIDENCE_CHARS_MAX else f"...{text[-EVIDENCE_CHARS_MAX:]}"
