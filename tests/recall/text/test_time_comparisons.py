"""Comparisons, exceptions and the habits of a zone, seen from Monday 14 December 2026. The questions are model-written."""

from datetime import UTC, date, datetime, timedelta

import pytest

from engram.recall.files.dates import find_asked_spans
from engram.recall.text.times.parsing import parse_times
from engram.util.regions import Region
from engram.util.time_zones import OverridingZone, load_time_zone, to_local_ms

NOW_MS = int(datetime(2026, 12, 14, 12, tzinfo=UTC).timestamp() * 1000)


def describe(spans, zone=UTC) -> str:
    """Return the spans as "11-03, 11-25..11-30", with a year other than 2026, and nothing for the beginning of time."""

    def format_day(at_ms: int) -> str:
        day = date(1970, 1, 1) + timedelta(milliseconds=to_local_ms(at_ms, zone))
        return "" if day == date.min else day.isoformat().removeprefix("2026-")

    return ", ".join("..".join(dict.fromkeys([format_day(start), format_day(end - 1)])) for start, end in spans)


def read(question: str, zone=UTC) -> tuple[str, bool]:
    parsed = parse_times(question, NOW_MS, zone, is_loose=True)
    return describe(parsed.spans, zone), parsed.is_certain


@pytest.mark.parametrize(
    ("question", "days"),
    [
        ("more than two weeks ago", "..11-30"),
        ("over a month ago", "..11-14"),
        ("two weeks ago or more", "..11-30"),
        ("2 or more weeks ago", "..11-30"),
        ("earlier than two weeks ago", "..11-29"),
        ("older than March", "..02-28"),
        ("less than a week ago", "12-07..12-14"),
        ("not older than five days", "12-09..12-14"),
        ("not before October", "10-01..12-14"),
        ("between 2 and 4 weeks ago", "11-16..11-30"),
        ("more than 1 week but less than 3 weeks ago", "11-23..12-07"),
        ("after the start of December", "12-01..12-14"),
        ("after early April", "04-11..12-14"),
        ("before the end of January", "..01-31"),
        ("before the start of March", "..02-28"),
        ("before mid-March", "..03-15"),
        ("in March before the 15th", "03-01..03-14"),
        ("last year after June", "2025-07-01..2025-12-31"),
        ("after 3 March and before 10 March", "03-04..03-09"),
        ("before May and after July", "..04-30, 08-01..12-14"),
        ("in October and after?", "10-01..12-14"),
        ("other than yesterday", "..12-12, 12-14"),
        ("last week, except for Tuesday and Thursday", "12-07, 12-09, 12-11..12-13"),
        ("except Tuesday, what did I do last week", "12-07, 12-09..12-13"),
        ("last week, yesterday excluded", "12-07..12-12"),
        ("in February excluding Mondays", "02-01, 02-03..02-08, 02-10..02-15, 02-17..02-22, 02-24..02-28"),
        ("in February without the weekends", "02-02..02-06, 02-09..02-13, 02-16..02-20, 02-23..02-27"),
        ("last month except the last week", "11-01..11-23"),
        ("this month except last week", "12-01..12-06, 12-14..12-31"),
        ("in October except the 10th to the 15th", "10-01..10-09, 10-16..10-31"),
        ("since June apart from August", "06-01..07-31, 09-01..12-14"),
        ("every Sunday in July", "07-05, 07-12, 07-19, 07-26"),
        ("on weekdays last week", "12-07..12-11"),
        ("the last Friday of January", "01-30"),
        ("the first Monday in March", "03-02"),
        ("the first half of this year", "01-01..06-30"),
        ("3 and 25 November", "11-03, 11-25"),
        ("March 3rd, 5th and 9th", "03-03, 03-05, 03-09"),
        ("between 3 and 25 November", "11-03..11-25"),
        ("March 3 to 4 April", "03-03..04-04"),
        ("on the 31st", "10-31"),
        ("from the 31st to 2 November", "10-31..11-02"),
        ("in '99", "1999-01-01..1999-12-31"),
        ("Was war vom 01.07 bis 12.07", "07-01..07-12"),
        ("this months runs except today", "12-01..12-13, 12-15..12-31"),
        ("March, but leave out the 10th to the 14th", "03-01..03-09, 03-15..03-31"),
        ("last week excluding Mon & Tue", "12-09..12-13"),
        ("vor ungefähr drei Tagen", "12-11"),
        ("on Monday and Wednesday last week", "12-07, 12-09"),
        ("on Wednesday and Monday the week before last", "12-02, 11-30"),
        ("on the 3rd and the 5th of last month", "11-03, 11-05"),
        ("in December and January 2025", "2024-12-01..2024-12-31, 2025-01-01..2025-01-31"),
        ("in March 2025 and May", "2025-03-01..2025-03-31, 2025-05-01..2025-05-31"),
        ("after the first week of October", "10-08..12-14"),
        ("from mid-August to mid-September", "08-14..09-17"),
        ("older than 10 days but no older than a month", "11-14..12-04"),
        ("in October except the first week", "10-08..10-31"),
        ("notes at most 30 days old", "11-14..12-14"),
        ("di ieri e dell'altro ieri", "12-13, 12-12"),
        ("in 03/2026", "03-01..03-31"),
        ("from 4/25 to 5/2", "04-25..05-02"),
        ("What was I up to last week?", "12-07..12-13"),
        ("Apart from running, what did I do last week?", "12-07..12-13"),
        ("I don't remember what I did last week", "12-07..12-13"),
    ],
)
def test_the_words_around_a_time_are_read(question: str, days: str) -> None:
    assert read(question) == (days, True)


