"""Ranges of days, and the arithmetic of weeks, months and years. A week begins on Monday. Pure."""

from calendar import SATURDAY, monthrange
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
