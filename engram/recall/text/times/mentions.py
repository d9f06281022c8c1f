"""Finds single times among the tokens of a text: "7th may 2023", "#3 days ago", "last friday". Pure."""

import re
from calendar import FRIDAY, SATURDAY
from collections.abc import Callable, Iterator
from datetime import date
from functools import partial
from typing import Final, Literal, NamedTuple

from engram.recall.text.terms import MONTHS, WEEKDAYS
from engram.recall.text.times.days import DAY, DayRange, enclose, expand_year, shift
from engram.recall.text.times.lexicons import SEASONS

FEW: Final = 5
"""The most that "a few" means."""

HOURS_PER_DAY: Final = 24

type Kind = Literal[
    "date",
    "month",
    "season",
    "year",
    "weekday",
    "weekend",
    "workdays",
    "unit",
    "day_of_month",
    "digits",
    "relative_day",
    "relative",
]


class Clock(NamedTuple):
    """What a time is read against."""

    today: date
    """A time that recurs is the latest one up to this day."""
    is_day_first: bool = False
    """Whether "3/4" is in April."""
    is_southern: bool = False
    is_past_tense: bool = False
    is_finished: bool = False
    """Whether the question is about what somebody did. Then even "today" means only the hours so far."""


type Parser = Callable[[re.Match[str], Clock], DayRange]


class Mention(NamedTuple):
    """A time, and its place in the meanings of a text."""

    start: int
    end: int
    resolve: Callable[[Clock], DayRange]
    """Raises ValueError or OverflowError if there is no such day."""
    kind: Kind
    recurs: bool = False
    """Whether it is the latest of many: "Friday", "7 May"."""
    is_weak: bool = False
    """Whether it is a time only after a preposition, or in a range: "may", "2020", "3/4"."""
    may_be_coming: bool = False
    """Whether the next such time may be meant, or the rest of one that has begun."""
    find_edge: Callable[[Clock], date] | None = None
    """For a vague time, the day that a comparison with it means: "earlier than two weeks ago"."""
    is_ambiguous: bool = False
    """Whether its days are those of two readings together."""


MONTH: Final = rf"(?P<month>{'|'.join(MONTHS)})"
COUNT: Final = r"(?:#?(?P<count>\d{1,4})|(?P<few>few))"
UNIT: Final = r"(?P<unit>day|weekend|week|month|quarter|year)(?P<plural>s)?"

WEEKDAY: Final = rf"(?P<weekday>{'|'.join(WEEKDAYS)})"
_SEASON: Final = rf"(?P<season>{'|'.join(SEASONS)})"
_YEAR_DIGITS: Final = r"(?:19|20)\d\d"
_YEAR: Final = rf"(?P<year>{_YEAR_DIGITS})"
_AND_YEAR: Final = rf"(?:(?: ,| of| in| -)?(?: the)?(?: year)? {_YEAR}(?: year)?)?"
_DAY: Final = r"(?P<day>\d\d?)(?:th)?"
_SPELLED_DAY: Final = r"(?:(?<=the )|(?=#\d+ of ))#"
"""A number in words is a day only in "le trois mai" and "tres de mayo"."""
_END_DAY: Final = r"(?:-|to|until|before|and)(?: the)?(?: day)? #?(?P<end_day>\d\d?)(?:th)?"
_OPENER: Final = r"(?:(?:between|since)(?: the)? )?"
_NOT_AFTER_MONTH: Final = "".join(rf"(?<!{month} )" for month in MONTHS)
_NOT_BETWEEN: Final = r"(?<!between )(?<!between the )(?<!between the day )(?<!between day )"
_NOT_DURING: Final = "".join(rf"(?<!{word} the )" for word in ("in", "over", "for", "about", "of"))
_LISTED_DAYS: Final = r"(?P<days>\d\d?(?:th)?(?: (?:,|and|, and)(?: on)?(?: the)?(?: day)? \d\d?(?:th)?){1,15})"
_OTHER_COUNT: Final = r"#?(?P<other>\d{1,3}) (?:and|to|until|-)"
_COMPARISON: Final = r"(?P<comparison>more|over|older|less|newer)"
_BEFORE_OTHER_COMPARISON: Final = r"(?= (?:, )?(?:x|and) (?:more|over|less) \S+ \S+ ago)"
"""As in "more than a week but less than a month ago"."""
_NO_UNIT: Final = r"(?! (?:hour|day|week|month|year))"
_NO_MONTH: Final = rf"(?!(?: of| in)? (?:{'|'.join(MONTHS)}))"
_CALENDAR_UNIT: Final = r"(?P<unit>weekend|week|month|quarter|year)"


