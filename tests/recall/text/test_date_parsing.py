"""Times named in a query, seen from Thursday 18 May 2023."""

from datetime import UTC, date, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.recall.text import date_parsing, date_words
from engram.recall.text.date_parsing import SPANS_MAX, TimeSpan, parse_times, parse_times_loosely
from engram.recall.text.date_words import MONTH_NUMBERS
from engram.recall.text.terms import MONTHS, WEEKDAYS
from engram.util.time_zones import make_fixed_zone

NOW = datetime(2023, 5, 18, 12, tzinfo=UTC)
NOW_MS = int(NOW.timestamp() * 1000)


def days(query: str, now_ms: int = NOW_MS) -> list[tuple[str, str]]:
    """Return the first and last day of each span."""
    epoch = date(1970, 1, 1)
    return [
        (
            (epoch + timedelta(milliseconds=span.start_ms)).isoformat(),
            (epoch + timedelta(milliseconds=span.end_ms - 1)).isoformat(),
        )
        for span in parse_times(query, now_ms).spans
    ]


@pytest.mark.parametrize(
    ("query", "first", "last"),
    [
        (
            "\u0427\u0442\u043e \u0431\u044b\u043b\u043e 7 \u044f\u043d\u0432\u0430\u0440\u044f 2023?",
            "2023-01-07",
            "2023-01-07",
        ),
        (
            "\u0427\u0442\u043e \u0431\u044b\u043b\u043e \u0432 \u043c\u0430\u0440\u0442\u0435?",
            "2023-03-01",
            "2023-03-31",
        ),
        ("Mitä ostin maaliskuussa?", "2023-03-01", "2023-03-31"),
        ("Mi történt tegnap?", "2023-05-17", "2023-05-17"),
        ("5 ekim 2022", "2022-10-05", "2022-10-05"),
        ("Apa yang terjadi kemarin?", "2023-05-17", "2023-05-17"),
        ("मैंने जनवरी में क्या खरीदा", "2023-01-01", "2023-01-31"),
        ("我昨天买了什么？", "2023-05-17", "2023-05-17"),  # noqa: RUF001
        ("我们三天前在哪里", "2023-05-15", "2023-05-15"),
        ("上周五我去了哪里", "2023-05-12", "2023-05-12"),
        ("2022年5月7日", "2022-05-07", "2022-05-07"),
        ("3月に何を買いましたか", "2023-03-01", "2023-03-31"),
        ("先週どこに行きましたか", "2023-05-08", "2023-05-14"),
        ("어제 뭐 했어", "2023-05-17", "2023-05-17"),
    ],
)
def test_times_are_read_in_each_language_with_word_forms_of_its_own(query: str, first: str, last: str) -> None:
    assert days(query) == [(first, last)]


@pytest.mark.parametrize("query", ["13月99日", "十百年前", "2022年0月", "Tell me about the mart", "ma"])
def test_what_is_no_date_in_any_language_names_no_day(query: str) -> None:
    assert [span for span in days(query) if span[0] == span[1]] == []


@pytest.mark.parametrize("may", ["mai", "mayo", "maio", "maggio", "mei", "maj"])
def test_may_is_the_fifth_month_everywhere(may: str) -> None:
    assert days(f"7 {may} 2022") == [("2022-05-07", "2022-05-07")]


@pytest.mark.parametrize(("name", "number"), MONTH_NUMBERS.items())
def test_each_month_is_read_with_its_year(name: str, number: int) -> None:
    [(first, _)] = days(f"{name} 2022")

    assert first == f"2022-{number:02d}-01"


