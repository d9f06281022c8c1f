"""What is known, through the Python client."""

from datetime import UTC, datetime
from typing import Any

import pytest

from engram_client import ConflictError, Engram, NewStatement
from engram_client.errors import InvalidError

MAY, AUGUST = datetime(2026, 5, 1, tzinfo=UTC), datetime(2026, 8, 1, tzinfo=UTC)


def test_user_knowledge_is_in_every_sessions_context(engram: Engram, session_id: str) -> None:
    ann = engram.user(session_id).knowledge
    ann.state("lives_in", "Porto", since=MAY)
    done = ann.state("lives_in", "Oslo", since=AUGUST)

    assert (done.status, done.ended) == ("created", ["Porto"])
    assert [edge.to for edge in ann.ask("lives_in", at=datetime(2026, 9, 1, tzinfo=UTC))] == ["Oslo"]
    assert [(edge.to, edge.valid_to is None) for edge in ann.history(subject="user")] == [
        ("Porto", False),
        ("Oslo", True),
    ]
    session = engram.session(session_id, user_id=session_id)
    session.add("Hello")
    context = session.context("Where do I live?", now=datetime(2026, 9, 1, tzinfo=UTC)).context
    assert "- lives in: Oslo (since 2026-08-01)" in context

    ann.forget(done.id)

    assert [edge.to for edge in ann.ask()] == ["Porto"]


def test_statement_is_erased_with_its_source_message(engram: Engram, session_id: str) -> None:
    session = engram.session(session_id, user_id=session_id)
    written = session.add("The tests run on Friday")
    session.knowledge.state("run_on", "Friday", subject="tests", message_id=written.id)
    [edge] = session.knowledge.ask(subject="tests")
    assert (edge.from_, edge.sources[0].quote) == ("tests", "The tests run on Friday")

    with pytest.raises(ConflictError, match="comes from message"):
        session.knowledge.state("run_on", "Monday", subject="tests", id=edge.id)
    session.forget(written.id)

    assert session.knowledge.history() == []


def test_state_all_splits_large_batches(engram: Engram, session_id: str) -> None:
    knowledge = engram.session(session_id, user_id=session_id).knowledge

    done = knowledge.state_all(
        NewStatement(relation="likes", object=f"thing {position}", replaces=False) for position in range(250)
    )

    assert [each.status for each in done] == ["created"] * 250
    assert len(knowledge.ask("likes")) == 250
    assert engram.session(session_id).view().user_id == session_id


def test_state_all_rejects_other_types(engram: Engram, session_id: str) -> None:
    wrong: Any = {"relation": "likes", "object": "tea"}

    with pytest.raises(InvalidError, match=r"statements\[0\] is a dict; it takes a NewStatement"):
        engram.session(session_id).knowledge.state_all([wrong])


def test_statements_can_be_read_as_a_graph(engram: Engram, session_id: str) -> None:
    session = engram.session(session_id)
    alice = f"Alice{''.join(filter(str.isalnum, session_id))}"
    session.add_all([("user", f"{alice} works at OpenAI"), ("user", f"{alice} knows Bob")])
    session.set_visibility("Shared")

    for graph in (session.graph, engram.shared):
        assert [each.name for each in graph.related(alice)] == ["OpenAI", "Bob"]
        assert [edge.to for edge in graph.path(alice, "Bob") or []] == ["Bob"]
        assert graph.path("Bob", alice) is None
        assert graph.related("Nobody") == []
        assert alice in [entity.name for entity in graph.export().entities]
    assert engram.shared.sources(alice) == [session_id]
    assert alice in [entity.name for entity in engram.shared.view().entities]
    assert alice not in [conflict.from_ for conflict in engram.shared.conflicts()]


def test_a_second_value_warns_unless_replaces_is_given(engram: Engram, session_id: str) -> None:
    knowledge = engram.user(session_id).knowledge
    knowledge.state("city", "Oslo")

    with pytest.warns(UserWarning, match="'city' has several values now; set `replaces`") as warnings:
        knowledge.state("city", "Bergen")

    assert warnings[0].filename == __file__
    assert knowledge.state("city", "Faro", replaces=False).beside == ["Oslo", "Bergen"]


def test_forget_takes_an_id_a_result_or_an_edge(engram: Engram, session_id: str) -> None:
    knowledge = engram.user(session_id).knowledge
    colour = knowledge.state("favourite_colour", "green")
    knowledge.state("likes", "tea")
    knowledge.state("likes", "tea")

    results = [knowledge.forget(each) for each in ("favourite_colour", colour, colour.id, knowledge.ask("likes")[0])]

    assert results == [False, True, False, True]
    assert knowledge.history() == []