def read_count(match: re.Match[str]) -> int:
    """Return the number of `COUNT`, or of the `UNIT` without one."""
    if match["count"]:
        return int(match["count"])
    return FEW if match["few"] or match["plural"] else 1


def _find_latest(build: Callable[[int], DayRange], match: re.Match[str], today: date) -> DayRange:
    """Return the time in the year that is named, or else the latest that has begun; after "last", that is over."""
    groups = match.groupdict()
    if groups.get("year"):
        return build(int(match["year"]))
    for year in range(today.year, today.year - 8, -1):  # far enough for 29 February
        try:
            days = build(year)
        except ValueError:
            continue
        if (days.last < today) if groups.get("last") else (days.first <= today):
            return days
    raise ValueError(match[0])


def _read_month(match: re.Match[str]) -> int:
    return MONTHS.index(match["month"]) + 1


def _parse_days_of_month(match: re.Match[str], clock: Clock) -> DayRange:
    """One day, or two of which only one has the month: "3 to 12 May", "April 27 to the 3rd"."""

    def build(year: int) -> DayRange:
        month = date(year, _read_month(match), 1)
        day, end_day = int(match["day"]), int(match.groupdict().get("end_day") or match["day"])
        if day <= end_day:
            return DayRange(month.replace(day=day), month.replace(day=end_day))
        if match.start("month") < match.start("day"):
            return DayRange(month.replace(day=day), shift(month, 1, "month").replace(day=end_day))
        return DayRange(shift(month, -1, "month").replace(day=day), month.replace(day=end_day))

    return _find_latest(build, match, clock.today)


def _parse_listed_day(match: re.Match[str], day: int, clock: Clock) -> DayRange:
    return _find_latest(lambda year: enclose(date(year, _read_month(match), day), "day"), match, clock.today)


def _parse_year_first(match: re.Match[str], _clock: Clock) -> DayRange:
    return enclose(date(int(match["year"]), int(match["month"]), int(match["day"])), "day")


def _parse_digits(match: re.Match[str], clock: Clock) -> DayRange:
    month, day = int(match["first"]), int(match["second"])
    if day <= len(MONTHS) and (clock.is_day_first or "." in match[0] or month > len(MONTHS)):
        month, day = day, month
    if year := match.groupdict().get("any_year"):
        return enclose(date(expand_year(int(year)), month, day), "day")
    return _find_latest(lambda year: enclose(date(year, month, day), "day"), match, clock.today)


def _parse_month(match: re.Match[str], clock: Clock) -> DayRange:
    month = int(match["month"]) if match["month"].isdigit() else _read_month(match)
    return _find_latest(lambda year: enclose(date(year, month, 1), "month"), match, clock.today)


def _parse_quarter(match: re.Match[str], clock: Clock) -> DayRange:
    month = 3 * int(match["number"])
    return _find_latest(lambda year: enclose(date(year, month, 1), "quarter"), match, clock.today)


def _parse_season(match: re.Match[str], clock: Clock) -> DayRange:
    """Three whole months. One that begins in December has that year."""
    number = (SEASONS.index(match["season"]) + 2 * clock.is_southern) % len(SEASONS)

    def build(year: int) -> DayRange:
        first = date(year, 3 * (number + 1), 1)
        return DayRange(first, shift(first, 1, "quarter") - DAY)

    return _find_latest(build, match, clock.today)


