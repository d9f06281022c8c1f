"""The ways to read back what was written: each is a request and a check of its response."""

import random
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple
from urllib.parse import urlencode

import msgspec

from benchmarks.measurement.http_connection import HttpResponse
from tests.cluster.http_requests import format_response
from tests.projection_drill.expectations import check_facts, check_hits, check_page, format_tail
from tests.soak import notes, sessions
from tests.soak.sessions import Session

BUDGETS = (200, 500, 1000, 4000, 16000)
PAGE_MAX = 200
NOTES_PROMISE = "notes are those of the user's messages, each once"


class ReadCheck(NamedTuple):
    """A read-only request and the check of its response."""

    kind: str
    promise: str
    path: str
    check: Callable[[HttpResponse], str | None]
    body: object = None
    """The body of a POST; None for a GET."""


ReadCheckBuilder = Callable[[Session, random.Random, str], ReadCheck]
"""Builds a `ReadCheck` for a session; the string is a query."""


def build_page_check(session: Session, _rng: random.Random, _question: str) -> ReadCheck:
    """Read the newest messages."""
    judge = partial(_check_json, partial(check_page, session.expected))
    return ReadCheck("read", "what was written is read", session.path("/messages?order=desc"), judge)


def build_message_check(session: Session, rng: random.Random, question: str) -> ReadCheck:
    """Read one message."""
    if not session.expected.messages:
        return build_page_check(session, rng, question)
    target_id = rng.choice(list(session.expected.messages))
    expected_message = session.expected.messages[target_id]

    def judge(response: Mapping[str, object]) -> str | None:
        actual = (response["id"], response["role"], response["content"])
        return (
            None
            if actual == (target_id, *expected_message)
            else f"{format_tail(actual)}, and it has to be {format_tail((target_id, *expected_message))}"
        )

    return ReadCheck(
        "read", "what was written is read", session.path(f"/messages/{target_id}"), partial(_check_json, judge)
    )


def build_facts_check(session: Session, _rng: random.Random, _question: str) -> ReadCheck:
    """Read core memory."""
    judge = partial(_check_json, partial(check_facts, session.expected))
    return ReadCheck("facts", "facts are those that are pinned", session.path("/core-memory"), judge)


def build_search_check(session: Session, rng: random.Random, question: str) -> ReadCheck:
    """Search for the unique word of one of the latest messages."""
    if not session.expected.messages:
        return build_page_check(session, rng, question)
    target_id = rng.choice(list(session.expected.messages)[-3:])
    judge = partial(_check_json, partial(check_hits, session.expected, target_id))
    query = {"query": session.unique_word(target_id), "top_k": PAGE_MAX}
    return ReadCheck("search", "a search finds what was just written", session.path("/search"), judge, query)


def build_scoped_search_check(session: Session, rng: random.Random, question: str) -> ReadCheck:
    """Search all sessions of the user or of the agent, with or without a filter."""
    scope = rng.choice(("user", "agent"))
    query: dict[str, object] = {
        "query": question,
        "scope": scope,
        "top_k": rng.choice((1, 10, 50)),
        "explain": rng.random() < 0.2,
    }
    if rng.random() < 0.3:
        query["filter"] = {"eq": {"role": "user"}}

    def judge(response: Mapping[str, Sequence[Mapping[str, str]]]) -> str | None:
        mismatches = [hit for hit in response["results"] if "filter" in query and hit["role"] != "user"]
        return f"{format_tail(mismatches)} does not fit the filter" if mismatches else None

    return ReadCheck(
        "search", "a search keeps to its filter", session.path("/search"), partial(_check_json, judge), query
    )


def build_context_check(session: Session, rng: random.Random, question: str) -> ReadCheck:
    """Read a context with a random format and scope."""
    parameters = {"max_tokens": str(rng.choice(BUDGETS)), "scope": rng.choice(("session", "user", "agent"))}
    if rng.random() < 0.5:
        parameters["query"] = question
    if rng.random() < 0.5:
        parameters["format"] = rng.choice(("text", "block"))
    if rng.random() < 0.1:
        parameters["explain"] = "true"

    judge = partial(_check_json, partial(sessions.check_context, session))
    promise = "a context keeps to its budget and has the last message"
    return ReadCheck("context", promise, session.path(f"/context?{urlencode(parameters)}"), judge)


