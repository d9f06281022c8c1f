"""Internal, private and forwarded messages in chat logs. The texts are model-written."""

import pytest

from engram.errors import CorruptionError
from tests.import_export.importers.logs import convert, in_both_forms


@in_both_forms
@pytest.mark.parametrize(
    ("field", "shown", "hidden"),
    [
        ("Public", "true", "false"),
        ("Is public?", "1.0", "0.0"),
        ("comment_public", "Yes", " NO "),
        ("IsPublished", "TRUE", "FALSE"),
        ("Visible to customer", "t", "f"),
        ("internal", "", "1"),
        ("is_internal_note", "n", "y"),
        ("Staff only", "nan", "true"),
        ("private", "false", "true"),
        ("Visibility", "Public", "Agents only"),
        ("message_type", "reply", "Internal note"),
        ("part_type", "comment", "note"),
    ],
)
def test_an_internal_message_is_left_out_and_counted(form: str, field: str, shown: str, hidden: str) -> None:
    log = f"role,text,{field} / customer,Dead router,{shown} / agent,Fraud,{hidden} / agent,Sorry,{shown}"

    messages, _, converter = convert(log, form=form)

    assert [(each.text, each.private) for each in messages] == [("Dead router", False), ("Sorry", False)]
    assert +converter.left_out == {f"internal messages, which {field!r} marks as only for staff": 1}


def test_where_only_public_rows_are_ticked_the_other_rows_of_staff_are_internal() -> None:
    log = "role,text,public / customer,Dead router, / agent,Fraud, / agent,Sorry,yes"

    assert [each.text for each in convert(log, form="csv").messages] == ["Dead router", "Sorry"]


@in_both_forms
@pytest.mark.parametrize(("field", "value"), [("private", "true"), ("Is Private", "1"), ("visibility", "private")])
def test_the_private_messages_of_a_user_and_a_model_are_marked(form: str, field: str, value: str) -> None:
    log = f"role,text,{field} / user,Lupus,{value} / assistant,Sorry,{value} / user,Hello,"

    messages, _, converter = convert(log, form=form)

    assert [each.private for each in messages] == [True, True, False]
    assert converter.marked == {"private messages": 2}


@in_both_forms
def test_a_private_message_of_a_sender_who_is_named_as_staff_is_internal(form: str) -> None:
    log = "sender,text,private / Eva,Dead router,false / Sam,Fraud,true"

    assert [each.text for each in convert(log, form=form, roles={"sam": "assistant"}).messages] == ["Dead router"]


def test_a_row_with_a_question_and_its_answer_marks_both() -> None:
    messages = convert("question,answer,private / Lupus?,Yes,true", form="csv").messages

    assert [each.private for each in messages] == [True, True]


def test_a_private_conversation_has_private_messages() -> None:
    assert convert([{"private": True, "messages": [{"role": "user", "content": "Lupus"}]}]).messages[0].private


@in_both_forms
@pytest.mark.parametrize(("field", "value"), [("Public", "FALSCH"), ("is_private", "x"), ("visibility", "Tier 2")])
def test_a_mark_that_cannot_be_read_stops_the_import(form: str, field: str, value: str) -> None:
    with pytest.raises(CorruptionError, match=f"'{field}' is '{value}' in .*, which does not tell who may see"):
        convert(f"role,text,{field} / agent,Fraud,{value}", form=form)


@in_both_forms
@pytest.mark.parametrize(
    "log",
    [
        "role,text,type / user,Buy milk,note",
        "role,text,type / agent,Hello,agent",
        "role,text,internal_note / agent,Hello,Called twice",
        "role,text,internal_id / agent,Hello,1",
        "role,text,forwarded / user,Hello,false",
    ],
)
def test_a_field_that_only_resembles_a_mark_changes_nothing(form: str, log: str) -> None:
    messages, _, converter = convert(log, form=form)

    assert len(messages) == 1
    assert not +converter.marked


@in_both_forms
@pytest.mark.parametrize(
    ("field", "value", "origin"), [("Forwarded from", "Ruth Berg", "Ruth Berg"), ("isForwarded", "1", "somebody else")]
)
def test_a_forwarded_message_is_a_quotation_and_keeps_its_id(form: str, field: str, value: str, origin: str) -> None:
    message = {"sender": "Ann", "text": "I have diabetes.\n\nCall me."}

    [forwarded], _, converter = convert([{**message, field: value}], form=form)

    assert (forwarded.name, forwarded.text) == ("Ann", f"Forwarded from {origin}:\n> I have diabetes.\n>\n> Call me.")
    assert forwarded.message_id == convert([message], form=form).messages[0].message_id
    assert +converter.marked == {"forwarded messages": 1}


def test_a_forwarded_message_keeps_its_picture() -> None:
    parts = [{"type": "text", "text": "My cat"}, {"type": "image_url", "image_url": {"url": "https://a.example/a.png"}}]

    [message] = convert([{"role": "user", "content": parts, "forward_from": {"first_name": "Ruth"}}]).messages

    assert message.text == "Forwarded from Ruth:\n> My cat"
    assert "a.png" in str(message.original)