@pytest.mark.parametrize(
    "phrases",
    [
        "vor mehr als zwei Wochen; vor weniger als einer Woche; letzte Woche außer Dienstag",
        "il y a plus de deux semaines; il y a moins d'une semaine; la semaine dernière sauf mardi",
        "hace más de dos semanas; hace menos de una semana; la semana pasada menos el martes",
        "há mais de duas semanas; há menos de uma semana; na semana passada exceto terça",
        "più di due settimane fa; meno di una settimana fa; la settimana scorsa tranne martedì",
        "meer dan twee weken geleden; minder dan een week geleden; vorige week behalve dinsdag",
        "för mer än två veckor sedan; för mindre än en vecka sedan; förra veckan utom tisdag",
        "больше двух недель назад; меньше недели назад; на прошлой неделе кроме вторника",
        "超过两周前; 不到一周前; 上周除了周二",
    ],
)
def test_comparisons_and_exceptions_are_read_in_each_language(phrases: str) -> None:
    expected = ["..11-30", "12-07..12-14", "12-07, 12-09..12-13"]

    assert [read(each) for each in phrases.split("; ")] == [(days, True) for days in expected]


@pytest.mark.parametrize(
    ("question", "days"),
    [
        ("Did I run more than last week?", "12-07..12-13"),
        ("What did I do last week apart from my birthday?", "12-07..12-13"),
        ("Did I go outside yesterday?", "12-13"),
        ("Why not yesterday?", "12-13"),
        ("Last week, did I skip Tuesday?", "12-07..12-13, 12-08"),
        ("Did we meet on Saturday instead of Friday?", "12-12, 12-11"),
        ("this year except weekends", "01-01..12-31"),
        ("Summarize the last month", "11-01..12-14"),
        ("in November, saving 5 November", "11-01..11-30, 11-05"),
        ("either side of 3 May", "05-03"),
        ("Mit csináltam, kivéve tegnap?", "12-13"),
    ],
)
def test_a_time_with_words_that_are_not_understood_is_kept_but_not_certain(question: str, days: str) -> None:
    assert read(question) == (days, False)


@pytest.mark.parametrize(
    "question",
    [
        "Is the 15-bar pump good?",
        "Which of the 3 of us?",
        "a film for over 12s",
        "toys for kids under 3 years old",
        "Is it done in 10.05?",
    ],
)
def test_other_numbers_are_no_days(question: str) -> None:
    assert read(question) == ("", False)


NORTH, SOUTH = "06-01..08-31", "2025-12-01..02-28"


@pytest.mark.parametrize(
    ("name", "days", "summers"),
    [
        ("Europe/London", ["04-03"], [NORTH]),
        ("America/New_York", ["03-04"], [NORTH]),
        ("US/Eastern", ["03-04"], [NORTH]),
        ("Australia/Sydney", ["04-03"], [SOUTH]),
        ("America/Buenos_Aires", ["04-03"], [SOUTH]),
        ("Asia/Calcutta", ["04-03"], [NORTH]),
        ("America/Toronto", ["03-04", "04-03"], [NORTH]),
        ("Asia/Singapore", ["04-03"], [NORTH, SOUTH]),
        ("UTC", ["03-04", "04-03"], [NORTH, SOUTH]),
        ("+01:00", ["03-04", "04-03"], [NORTH, SOUTH]),
    ],
)
def test_the_zone_decides_a_date_and_a_season_or_else_both_readings_count(name: str, days, summers) -> None:
    zone = OverridingZone(load_time_zone(name))

    assert read("on 03/04/2026", zone) == (", ".join(days), len(days) == 1)
    assert read("last summer", zone) == (", ".join(summers), len(summers) == 1)


@pytest.mark.parametrize(("name", "days"), [("UTC", "04-03"), ("America/Chicago", "04-03, 03-04")])
def test_a_language_that_puts_the_day_first_counts_too(name: str, days: str) -> None:
    assert read("¿Qué hice el 03/04?", load_time_zone(name))[0] == days


def test_a_question_finds_a_file_by_its_writers_order_and_by_that_of_the_name() -> None:
    spans = find_asked_spans("my notes of 03/04/2026", NOW_MS, Region(is_day_first=False))

    assert describe(spans) == "03-04, 04-03"
