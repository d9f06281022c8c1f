"""Chat logs as CSV: their forms, columns, times and ids."""

import csv
import io
import random
from collections import Counter
from datetime import UTC, datetime
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from engram.errors import CorruptionError
from engram.import_export.importers import csv_rows
from engram.import_export.importers.conversation import ForeignConversation, ForeignMessage
from engram.import_export.importers.csv_messages import CsvOptions, looks_like_chat_log, read_chat_log

ROWS = [
    ["Ticket ID", "Requester ID", "Author type", "Author name", "Body", "Created at (UTC)", "Status"],
    ["7", "ann", "End-user", "Zoë", 'My "router"; dead, | 5 €', "2026-03-04 09:00", "open"],
    ["8", "ben", "customer", "Ben", "Hello", "2026-03-04 09:01", ""],
    ["7", "ann", "agent", "Sam", "Try:\n\n\t1. unplug", "2026-03-04 09:05", "open"],
]
SAID = [
    ("7", "ann", "user", 'My "router"; dead, | 5 €'),
    ("7", "ann", "assistant", "Try:\n\n\t1. unplug"),
    ("8", "ben", "user", "Hello"),
]


def write(rows: list[list[str]], separator: str = ",", **dialect: Any) -> str:
    target = io.StringIO()
    csv.writer(target, delimiter=separator, lineterminator="\n", **dialect).writerows(rows)
    return target.getvalue()


def read(content: str | bytes, **options: Any) -> list[ForeignConversation]:
    data = content.encode() if isinstance(content, str) else content
    chunks = [data[start : start + 7] for start in range(0, len(data), 7)]
    return [*read_chat_log(chunks, "log.csv", CsvOptions(**options), lambda _: None)]


def messages(content: str | bytes, **options: Any) -> list[ForeignMessage]:
    return [message for each in read(content, **options) for message in each.messages]


def said(content: str | bytes, **options: Any) -> list[tuple[str, str | None, str, str]]:
    return [
        (each.session_id, each.user_id, message.role, message.text)
        for each in read(content, **options)
        for message in each.messages
    ]


def left_out(content: str | bytes, **options: Any) -> Counter[str]:
    return sum((Counter(each.left_out) for each in read(content, **options)), Counter())


def with_times(*cells: str) -> str:
    return write([["chat_id", "role", "text", "date"], *([str(n), "user", "Hi", cell] for n, cell in enumerate(cells))])


def times(content: str, **options: Any) -> list[str | None]:
    return [
        each.at_ms and f"{datetime.fromtimestamp(each.at_ms / 1000, UTC):%Y-%m-%d %H:%M}"
        for each in messages(content, **options)
    ]


SAVED = {
    **{f"separator {separator!r}": write(ROWS, separator).encode() for separator in ",;\t|"},
    **{name: write(ROWS).encode(name) for name in ("utf-8-sig", "utf-16", "utf-16-be", "utf-32", "cp1252")},
    "sep line": ("sep=~\n" + write(ROWS, "~")).encode("utf-8-sig"),
    "titles": ('Tickets, "all of them\n,,,\n\nMarch;2026\n' + write(ROWS, ";")).encode(),
    "windows": write(ROWS).replace("\n", "\r\n").encode(),
    "old mac": write(ROWS).replace("\n", "\r").encode(),
    "spaces": write(ROWS, quoting=csv.QUOTE_ALL).replace('","', '", "').encode(),
    "last separator": write([ROWS[0], *([*row, ""] for row in ROWS[1:])]).encode(),
    "blank rows and a total": (write(ROWS) + "\n,,\n(3 rows)").encode(),
}


@pytest.mark.parametrize("name", SAVED)
def test_log_is_the_same_however_it_was_saved(name: str) -> None:
    assert looks_like_chat_log(SAVED[name])
    assert said(SAVED[name]) == SAID
    assert messages(SAVED[name]) == messages(write(ROWS))


def test_other_columns_become_the_name_and_metadata() -> None:
    [message] = messages('role,content,name,Page URL,,note,metadata\nuser,Hi,Zoë,/a,x,NULL,"{""n"": 1}"\n')

    assert (message.name, message.original) == ("Zoë", None)
    assert message.metadata == {"page_url": "/a", "column_5": "x", "n": 1}


