"""Times that a query names, as spans of milliseconds: "in March", "7 May 2023", "3 days ago", "past two months".

The same in other languages: "am 7. Mai 2023", "il y a trois jours", "la semana pasada". They are relative to a given
moment, in days of the user's clock. A text without times gives no spans; impossible dates ("30 February") are skipped.
Nothing here fails, and nothing reads a clock.

"This week" is understood only in Chinese, English and Russian.
"""

import re
from calendar import SATURDAY
from collections.abc import Callable, Collection, Iterable, Sequence
from collections.abc import Set as AbstractSet
from datetime import UTC, date, timedelta, tzinfo
from operator import attrgetter
from typing import NamedTuple

from engram.projections.primary.rows import MessageRow
from engram.recall.text import date_words
from engram.recall.text.date_translation import translate_time_words
from engram.recall.text.date_words import MONTH_NUMBERS
from engram.recall.text.terms import MONTHS, WEEKDAYS
from engram.util.clock import EPOCH
from engram.util.time_zones import find_day_end_ms, find_day_start_ms, to_local_ms

MINUTE_MS = 60_000


def local_time_ms(message: MessageRow) -> int:
    """Return the time of a message in its client's time zone; in UTC if that is unknown."""
    return message.when_ms + MINUTE_MS * (message.utc_offset_min or 0)


def infer_utc_offset_min(messages: Iterable[MessageRow]) -> int:
    """Return the user's UTC offset in minutes, from the latest of `messages` that has one; else 0.

    Messages of the user count first: others have the time of a server, which may be in another time zone.
    """
    with_offset = [message for message in messages if message.utc_offset_min is not None]
    from_user = [message for message in with_offset if message.role == "user"]
    latest = max(from_user or with_offset, key=attrgetter("ordinal"), default=None)
    return 0 if latest is None or latest.utc_offset_min is None else latest.utc_offset_min


QUERY_CHARS_MAX = 4096
SPANS_MAX = 16
"""Times that are read out of one query."""

_word = re.compile(r"\w+")
_digit = re.compile(r"\d")

_EPOCH_DAY = EPOCH.date()


class TimeSpan(NamedTuple):
    """Milliseconds since the Unix epoch from `start_ms` up to, not including, `end_ms`."""

    start_ms: int
    end_ms: int


class _DayRange(NamedTuple):
    """Days from `first` to `last`, both included."""

    first: date
    last: date


_NUMBER_WORDS = "one two three four five six seven eight nine ten"
_NUMBERS = {word: value for value, word in enumerate(_NUMBER_WORDS.split(), start=1)}
_NUMBERS |= {"a": 1, "an": 1, "a couple of": 2, "couple of": 2, "a few": 3, "few": 3, "several": 4}
_COUNT = rf"(?P<count>\d{{1,4}}|{'|'.join(sorted(_NUMBERS, key=len, reverse=True))})"
_SHORT_MONTHS = "jan|feb|mar|apr|jun|jul|aug|sept?|oct|nov|dec"
_ENGLISH_MONTH = rf"(?P<month>{'|'.join(MONTHS)}|{_SHORT_MONTHS})\b\.?"
_MONTH_NAMES = "|".join(sorted({*MONTHS, *MONTH_NUMBERS}))
_MONTH = rf"(?P<month>{_MONTH_NAMES}|{_SHORT_MONTHS})\b\.?"
_DAY = r"(?P<day>\d{1,2})(?:st|nd|rd|th|er|\.)?"
_YEAR = r"(?P<year>(?:19|20)\d\d)\b"
_UNIT = r"(?P<unit>day|week|month|year)"
_BARE_WEEKDAY = re.compile(
    rf"(?<!next )\b(?:{'|'.join(WEEKDAYS)})\b|(?<=\bon )(?:{'|'.join(day[:3] for day in WEEKDAYS)})(?=\W*+\Z)"
)
_PAST_TENSE = re.compile(r"(?i)\b(?:did|was|were|had|happened|said|told|went|recap|war|hatte|gemacht|hice|fait)\b")
_FIXED_IN_PAST = re.compile(rf"\b(?:last|past|since|ago|yesterday)\b|\b{_YEAR}")
_UNIT_DAYS = {"day": 1, "week": 7, "month": 30, "year": 365}


