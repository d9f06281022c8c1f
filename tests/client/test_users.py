from datetime import UTC, datetime

import msgspec
import pytest

from engram_client import Engram, NotFoundError


def test_facts_of_a_user_are_in_the_contexts_of_every_session(engram: Engram, session_id: str) -> None:
    ann = engram.user(f"ann {session_id}")
    session = engram.session(session_id, user_id=ann.user_id)
    session.add("hello")

    fact_id = ann.pin("Ann is allergic to peanuts.")

    assert ann.pin("Ann is allergic to peanuts.") == fact_id
    assert [(each.id, each.fact) for each in ann.facts()] == [(fact_id, "Ann is allergic to peanuts.")]
    assert "allergic" in session.context().context
    ann.unpin(fact_id)
    assert "allergic" not in session.context().context


def test_a_user_is_listed_exported_and_forgotten(engram: Engram, session_id: str) -> None:
    ann = engram.user(f"ann {session_id}")
    engram.session(session_id, user_id=ann.user_id).add("hello")
    engram.documents(session_id, user_id=ann.user_id).put("likes", {"tea": True})
    ann.pin("Ann rows")

    counts = ann.view().counts
    lines = b"".join(ann.export()).splitlines()

    assert (counts.sessions, counts.messages, counts.facts, counts.documents) == (1, 1, 1, 1)
    assert ann.user_id in engram.users().all()
    assert len(lines) == 2 + 3
    assert {event["type"] for line in lines[1:-1] for event in msgspec.json.decode(line)["events"]} >= {
        "MessageAppended", "RecordPut", "FactPinned",
    }  # fmt: skip

    erased = ann.forget()

    assert (erased.sessions, erased.namespaces) == ([session_id], [[session_id]])
    assert ann.user_id not in engram.users().all()
    assert ann.facts() == []
    with pytest.raises(NotFoundError, match="user_not_found"):
        ann.view()


def test_a_context_comes_in_turns_and_without_what_the_caller_has(engram: Engram, session_id: str) -> None:
    for name in ("a", "b"):
        session = engram.session(f"{session_id} {name}", user_id=session_id)
        session.add(f"why do the celery workers of {name} hang?")
        last = session.add(f"Celery lacks a heartbeat in {name}.", role="assistant")

    context = engram.context(
        "celery workers hang again", user_id=session_id, turns={"count": 2}, without={"sessions": [f"{session_id} a"]},
        now=datetime(2026, 3, 20, 9, tzinfo=UTC), as_of=last.index,
    )  # fmt: skip

    assert "heartbeat in b" in context.context
    assert "heartbeat in a" not in context.context


def test_a_user_is_remembered_without_naming_a_session(engram: Engram, session_id: str) -> None:
    ann, bob = engram.user(f"ann {session_id}"), engram.user(f"bob {session_id}")
    ann.add("My boat is called Otter.", at=datetime(2026, 3, 2, tzinfo=UTC))
    ann.session(session_id).add("The boat is red.")
    bob.add("My boat is called Heron.")

    context = ann.context("What is my boat called?")

    assert "[2026-03-02] user: My boat is called Otter." in context.text
    assert "The boat is red." in context.text
    assert "Heron" not in context.text
    assert str(context) == f"{context}" == context.text == context.context
    assert [hit.text for hit in bob.search("boat")] == ["My boat is called Heron."]
