"""Keeps or leaves out some days of a text's periods: "Sundays in July", "last week except Tuesday". Pure."""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import date
from itertools import islice
from typing import Final, NamedTuple

from engram.recall.text.times.days import DAY, DayRange, intersect, subtract
from engram.recall.text.times.mentions import WEEKDAY, Clock
from engram.recall.text.times.periods import (
    LIST_JOINT,
    NARROWING_JOINT,
    Period,
    find_candidates,
    is_weekly,
    read_bare_part,
    resolve_until,
)

PIECES_MAX: Final = 16
"""A period that would fall into more pieces stays whole: "this year except weekends"."""

_MARKER: Final = re.compile(r"(?<!\S)(?P<word>except|not)(?: (?:the|of|in|on|for|about|over|full|next)){0,4} ")
_MARKER_AFTER: Final = re.compile(r" except(?= [.,]|\Z)")
_JOINT: Final = re.compile(rf"(?:{LIST_JOINT.pattern})(?:next )?")
"""A plural such as "Mondays" means "next monday", like "every Monday"."""
_WEEK_DAYS: Final = 7
_WEEKLY_WORD: Final = re.compile(rf"weekend|workdays|{WEEKDAY}")


class Remainder(NamedTuple):
    """What is left of a text's periods."""

    periods: Sequence[Period]
    words: Sequence[range] = ()
    """The places in the meanings of the filters that were applied."""
    is_doubtful: bool = False


def filter_days(periods: Sequence[Period], meanings: str, clock: Clock) -> Remainder:
    """Return the periods with only the days that the text means."""
    selected = _select_weekly(periods, meanings, clock)
    remainder = _apply_exclusions(selected.periods, meanings, clock)
    return remainder._replace(is_doubtful=selected.is_doubtful or remainder.is_doubtful)


def _select_weekly(periods: Sequence[Period], meanings: str, clock: Clock) -> Remainder:
    """Reduce a period to the days of the week that are named right before it: "on Mondays and Fridays in March"."""
    whole = next((each for each in periods if each.days.day_count > _WEEK_DAYS and each.days.first > date.min), None)
    if whole is None or not _WEEKLY_WORD.search(meanings, 0, whole.start):
        return Remainder(periods)
    named: list[Period] = []
    for each in reversed(find_candidates(meanings, clock, has_plurals=True)):
        joint, end = (_JOINT, named[-1].start) if named else (NARROWING_JOINT, whole.start)
        if is_weekly(each) and each.end < end and joint.fullmatch(meanings, each.end, end):
            named.append(each)
    if not named or _follows_marker(meanings, named[-1].start):
        return Remainder(periods)
    others = [each for each in periods if each is not whole and not any(_share_words(each, other) for other in named)]
    overlaps = {intersect(days, whole.days) for each in named for days in _list_days(each, whole.days, clock)}
    ranges = sorted(filter(None, overlaps))
    if not 0 < len(ranges) <= PIECES_MAX:
        return Remainder([*others, whole], is_doubtful=True)
    start = named[-1].start - len("next ") * meanings.endswith("next ", 0, named[-1].start)
    return Remainder([*others, *(whole._replace(start=start, days=days, is_plain=False) for days in ranges)])


def _follows_marker(meanings: str, start: int) -> bool:
    return any(marker.end("word") < start <= marker.end() for marker in _MARKER.finditer(meanings, 0, start))


def _apply_exclusions(periods: Sequence[Period], meanings: str, clock: Clock) -> Remainder:
    """Return the periods without the excepted days. Where only exceptions are named, all other days are meant."""
    excepted = list(islice(_find_excepted(periods, meanings, clock), PIECES_MAX + 1))
    if not excepted:
        return Remainder(periods)
    if max(len(excepted), len(periods)) > PIECES_MAX:  # each pair takes work
        return Remainder(periods, is_doubtful=True)
    wholes = [each for each in periods if not any(_share_words(each, other) for other in excepted)]
    if not wholes:
        if meanings.startswith("not", excepted[0].start) or any(map(is_weekly, excepted)):
            return Remainder(periods, is_doubtful=True)
        wholes = [excepted[0]._replace(days=DayRange(date.min, clock.today), may_be_coming=False)]
    pieces = [
        whole._replace(days=days, is_plain=False, is_weak=False)
        for whole in wholes
        for days in subtract(whole.days, [days for each in excepted for days in _list_days(each, whole.days, clock)])
    ]
    if [each.days for each in pieces] == [each.days for each in wholes]:  # "Saturday instead of Friday" is about both
        return Remainder(periods, is_doubtful=True)
    if not 0 < len(pieces) <= PIECES_MAX:
        return Remainder(wholes, is_doubtful=True)
    return Remainder(pieces, [range(each.start, each.end) for each in excepted])


def _find_excepted(periods: Sequence[Period], meanings: str, clock: Clock) -> Iterator[Period]:
    """Yield each excepted time with its marker. There, even "Tuesday" or "the 5th" needs no preposition."""
    if "except" not in meanings and "not" not in meanings:
        return
    candidates = find_candidates(meanings, clock, has_plurals=True)
    for marker in _MARKER.finditer(meanings):
        whole = next((each for each in reversed(periods) if each.end <= marker.start()), None)
        listed = list(_follow_list(candidates, meanings, marker))
        if whole is not None and (part := read_bare_part(meanings, marker.end(), whole)):
            is_named = listed and (listed[0].end > part.end or _is_within(listed[0].days, whole.days))
            listed = listed if is_named else [part]
        yield from (each._replace(start=marker.start()) for each in listed)
    for each in candidates:
        if after := _MARKER_AFTER.match(meanings, each.end):  # "yesterday excluded"
            yield each._replace(end=after.end())


def _follow_list(candidates: Sequence[Period], meanings: str, marker: re.Match[str]) -> Iterator[Period]:
    """Yield the time right after a marker, and those that are listed with it. A range may begin with one of its fillers."""
    end = None
    for each in candidates:
        is_first = end is None and marker.end("word") < each.start <= marker.end()
        if is_first or (
            end is not None and _JOINT.fullmatch(meanings, end, each.start) and _continues(each, meanings, end)
        ):
            end = each.end
            yield each


def _continues(period: Period, meanings: str, end: int) -> bool:
    """After a mere comma may come the whole: "except Tuesday, last week"."""
    return period.mention.recurs or period.days.day_count == 1 or " and" in meanings[end : period.start]


def _list_days(part: Period, whole: DayRange, clock: Clock) -> Iterator[DayRange]:
    """Yield the days that a part means in a whole: for "Sunday", each Sunday. Beyond `PIECES_MAX`, only one more."""
    if not part.mention.recurs or whole.first == date.min:
        yield part.core if part.core and part.core.day_count else part.days  # in doubt, fewer days are left out
        return
    last = min(whole.last, clock.today)
    with suppress(ValueError, OverflowError):
        for _ in range(PIECES_MAX + 1):
            days = resolve_until(part, last, clock)
            if days.last < whole.first:
                return
            yield days
            if not is_weekly(part):
                return
            last = days.first - DAY


def _share_words(period: Period, other: Period) -> bool:
    return period.start < other.end and other.start < period.end


def _is_within(days: DayRange, whole: DayRange) -> bool:
    return whole.first <= days.first <= whole.last