class ParsedTimes(NamedTuple):
    """The times that a query names."""

    spans: Sequence[TimeSpan]
    days: Sequence[int]
    """Days that it names by their distance from today: "yesterday", "last Saturday"; counted since the Unix epoch."""
    text: str
    """The query without the words for such days: messages of these days do not have them."""
    rest: str = ""
    """Its beginning in lower case, without any of the times; empty if it names none."""


def parse_times(query: str, now_ms: int, time_zone: tzinfo = UTC, *, only_dates: bool = False) -> ParsedTimes:
    """Return the times that `query` names, relative to `now_ms`; none if that is outside the years 1 to 9999.

    Days begin at midnight in `time_zone`. `only_dates` leaves out years, and times such as "last week".
    """
    try:
        today = (EPOCH + timedelta(milliseconds=to_local_ms(now_ms, time_zone))).date()
    except OverflowError:
        return ParsedTimes([], [], query)
    rest, words = _normalize_query(query)
    if not _has_time_hint(rest, words):
        return ParsedTimes([], [], query)
    text = rest
    spans: list[TimeSpan] = []
    days: list[int] = []
    for pattern, parser, needed in TIME_PATTERNS:
        if (needed and words.isdisjoint(needed)) or (only_dates and parser not in _DATE_PARSERS):
            continue
        ranges = [_try_parse_match(parser, match, today) for match in pattern.finditer(rest)]
        if not ranges:
            continue
        # What one pattern has read, a coarser one must not read again: "7 may 2023" is not also "in 2023".
        rest = pattern.sub(" ; ", rest)
        spans += [_to_time_span(each, time_zone) for each in ranges if each is not None]
        if parser in _RELATIVE_DAY_PARSERS:
            text = pattern.sub(" ", text)
            days += [(each.first - _EPOCH_DAY).days for each in ranges if each is not None and each.first == each.last]
    if not days or len(days) < len(spans):  # in "last Friday, 23 January" the date says it all
        return ParsedTimes(spans[:SPANS_MAX], [], query, rest if spans else "")
    return ParsedTimes(spans[:SPANS_MAX], days[:SPANS_MAX], text + query[QUERY_CHARS_MAX:], rest)


def parse_times_loosely(query: str, now_ms: int, time_zone: tzinfo = UTC) -> ParsedTimes:
    """Like `parse_times`; but if that finds nothing, a weekday by itself is the latest such day, and so is its short form at the end."""
    parsed = parse_times(query, now_ms, time_zone)
    match = None if parsed.spans else _BARE_WEEKDAY.search(query[:QUERY_CHARS_MAX].lower())
    if match is None:
        return parsed
    weekday = next(day for day in WEEKDAYS if day.startswith(match[0]))
    return parse_times(f"{match.string[: match.start()]}on {weekday}{match.string[match.end() :]}", now_ms, time_zone)


def has_ambiguous_weekday(query: str) -> bool:
    """Return whether a query names a weekday that may be the coming one: "on Friday", but not "last Friday"."""
    plain = query[:QUERY_CHARS_MAX].lower()
    match = _BARE_WEEKDAY.search(plain)
    return match is not None and not plain.endswith(("last ", "past "), 0, match.start())


def _has_past_tense(query: str) -> bool:
    """Return whether a query has one of the commonest verbs in the past tense."""
    return _PAST_TENSE.search(query, 0, QUERY_CHARS_MAX) is not None


def may_be_coming(query: str) -> bool:
    """Return whether a time that is read as the latest such one may as well be the next: "on Friday", "in January"."""
    text, words = _normalize_query(query)
    names_recurring_time = has_ambiguous_weekday(text) or "weekend" in words or not _MONTH_WORDS.isdisjoint(words)
    return names_recurring_time and _FIXED_IN_PAST.search(text) is None


def may_mention_time(query: str) -> bool:
    """Return whether `query` may name a time."""
    return _has_time_hint(*_normalize_query(query))


def _normalize_query(query: str) -> tuple[str, AbstractSet[str]]:
    """Return the beginning of a query in lower case, with time words translated for the patterns, and the set of its words."""
    text = query[:QUERY_CHARS_MAX].lower()
    words = set(_word.findall(text))
    translated = translate_time_words(text, words)
    return translated, words if translated is text else set(_word.findall(translated))


def _has_time_hint(text: str, words: AbstractSet[str]) -> bool:
    return not _HINTS.isdisjoint(words) or _digit.search(text) is not None