@pytest.mark.parametrize(
    "content",
    [
        "sessionId,userId,role,content\ns,42,user,Hi\ns,42,assistant,Yes",
        "session_id,user_id,role,content\ns,42.0,user,Hi\ns,\\N,assistant,Yes",
        "conversation_id,contact_id,type,sender,direction,message\ns,42,chat,Ann,inbound,Hi\ns,42,chat,bot,outbound,Yes",
        "ticket_id,author_id,author_role,comment_body\ns,42,end-user,Hi\ns,7,admin,Yes",
        "THREAD ID,USER,IS BOT,TEXT\ns,42,FALSE,Hi\ns,42,TRUE,Yes",
        "chat_id,user_id,type,prompt,response,comment\ns,42,faq,Hi,Yes,good",
        "session,user_id,user,assistant\ns,42,Hi,Yes",
    ],
)
def test_usual_columns_are_recognized(content: str) -> None:
    assert said(content) == [("s", "42", "user", "Hi"), ("s", "42", "assistant", "Yes")]


def test_users_of_a_log_without_sessions_are_kept_apart() -> None:
    rows = said("user_id,role,text\nann,user,A\n,bot,To A\nben,user,B\n,bot,To B")

    assert [(user, text) for _, user, _, text in rows] == [("ann", "A"), ("ann", "To A"), ("ben", "B"), ("ben", "To B")]


def test_user_who_only_replies_is_pointed_out() -> None:
    content = "ticket_id,user_id,role,body\n1,ann,customer,Hi\n2,sam,agent,Yes"

    assert "user 'sam' has only replies" in read(content)[-1].hint
    assert not read(content.replace("sam", "ann"))[-1].hint


def test_speakers_get_the_roles_that_are_passed() -> None:
    content = "type,author,text\nchat,Ann,Hi\nchat,Sam,Yes\nchat,note,Rude\nchat,bot,Bye"
    roles = {"sam": "assistant", "note": "skip", "*": "user"}

    assert [each.role for each in messages(content, roles=roles)] == ["user", "assistant", "assistant"]
    assert left_out(content, roles=roles) == {"rows that --role skips": 1}


def test_all_that_is_left_out_is_counted() -> None:
    content = "Export\nid,role,text\n1,user,Hi\n2,user,\nid,role,text\n1,user,Hi\nTotal: 3"

    assert left_out(content) == {
        "lines above the header": 1,
        "rows without a message, the first at line 4": 2,
        "repeated headers": 1,
        "messages that repeat an earlier row, with the same id": 1,
    }


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        ("Report\nwho,what\nAnn,Hi", "header of a chat log (line 2 has 'who', 'what'): name the columns 'role' and"),
        ("role,text\nuser,Hi\nSam,Yes", "'Sam' in line 3, column 'role', is not a known role: pass --role 'Sam'"),
        ('role,text\nuser,"a\nb"\nuser,Hi, you', "line 4 has 3 cells, and the header has 2"),
        ("role,text,tag\nuser,Hi,\nuser,Hi, you,", "line 3 has 4 cells, and the header has 3"),
        ('role,text\nuser,"Hi\nbot,Yes', "the row at line 2 has a quote that is never closed"),
        ('role,text\nuser,"a \\"b\\""', "the row at line 2 has text after a closing quote"),
        ("user_id,role,text\n1.23457E+15,user,Hi", "the id '1.23457E+15' in line 2 was rounded by a spreadsheet"),
        (f"user_id,role,text\n{'u' * 201},user,Hi", "in line 2 has control characters, or more than 200"),
        ("role,text\nuser,é\n".encode() + b"user,\xe9", "line 2 is in UTF-8, and line 3 is not"),
        ("role,text\nuser,Hi".encode("utf-16")[:-1], "it was cut off, or is not all in utf-16"),
        (with_times("yesterday"), "'yesterday' in line 2 is not a date that can be read: write the column 'date' like"),
        (with_times("2026-02-30"), "is not a date"),
        (with_times("2026-02-03 25:00"), "is not a date"),
        (with_times("2026-02-03 10:00 CST"), "is not a date"),
        (
            with_times("25/04/2026", "04/25/2026"),
            "line 3 has day and month in another order than '25/04/2026' in line 2",
        ),
        (with_times("25/12/26"), "may be 2026-12-25 or 2025-12-26"),
        (
            with_times("01/01/2026", "03/04/2026"),
            "'03/04/2026' in line 3 may be 2026-04-03 or 2026-03-04, and no other row tells which; pass --date-order dmy",
        ),
    ],
)
def test_refusal_names_the_cause(content: str | bytes, cause: str) -> None:
    with pytest.raises(CorruptionError) as caught:
        read(content)

    assert cause in str(caught.value)


