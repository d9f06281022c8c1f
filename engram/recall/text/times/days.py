"""Ranges of days, and the arithmetic of weeks, months and years. A week begins on Monday. Pure."""

from calendar import SATURDAY, monthrange
from collections.abc import Iterable, Iterator
from datetime import date, timedelta
from typing import Final, NamedTuple

DAY: Final = timedelta(days=1)
MONTHS_BY_UNIT: Final = {"month": 1, "quarter": 3, "year": 12}


class DayRange(NamedTuple):
    """Days from `first` to `last`, both included."""

    first: date
    last: date

    @property
    def day_count(self) -> int:
        """How many days it has."""
        return (self.last - self.first).days + 1


def expand_year(year: int) -> int:
    """Return a year with its century. Like POSIX, it takes 69 to 99 for the last one."""
    if year >= 100:  # noqa: PLR2004 - more than two digits
        return year
    return year + (1900 if year >= 69 else 2000)  # noqa: PLR2004


def shift(day: date, count: int, unit: str) -> date:
    """Return the day so many days, weeks, weekends, months, quarters or years later."""
    if unit not in MONTHS_BY_UNIT:
        return day + count * (DAY if unit == "day" else 7 * DAY)
    year, month = divmod(day.year * 12 + day.month - 1 + count * MONTHS_BY_UNIT[unit], 12)
    return date(year, month + 1, min(day.day, monthrange(year, month + 1)[1]))


def enclose(day: date, unit: str) -> DayRange:
    """Return the week, month, quarter or year of a day; or the weekend of its week."""
    if unit == "day":
        return DayRange(day, day)
    if unit in MONTHS_BY_UNIT:
        first = date(day.year, day.month - (day.month - 1) % MONTHS_BY_UNIT[unit], 1)
        return DayRange(first, shift(first, 1, unit) - DAY)
    monday = day - day.weekday() * DAY
    return DayRange(monday + SATURDAY * DAY if unit == "weekend" else monday, monday + 6 * DAY)


def take_part(whole: DayRange, number: int, count: int) -> DayRange:
    """Return one of `count` equal parts, from 0. Neighbours share a day or so, since people do not cut exactly."""
    start = max(whole.day_count * number // count - 1, 0)
    end = min(-(-whole.day_count * (number + 1) // count), whole.day_count)
    return DayRange(whole.first + start * DAY, whole.first + (end - 1) * DAY)


def take_half(whole: DayRange, number: int) -> DayRange:
    """Return the first half for 0, and else the second. A year is cut between its months."""
    is_year = whole == enclose(whole.first, "year")
    middle = shift(whole.first, 6, "month") if is_year else whole.first + whole.day_count // 2 * DAY
    return DayRange(middle, whole.last) if number else DayRange(whole.first, middle - DAY)


def intersect(days: DayRange, other: DayRange) -> DayRange | None:
    """Return the days that both have, if any."""
    first, last = max(days.first, other.first), min(days.last, other.last)
    return DayRange(first, last) if first <= last else None


def subtract(whole: DayRange, gaps: Iterable[DayRange]) -> Iterator[DayRange]:
    """Yield the runs of days that are in none of the gaps."""
    first = whole.first
    for gap in sorted(gaps):
        if gap.last < first or gap.first > whole.last:
            continue
        if first < gap.first:
            yield DayRange(first, gap.first - DAY)
        if gap.last >= whole.last:
            return
        first = gap.last + DAY
    yield DayRange(first, whole.last)
