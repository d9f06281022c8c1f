"""Joins the mentions of a text into periods, by the words around them. Pure.

1. One narrows its neighbour: "Tuesday" of "last week".
2. Words before one take a part of it, or a time beside it: "the end of" "May", "the week before" "3 May".
3. Two enclose a range: "between" "May" "and" "July".
4. One is an open end: "since" "Friday", "before" "March".
"""

import re
from calendar import SUNDAY
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from datetime import date
from itertools import filterfalse
from typing import Final, NamedTuple

from engram.recall.text.terms import MONTHS
from engram.recall.text.times.days import DAY, DayRange, enclose, shift, take_part
from engram.recall.text.times.mentions import COUNT, UNIT, Clock, Mention, find_mentions, read_count

CONTEXT_CHARACTERS: Final = 48
"""Of the meanings before a mention, so many can belong to it."""

_FILLERS: Final = r"(?: (?:the|of|in|on|full|-)){0,4}"


def _compile_before(text: str) -> re.Pattern[str]:
    return re.compile(rf"(?<!\S)(?:{text}){_FILLERS} \Z")


_IS_NOT_PAST: Final = re.compile(r"(?<!\S)next \Z")
_OPEN_END: Final = _compile_before(r"(?P<word>since|after|before|until)")
_OPEN_END_AFTER: Final = re.compile(r" (?P<word>onwards|backwards|on(?= \.|\Z))(?!\S)")
_RANGE_START: Final = _compile_before(r"between|of|since|for|about|in")
_RANGE_JOINT: Final = re.compile(rf"(?: ,)? (?P<word>to|until|before|-|and){_FILLERS} ")
_LIST_JOINT: Final = re.compile(rf" (?:and|,|, and){_FILLERS} ")
_NARROWING_JOINT: Final = re.compile(r"(?: (?:of|in|on|the|,)){0,4} ")
_FOR: Final = re.compile(r"(?<!\S)for(?: the)? \Z")

_PREPOSITIONS: Final = {
    "month": _compile_before("in|of|for|about"),
    "season": _compile_before("in|of|for|about"),
    "weekend": _compile_before("in|on|for|about"),
    "year": re.compile(r"(?<!\S)(?:in|of)(?: the)? \Z"),
    "weekday": re.compile(r"(?<!\S)(?:on|in|the) \Z"),
    "digits": re.compile(r"(?<!\S)(?:on|in|the) \Z"),
    "day_of_month": re.compile(r"(?<!\S)(?:on|in)(?: the)? \Z"),
}
"""What makes a weak mention of each kind a time."""

_CYCLES: Final = ("week", "month", "year")
_ORDINARY_WORDS: Final = frozenset({"may", "march"})


class Period(NamedTuple):
    """Days that a text names, and the place of all their words in its meanings."""

    start: int
    end: int
    days: DayRange
    mention: Mention
    """The one that it was made from; of a range, the first."""
    is_plain: bool = True
    """Whether it is just that mention."""
    is_weak: bool = False
    may_be_coming: bool = False


def _take_numbered(match: re.Match[str], whole: DayRange) -> DayRange:
    """As in "the second week of". A first week may begin with the month, or on a Monday, so it has both."""
    unit, number = match["unit"], int(match["number"] or 0)
    if unit == "half":
        return take_part(whole, int(number != 1), 2)
    if unit == "weekend":
        day = (
            shift(whole.first + DAY, number - 1, "week")
            if number
            else whole.last - (whole.last.weekday() + 2) % 7 * DAY
        )
        return enclose(day, unit)
    first = shift(whole.first, number - 1, unit) if number else shift(whole.last + DAY, -1, unit)
    last = shift(first, 1, unit) - DAY
    if unit == "week" and number:
        return DayRange(max(enclose(first, unit).first, whole.first), min(enclose(last, unit).last, whole.last))
    return DayRange(first, last)


def _take_counted(match: re.Match[str], whole: DayRange) -> DayRange:
    """As in "the first ten days of"."""
    if match["number"]:
        return DayRange(whole.first, shift(whole.first, read_count(match), match["unit"]) - DAY)
    return DayRange(shift(whole.last + DAY, -read_count(match), match["unit"]), whole.last)


def _take_third(match: re.Match[str], whole: DayRange) -> DayRange:
    return take_part(whole, ("early", "mid", "late").index(match["third"]), 3)


def _take_week(match: re.Match[str], whole: DayRange) -> DayRange:
    """As in "the week of 3 May", which for some begins on a Sunday."""
    if whole.day_count > 7:  # noqa: PLR2004 - a week
        return whole
    if match["unit"] == "weekend":
        return DayRange(min(whole.first, enclose(whole.first, "weekend").first), enclose(whole.first, "week").last)
    if match["ending"]:
        return DayRange(whole.last - 6 * DAY, whole.last)
    if match["since"] or whole.first.weekday() == SUNDAY:
        return DayRange(whole.first, whole.first + 6 * DAY)
    return enclose(whole.first, "week")


