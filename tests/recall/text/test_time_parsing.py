"""Times named in a query, seen from Thursday 18 May 2023."""

from datetime import UTC, date, datetime, timedelta

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.recall.text.terms import MONTHS
from engram.recall.text.times.lexicons import LEXICONS
from engram.recall.text.times.parsing import SPANS_MAX, TimeSpan, parse_times
from engram.util.time_zones import make_fixed_zone

NOW = datetime(2023, 5, 18, 12, tzinfo=UTC)
NOW_MS = int(NOW.timestamp() * 1000)


def days(query: str, now_ms: int = NOW_MS, *, is_loose: bool = False) -> list[tuple[str, str]]:
    """Return the first and last day of each span."""
    epoch = date(1970, 1, 1)
    return [
        (
            (epoch + timedelta(milliseconds=span.start_ms)).isoformat(),
            (epoch + timedelta(milliseconds=span.end_ms - 1)).isoformat(),
        )
        for span in parse_times(query, now_ms, is_loose=is_loose).spans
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


@pytest.mark.parametrize(
    ("name", "number"),
    sorted({(each[month].split(",")[0], n) for each in LEXICONS.values() for n, month in enumerate(MONTHS, 1)}),
)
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
        ("in late December", "2022-12-20", "2022-12-31"),
        ("February 2024", "2024-02-01", "2024-02-29"),
        ("December 2022", "2022-12-01", "2022-12-31"),
        ("during 2021", "2021-01-01", "2021-12-31"),
        ("3 days ago", "2023-05-15", "2023-05-15"),
        ("a day ago", "2023-05-17", "2023-05-17"),
        ("two weeks ago", "2023-05-01", "2023-05-07"),
        ("a couple of weeks ago", "2023-05-01", "2023-05-07"),
        ("past two months", "2023-03-18", "2023-05-18"),
        ("in the last 10 days", "2023-05-08", "2023-05-18"),
        ("over the past week", "2023-05-11", "2023-05-18"),
        ("last week", "2023-05-08", "2023-05-14"),
        ("last month", "2023-04-01", "2023-04-30"),
        ("last year", "2022-01-01", "2022-12-31"),
        ("this week", "2023-05-15", "2023-05-21"),
        ("this month", "2023-05-01", "2023-05-31"),
        ("this year", "2023-01-01", "2023-12-31"),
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


BEGINNING = "0001-01-01"


def in_2023(day: str) -> str:
    return day if day.count("-") == 2 else f"2023-{day}"


@pytest.mark.parametrize(
    ("query", "first", "last"),
    [
        ("since Friday", "05-12", "05-18"),
        ("since October", "2022-10-01", "05-18"),
        ("since the start of the year", "01-01", "05-18"),
        ("after 15 April", "04-16", "05-18"),
        ("from March onwards", "03-01", "05-18"),
        ("before March", BEGINNING, "02-28"),
        ("up to 5 May", BEGINNING, "05-05"),
        ("from 3 April to 12 April", "04-03", "04-12"),
        ("between the ninth and the seventeenth of April", "04-09", "04-17"),
        ("March twenty-seventh through the third", "03-27", "04-03"),
        ("from the 28th to 2 May", "04-28", "05-02"),
        ("Nov 18-Dec 19, 2015", "2015-11-18", "2015-12-19"),
        ("from November to February", "2022-11-01", "02-28"),
        ("from April to June in 2017", "2017-04-01", "2017-06-30"),
        ("from Monday to Wednesday", "05-15", "05-17"),
        ("from Monday to Friday", "05-08", "05-12"),
        ("Monday to Wednesday last week", "05-08", "05-10"),
        ("between 3 April and now", "04-03", "05-18"),
        ("from 4/25 to 5/2", "04-25", "05-02"),
        ("over the last week", "05-11", "05-18"),
        ("this past week", "05-11", "05-18"),
        ("the last few days", "05-13", "05-18"),
        ("the last 48 hours", "05-16", "05-18"),
        ("the week before last", "05-01", "05-07"),
        ("the last week of March", "03-25", "03-31"),
        ("the first two weeks of April", "04-01", "04-14"),
        ("the second half of last month", "04-16", "04-30"),
        ("the week of April 12th", "04-10", "04-16"),
        ("the two weeks before 3 May", "04-19", "05-02"),
        ("mid-March", "03-10", "03-21"),
        ("3 months ago", "02-01", "03-05"),
        ("last quarter", "01-01", "03-31"),
        ("March last year", "2022-03-01", "2022-03-31"),
        ("Tuesday last week", "05-09", "05-09"),
        ("two Fridays ago", "05-05", "05-05"),
        ("Friday, 20 January", "01-20", "01-20"),
        ("April twenty-second", "04-22", "04-22"),
        ("on the 3rd?", "05-03", "05-03"),
        ("a year ago today", "2022-05-18", "2022-05-18"),
        ("the last two full months", "03-01", "04-30"),
        ("the week ending Sunday, 7 May", "05-01", "05-07"),
        ("from the 7th to the 11th of this month", "05-07", "05-11"),
        ("4/15-4/30", "04-15", "04-30"),
        ("Aug '22", "2022-08-01", "2022-08-31"),
        ("in Febuary", "02-01", "02-28"),
        ("mon thru wed", "05-15", "05-17"),
        ("back in may i was ill", "05-01", "05-31"),
        ("the second weekend in January", "01-14", "01-15"),
        ("over the weekend", "05-13", "05-14"),
    ],
)
def test_periods_are_read_as_people_say_them(query: str, first: str, last: str) -> None:
    assert days(query) == [(in_2023(first), in_2023(last))]


@pytest.mark.parametrize(
    "phrases",
    [
        "vom 3. bis 12. April; seit Montag; nach dem 2. Mai; vor dem 2. März; in den letzten drei Tagen",
        "du 3 au 12 avril; depuis lundi; après le 2 mai; avant le 2 mars; ces trois derniers jours",
        "del 3 al 12 de abril; desde el lunes; después del 2 de mayo; antes del 2 de marzo; los últimos tres días",
        "de 3 a 12 de abril; desde segunda-feira; depois de 2 de maio; antes de 2 de março; nos últimos três dias",
        "dal 3 al 12 aprile; da lunedì; dopo il 2 maggio; prima del 2 marzo; negli ultimi tre giorni",
        "van 3 tot en met 12 april; sinds maandag; na 2 mei; voor 2 maart; de afgelopen drie dagen",
        "mellan 3 och 12 april; sedan i måndags; efter 2 maj; före 2 mars; de senaste tre dagarna",
        "с 3 по 12 апреля; с понедельника; после 2 мая; до 2 марта; за последние три дня",  # noqa: RUF001
        "从四月三日到十二日; 自从周一以来; 5月2日之后; 3月2日之前; 过去三天",
    ],
)
def test_ranges_and_open_ends_are_read_in_each_language(phrases: str) -> None:
    expected = [("04-03", "04-12"), ("05-15", "05-18"), ("05-03", "05-18"), (BEGINNING, "03-01"), ("05-15", "05-18")]

    assert [days(each) for each in phrases.split("; ")] == [[tuple(map(in_2023, each))] for each in expected]


@pytest.mark.parametrize(
    "query",
    [
        "I may first ask",
        "1/2 cup",
        "24/7 support",
        "every Monday",
        "on the 3rd floor",
        "5 days a week",
        "Was ist hier los?",
    ],
)
def test_ordinary_words_and_numbers_are_no_time_even_if_read_loosely(query: str) -> None:
    assert days(query, is_loose=True) == []


@pytest.mark.parametrize(
    ("query", "may_be_coming"),
    [("What is on Friday?", True), ("What did I plan for Friday?", True), ("What did I do on Friday?", False),
     ("Where was I in March?", False), ("What was I to do today?", True), ("Anything since Friday?", False)],
)  # fmt: skip
def test_a_time_that_recurs_may_be_the_next_unless_the_tense_says_otherwise(query, may_be_coming):
    assert parse_times(query, NOW_MS, is_loose=True).may_be_coming == may_be_coming


def test_a_query_may_name_several_times() -> None:
    assert days("on 1 March 2023 and 3 April 2023") == [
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


@pytest.mark.parametrize("query", ["recap Tuesday for me", "anything from tuesday?"])
def test_read_loosely_takes_a_weekday_by_itself_for_the_latest_one(query: str) -> None:
    assert parse_times(query, NOW_MS).spans == []
    assert parse_times(query, NOW_MS, is_loose=True).spans == parse_times("on Tuesday", NOW_MS).spans != []


@pytest.mark.parametrize("query", ["am I free next Tuesday?", "advice on sun cream", "the cat sat"])
def test_read_loosely_takes_no_coming_day_and_no_other_word_for_a_weekday(query: str) -> None:
    assert parse_times(query, NOW_MS, is_loose=True).spans == []


def test_a_long_list_of_dates_is_cut() -> None:
    assert len(parse_times(" ".join(f"{year}-03-07" for year in range(1900, 2020)), NOW_MS).spans) == SPANS_MAX


def test_before_the_calendar_there_is_no_time() -> None:
    assert parse_times("yesterday", 10**18).spans == []
    assert parse_times("9999 years ago", NOW_MS).spans == []


@given(st.text(alphabet="0123456789 -,aegiklmnorstuvwyMaydlstghonjf"), st.integers(-(2**63), 2**63))
def test_no_text_and_no_moment_fails(text: str, now_ms: int) -> None:
    assert all(span.start_ms < span.end_ms for span in parse_times(text, now_ms).spans)


NUMBERS = ["0", "2", "31", "9999", "1st", "3.", "2022", "2023-03-07", "2/30", "1.12.", "q3", "-", ",", "?", "boat"]
CHINESE = ["十", "几", "三月", "1月2日", "周五", "上周", "到", "之前", "以来", "过去", "天", "年前", "底", "²", "٣"]


@pytest.mark.parametrize("language", LEXICONS)
@given(data=st.data(), now_ms=st.sampled_from([NOW_MS, -62_135_596_800_000, 253_402_300_799_000]))
def test_no_sequence_of_time_words_fails(language: str, data: st.DataObject, now_ms: int) -> None:
    words = st.sampled_from([each.strip() for each in ",".join(LEXICONS[language].values()).split(",")])
    text = " ".join(data.draw(st.lists(words | st.sampled_from(NUMBERS + CHINESE), max_size=10)))

    assert all(span.start_ms < span.end_ms for span in parse_times(text, now_ms, is_loose=True).spans)


FILTERS = "except,not,before,after,more than,ago,last,the,first,in,and,week,month,weekend,weekdays,mondays,march,end,half,31st,03/04"


@given(st.lists(st.sampled_from(FILTERS.split(",")), max_size=10))
@example(["end", "weekdays", "last", "in", "march"])
def test_no_sequence_of_comparisons_and_exceptions_fails(words: list[str]) -> None:
    assert all(span.start_ms < span.end_ms for span in parse_times(" ".join(words), NOW_MS, is_loose=True).spans)


def test_the_day_before_yesterday_is_two_days_ago() -> None:
    now_ms = 1_777_593_600_000

    assert parse_times("the day before yesterday", now_ms).days == parse_times("2 days ago", now_ms).days != []
