"""Contexts and search results in `print` and in notebooks."""

from datetime import UTC, datetime
from html import escape

from engram_client import Engram

MARKUP = "My boat is <img src=x onerror=alert(1)> & red."


def test_hits_print_with_date_and_role(engram: Engram, session_id: str) -> None:
    user = engram.user(session_id)
    user.add("My boat is red.", at=datetime(2026, 3, 2, tzinfo=UTC))

    hits = user.search("boat")

    assert str(hits) == str(hits[0]) == "[2026-03-02] user: My boat is red."
    assert hits[:5] == list(hits) == hits.results
    assert str(engram.user(f"nobody {session_id}").search("boat")) == "(no hits)"


def test_documents_that_were_found_can_be_iterated_and_printed(engram: Engram, session_id: str) -> None:
    documents = engram.documents(session_id)
    documents.put("boat", {"colour": "grün"})

    assert [str(hit) for hit in documents.search("boat")] == [f'{session_id}/boat: {{"colour": "grün"}}']


def test_notebooks_show_markup_of_users_as_text(engram: Engram, session_id: str) -> None:
    user, documents = engram.user(session_id), engram.documents(session_id)
    user.add(MARKUP)
    documents.put("<img>", {"text": MARKUP})

    for result in (user.context("boat"), user.search("boat"), documents.search("boat"), documents.search()):
        html = result._repr_html_()

        assert escape(MARKUP) in html
        assert "<img" not in html