def _take_beside(match: re.Match[str], whole: DayRange) -> DayRange:
    """As in "the two weeks before"."""
    count, unit = read_count(match), match["unit"]
    if match["side"] == "before":
        return DayRange(shift(whole.first, -count, unit), whole.first - DAY)
    return DayRange(whole.last + DAY, shift(whole.last + DAY, count, unit) - DAY)


_PART: Final = r"(?:(?P<number>[1-5])th|last|past)"
_PARTS: Final[Sequence[tuple[str, Callable[[re.Match[str], DayRange], DayRange]]]] = (
    (rf"{_PART} {COUNT} {UNIT}", _take_counted),
    (rf"{COUNT} {_PART} {UNIT}", _take_counted),
    (rf"{_PART} (?P<unit>day|weekend|week|month|quarter|half)", _take_numbered),
    (r"(?P<unit>weekend|week) (?:of|(?P<since>since|early)|(?P<ending>ending))", _take_week),
    (r"(?P<third>early|mid|late)", _take_third),
    (rf"(?:{COUNT} )?{UNIT} (?P<side>before|after)", _take_beside),
)
_PARTS_BEFORE: Final = [(_compile_before(text), take) for text, take in _PARTS]
_LAST_PART: Final = re.compile(
    rf"(?<!\S)(?:last|past)(?= (?:\S+ )?(?:day|week|month|quarter)\w* (?:of|in)(?: the| in)? "
    rf"(?:{'|'.join(MONTHS)}|\d{{4}}|(?:last |this )?(?:month|year))(?!\S))"
)
"""As in "the last week of July", which is not last week."""


def find_periods(meanings: str, clock: Clock, *, is_loose: bool) -> list[Period]:
    """Return the periods in their order. If `is_loose`, a weekday, a month or a day in digits needs no preposition."""
    mentions = find_mentions(_LAST_PART.sub("____", meanings))
    periods = list(_resolve(mentions, meanings, clock))
    periods = _join_neighbours(periods, meanings, clock, _narrow)
    periods = [_take_part(each, meanings) for each in periods]
    periods = _join_neighbours(list(filterfalse(_is_bare_unit, periods)), meanings, clock, _enclose_range)
    accepted: list[Period] = []
    for each in periods:
        period = _open_end(each, meanings, clock.today)
        is_listed = accepted and _LIST_JOINT.fullmatch(meanings, accepted[-1].end, period.start)
        if period.is_weak and (_has_preposition(period, meanings) or (is_listed and period.mention.recurs)):
            period = period._replace(is_weak=False)
        if not period.is_weak or (is_loose and _may_stand_alone(period, meanings)):
            accepted.append(period._replace(may_be_coming=_may_be_coming(period, meanings, clock)))
    return accepted


def find_dates(meanings: str, clock: Clock) -> list[Period]:
    """Return only the days and months that are written with their numbers, each by itself."""
    return list(_resolve(find_mentions(meanings, only_dates=True), meanings, clock))


def _resolve(mentions: Sequence[Mention], meanings: str, clock: Clock) -> Iterator[Period]:
    for each in mentions:
        if _search_before(_IS_NOT_PAST, meanings, each.start) or meanings.startswith(" next", each.end):
            continue
        with suppress(ValueError, OverflowError):
            yield Period(
                each.start, each.end, each.resolve(clock), each, is_weak=each.is_weak, may_be_coming=each.may_be_coming
            )


def _search_before(pattern: re.Pattern[str], meanings: str, end: int) -> re.Match[str] | None:
    return pattern.search(meanings, max(end - CONTEXT_CHARACTERS, 0), end)


def _join_neighbours(
    periods: Sequence[Period], meanings: str, clock: Clock, join: Callable[[Period, Period, str, Clock], Period | None]
) -> list[Period]:
    joined: list[Period] = []
    for period in periods:
        both = None
        with suppress(ValueError, OverflowError):
            both = join(joined[-1], period, meanings, clock) if joined else None
        if both is None:
            joined.append(period)
        else:
            joined[-1] = both
    return joined


def _resolve_until(period: Period, last: date, clock: Clock) -> DayRange:
    """Return the latest days of a recurring period that begin up to `last`. Of a part, that is the same part."""
    today = last + DAY if period.mention.kind == "weekday" else last
    whole, moved = period.mention.resolve(clock), period.mention.resolve(clock._replace(today=today))
    distance = moved.first - whole.first
    return moved if period.is_plain else DayRange(period.days.first + distance, period.days.last + distance)


def _narrow(left: Period, right: Period, meanings: str, clock: Clock) -> Period | None:
    if not _NARROWING_JOINT.fullmatch(meanings, left.end, right.start):
        return None
    for part, whole in ((left, right), (right, left)):
        if not part.mention.recurs:
            continue
        is_weekday = part.mention.kind == "weekday"
        if is_weekday and whole.days.day_count == 1 and whole.mention.kind != "weekday":
            return whole._replace(start=left.start, end=right.end, is_weak=False)  # "Friday, 23 January"
        if whole.mention.recurs or whole.is_weak or (is_weekday and whole.days.day_count > 7):  # noqa: PLR2004 - a week
            continue
        days = _resolve_until(part, whole.days.last, clock)
        if days.first >= whole.days.first and days != whole.days:
            mention = part.mention._replace(recurs=False)
            return Period(left.start, right.end, days, mention, is_plain=False, may_be_coming=whole.may_be_coming)
    return None