@pytest.mark.parametrize(
    ("query", "first", "last"),
    [
        ("Was war am 7. März 2023?", "2023-03-07", "2023-03-07"),
        ("im Dezember", "2022-12-01", "2022-12-31"),
        ("gestern", "2023-05-17", "2023-05-17"),
        ("vor drei Tagen", "2023-05-15", "2023-05-15"),
        ("letzte Woche", "2023-05-08", "2023-05-14"),
        ("le 1er août 2022", "2022-08-01", "2022-08-01"),
        ("en février", "2023-02-01", "2023-02-28"),
        ("il y a 2 semaines", "2023-05-01", "2023-05-07"),
        ("l'année dernière", "2022-01-01", "2022-12-31"),
        ("el 7 de mayo de 2023", "2023-05-07", "2023-05-07"),
        ("en mayo de 2022", "2022-05-01", "2022-05-31"),
        ("hace tres días", "2023-05-15", "2023-05-15"),
        ("la semana pasada", "2023-05-08", "2023-05-14"),
        ("há 10 dias", "2023-05-08", "2023-05-08"),
        ("no mês passado", "2023-04-01", "2023-04-30"),
        ("tre giorni fa", "2023-05-15", "2023-05-15"),
        ("l'anno scorso", "2022-01-01", "2022-12-31"),
        ("drie dagen geleden", "2023-05-15", "2023-05-15"),
        ("vorige maand", "2023-04-01", "2023-04-30"),
        ("för tre dagar sedan", "2023-05-15", "2023-05-15"),
        ("förra året", "2022-01-01", "2022-12-31"),
    ],
)
def test_times_are_read_in_other_languages(query: str, first: str, last: str) -> None:
    assert days(query) == [(first, last)]


@pytest.mark.parametrize(
    "query", ["pictures of mars", "il n'a jamais dit ça", "hace frío", "vor dem Haus", "letzte Nacht", "letzter Tag"]
)
def test_what_only_looks_like_a_time_is_none(query: str) -> None:
    assert days(query) == []


@pytest.mark.parametrize(
    ("query", "first", "last"),
    [
        ("what happened on 2023-03-07?", "2023-03-07", "2023-03-07"),
        ("7 May 2023", "2023-05-07", "2023-05-07"),
        ("the 1st of June 2022", "2022-06-01", "2022-06-01"),
        ("on May 7th, 2023", "2023-05-07", "2023-05-07"),
        ("on Feb 3", "2023-02-03", "2023-02-03"),
        ("12 Dec", "2022-12-12", "2022-12-12"),
        ("in March", "2023-03-01", "2023-03-31"),
        ("in June", "2022-06-01", "2022-06-30"),
        ("in late December", "2022-12-01", "2022-12-31"),
        ("February 2024", "2024-02-01", "2024-02-29"),
        ("December 2022", "2022-12-01", "2022-12-31"),
        ("during 2021", "2021-01-01", "2021-12-31"),
        ("3 days ago", "2023-05-15", "2023-05-15"),
        ("a day ago", "2023-05-17", "2023-05-17"),
        ("two weeks ago", "2023-05-01", "2023-05-07"),
        ("a couple of weeks ago", "2023-05-01", "2023-05-07"),
        ("past two months", "2023-03-19", "2023-05-18"),
        ("in the last 10 days", "2023-05-08", "2023-05-18"),
        ("over the past week", "2023-05-11", "2023-05-18"),
        ("last week", "2023-05-08", "2023-05-14"),
        ("last month", "2023-04-01", "2023-04-30"),
        ("last year", "2022-01-01", "2022-12-31"),
        ("this week", "2023-05-15", "2023-05-18"),
        ("this month", "2023-05-01", "2023-05-18"),
        ("this year", "2023-01-01", "2023-05-18"),
        ("last Saturday", "2023-05-13", "2023-05-13"),
        ("last Thursday", "2023-05-11", "2023-05-11"),
        ("on Wednesday", "2023-05-17", "2023-05-17"),
        ("last weekend", "2023-05-13", "2023-05-14"),
        ("today", "2023-05-18", "2023-05-18"),
        ("YESTERDAY", "2023-05-17", "2023-05-17"),
    ],
)
def test_a_query_names_a_time(query: str, first: str, last: str) -> None:
    assert days(query) == [(first, last)]


@pytest.mark.parametrize(
    "query", ["", "what may I do", "30 February", "2023-02-31", "40 March", "march on", "99 bottles"]
)
def test_a_query_names_no_time(query: str) -> None:
    assert days(query) == []


def test_a_query_may_name_several_times() -> None:
    assert days("between 1 March 2023 and 3 April 2023") == [
        ("2023-03-01", "2023-03-01"),
        ("2023-04-03", "2023-04-03"),
    ]


def test_last_month_in_january_was_in_another_year() -> None:
    january = int(datetime(2023, 1, 5, tzinfo=UTC).timestamp() * 1000)

    assert days("last month", january) == [("2022-12-01", "2022-12-31")]


def test_a_span_ends_where_the_next_day_starts() -> None:
    assert parse_times("1970-01-02", NOW_MS).spans == [TimeSpan(86_400_000, 2 * 86_400_000)]