def build_counts_check(session: Session, _rng: random.Random, _question: str) -> ReadCheck:
    """Read a session's message and fact counts."""
    judge = partial(_check_json, partial(sessions.check_counts, session))
    return ReadCheck("session", "counts are right", session.path(), judge)


def build_as_of_check(session: Session, rng: random.Random, question: str) -> ReadCheck:
    """Read the messages as of an earlier write."""
    if not session.past:
        return build_page_check(session, rng, question)
    then = rng.choice(session.past)
    judge = partial(_check_json, partial(sessions.check_as_of, session, then))
    path = session.path(f"/messages?as_of={then.log_index}&limit={PAGE_MAX}")
    return ReadCheck("as_of", "the past is what it was, less what was forgotten", path, judge)


def build_export_check(session: Session, _rng: random.Random, _question: str) -> ReadCheck:
    """Export a session."""

    def judge(response: HttpResponse) -> str | None:
        return format_response(response) if response.status != 200 else sessions.check_export(session, response.body)

    parameters = urlencode({"session_id": session.expected.session_id, "after": max(0, session.first_index - 1)})
    return ReadCheck("export", "an export is whole", f"/export?{parameters}", judge)


def build_history_check(session: Session, _rng: random.Random, _question: str) -> ReadCheck:
    """Read the latest events of a session."""
    judge = partial(_check_json, sessions.check_history)
    return ReadCheck("history", "events are in order", session.path("/history?order=desc"), judge)


def build_session_notes_check(session: Session, _rng: random.Random, _question: str) -> ReadCheck:
    """List the notes of a session."""
    judge = partial(_check_json, partial(notes.check_notes, [session]))
    return ReadCheck("notes", NOTES_PROMISE, session.path(f"/notes?history=true&limit={PAGE_MAX}"), judge)


def build_user_notes_check(user_id: str, owned: Collection[Session]) -> ReadCheck:
    """List the notes of a user."""
    judge = partial(_check_json, partial(notes.check_notes, owned))
    return ReadCheck("notes", NOTES_PROMISE, f"/users/{user_id}/notes?history=true&limit={PAGE_MAX}", judge)


def build_session_list_check(user_id: str, session_ids: Collection[str]) -> ReadCheck:
    """List the sessions of a user."""
    judge = partial(_check_json, partial(sessions.check_session_list, session_ids))
    return ReadCheck("sessions", "sessions are listed", f"/sessions?{urlencode({'user_id': user_id})}", judge)


def build_metrics_check() -> ReadCheck:
    """Read the metrics."""

    def judge(response: HttpResponse) -> str | None:
        return None if response.status == 200 and b"\nengram_" in response.body else format_response(response)

    return ReadCheck("metrics", "metrics are there", "/metrics", judge)


def build_sessionless_context_check(user_id: str, question: str) -> ReadCheck:
    """Read a context without a session, as the first turn of a conversation does."""

    def judge(response: Mapping[str, int]) -> str | None:
        return None if response["tokens"] <= response["max_tokens"] else f"{response['tokens']} tokens"

    parameters = urlencode({"user_id": user_id, "query": question, "max_tokens": 1000})
    promise = "a context of no session keeps to its budget"
    return ReadCheck("context", promise, f"/context?{parameters}", partial(_check_json, judge))


READ_WEIGHTS: Mapping[ReadCheckBuilder, float] = {
    build_page_check: 12,
    build_message_check: 6,
    build_facts_check: 4,
    build_search_check: 14,
    build_scoped_search_check: 5,
    build_context_check: 14,
    build_counts_check: 6,
    build_as_of_check: 4,
    build_export_check: 1,
    build_history_check: 2,
    build_session_notes_check: 4,
}
"""The relative frequency of each kind of read."""


def _check_json(judge: Callable[[Any], str | None], response: HttpResponse) -> str | None:
    return format_response(response) if response.status != 200 else judge(msgspec.json.decode(response.body))