def _parse_week_number(match: re.Match[str], clock: Clock) -> DayRange:
    number = int(match["number"])
    return _find_latest(lambda year: enclose(date.fromisocalendar(year, number, 1), "week"), match, clock.today)


def _parse_year(match: re.Match[str], _clock: Clock) -> DayRange:
    return enclose(date(int(match["year"]), 1, 1), "year")


def _parse_bare_day(match: re.Match[str], clock: Clock) -> DayRange:
    number = int(match["day"])
    month = shift(clock.today, -(number > clock.today.day), "month")
    if number > enclose(month, "month").last.day:  # no two short months follow each other
        month = shift(month, -1, "month")
    return enclose(month.replace(day=number), "day")


def _parse_weekday(match: re.Match[str], clock: Clock) -> DayRange:
    """The latest such day before today."""
    back = (clock.today.weekday() - WEEKDAYS.index(match["weekday"]) - 1) % 7 + 1
    return enclose(clock.today - back * DAY, "day")


def _parse_weekdays_ago(match: re.Match[str], clock: Clock) -> DayRange:
    return enclose(shift(_parse_weekday(match, clock).first, 1 - int(match["count"] or FEW), "week"), "day")


def _parse_weekend(_match: re.Match[str], clock: Clock) -> DayRange:
    """The latest one that has begun."""
    return enclose(clock.today - SATURDAY * DAY, "weekend")


def _parse_workdays(_match: re.Match[str], clock: Clock) -> DayRange:
    monday = enclose(clock.today, "week").first
    return DayRange(monday, monday + FRIDAY * DAY)


def _count_back(match: re.Match[str], clock: Clock) -> date:
    return shift(clock.today, -read_count(match), match["unit"])


def _parse_compared(match: re.Match[str], clock: Clock) -> DayRange:
    """As in "more than two weeks ago". The day itself belongs to both sides, since "at least" has it."""
    if match["comparison"] in {"less", "newer"}:
        return DayRange(_count_back(match, clock), clock.today)
    return DayRange(date.min, shift(clock.today, -(2 if match["few"] else read_count(match)), match["unit"]))


def _parse_range_ago(match: re.Match[str], clock: Clock) -> DayRange:
    """As in "two to four weeks ago"."""
    ends = shift(clock.today, -int(match["other"]), match["unit"]), _count_back(match, clock)
    return DayRange(*sorted(ends))


def _parse_ago(match: re.Match[str], clock: Clock) -> DayRange:
    """People count weeks and months both from today and by the calendar, so it has both."""
    today, unit, count = clock.today, match["unit"], read_count(match)
    if unit == "weekend":
        return enclose(shift(today, -count, unit), unit)
    earliest, latest = shift(today, -count, unit), shift(today, -2 if match["few"] else -count, unit)
    slack = enclose(today, unit).day_count // 2 * DAY
    first = min(earliest - slack, enclose(earliest, unit).first)
    return DayRange(first, min(max(latest + slack, enclose(latest, unit).last), today))


def _parse_same_day(match: re.Match[str], clock: Clock) -> DayRange:
    return enclose(_count_back(match, clock), "day")


def _parse_full_units(match: re.Match[str], clock: Clock) -> DayRange:
    first, last = (
        enclose(shift(clock.today, -count, match["unit"]), match["unit"]) for count in (read_count(match), 1)
    )
    return DayRange(first.first, last.last)


def _parse_rolling(match: re.Match[str], clock: Clock) -> DayRange:
    return DayRange(_count_back(match, clock), clock.today)