def test_days_begin_where_the_user_is() -> None:
    late = int(datetime(2023, 5, 18, 20, tzinfo=UTC).timestamp() * 1000)

    [tokyo], [utc] = parse_times("yesterday", late, make_fixed_zone(9 * 60)).spans, parse_times("yesterday", late).spans

    assert tokyo.start_ms == utc.start_ms + (24 - 9) * 3_600_000
    assert tokyo.end_ms - tokyo.start_ms == 86_400_000


@pytest.mark.parametrize(
    ("query", "text", "day"),
    [
        ("What did I do Yesterday?", "what did i do  ?", "2023-05-17"),
        ("3 days ago, where was I", " , where was i", "2023-05-15"),
        ("Where was I last Friday?", "where was i  ?", "2023-05-12"),
        ("was war gestern", "was war  ", "2023-05-17"),
    ],
)
def test_a_day_that_is_named_from_today_is_known_by_its_date(query: str, text: str, day: str) -> None:
    named = parse_times(query, NOW_MS)

    assert (named.text, [(date(1970, 1, 1) + timedelta(each)).isoformat() for each in named.days]) == (text, [day])


@pytest.mark.parametrize("query", ["last Friday, 23 January 2022", "two weeks ago", "on 7 May 2023", "3 days"])
def test_other_times_are_left_in_the_query(query: str) -> None:
    assert parse_times(query, NOW_MS)[1:3] == ([], query)


@pytest.mark.parametrize(("query", "rest"), [("Who called on 7 May 2023?", "who called on ; ?"), ("Who called?", "")])
def test_the_rest_of_a_query_is_what_it_says_beside_its_times(query: str, rest: str) -> None:
    assert " ".join(parse_times(query, NOW_MS).rest.split()) == rest


@pytest.mark.parametrize("query", ["recap Tuesday for me", "anything from tuesday?", "what did i say on tue?"])
def test_read_loosely_takes_a_weekday_by_itself_for_the_latest_one(query: str) -> None:
    assert parse_times(query, NOW_MS).spans == []
    assert parse_times_loosely(query, NOW_MS).spans == parse_times("on Tuesday", NOW_MS).spans != []


@pytest.mark.parametrize("query", ["am I free next Tuesday?", "advice on sun cream", "the cat sat"])
def test_read_loosely_takes_no_coming_day_and_no_other_word_for_a_weekday(query: str) -> None:
    assert parse_times_loosely(query, NOW_MS).spans == []


def test_a_long_list_of_dates_is_cut() -> None:
    assert len(parse_times(" ".join(["2023-03-07"] * 1000), NOW_MS).spans) == SPANS_MAX


def test_before_the_calendar_there_is_no_time() -> None:
    assert parse_times("yesterday", 10**18).spans == []
    assert parse_times("9999 years ago", NOW_MS).spans == []


@given(st.text(alphabet="0123456789 -,aegiklmnorstuvwyMaydlstghonjf"), st.integers(-(2**63), 2**63))
def test_no_text_and_no_moment_fails(text: str, now_ms: int) -> None:
    assert all(span.start_ms < span.end_ms for span in parse_times(text, now_ms).spans)


WORDS = f"""
{" ".join([*MONTHS, *WEEKDAYS, *MONTH_NUMBERS, *date_words.NUMBERS])} {date_words.TODAY} {date_words.YESTERDAY}
{date_words.AGO_PREFIX_WORDS} {date_words.AGO_SUFFIX_WORDS} {date_words.LAST_PREFIX_WORDS} {date_words.LAST_SUFFIX_WORDS}
jan feb mar sep sept dec. 2 7 1st 2022 2023-03-07 il y a hace tagen jours settimane week days months year ago past last previous
this on in of the over a few couple weekend im en de early late today tonight boat, ; _ '
"""


@given(st.lists(st.sampled_from(WORDS.split()), max_size=8).map(" ".join))
def test_hint_words_skip_only_patterns_that_would_not_match(text: str) -> None:
    parsed = parse_times(text, NOW_MS)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            date_parsing, "TIME_PATTERNS", [each._replace(hint_words=()) for each in date_parsing.TIME_PATTERNS]
        )
        assert parse_times(text, NOW_MS) == parsed


def test_the_day_before_yesterday_is_two_days_ago() -> None:
    now_ms = 1_777_593_600_000

    assert parse_times("the day before yesterday", now_ms).days == parse_times("2 days ago", now_ms).days != []
