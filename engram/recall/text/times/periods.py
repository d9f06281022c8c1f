"""Joins the mentions of a text into periods, by the words around them. Pure.

1. One narrows its neighbour: "Tuesday" of "last week".
2. Words before one take a part of it, or a time beside it: "the end of" "May", "the week before" "3 May".
3. Two enclose a range: "between" "May" "and" "July".
4. One is an open end: "since" "Friday", "before" "March".
5. An open end limits its neighbour: "last month" "before" "the 10th", "after" "May" "and" "before" "July".
"""

import re
from calendar import SUNDAY
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from datetime import date
from itertools import filterfalse, pairwise
from operator import attrgetter
from typing import Final, NamedTuple

from engram.recall.text.terms import MONTHS, WEEKDAYS
from engram.recall.text.times.days import DAY, DayRange, enclose, intersect, shift, take_half, take_part
from engram.recall.text.times.mentions import COUNT, UNIT, WEEKDAY, Clock, Mention, find_mentions, read_count

CONTEXT_CHARACTERS: Final = 48
"""Of the meanings before a mention, so many can belong to it."""

_FILLERS: Final = r"(?: (?:the|of|in|on|full|-)){0,4}"


def _compile_before(text: str) -> re.Pattern[str]:
    return re.compile(rf"(?<!\S)(?:{text}){_FILLERS} \Z")


_IS_NOT_PAST: Final = re.compile(r"(?<!\S)next \Z")
_OPEN_END: Final = _compile_before(r"(?P<word>since|after|newer|before|older|until)")
_OPEN_END_AFTER: Final = re.compile(
    r" (?P<word>onwards|backwards|on(?= \.|\Z)|and (?:before|after)(?= [.,x]|\Z))(?!\S)"
)
_EXCEPTION_AFTER: Final = re.compile(r"(?: [,x]){0,2} (?:except|not) ")
_SIDES: Final = {"and before": "backwards", "and after": "onwards"}
_RANGE_START: Final = _compile_before(r"between|of|since|for|about|over|in")
_RANGE_JOINT: Final = re.compile(rf"(?: ,)? (?P<word>to|until|before|-|and){_FILLERS} ")
LIST_JOINT: Final = re.compile(rf" (?:and|,|, and){_FILLERS} ")
_LIMIT_JOINT: Final = re.compile(r"(?: (?:,|and|of|in|x)){0,2} ")
NARROWING_JOINT: Final = re.compile(r"(?: (?:of|in|on|the|,)){0,4} ")
_FOR: Final = re.compile(r"(?<!\S)for(?: the)? \Z")

