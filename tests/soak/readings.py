"""Ways to read what was written: each is a request, and a judgement of its answer."""

import random
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple
from urllib.parse import urlencode

import msgspec

from benchmarks.measurement.http_connection import HttpResponse
from tests.cluster.asking import told
from tests.projection_drill.expectations import shown, wrong_facts, wrong_hits, wrong_page
from tests.soak import sessions
from tests.soak.sessions import Session

BUDGETS = (200, 500, 1000, 4000, 16000)
PAGE_MAX = 200


class Reading(NamedTuple):
    """One request that changes nothing."""

    kind: str
    promise: str
    path: str
    judge: Callable[[HttpResponse], str | None]
    body: object = None
    """What is posted; None: it is a GET."""


Way = Callable[[Session, random.Random, str], Reading]
"""Makes a reading of a session; the text is a question."""


def page(session: Session, _rng: random.Random, _question: str) -> Reading:
    """Read the newest messages."""
    judge = partial(_json, partial(wrong_page, session.expected))
    return Reading("read", "what was written is read", session.path("/messages?order=desc"), judge)


def message(session: Session, rng: random.Random, question: str) -> Reading:
    """Read one message."""
    if not session.expected.messages:
        return page(session, rng, question)
    wanted = rng.choice(list(session.expected.messages))
    said = session.expected.messages[wanted]

    def judge(answer: Mapping[str, object]) -> str | None:
        found = (answer["id"], answer["role"], answer["content"])
        return None if found == (wanted, *said) else f"{shown(found)}, and it has to be {shown((wanted, *said))}"

    return Reading("read", "what was written is read", session.path(f"/messages/{wanted}"), partial(_json, judge))


def facts(session: Session, _rng: random.Random, _question: str) -> Reading:
    """Read core memory."""
    judge = partial(_json, partial(wrong_facts, session.expected))
    return Reading("facts", "facts are those that are pinned", session.path("/core-memory"), judge)


def search(session: Session, rng: random.Random, question: str) -> Reading:
    """Look for a word that one of the latest messages alone has."""
    if not session.expected.messages:
        return page(session, rng, question)
    wanted = rng.choice(list(session.expected.messages)[-3:])
    judge = partial(_json, partial(wrong_hits, session.expected, wanted))
    query = {"query": session.word(wanted), "top_k": PAGE_MAX}
    return Reading("search", "a search finds what was just written", session.path("/search"), judge, query)


def search_widely(session: Session, rng: random.Random, question: str) -> Reading:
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

    def judge(answer: Mapping[str, Sequence[Mapping[str, str]]]) -> str | None:
        strangers = [hit for hit in answer["results"] if "filter" in query and hit["role"] != "user"]
        return f"{shown(strangers)} does not fit the filter" if strangers else None

    return Reading("search", "a search keeps to its filter", session.path("/search"), partial(_json, judge), query)


def context(session: Session, rng: random.Random, question: str) -> Reading:
    """Read a context of any form and scope."""
    asked = {"max_tokens": str(rng.choice(BUDGETS)), "scope": rng.choice(("session", "user", "agent"))}
    if rng.random() < 0.5:
        asked["query"] = question
    if rng.random() < 0.5:
        asked["format"] = rng.choice(("text", "openai", "anthropic"))
    if rng.random() < 0.1:
        asked["explain"] = "true"

    judge = partial(_json, partial(sessions.wrong_context, session))
    promise = "a context keeps to its budget and has the last message"
    return Reading("context", promise, session.path(f"/context?{urlencode(asked)}"), judge)


def counts(session: Session, _rng: random.Random, _question: str) -> Reading:
    """Read what a session says of itself."""
    judge = partial(_json, partial(sessions.wrong_counts, session))
    return Reading("session", "counts are right", session.path(), judge)


def past(session: Session, rng: random.Random, question: str) -> Reading:
    """Look back to what was there after an earlier write."""
    if not session.past:
        return page(session, rng, question)
    then = rng.choice(session.past)
    judge = partial(_json, partial(sessions.wrong_past, session, then))
    path = session.path(f"/messages?as_of={then.log_index}&limit={PAGE_MAX}")
    return Reading("as_of", "the past is what it was, less what was forgotten", path, judge)


def export(session: Session, _rng: random.Random, _question: str) -> Reading:
    """Export a session."""

    def judge(answer: HttpResponse) -> str | None:
        return told(answer) if answer.status != 200 else sessions.wrong_export(session, answer.body)

    asked = urlencode({"session_id": session.expected.session_id, "after": max(0, session.first_index - 1)})
    return Reading("export", "an export is whole", f"/export?{asked}", judge)


def history(session: Session, _rng: random.Random, _question: str) -> Reading:
    """Read the latest events of a session."""
    judge = partial(_json, sessions.wrong_history)
    return Reading("history", "events are in order", session.path("/history?order=desc"), judge)


def owned(user_id: str, session_ids: Collection[str]) -> Reading:
    """List the sessions of a user."""
    judge = partial(_json, partial(sessions.wrong_sessions, session_ids))
    return Reading("sessions", "sessions are listed", f"/sessions?{urlencode({'user_id': user_id})}", judge)


def metrics() -> Reading:
    """Read the metrics."""

    def judge(answer: HttpResponse) -> str | None:
        return None if answer.status == 200 and b"\nengram_" in answer.body else told(answer)

    return Reading("metrics", "metrics are there", "/metrics", judge)


def first_context(user_id: str, question: str) -> Reading:
    """Read a context of no session, as the first turn of a conversation does."""

    def judge(answer: Mapping[str, int]) -> str | None:
        return None if answer["tokens"] <= answer["max_tokens"] else f"{answer['tokens']} tokens"

    asked = urlencode({"user_id": user_id, "query": question, "max_tokens": 1000})
    promise = "a context of no session keeps to its budget"
    return Reading("context", promise, f"/context?{asked}", partial(_json, judge))


WAYS: Mapping[Way, float] = {
    page: 12,
    message: 6,
    facts: 4,
    search: 14,
    search_widely: 5,
    context: 14,
    counts: 6,
    past: 4,
    export: 1,
    history: 2,
}
"""How often each comes."""


def _json(judge: Callable[[Any], str | None], answer: HttpResponse) -> str | None:
    return told(answer) if answer.status != 200 else judge(msgspec.json.decode(answer.body))