def _take_part(period: Period, meanings: str) -> Period:
    for pattern, take in _PARTS_BEFORE:
        match = _search_before(pattern, meanings, period.start)
        if match is None or _is_now(period) or (_is_bare_unit(period) and take in {_take_beside, _take_week}):
            continue
        with suppress(ValueError, OverflowError):
            days = take(match, period.days)
            if days.first <= days.last:
                return period._replace(start=match.start(), days=days, is_plain=False, is_weak=False)
    return period


def _enclose_range(left: Period, right: Period, meanings: str, clock: Clock) -> Period | None:
    joint = _RANGE_JOINT.fullmatch(meanings, left.end, right.start)
    opening = _search_before(_RANGE_START, meanings, left.start)
    opener = opening[0].split()[0] if opening else ""
    if joint is None or (joint["word"] == "and" and opener != "between"):
        return None
    if _is_now(left) and opener != "between":
        return None
    if left.is_weak and right.is_weak and not opener and left.mention.kind != right.mention.kind:
        return None
    first, last = _order_ends(left, right, clock)
    days = DayRange(min(first.first, last.first), max(first.last, last.last))
    start = opening.start() if opening else left.start
    may_be_coming = left.may_be_coming and right.may_be_coming and right.mention.recurs
    return Period(start, right.end, days, left.mention, is_plain=False, may_be_coming=may_be_coming)


def _order_ends(left: Period, right: Period, clock: Clock) -> tuple[DayRange, DayRange]:
    """An end without a year, a month or a week takes that of the other."""
    left_cycle, right_cycle = _get_cycle(left), _get_cycle(right)
    if left.mention.recurs and (not right.mention.recurs or _CYCLES.index(left_cycle) < _CYCLES.index(right_cycle)):
        return _resolve_until(left, right.days.last, clock), right.days  # "from the 28th to 2 May"
    if not right.mention.recurs or (right_cycle == "week" and left_cycle != "week"):  # "from 3 May to Friday"
        return left.days, right.days
    following = _resolve_until(right, shift(left.days.first, 1, right_cycle) - DAY, clock)
    if left.mention.recurs and right_cycle == "week" and following.first > clock.today:  # last week's, then
        return _resolve_until(left, right.days.last, clock), right.days
    return left.days, following


def _get_cycle(period: Period) -> str:
    """Return how often its kind recurs."""
    return {"weekday": "week", "weekend": "week", "day_of_month": "month"}.get(period.mention.kind, "year")


def _open_end(period: Period, meanings: str, today: date) -> Period:
    before = _search_before(_OPEN_END, meanings, period.start)
    after = _OPEN_END_AFTER.match(meanings, period.end)
    if after and after["word"] == "on" and not meanings.endswith("of ", 0, period.start):  # only in "from March on"
        after = None
    word = after["word"] if after else before["word"] if before else ""
    if not word or _is_now(period) or period.days.first > today:
        return period
    first, last = period.days
    start, end = before.start() if before else period.start, after.end() if after else period.end
    opened = period._replace(start=start, end=end, is_plain=False, is_weak=False)
    if word in {"before", "until", "backwards"}:
        return opened._replace(days=DayRange(date.min, first - DAY if word == "before" and first > date.min else last))
    first = last + DAY if word == "after" and last < today else first
    return opened._replace(days=DayRange(first, today), may_be_coming=period.may_be_coming and word != "since")


def _is_now(period: Period) -> bool:
    """Return whether it is a "now", which can only end a range."""
    return period.is_weak and period.mention.kind == "relative"


def _is_bare_unit(period: Period) -> bool:
    """Return whether it is "the month", of which only a part is a time: "the end of the month"."""
    return period.is_weak and period.mention.kind == "unit"


def _has_preposition(period: Period, meanings: str) -> bool:
    pattern = _PREPOSITIONS.get(period.mention.kind)
    return pattern is not None and _search_before(pattern, meanings, period.start) is not None


def _may_stand_alone(period: Period, meanings: str) -> bool:
    if period.mention.kind == "day_of_month":
        return meanings.endswith("the ", 0, period.start)
    return (
        period.mention.kind in {"weekday", "month", "digits"}
        and meanings[period.start : period.end] not in _ORDINARY_WORDS
    )


def _may_be_coming(period: Period, meanings: str, clock: Clock) -> bool:
    """In "What did I do on Friday?" it is the last one, but not surely in "What did I plan for Friday?"."""
    if period.days.first > clock.today:
        return True
    is_over = clock.is_finished or (clock.is_past_tense and period.days.last < clock.today)
    return period.may_be_coming and not (is_over and _search_before(_FOR, meanings, period.start) is None)
