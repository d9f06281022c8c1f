"""A sender that is no role becomes the name, unless it may be a role after all, or would become an owner."""

from typing import Any

import pytest

from engram.errors import CorruptionError
from engram.import_export.importers.senders import INVALID_NAME_REASON, resembles_role
from tests.import_export.importers.logs import convert, in_both_forms


def speakers(table: str | list[dict[str, Any]], **options: Any) -> list[tuple[str, str | None]]:
    return [(message.role, message.name) for message in convert(table, **options).messages]


@in_both_forms
@pytest.mark.parametrize("field", ["sender", "from"])
def test_senders_become_users_with_names_in_one_session_without_an_owner(form: str, field: str) -> None:
    messages, users, converter = convert(f"{field},text / Zoë,A / Bob  Meyer,B / bot,C / Zoë,D", form=form)

    assert [(each.role, each.name, each.original) for each in messages] == [
        ("user", "Zoë", None),
        ("user", "Bob Meyer", None),
        ("assistant", None, None),
        ("user", "Zoë", None),
    ]
    assert users == [None]
    assert converter.named_senders == {("Zoë", "user"): 2, ("Bob Meyer", "user"): 1}


@pytest.mark.parametrize("column", ["Author", "Speaker", "Sent by", "Sender name", "message_from"])
def test_other_columns_of_senders_are_known(column: str) -> None:
    assert speakers(f"{column},text / Ann,Hi", form="csv") == [("user", "Ann")]


@in_both_forms
@pytest.mark.parametrize(
    ("table", "roles", "expected"),
    [
        ("sender,text / Ann,A / Bob,B", {"*": "user"}, [("user", "Ann"), ("user", "Bob")]),
        ("sender,text / Ann,A / bot_v2,B", {"bot_v2": "assistant"}, [("user", "Ann"), ("assistant", "bot_v2")]),
        ("sender,text / Ann,A / Sam,B", {"sam": "skip"}, [("user", "Ann")]),
        ("sender,text / Ann,A / User,B", {"user": "assistant"}, [("user", "Ann"), ("assistant", None)]),
        ("sender,text / Ai,A", {"ai": "user"}, [("user", "Ai")]),
        ("role,text / Ann,A / bot_v2,B", {"ann": "user", "*": "assistant"}, [("user", "Ann"), ("assistant", None)]),
        ("role,sender,text / user,Ann,A / agent,Sam,B", {}, [("user", "Ann"), ("assistant", "Sam")]),
        ("role,author_name,text / user,Ann,A", {}, [("user", "Ann")]),
        ("sender,name,text / u1,Ann,A / Bob,,B", {}, [("user", "Ann"), ("user", "Bob")]),
    ],
)
def test_the_name_is_kept_whatever_gives_the_role(
    form: str, table: str, roles: dict[str, str], expected: list[tuple[str, str | None]]
) -> None:
    assert speakers(table, form=form, roles=roles) == expected


def test_a_sender_may_be_an_object_but_does_not_name_the_result_of_a_tool() -> None:
    log = [
        {"role": "user", "from": {"id": 7, "name": "Ann"}, "content": "A"},
        {"role": "tool", "sender": "Planner", "tool_call_id": "c1", "content": "B"},
    ]

    assert speakers(log) == [("user", "Ann"), ("tool", None)]


DOUBTS = [
    ("role,text / Ann,A", "'Ann' in .* is not a known role: pass --role 'Ann'"),
    ("sender,text / Ann,A / bot_v2,B", "'bot_v2' in .* it may be a program"),
    ("from,text / observation,A / human,B", "'observation' in .* the file calls its users 'human'"),
    ("sender,text / customer,A / Sam,B", "'Sam' in .* the file calls its users 'customer'"),
    ("sender,is_bot,text / bot,,A / bot,,B / Max,true,C", "'Max' in .* another field suggests the role assistant"),
    ("from,to,text / +1,+9,A / +9,+1,B", "'to' names a recipient"),
    ("chat_id,user_id,sender,text / c,u1,Ann,A / c,u2,Sam,B", "rename the field with the users' ids"),
]


@in_both_forms
@pytest.mark.parametrize(("table", "cause"), DOUBTS)
def test_a_doubt_stops_the_import_until_the_option_settles_it(form: str, table: str, cause: str) -> None:
    with pytest.raises(CorruptionError, match=cause):
        convert(table, form=form)

    assert len(convert(table, form=form, roles={"*": "user"}).messages) == table.count(" / ")


@in_both_forms
def test_an_unknown_sender_does_not_become_an_owner_by_the_column_of_senders(form: str) -> None:
    with pytest.raises(CorruptionError, match="--column sender would make an owner"):
        convert("sender,uid,text / Sam,7,A", form=form, columns={"sender": "uid"})


def test_the_id_of_an_author_becomes_an_owner_only_on_request() -> None:
    table = "author_id,author,text / 7,Sam,A"

    with pytest.raises(CorruptionError, match="rename the column 'author_id'"):
        convert(table, form="csv")
    assert convert(table, form="csv", roles={"*": "user"}).users == ["7"]


@in_both_forms
def test_a_group_keeps_the_owner_that_the_file_names(form: str) -> None:
    assert convert("chat_id,user_id,sender,text / c,team,Ann,A / c,team,Bob,B", form=form).users == ["team"]


@in_both_forms
def test_a_name_that_cannot_be_stored_is_counted(form: str) -> None:
    [message], _, converter = convert(f"sender,text / {'A' * 201},Hi", form=form)

    assert message.name is None
    assert +converter.left_out == {INVALID_NAME_REASON: 1}


@pytest.mark.parametrize(
    "speaker", ["bot_v2", "GPT-4", "SalesAgent", "AIHelper", "slackbot", "Sam (Support)", "agent7"]
)
def test_a_word_for_a_program_or_staff_is_noticed_in_a_sender(speaker: str) -> None:
    assert resembles_role(speaker)


@pytest.mark.parametrize("speaker", ["Aisha", "Kai", "KAI", "O'Toole", "Botond", "Stafford", "user_2", "李雷", "🙂"])
def test_a_name_that_only_contains_such_letters_is_a_name(speaker: str) -> None:
    assert speakers([{"sender": speaker, "text": "Hi"}]) == [("user", speaker)]
