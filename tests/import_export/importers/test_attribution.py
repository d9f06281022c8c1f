"""A reply goes to its recipient, staff do not become users, and a file that leaves either in doubt is refused."""

import csv
import random
from collections import Counter
from collections.abc import Iterable
from typing import Any

import pytest

from engram.errors import CorruptionError
from engram.import_export.importers import plain_messages, zep
from engram.import_export.importers.attribution import OwnerOptions
from engram.import_export.importers.conversation import ForeignConversation
from tests.import_export.importers.test_csv_messages import read

ONE_ANN = OwnerOptions(renamed_users={"ANN": "ann"})
TWO_ANNS = OwnerOptions(renamed_users={"ANN": "ANN"})
IN_ORDER = OwnerOptions(are_replies_in_order=True)


def list_users(conversations: Iterable[ForeignConversation]) -> str:
    """Return the users of all messages, in the order of their texts."""
    pairs = [
        (message.text, each.user_id or each.user_uuid or "-") for each in conversations for message in each.messages
    ]
    return " ".join(user for _, user in sorted(pairs))


def users(table: str, form: str = "csv", **options: Any) -> str:
    """Return the user of each row; spaces separate the rows, and each gets a text."""
    header, *rows = table.split()
    lines = [f"{header},text", *(f"{row},{number:02}" for number, row in enumerate(rows))]
    if form == "csv":
        return list_users(read("\n".join(lines), **options))
    records = [*csv.DictReader(lines)]
    content = records if form == "list" else [{"messages": records}]
    return list_users(plain_messages.read_records(content, "log.json", options.get("owners", OwnerOptions())))


@pytest.mark.parametrize("form", ["csv", "list", "object"])
@pytest.mark.parametrize(
    ("table", "expected"),
    [
        ("role,sender_id,recipient_id user,a,shop user,b,shop bot,shop,a bot,shop,c", "a b a c"),
        ("role,From,To user,+1,+9 user,+2,+9 bot,+9,+1 bot,+9,+3", "+1 +2 +1 +3"),
        ("role,to_number bot,+1 bot,+2", "+1 +2"),
        ("role,user_id,to user,a, user,b, bot,,a bot,,c", "a b a c"),
        ("role,user_id,recipientId user,3, user,5, bot,5,3", "3 5 3"),
        ("role,user_id,from_email,to_email user,a,a@x, user,b,b@x, bot,,,a@x", "a b a"),
        ("role,user_id,id,in_reply_to user,2,1, user,1,2, bot,,3,1", "2 1 2"),
        ("role,user_id user,a user,a bot, user,b tool, bot,", "a a a b b b"),
        ("role,user_id system, system, user,a bot, user,b bot,", "- - a a b b"),
        ("role,user_id user,a bot,a bot,b", "a a b"),
        ("role,user_id,recipient bot,,all user,a, bot,,user bot,,", "a a a a"),
        ("role,chat_id,user_id,to user,1,a, bot,1,,a@x", "a a"),
        ("role,chat_id,From,To user,1,Ann,Sam bot,1,Sam,Ann", "- -"),
    ],
)
def test_reply_goes_to_the_user_whom_the_file_names(form: str, table: str, expected: str) -> None:
    assert users(table, form) == expected


@pytest.mark.parametrize("form", ["csv", "list", "object"])
@pytest.mark.parametrize(
    ("table", "option", "owners", "expected"),
    [
        ("role,user_id user,a user,b bot,", "--replies-in-order", IN_ORDER, "a b b"),
        ("role,user_id user,a bot, user,b bot, bot,", "--replies-in-order", IN_ORDER, "a a b b b"),
        ("role,user_id user,a bot, system, user,b", "--replies-in-order", IN_ORDER, "a a a b"),
        ("role,user_id,dst user,a, user,b, bot,,a", "--column recipient", OwnerOptions({"recipient": "Dst"}), "a b a"),
        (
            "role,chat_id,user_id,to_id user,1,a, bot,1,,b",
            "recipient to_id",
            OwnerOptions({"recipient": "to_id"}),
            "a b",
        ),
        ("role,src,to user,a, bot,,a bot,,b", "--column sender NAME", OwnerOptions({"sender": "src"}), "a a b"),
        ("role,chat_id,user_id user,1,ann bot,1,ANN", "--rename-user ANN ann", ONE_ANN, "ann ann"),
        ("role,chat_id,user_id user,1,ann user,1,ANN bot,1,", "--rename-user ANN ann", ONE_ANN, "ann ann ann"),
        ("role,chat_id,user_id user,1,ann user,1,ANN", "--rename-user ANN ANN", TWO_ANNS, "ann ANN"),
        ("role,user_id user,a bot,sam", "--column user user_id", OwnerOptions({"user": "user_id"}), "a sam"),
        ("role,chat_id,user user,1,3 bot,1,5 user,2,5", "sender user", OwnerOptions({"sender": "user"}), "3 3 5"),
        ("role,chat_id,user_id,who user,1,,a bot,1,5,", "--column user", OwnerOptions({"user": "who"}), "a a"),
    ],
)
def test_doubt_is_refused_until_an_option_settles_it(
    form: str, table: str, option: str, owners: OwnerOptions, expected: str
) -> None:
    with pytest.raises(CorruptionError, match=option):
        users(table, form)

    assert users(table, form, owners=owners) == expected