def test_named_encoding_is_used() -> None:
    assert messages("role,text\nuser,Привет".encode("cp1251"), encoding="cp1251")[0].text == "Привет"


@pytest.mark.slow
def test_long_text_is_read_whole() -> None:
    text = "A line.\n" * 20_000

    assert messages(write([["role", "text"], ["user", text]]))[0].text == text


@pytest.mark.parametrize("text", ["a" * 200, '"' + "a\n" * 100 + '"'])
def test_text_over_the_limit_is_refused(text: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(csv_rows, "FIELD_CHARACTERS_MAX", 100)

    with pytest.raises(CorruptionError, match=r"line 2 has .*more than 100 characters"):
        read(f"role,text\nuser,{text}")


@pytest.mark.parametrize(
    "text",
    [
        "2026-04-23T14:30:00.000Z",
        "2026-04-23 16:30:00.123456+02",
        "2026-04-23 07:30:00 AM PDT-0700",
        "2026/4/23 14:30 UTC",
        "20260423143000",
        "23.04.2026 14:30",
        "23.04.26 14:30",
        "4/23/26 2:30\u202fPM",
        "23-Apr-26 14:30",
        "April 23rd, 2026 at 2:30:00 p.m.",
        "Thu, 23 Apr 2026 14:30:00 GMT",
        "1776954600",
        "1776954600000",
    ],
)
def test_time_is_the_same_however_it_is_written(text: str) -> None:
    assert times(with_times(text)) == ["2026-04-23 14:30"]


@pytest.mark.parametrize(
    ("cells", "options", "expected"),
    [
        (["03/04/2026", "25/04/2026"], {}, "2026-04-03 00:00"),
        (["03/04/2026 12:10 AM", "04/25/2026"], {}, "2026-03-04 00:10"),
        (["03/04/2026"], {"date_order": "dmy"}, "2026-04-03 00:00"),
        (["03/04/2026", "2026-04-25"], {"date_order": "mdy"}, "2026-03-04 00:00"),
        (["03.04.2026"], {}, "2026-04-03 00:00"),
        (["03.04.2026", "04.25.2026"], {}, "2026-03-04 00:00"),
        (["2026-07-01 12:00"], {"time_zone": ZoneInfo("Europe/Berlin")}, "2026-07-01 10:00"),
        (["2026-07-01 12:00Z"], {"time_zone": ZoneInfo("Europe/Berlin")}, "2026-07-01 12:00"),
        (["0000-00-00 00:00:00"], {}, None),
    ],
)
def test_other_rows_and_options_decide_a_time(cells: list[str], options: dict[str, Any], expected: str | None) -> None:
    assert times(with_times(*cells), **options)[0] == expected


def test_date_and_time_may_have_a_column_each() -> None:
    assert times("Date,Time,From,Message\n23/04/2026,14:30,user,Hi") == ["2026-04-23 14:30"]


@pytest.mark.parametrize(
    ("columns", "cells", "expected"),
    [
        ("Sent date,Time", "23/04/2026,14:30", "14:30"),
        ("Sent date,Sent time", "2026-04-23,2:30 PM", "14:30"),
        ("Time created,Date created", "14:30:00,2026-04-23", "14:30"),
        ("Date,Sent time", "2026-04-23,16:30+02:00", "14:30"),
        ("Created,Time", "2026-04-23 00:00:00,14:30", "14:30"),
        ("Created at,Time", "2026-04-23 09:15,00:35", "09:15"),
        ("Sent date,Time", "2026-04-23,35 s", "00:00"),
        ("Created date,Solved time", "2026-04-23,14:30", "00:00"),
    ],
)
def test_time_of_day_completes_only_its_own_date(columns: str, cells: str, expected: str) -> None:
    assert times(f"role,text,{columns}\nuser,Hi,{cells}") == [f"2026-04-23 {expected}"]


def test_message_knows_its_id_of_when_the_time_of_day_was_ignored() -> None:
    rows = "\nuser,ok,2026-04-23,09:00\nuser,ok,2026-04-23,10:00"
    former_ids = [each.message_id for each in messages(f"role,text,Sent date,Other{rows}")]

    assert [each.former_id for each in messages(f"role,text,Sent date,Time{rows}")] == former_ids


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        ("type,message,response\nuser,A,B\nuser,C,", "user A assistant B user C"),
        (
            "type,message,response\nsupport,A,B\nlead,C,D\nfaq,E,F",
            "user A assistant B user C assistant D user E assistant F",
        ),
        ("type,question,answer,comment\nsupport,A,B,\nsupport,C,D,good", "user A assistant B user C assistant D"),
        ("direction,message,reply\ninbound,A,B", "user A assistant B"),
        ("role,message,response\nuser,A,200\nbot,B,200", "user A assistant B"),
        ("direction,message,response\noutbound,A,delivered", "assistant A"),
        ("type,content,input,output\nuser,A,5,0\nbot,B,5,7", "user A assistant B"),
        ("type,message,output\nuser,A,\ntool,B,ok\nbot,C,", "user A tool B assistant C"),
    ],
)
def test_a_column_with_words_for_roles_hides_no_answers(content: str, expected: str) -> None:
    assert " ".join(f"{role} {text}" for _, _, role, text in said(content)) == expected


