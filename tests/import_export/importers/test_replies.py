"""An imported `reply_to` names the id that its parent gets in engram."""

import json
from typing import Any

import pytest

from engram.chat_formats.links import read_link
from engram.chat_formats.parse import parse_message
from engram.import_export.importers import replies
from tests.import_export.importers.logs import Converted, convert, in_both_forms


def parents(converted: Converted) -> list[str | None]:
    """Return the text of the message that each message answers."""
    texts = {(each.session_id, each.message_id): each.text for each in converted.messages}
    return [texts.get((each.session_id, read_link(each.original))) for each in converted.messages]


@in_both_forms
def test_a_link_is_stored_as_for_a_message_that_was_posted(form: str) -> None:
    question, answer = convert("id,role,text,reply_to / 1,user,A, / 2,assistant,B,1", form=form).messages

    assert question.original is None
    posted = parse_message({"role": "assistant", "content": "B", "reply_to": "1"})
    assert json.loads(answer.original or "") == json.loads(posted.original or "")


@in_both_forms
@pytest.mark.parametrize("field", ["reply_to", "replyTo", "reply_to_message_id", "In-Reply-To", "parent_message_id"])
@pytest.mark.parametrize(
    ("parent_id", "link"),
    [("m1", "m1"), (7, 7), (7, "7"), (7, 7.0), (7.0, 7), (0, 0), ("x" * 201, "x" * 201)],
    ids=lambda value: repr(value)[:8],
)
def test_a_link_finds_its_parent_in_any_spelling(form: str, field: str, parent_id: object, link: object) -> None:
    log = [{"id": parent_id, "sender": "Ann", "text": "A"}, {"id": 9, "sender": "Bob", "text": "B", field: link}]

    converted = convert(log, form=form)

    assert parents(converted) == [None, "A"]
    assert (converted.converter.replies.links, converted.converter.replies.broken_links) == (1, 0)


@in_both_forms
def test_a_reused_id_means_the_latest_message_of_the_same_session(form: str) -> None:
    header = "chat_id,id,sender,text,reply_to"
    files = (f"{header} / a,1,Ann,Jan, / a,2,Bob,B,1", f"{header} / a,1,Ann,Feb, / b,1,Ann,Other, / a,3,Bob,C,1")

    assert parents(convert(*files, form=form)) == [None, "Jan", None, "Feb", None]


@in_both_forms
def test_a_link_that_leads_nowhere_is_kept_and_counted(form: str) -> None:
    table = "chat_id,id,sender,text,reply_to / a,1,Ann,A,404 / a,2,Bob,B,2 / b,3,Bob,C,1"

    messages, _, converter = convert(table, form=form)

    assert [read_link(each.original) for each in messages] == ["404", "2", "1"]
    assert converter.replies.broken_links == 3


@pytest.mark.parametrize("value", [{"id": 1, "text": "A"}, [1], True, 1.5])
def test_a_value_that_is_no_id_is_kept_as_it_is(value: Any) -> None:
    [message], _, converter = convert([{"sender": "Ann", "text": "A", "reply_to": value}])

    assert json.loads(message.original or "")["reply_to"] == value
    assert converter.replies.broken_links == 1


@pytest.mark.parametrize("value", [None, "", False])
def test_an_empty_value_is_no_link(value: Any) -> None:
    assert convert([{"sender": "Ann", "text": "A", "reply_to": value}]).converter.replies.links == 0


def test_a_rounded_id_links_to_none_of_the_messages_that_share_it() -> None:
    converted = convert("id,sender,text,reply_to / 1.2E+18,Ann,A, / 1.2E+18,Bob,B, / 5,Cleo,C,1.2E+18", form="csv")

    assert parents(converted) == [None] * 3
    assert [count for reason, count in converted.converter.left_out.items() if "rounded" in reason] == [1]


def test_in_a_row_with_question_and_answer_only_the_question_has_the_link() -> None:
    assert parents(convert("id,question,answer,reply_to / 1,A,B, / 2,C,D,1", form="csv")) == [None, None, "A", None]


def test_a_session_keeps_its_links_however_long_it_is(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replies, "_IDS_REMEMBERED", 2)
    log = [{"id": number, "sender": "Ann", "text": str(number)} for number in range(6)]

    assert parents(convert([*log, {"sender": "Bob", "text": "B", "reply_to": 0}]))[-1] == "0"