@pytest.mark.parametrize(
    ("table", "option", "options", "expected"),
    [
        (
            "chat_id,sender_type,sender_id 7,Contact,3 7,User,5 7,AgentBot,1 8,Contact,5",
            "--role User assistant",
            {"roles": {"User": "assistant"}},
            "3 3 3 5",
        ),
        ("sender_type,direction,sender_id User,out,5", "--role User user", {"roles": {"user": "user"}}, "5"),
        (
            "ticket,user_id,contact_id,direction 1,sam,a,in 2,sam,b,in",
            "--column user contact_id",
            {"owners": OwnerOptions({"user": "contact_id"})},
            "a b",
        ),
        (
            "ticket,requester_id,role 1,a,user ,,agent 2,,user ,,agent",
            "line 3 .* --fill-down",
            {"fills_down": True},
            "a a - -",
        ),
        ("ticket,requester_id,role 1,ann,user 1,ANN,agent", "'ANN' .* line 3", {"owners": ONE_ANN}, "ann ann"),
        ("ticket,requester_id,role 1,a,user ,,user", "--user ID", {"has_default_user": True}, "a -"),
    ],
)
def test_doubtful_help_desk_needs_an_option(table: str, option: str, options: dict[str, Any], expected: str) -> None:
    with pytest.raises(CorruptionError, match=option):
        users(table)

    assert users(table, **options) == expected


@pytest.mark.parametrize(
    ("table", "expected"),
    [
        ("From,To,Direction +1,+9,inbound +9,+2,outbound-api +9,+1,outbound-reply", "+1 +2 +1"),
        ("chat_id,author_type,author_id 1,user,a 2,lead,b 1,admin,sam", "a b a"),
        ("ticket,requester_id,role 1,aB,user 2,Ab,user", "aB Ab"),
        ("customer_id,direction a,in b,out", "a b"),
        ("ticket,sender_id,recipient_id,direction 1,a,sam,in 1,tom,sam,out 2,sam,b,out", "a a b"),
    ],
)
def test_clear_help_desk_needs_no_option(table: str, expected: str) -> None:
    assert users(table) == expected


@pytest.mark.parametrize(
    ("table", "form", "cause"),
    [
        ("role,to bot,4.47701E+11", "csv", "rounded by a spreadsheet"),
        ("ticket,requester_id,role 1,ann.,user 1,ann,agent", "csv", "is spelled 'ann.'"),
        ("ticket,requester_id,role 1,zoé,user 1,zoe\u0301,agent", "csv", "another Unicode form"),
        ("role,to bot,a;b", "csv", "may be several people"),
        ("role,user_id,to user,a, bot,,b", "list", "'01' is for 'b'"),
        ("role,user_id Contact,3 User,5", "list", "may mean your staff"),
        ("role,user_id user,a agent,sam bot,", "list", "may be one of your staff"),
        ("role,chat_id,user_id user,1,a user,2,b bot,,", "object", "may be for more than one user"),
    ],
)
def test_refusal_names_the_cause(table: str, form: str, cause: str) -> None:
    with pytest.raises(CorruptionError, match=cause):
        users(table, form)


@pytest.mark.parametrize("form", ["csv", "list", "object"])
def test_misspelt_column_is_refused(form: str) -> None:
    with pytest.raises(CorruptionError, match="--column names 'fone'"):
        users("role,phone user,1", form, owners=OwnerOptions({"user": "fone"}))


def test_message_to_several_people_is_no_repetition() -> None:
    assert list_users(read("id,direction,to,text\n1,out,a,Hi\n1,out,b,Hi\n1,out,b,Hi")) == "a b"


def test_reply_in_zep_stays_with_the_user_of_its_thread() -> None:
    rows = [("user", "t1", "a"), ("user", "t2", "b"), ("assistant", "t1", None)]
    records = [
        {"uuid": f"m{n}", "content": str(n), "role": role, "thread_uuid": thread, "user_id": user}
        for n, (role, thread, user) in enumerate(rows)
    ]

    assert list_users(zep.read_records(records)) == "a b a"
    with pytest.raises(CorruptionError, match="--replies-in-order"):
        list_users(zep.read_records({**record, "thread_uuid": None} for record in records))


@pytest.mark.slow
def test_interleaved_conversations_are_attributed_rightly_or_refused() -> None:
    rng, outcomes = random.Random(0), Counter[str]()
    for _ in range(200):
        truth, waiting, rows = rng.choices("abc", k=rng.randint(2, 8)), set(), []
        for user in truth:
            rows.append(f"bot,,{rng.choice((user, ''))}" if user in waiting else f"user,{user},")
            waiting ^= {user}
        try:
            assert users(f"role,user_id,to {' '.join(rows)}", rng.choice(("csv", "list", "object"))).split() == truth
            outcomes["right"] += 1
        except CorruptionError:
            assert "bot,," in rows
            outcomes["refused"] += 1

    assert outcomes.keys() == {"right", "refused"}