@pytest.mark.parametrize("days", ["123", "321", "231"])
def test_messages_are_sorted_by_time(days: str) -> None:
    content = "question,answer,date\n" + "".join(f"Q{day},A{day},2026-01-0{day}\n" for day in days)

    assert [each.text for each in messages(content)] == ["Q1", "A1", "Q2", "A2", "Q3", "A3"]


def test_log_with_the_newest_first_is_reversed_also_within_a_day() -> None:
    content = "chat_id,role,text,date\nb,bot,4,2026-01-02\nb,user,3,2026-01-02\na,bot,2,2026-01-01\na,user,1,2026-01-01"

    assert [each.text for each in messages(content)] == ["3", "4", "1", "2"]


@pytest.mark.parametrize("ids", [("", "", ""), ("7", "7", "7")])
def test_equal_texts_and_equal_ids_stay_different_messages(ids: tuple[str, ...]) -> None:
    rows = zip(ids, ("user", "bot", "user"), ("ok", "ok", "ok" if not ids[0] else "fine"), strict=True)

    assert len({each.message_id for each in messages(write([["id", "role", "text"], *map(list, rows)]))}) == 3


PIECES = [*"ab ,;|\t\n\"'\\é€#=", "NULL!", "role,text\n", "sep=;", '""']


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_any_texts_come_back_from_any_form(seed: int) -> None:
    rng = random.Random(seed)
    for _ in range(60):
        texts = ["x".join(rng.choices(PIECES, k=rng.randint(2, 8))) for _ in range(rng.randint(1, 6))]
        order = rng.sample(range(3), 3)
        rows = [["role", "text", "tag"], *(["user", text, rng.choice(PIECES)] for text in texts)]
        quoting = rng.choice((csv.QUOTE_ALL, csv.QUOTE_MINIMAL))
        content = write([[row[n] for n in order] for row in rows], rng.choice(",;|\t"), quoting=quoting)
        content = (rng.choice(("", "Title, 2026\n\n")) + content).replace("\n", rng.choice(("\n", "\r\n")))
        data = content.encode(rng.choice(("utf-8", "utf-8-sig", "utf-16", "cp1252")))

        assert [each.text for each in messages(data)] == texts, data


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_damaged_log_is_read_or_refused_with_a_message(seed: int) -> None:
    rng, outcomes = random.Random(seed), Counter[bool]()
    pieces = [*(piece.encode() for piece in PIECES), *(bytes([byte]) for byte in b"\0\r\x81\xff0123456789/-.:+TZ")]
    samples = [*SAVED.values(), with_times("23/04/26 2:30 PM +02:00", "20260423", "1776954600", "3 Apr 2026").encode()]
    for _ in range(300):
        data = bytearray(rng.choice((samples[-1], rng.choice(samples))))
        for _ in range(rng.randint(1, 4)):
            start = rng.randrange(len(data))
            data[start : start + rng.randrange(3)] = rng.choice(pieces)
        looks_like_chat_log(bytes(data))
        try:
            outcomes[all(each.text.strip() for each in messages(bytes(data)))] += 1
        except CorruptionError:
            continue

    assert outcomes.keys() == {True}


@pytest.mark.parametrize(("header", "cells"), [("Created at", "46143,375"), ("Date;Time", "46143;0.375")])
def test_a_serial_number_of_excel_is_a_time_in_the_zone_of_the_file(header: str, cells: str) -> None:
    [message] = messages(f"role;text;{header}\nuser;Hi;{cells}", time_zone=ZoneInfo("Europe/Berlin"))

    assert message.at_ms == datetime(2026, 5, 1, 7, tzinfo=UTC).timestamp() * 1000