def _parse_hours(match: re.Match[str], clock: Clock) -> DayRange:
    days = -(-int(match["count"] or 1) // HOURS_PER_DAY)
    return DayRange(clock.today - days * DAY, clock.today)


def _parse_previous(match: re.Match[str], clock: Clock) -> DayRange:
    """The calendar's week or month before this one, or the one before that."""
    unit, today = match["unit"], clock.today
    count = 1 + ("penultimate" in match[0] or "before" in match[0])
    return enclose(shift(today, -count, unit), unit)


def _parse_previous_or_rolling(match: re.Match[str], clock: Clock) -> DayRange:
    """Without a preposition, "the last month" may be the calendar's, or the days up to today."""
    return DayRange(_parse_previous(match, clock).first, clock.today)


def _parse_current(match: re.Match[str], clock: Clock) -> DayRange:
    days = enclose(clock.today, match["unit"])
    if days.first > clock.today and clock.is_past_tense:  # "What did I do this weekend?"
        return enclose(shift(clock.today, -1, "week"), match["unit"])
    return days


def _parse_near_day(match: re.Match[str], clock: Clock) -> DayRange:
    if match[0] == "last night":
        return DayRange(clock.today - DAY, clock.today)
    return enclose(clock.today - (match[0].endswith("yesterday") + match[0].startswith("day")) * DAY, "day")


class _Pattern(NamedTuple):
    pattern: re.Pattern[str]
    parse: Parser
    kind: Kind
    is_weak: bool


def _compile(*rows: tuple[str, Parser, Kind], is_weak: bool = False) -> list[_Pattern]:
    return [_Pattern(re.compile(rf"(?<!\S)(?:{text})(?!\S)"), parse, kind, is_weak) for text, parse, kind in rows]


_DATES: Final = _compile(
    (rf"{_YEAR}[-/.](?P<month>\d\d?)[-/.](?P<day>\d\d?)", _parse_year_first, "date"),
    (
        rf"(?:day )?(?:{_SPELLED_DAY})?{_DAY}(?: day)?(?: of| in| -(?= \w+ - {_YEAR_DIGITS}))? {MONTH}{_AND_YEAR}",
        _parse_days_of_month,
        "date",
    ),
    (rf"{MONTH}(?: the)? {_DAY}{_NO_UNIT}{_AND_YEAR}", _parse_days_of_month, "date"),
    (rf"{MONTH}(?: ,| of| in| -)? {_YEAR}(?: year)?", _parse_month, "month"),
)
"""What may stand in the name of a file."""

_ALL: Final = [
    *_compile(
        (
            rf"{_NOT_AFTER_MONTH}{_OPENER}(?:day )?{_DAY} {_END_DAY}(?: of| in)? {MONTH}{_AND_YEAR}",
            _parse_days_of_month,
            "date",
        ),
        (
            rf"{_OPENER}{MONTH}(?: the)? {_DAY} {_END_DAY}{_NO_MONTH}{_NO_UNIT}{_AND_YEAR}",
            _parse_days_of_month,
            "date",
        ),
    ),
    *_DATES,
    *_compile(
        (r"(?P<first>\d\d?)[-/.](?P<second>\d\d?)[-/.](?P<any_year>\d+)", _parse_digits, "digits"),
        (rf"{_YEAR} - (?P<month>0[1-9]|1[0-2])", _parse_month, "month"),
        (rf"(?P<month>0?[1-9]|1[0-2])[/.]{_YEAR}", _parse_month, "month"),
        (rf"{_YEAR} {MONTH}", _parse_month, "month"),
        (rf"{_YEAR}(?: -)? q(?P<number>\d)", _parse_quarter, "month"),
        (rf"{COUNT} {WEEKDAY} ago", _parse_weekdays_ago, "relative_day"),
        (rf"q(?P<number>\d){_AND_YEAR}", _parse_quarter, "month"),
        (rf"(?P<number>[1-4])th quarter{_AND_YEAR}", _parse_quarter, "month"),
        (rf"same day (?:last|{COUNT}) {UNIT}(?: ago)?", _parse_same_day, "relative_day"),
        (rf"(?:{COUNT} )?{UNIT} ago today", _parse_same_day, "relative_day"),
        (rf"(?:past|last) (?:{COUNT} )?full {UNIT}", _parse_full_units, "relative"),
        (rf"(?:ago|before) {_COMPARISON} (?:{COUNT} )?{UNIT}(?: since| ago)?", _parse_compared, "relative"),
        (rf"{_COMPARISON} (?:{COUNT} )?{UNIT}(?: ago|{_BEFORE_OTHER_COMPARISON})", _parse_compared, "relative"),
        (rf"(?P<comparison>older|newer) (?:{COUNT} )?{UNIT}(?! (?:before|after|of))", _parse_compared, "relative"),
        (rf"{_COMPARISON} {COUNT} (?!year){UNIT} old", _parse_compared, "relative"),  # in years it is somebody's age
        (rf"{COUNT} (?P<comparison>backwards) {UNIT} ago", _parse_compared, "relative"),
        (rf"{COUNT} {UNIT} (?P<comparison>backwards) ago", _parse_compared, "relative"),
        (rf"(?:between )?{_OTHER_COUNT} {COUNT} {UNIT} ago", _parse_range_ago, "relative"),
        (rf"(?:ago|before)(?: between)? {_OTHER_COUNT} {COUNT} {UNIT}(?: since)?", _parse_range_ago, "relative"),
        (rf"(?:ago|before(?! \S+ \S+ ago)) {COUNT} {UNIT}(?: since| ago)?", _parse_ago, "relative_day"),
        (
            rf"(?:ago|before(?! \S+ \S+ \S+ ago)) (?:x|few) {COUNT} {UNIT}(?: since| ago)?",
            _parse_ago,
            "relative_day",
        ),  # "about"
        (rf"(?:{COUNT} )?{UNIT} ago", _parse_ago, "relative_day"),
        (rf"(?:past|last) {COUNT} {UNIT}", _parse_rolling, "relative"),
        (rf"{COUNT} (?:past|last) {UNIT}", _parse_rolling, "relative"),
        (rf"(?<=since ){COUNT} {UNIT}", _parse_rolling, "relative"),
        (r"(?:(?:past|last) (?:#?(?P<count>\d{1,4}) |few )?|\d+ past )hour", _parse_hours, "relative"),
        (rf"penultimate {_CALENDAR_UNIT}", _parse_previous, "relative"),
        (rf"{_CALENDAR_UNIT} (?:before last|penultimate)(?= [x.,-]| \w* ?$|$)", _parse_previous, "relative"),
        (rf"(?<!the )last {_CALENDAR_UNIT}s(?= x)", _parse_previous, "relative"),  # a possessive without its apostrophe
        (r"(?:past|last) (?P<unit>weekend)", _parse_previous, "relative"),
        (rf"(?<=the ){_NOT_DURING}last (?P<unit>week|month|year)", _parse_previous_or_rolling, "relative"),
        (rf"(?:past|(?<=the )last|last(?= \w+s\b))(?P<count>)(?P<few>) {UNIT}", _parse_rolling, "relative"),
        (rf"last {_CALENDAR_UNIT}", _parse_previous, "relative"),
        (rf"{_CALENDAR_UNIT} (?:last|past)(?! \w+day)", _parse_previous, "relative"),
        (rf"this {_CALENDAR_UNIT}(?:s(?= x))?", _parse_current, "relative"),
        (r"(?:day before )?yesterday|today|last night", _parse_near_day, "relative_day"),
        (rf"(?:last|past|this|(?<=on )) ?{WEEKDAY}", _parse_weekday, "weekday"),
        (rf"{WEEKDAY} last", _parse_weekday, "weekday"),
        (rf"(?:(?P<last>last|past)|this) (?:in )?{MONTH}", _parse_month, "month"),
        (rf"{MONTH} (?P<last>last)", _parse_month, "month"),
        (rf"(?:(?P<last>last|past)|this) (?:in )?{_SEASON}", _parse_season, "season"),
        (rf"{_SEASON}(?: (?P<last>last)|(?: of)? {_YEAR})", _parse_season, "season"),
    ),
    *_compile(
        (r"(?P<first>\d\d?)[/.](?P<second>\d\d?)\.?", _parse_digits, "digits"),
        (rf"week (?P<number>\d\d?){_AND_YEAR}", _parse_week_number, "digits"),
        (MONTH, _parse_month, "month"),
        (_SEASON, _parse_season, "season"),
        (WEEKDAY, _parse_weekday, "weekday"),
        (rf"(?:year )?{_YEAR}(?: year)?", _parse_year, "year"),
        (
            r"(?:day |(?=\d+th)|(?<=the )(?=\d+(?: [.,]| and|\Z)))(?P<day>\d\d?)(?:th)?(?! (?:x|day|week|half|month|year|few|#?\d))",
            _parse_bare_day,
            "day_of_month",
        ),
        (
            r"(?:(?<=th to the )|(?<=th to )|(?<=th - )|(?<=th and the )|(?<=th until the ))(?P<day>\d\d?)th",
            _parse_bare_day,
            "day_of_month",
        ),
        (r"workdays", _parse_workdays, "workdays"),
        (r"weekend(?! (?:before|after)| of)", _parse_weekend, "weekend"),
        (r"(?P<unit>week|month|year)(?! (?:of|before|after|since|early|ending))", _parse_current, "unit"),
        (r"now", _parse_near_day, "relative"),
        is_weak=True,
    ),
]
"""Finer patterns first: what one has read, no other reads again."""

_DAY_LISTS: Final = [
    re.compile(rf"(?<!\S){_NOT_BETWEEN}{text}(?!\S)")
    for text in (
        rf"{_NOT_AFTER_MONTH}(?:day )?{_LISTED_DAYS}(?: of| in)? {MONTH}{_AND_YEAR}",
        rf"{MONTH}(?: the)? {_LISTED_DAYS}{_NO_MONTH}{_NO_UNIT}{_AND_YEAR}",
    )
]
"""Days that share a month: "3 and 25 November"."""
_LISTED_DAY: Final = re.compile(r"(\d+)(?:th)?")

_RECURRING: Final = frozenset(
    {_parse_days_of_month, _parse_digits, _parse_month, _parse_quarter, _parse_season, _parse_week_number}
    | {_parse_bare_day, _parse_weekday, _parse_weekend, _parse_workdays}
)


def find_mentions(meanings: str, *, only_dates: bool = False) -> list[Mention]:
    """Return the times in the `meanings` of a text, in their order. Impossible dates are among them."""
    mentions: list[Mention] = []
    for pattern in () if only_dates else _DAY_LISTS:
        mentions += (each for match in pattern.finditer(meanings) for each in _split_day_list(match))
        meanings = pattern.sub(_blank, meanings)
    mentions += _iterate_mentions(meanings, _DATES if only_dates else _ALL)
    return sorted(mentions, key=lambda each: each.start)


def _blank(match: re.Match[str]) -> str:
    return ";" * len(match[0])


def _split_day_list(match: re.Match[str]) -> Iterator[Mention]:
    """The first and the last day take the words before and after the list."""
    items = list(_LISTED_DAY.finditer(match.string, *match.span("days")))
    for item in items:
        start = match.start() if item is items[0] else item.start()
        end = match.end() if item is items[-1] else item.end()
        resolve = partial(_parse_listed_day, match, int(item[1]))
        yield Mention(start, end, resolve, "date", recurs=not match["year"], may_be_coming=not match["year"])


def _iterate_mentions(meanings: str, patterns: list[_Pattern]) -> Iterator[Mention]:
    for each in patterns:
        if matches := list(each.pattern.finditer(meanings)):
            yield from (_build_mention(match, each) for match in matches)
            meanings = each.pattern.sub(_blank, meanings)


def _build_mention(match: re.Match[str], pattern: _Pattern) -> Mention:
    groups, words = match.groupdict(), match[0].split()
    recurs = pattern.parse in _RECURRING and not (groups.get("year") or groups.get("any_year"))
    is_current = pattern.parse is _parse_current or words == ["today"]
    return Mention(
        match.start(),
        match.end(),
        lambda clock: pattern.parse(match, clock),
        pattern.kind,
        recurs,
        pattern.is_weak,
        may_be_coming=is_current or (recurs and "last" not in words and "past" not in words),
        is_ambiguous=pattern.parse is _parse_previous_or_rolling,
        find_edge=partial(_count_back, match) if pattern.parse is _parse_ago and not match["few"] else None,
    )