_PREPOSITIONS: Final = {
    "month": _compile_before("in|of|for|about|over"),
    "season": _compile_before("in|of|for|about|over"),
    "weekend": _compile_before("in|on|for|about|over"),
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
    core: DayRange | None = None
    """If `days` are generous, those that a comparison goes by. "The start of May" is a point, which ends before it begins."""


def _take_numbered(match: re.Match[str], whole: DayRange) -> DayRange:
    """As in "the second week of". A first week may begin with the month, or on a Monday, so it has both."""
    unit, number = match["unit"], int(match["number"] or 0)
    if unit == "half":
        return take_half(whole, int(number != 1))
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


def _take_weekday(match: re.Match[str], whole: DayRange) -> DayRange:
    """As in "the last Friday of"."""
    weekday = WEEKDAYS.index(match["weekday"])
    if not match["number"]:
        return enclose(whole.last - (whole.last.weekday() - weekday) % 7 * DAY, "day")
    first = whole.first + (weekday - whole.first.weekday()) % 7 * DAY
    return enclose(shift(first, int(match["number"]) - 1, "week"), "day")


def _take_counted(match: re.Match[str], whole: DayRange) -> DayRange:
    """As in "the first ten days of"."""
    if match["number"]:
        return DayRange(whole.first, shift(whole.first, read_count(match), match["unit"]) - DAY)
    return DayRange(shift(whole.last + DAY, -read_count(match), match["unit"]), whole.last)


def _take_third(match: re.Match[str], whole: DayRange) -> DayRange:
    return take_part(whole, ("early", "mid", "late").index(match["third"]), 3)


def _find_core(match: re.Match[str], whole: DayRange) -> DayRange | None:
    """Return `Period.core` for a numbered week, and for the start, the middle or the end of a time. "Early May" is no point."""
    if match.groupdict().get("unit") == "week" and match.groupdict().get("number") and "count" not in match.groupdict():
        first = shift(whole.first, int(match["number"]) - 1, "week")
        return DayRange(first, first + 6 * DAY)
    if "third" not in match.groupdict() or match["is_part"]:
        return None
    distances = {"early": 0, "mid": (whole.day_count - 1) // 2, "late": whole.day_count}
    return _build_point(whole.first + distances[match["third"]] * DAY)


def _build_point(day: date) -> DayRange:
    """Return the moment at which a day begins."""
    return DayRange(day, day - DAY)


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
    (rf"{_PART} {WEEKDAY}", _take_weekday),
    (r"(?P<unit>weekend|week) (?:of|(?P<since>since|early)|(?P<ending>ending))", _take_week),
    (r"(?P<third>early|mid|late)(?P<is_part> part)?", _take_third),
    (rf"(?:{COUNT} )?{UNIT} (?P<side>before|after)", _take_beside),
)
_PARTS_BEFORE: Final = [(_compile_before(text), take) for text, take in _PARTS]
_BARE_PARTS: Final = [(re.compile(rf"(?:{text})(?!\S)"), take) for text, take in _PARTS]
_OF_WHOLE: Final = rf" (?:of|in)(?: the| in)? (?:{'|'.join(MONTHS)}|\d{{4}}|(?:last |this )?(?:month|year))(?!\S)"
_PART_OF_WHOLE: Final = re.compile(
    rf"(?<!\S)(?:(?:last|past)(?= (?:\S+ )?(?:day|week|month|quarter)\w*{_OF_WHOLE})|{_PART} {WEEKDAY}(?={_OF_WHOLE}))"
)
"""As in "the last week of July", which is not last week."""


def find_periods(meanings: str, clock: Clock, *, is_loose: bool) -> list[Period]:
    """Return the periods in their order. If `is_loose`, a weekday, a month or a day in digits needs no preposition."""
    accepted: list[Period] = []
    for each in find_candidates(meanings, clock):
        is_listed = accepted and each.mention.recurs and LIST_JOINT.fullmatch(meanings, accepted[-1].end, each.start)
        has_exception = each.mention.kind in {"month", "season", "year"} and _EXCEPTION_AFTER.match(meanings, each.end)
        is_time = not each.is_weak or has_exception or is_listed or _has_preposition(each, meanings)
        period = each._replace(is_weak=not is_time)
        if is_time or (is_loose and _may_stand_alone(period, meanings)):
            accepted.append(period._replace(may_be_coming=_may_be_coming(period, meanings, clock)))
    return accepted


def find_candidates(meanings: str, clock: Clock, *, has_plurals: bool = False) -> list[Period]:
    """Return all that may be periods, also weak ones. With `has_plurals`, "Mondays" counts as Monday."""
    mentions = find_mentions(_PART_OF_WHOLE.sub(lambda match: "_" * len(match[0]), meanings))
    plurals = {"weekday", "weekend"} if has_plurals else set()
    mentions = [each for each in mentions if each.kind in plurals or not _is_next(each, meanings)]
    periods = _join_neighbours(list(_resolve(mentions, clock)), meanings, clock, _narrow)
    periods = _take_parts(_share_cycles(periods, meanings, clock), meanings)
    periods = _join_neighbours(list(filterfalse(_is_bare_unit, periods)), meanings, clock, _limit_whole)
    periods = _join_neighbours(periods, meanings, clock, _enclose_range)
    periods = [_open_end(each, meanings, clock.today) for each in periods]
    return _join_neighbours(periods, meanings, clock, _join_open_ends)


def read_bare_part(meanings: str, position: int, whole: Period) -> Period | None:
    """Return the part of a whole that words at a position name without repeating it: "the first week"."""
    for pattern, take in _BARE_PARTS:
        if take not in {_take_week, _take_beside} and (match := pattern.match(meanings, position)):
            with suppress(ValueError, OverflowError):
                days, core = take(match, whole.days), _find_core(match, whole.days)
                mention = whole.mention._replace(recurs=False)
                return Period(position, match.end(), days, mention, is_plain=False, core=core)
    return None


def find_dates(meanings: str, clock: Clock) -> list[Period]:
    """Return only the days and months that are written with their numbers, each by itself."""
    mentions = find_mentions(meanings, only_dates=True)
    return list(_resolve([each for each in mentions if not _is_next(each, meanings)], clock))


def _is_next(mention: Mention, meanings: str) -> bool:
    follows_next = _search_before(_IS_NOT_PAST, meanings, mention.start) is not None
    return follows_next or meanings.startswith(" next", mention.end)


def _resolve(mentions: Sequence[Mention], clock: Clock) -> Iterator[Period]:
    for each in mentions:
        with suppress(ValueError, OverflowError):
            period = Period(each.start, each.end, each.resolve(clock), each)
            core = None if each.find_edge is None else _build_point(each.find_edge(clock))
            yield period._replace(is_weak=each.is_weak, may_be_coming=each.may_be_coming, core=core)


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


def resolve_until(period: Period, last: date, clock: Clock) -> DayRange:
    """Return the latest days of a recurring period that begin up to `last`. Of a part, that is the same part."""
    today = last + DAY if period.mention.kind == "weekday" else last
    whole, moved = period.mention.resolve(clock), period.mention.resolve(clock._replace(today=today))
    distance = moved.first - whole.first
    return moved if period.is_plain else DayRange(period.days.first + distance, period.days.last + distance)


def _narrow(left: Period, right: Period, meanings: str, clock: Clock) -> Period | None:
    if not NARROWING_JOINT.fullmatch(meanings, left.end, right.start):
        return None
    for part, whole in ((left, right), (right, left)):
        if not part.mention.recurs:
            continue
        is_weekday = part.mention.kind == "weekday"
        if is_weekday and whole.days.day_count == 1 and whole.mention.kind != "weekday":
            return whole._replace(start=left.start, end=right.end, is_weak=False)  # "Friday, 23 January"
        if whole.mention.recurs or whole.is_weak or (is_weekly(part) and whole.days.day_count > 7):  # noqa: PLR2004 - a week
            continue
        days = resolve_until(part, whole.days.last, clock)
        if days.first >= whole.days.first and days != whole.days:
            mention = part.mention._replace(recurs=False)
            return Period(left.start, right.end, days, mention, is_plain=False, may_be_coming=whole.may_be_coming)
    return None


def _share_cycles(periods: Sequence[Period], meanings: str, clock: Clock) -> list[Period]:
    """In a list, one week, month or year holds for all: "Monday and Wednesday last week", "in 2024 in March and May"."""
    shared = list(periods)
    pairs = [
        (number, number + 1)
        for number, (left, right) in enumerate(pairwise(periods))
        if left.mention.kind == right.mention.kind and LIST_JOINT.fullmatch(meanings, left.end, right.start)
    ]
    for number, anchor_number in (*reversed(pairs), *((later, earlier) for earlier, later in pairs)):
        period, anchor = shared[number], shared[anchor_number]
        if period.mention.recurs and not anchor.mention.recurs:
            with suppress(ValueError, OverflowError):
                days = _resolve_beside(period, anchor, clock)
                shared[number] = period._replace(
                    days=days,
                    mention=period.mention._replace(recurs=False),
                    is_plain=False,
                    is_weak=False,
                    may_be_coming=anchor.may_be_coming,
                )
    return shared


def _resolve_beside(period: Period, anchor: Period, clock: Clock) -> DayRange:
    """A list of months or days goes forward: "December and January 2026"."""
    cycle = _get_cycle(period)
    if cycle == "week":
        return resolve_until(period, enclose(anchor.days.first, cycle).last, clock)
    last = anchor.days.last if period.start < anchor.start else shift(anchor.days.first, 1, cycle) - DAY
    return resolve_until(period, last, clock)


def _take_parts(periods: Sequence[Period], meanings: str) -> list[Period]:
    """Words belong to one period. "The last week before 3 May" is one, and "last year after June" is two so far."""
    parts: list[Period] = []
    for period in periods:
        part = _take_part(period, meanings)
        if parts and part.start < parts[-1].end and not _is_bare_unit(parts[-1]):
            if parts[-1].is_weak or meanings.endswith("the ", 0, parts[-1].start):
                part = part._replace(start=min(part.start, parts.pop().start))
            else:
                part = period
        parts.append(part)
    return parts


def _take_part(period: Period, meanings: str) -> Period:
    for pattern, take in _PARTS_BEFORE:
        match = _search_before(pattern, meanings, period.start)
        if match is None or _is_now(period) or (_is_bare_unit(period) and take in {_take_beside, _take_week}):
            continue
        with suppress(ValueError, OverflowError):
            days = take(match, period.days)
            if days.first <= days.last:
                core = _find_core(match, period.days)
                return period._replace(start=match.start(), days=days, is_plain=False, is_weak=False, core=core)
    return period


def _limit_whole(whole: Period, bound: Period, meanings: str, clock: Clock) -> Period | None:
    """As in "in March before the 15th", and "last year after June". In "from March before May", as Russian has it, they are a range."""
    word = _search_before(_OPEN_END, meanings, bound.start)
    if word is None or not _LIMIT_JOINT.fullmatch(meanings, whole.end, word.start()) or whole.days.day_count == 1:
        return None
    if _search_before(_OPEN_END, meanings, whole.start) or _is_now(bound):
        return None
    if bound.mention.recurs:
        days = resolve_until(bound, whole.days.last, clock)
        distance = days.first - bound.days.first
        core = bound.core and DayRange(bound.core.first + distance, bound.core.last + distance)
        bound = bound._replace(days=days, core=core)
    if not (whole.days.first <= bound.days.first <= whole.days.last and bound.days.day_count < whole.days.day_count):
        return None
    return _overlap(whole, _open_end(bound, meanings, clock.today))


def _join_open_ends(left: Period, right: Period, meanings: str, clock: Clock) -> Period | None:
    """As in "after May but before July". "Before May and after July" has no day in common, and stays two periods."""
    if not _LIMIT_JOINT.fullmatch(meanings, left.end, right.start):
        return None
    earlier, later = sorted((left, right), key=attrgetter("days"))
    is_open = earlier.days.first == date.min < later.days.first and later.days.last >= clock.today
    return _overlap(left, right) if is_open else None


def _overlap(left: Period, right: Period) -> Period | None:
    days = intersect(left.days, right.days)
    if days is None:
        return None
    return Period(left.start, right.end, days, left.mention._replace(recurs=False), is_plain=False)


def _enclose_range(left: Period, right: Period, meanings: str, clock: Clock) -> Period | None:
    joint = _RANGE_JOINT.fullmatch(meanings, left.end, right.start)
    opening = _search_before(_RANGE_START, meanings, left.start)
    opener = opening[0].split()[0] if opening else ""
    if joint is None or (joint["word"] == "and" and opener != "between"):
        return None
    if _is_now(left) and opener != "between":
        return None
    if joint["word"] == "before" and meanings.endswith("after ", 0, left.start):  # two open ends
        return None
    if left.is_weak and right.is_weak and not opener and left.mention.kind != right.mention.kind:
        return None
    first, last = _order_ends(_narrow_middle(left), _narrow_middle(right), clock)
    days = DayRange(min(first.first, last.first), max(first.last, last.last))
    start = opening.start() if opening else left.start
    may_be_coming = left.may_be_coming and right.may_be_coming and right.mention.recurs
    return Period(start, right.end, days, left.mention, is_plain=False, may_be_coming=may_be_coming)


def _narrow_middle(end: Period) -> Period:
    """As the end of a range, "mid-June" is a point within a few days, and no third of the month."""
    if end.core is None or end.is_plain or not end.days.first < end.core.first <= end.days.last:
        return end
    margin = end.days.day_count // 5 * DAY
    return end._replace(days=DayRange(end.core.first - margin, end.core.first + margin))


def _order_ends(left: Period, right: Period, clock: Clock) -> tuple[DayRange, DayRange]:
    """An end without a year, a month or a week takes that of the other."""
    left_cycle, right_cycle = _get_cycle(left), _get_cycle(right)
    if left.mention.recurs and (not right.mention.recurs or _CYCLES.index(left_cycle) < _CYCLES.index(right_cycle)):
        return resolve_until(left, right.days.last, clock), right.days  # "from the 28th to 2 May"
    if not right.mention.recurs or (right_cycle == "week" and left_cycle != "week"):  # "from 3 May to Friday"
        return left.days, right.days
    following = resolve_until(right, shift(left.days.first, 1, right_cycle) - DAY, clock)
    if left.mention.recurs and right_cycle == "week" and following.first > clock.today:  # last week's, then
        return resolve_until(left, right.days.last, clock), right.days
    return left.days, following


def is_weekly(period: Period) -> bool:
    """Return whether it comes every week: "Tuesday", "the weekend"."""
    return period.mention.recurs and _get_cycle(period) == "week"


def _get_cycle(period: Period) -> str:
    """Return how often its kind recurs."""
    return {"weekday": "week", "weekend": "week", "workdays": "week", "day_of_month": "month"}.get(
        period.mention.kind, "year"
    )


def _open_end(period: Period, meanings: str, today: date) -> Period:
    before = _search_before(_OPEN_END, meanings, period.start)
    after = _OPEN_END_AFTER.match(meanings, period.end)
    if after and after["word"] == "on" and not meanings.endswith("of ", 0, period.start):  # only in "from March on"
        after = None
    word = _SIDES.get(after["word"], after["word"]) if after else before["word"] if before else ""
    if not word or _is_now(period) or period.days.first > today:
        return period
    first, last = period.days
    start, end = before.start() if before else period.start, after.end() if after else period.end
    opened = period._replace(start=start, end=end, is_plain=False, is_weak=False)
    if word in {"before", "older"}:
        return opened._replace(days=DayRange(date.min, max((period.core or period.days).first, date.min + DAY) - DAY))
    if word in {"until", "backwards"}:
        counted_day = period.core.first if period.core and period.is_plain else None  # "two weeks ago or more"
        return opened._replace(days=DayRange(date.min, counted_day or last))
    if word in {"after", "newer"}:
        first = _find_day_after(period, today)
    return opened._replace(days=DayRange(first, today), may_be_coming=period.may_be_coming and word != "since")


def _find_day_after(period: Period, today: date) -> date:
    """Of a time that is not over, that is its first day."""
    last = (period.core or period.days).last
    return last + DAY if last < today else period.days.first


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