def _try_parse_match(
    parser: Callable[[re.Match[str], date], _DayRange | None], match: re.Match[str], today: date
) -> _DayRange | None:
    try:
        return parser(match, today)
    except (ValueError, OverflowError):
        return None


def _to_time_span(days: _DayRange, time_zone: tzinfo) -> TimeSpan:
    return TimeSpan(find_day_start_ms(days.first, time_zone), find_day_end_ms(days.last, time_zone))


def _parse_month_number(match: re.Match[str]) -> int:
    name = match["month"]
    foreign_number = MONTH_NUMBERS.get(name)
    if foreign_number is not None:
        return foreign_number
    return next(number for number, month in enumerate(MONTHS, start=1) if month.startswith(name[:3]))


def _month_range(year: int, month: int) -> _DayRange:
    first = date(year, month, 1)
    following = date(year + month // 12, month % 12 + 1, 1)
    return _DayRange(first, following - timedelta(days=1))


def _parse_iso_date(match: re.Match[str], _today: date) -> _DayRange:
    day = date.fromisoformat(match.group())
    return _DayRange(day, day)


def _parse_day_of_month(match: re.Match[str], today: date) -> _DayRange:
    """A day, with its year, or the latest one that is not in the future."""
    month, number = _parse_month_number(match), int(match["day"])
    if match["year"]:
        day = date(int(match["year"]), month, number)
    else:
        day = date(today.year, month, number)
        day = day if day <= today else date(today.year - 1, month, number)
    return _DayRange(day, day)


def _parse_month_and_year(match: re.Match[str], _today: date) -> _DayRange:
    return _month_range(int(match["year"]), _parse_month_number(match))


def _parse_bare_month(match: re.Match[str], today: date) -> _DayRange:
    month = _parse_month_number(match)
    return _month_range(today.year if month <= today.month else today.year - 1, month)


def _parse_year(match: re.Match[str], _today: date) -> _DayRange:
    year = int(match["year"])
    return _DayRange(date(year, 1, 1), date(year, 12, 31))


def _parse_count(match: re.Match[str]) -> int:
    count = match["count"]
    return int(count) if count.isdigit() else _NUMBERS.get(count) or date_words.NUMBERS[count]


def _parse_unit(match: re.Match[str]) -> str:
    """Return day, week, month or year."""
    unit = match["unit"]
    return date_words.UNITS.get(unit, unit)


def _parse_units_ago(match: re.Match[str], today: date) -> _DayRange:
    """A day for days; for larger units half a unit before and after, since people do not count them exactly."""
    unit_days = _UNIT_DAYS[_parse_unit(match)]
    day = today - timedelta(days=_parse_count(match) * unit_days)
    slack = timedelta(days=unit_days // 2)
    return _DayRange(day - slack, min(day + slack, today))


def _parse_past_units(match: re.Match[str], today: date) -> _DayRange:
    count = _parse_count(match) if match["count"] else 1
    return _DayRange(today - timedelta(days=count * _UNIT_DAYS[match["unit"]]), today)


def _parse_previous_unit(match: re.Match[str], today: date) -> _DayRange | None:
    """The calendar's week, month or year before this one; a day is none."""
    unit = _parse_unit(match)
    if unit == "day":
        return None
    if unit == "week":
        monday = today - timedelta(days=today.weekday() + 7)
        return _DayRange(monday, monday + timedelta(days=6))
    if unit == "month":
        return _month_range(today.year - (today.month == 1), (today.month - 2) % 12 + 1)
    return _DayRange(date(today.year - 1, 1, 1), date(today.year - 1, 12, 31))


def _parse_current_unit(match: re.Match[str], today: date) -> _DayRange:
    if match["unit"] == "week":
        return _DayRange(today - timedelta(days=today.weekday()), today)
    return _DayRange(today.replace(day=1) if match["unit"] == "month" else date(today.year, 1, 1), today)


def _parse_weekday(match: re.Match[str], today: date) -> _DayRange:
    """The latest such day before today."""
    back = (today.weekday() - WEEKDAYS.index(match["weekday"]) - 1) % 7 + 1
    day = today - timedelta(days=back)
    return _DayRange(day, day)


def _parse_weekend(match: re.Match[str], today: date) -> _DayRange:
    """The latest Saturday and Sunday whose Saturday is before today; "this" one is the one of this week."""
    if match[0].startswith("this") and not _has_past_tense(match.string):
        saturday = today + timedelta(days=SATURDAY - today.weekday())
    else:
        saturday = today - timedelta(days=(today.weekday() - 6) % 7 + 1)
    return _DayRange(saturday, saturday + timedelta(days=1))


def _parse_today_or_yesterday(match: re.Match[str], today: date) -> _DayRange:
    day = today - timedelta(days=(match["word"] in _YESTERDAY) + bool(match["before"]))
    return _DayRange(day, day)


_YESTERDAY = {"yesterday", *date_words.YESTERDAY.split()}
_NEAR_DAYS = "|".join(["today", "tonight", *sorted(_YESTERDAY), *date_words.TODAY.split()])

_MONTH_WORDS = frozenset({*MONTHS, *MONTH_NUMBERS, *_SHORT_MONTHS.replace("sept?", "sep|sept").split("|")})


class _TimePattern(NamedTuple):
    """A pattern for one way to name a time, with the function that parses a match."""

    pattern: re.Pattern[str]
    parse: Callable[[re.Match[str], date], _DayRange | None]
    hint_words: Collection[str]
    """If not empty, every matching text has one of these words: checking for them is faster than running the pattern."""


TIME_PATTERNS = tuple(
    _TimePattern(re.compile(pattern), read, frozenset(needed))
    for pattern, read, needed in (
        (r"\b(?:19|20)\d\d-\d\d-\d\d\b", _parse_iso_date, ()),
        (rf"\b{_DAY}(?: of| de)? {_MONTH}(?:,?(?: de)? {_YEAR})?", _parse_day_of_month, _MONTH_WORDS),
        (rf"\b{_MONTH} {_DAY}\b(?:,? {_YEAR})?", _parse_day_of_month, _MONTH_WORDS),
        (rf"\b{_MONTH}(?:,| of| de)? {_YEAR}", _parse_month_and_year, _MONTH_WORDS),
        (
            rf"\b(?:in|during|since|of|last|this|by|until) (?:early |late |mid-?)?{_ENGLISH_MONTH}",
            _parse_bare_month,
            _MONTH_WORDS,
        ),
        (rf"\b{date_words.MONTH_PREPOSITIONS} {_MONTH}", _parse_bare_month, _MONTH_WORDS),
        (date_words.AGO_PREFIX_PATTERN, _parse_units_ago, date_words.AGO_PREFIX_WORDS.split()),
        (date_words.AGO_SUFFIX_PATTERN, _parse_units_ago, date_words.AGO_SUFFIX_WORDS.split()),
        (date_words.LAST_PREFIX_PATTERN, _parse_previous_unit, date_words.LAST_PREFIX_WORDS.split()),
        (date_words.LAST_SUFFIX_PATTERN, _parse_previous_unit, date_words.LAST_SUFFIX_WORDS.split()),
        (rf"\b{_COUNT} {_UNIT}s? ago\b", _parse_units_ago, ["ago"]),
        (rf"\b(?:past|last|previous) {_COUNT} {_UNIT}s?\b", _parse_past_units, ["past", "last", "previous"]),
        (r"\bpast (?:(?P<count>a) )?(?P<unit>day|week|month|year)\b", _parse_past_units, ["past"]),
        (r"\b(?:last|previous) (?P<unit>week|month|year)\b", _parse_previous_unit, ["last", "previous"]),
        (r"\bthis (?P<unit>week|month|year)\b", _parse_current_unit, ["this"]),
        (rf"\b(?:last|past|on|this) (?P<weekday>{'|'.join(WEEKDAYS)})\b", _parse_weekday, WEEKDAYS),
        (r"\b(?:last|past|this|over the) weekend\b", _parse_weekend, ["weekend"]),
        (rf"\b(?P<before>day before )?(?P<word>{_NEAR_DAYS})\b", _parse_today_or_yesterday, _word.findall(_NEAR_DAYS)),
        (rf"\b(?:in|during|since|of) {_YEAR}", _parse_year, ()),
    )
)
"""Finer patterns first."""

_HINTS = frozenset(word for reader in TIME_PATTERNS for word in reader.hint_words)
"""Every query that a pattern matches has one of these words or a digit; most queries have neither."""

_DATE_PARSERS = frozenset({_parse_iso_date, _parse_day_of_month, _parse_month_and_year})
_RELATIVE_DAY_PARSERS = frozenset({_parse_units_ago, _parse_weekday, _parse_today_or_yesterday})
