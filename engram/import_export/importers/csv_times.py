"""The times in a column of a table. One program wrote them all, so `25/12/2026` in one row tells what `03/04/2026` means in another.

A date with dots has the day first, and `46143.375` is Excel's serial number.
"""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, time, tzinfo
from typing import Final, get_args

from engram.errors import CorruptionError
from engram.import_export.import_choices import DateOrder
from engram.import_export.importers.times import expand_serial_date, parse_time_ms
from engram.recall.text.terms import MONTHS

_MONTH_NUMBERS: Final = {name[:length]: number for number, name in enumerate(MONTHS, 1) for length in (3, 4, None)}

_TIME_CHARACTERS_MAX: Final = 80
_YEAR_DIGITS: Final = 4
_CENTURY: Final = 2000
_NOON: Final = 12

_EPOCH_NUMBER: Final = re.compile(r"\d{9,19}(?:\.\d+)?", re.ASCII)
_COMPACT_DATE: Final = re.compile(r"^((?:19|20)\d\d)(\d\d)(\d\d)(?:T?(\d\d)(\d\d)(\d\d))?(?=$|[ Z+-])", re.ASCII)
_TIME: Final = re.compile(
    r"""(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,?\ )?
    (?P<first>\d{1,4}|[a-z]{3,9})(?:st|nd|rd|th)?(?P<mark>[-./\ ])\ ?
    (?P<second>\d{1,2}|[a-z]{3,9})(?:st|nd|rd|th)?,?[-./\ ]\ ?
    (?P<third>\d{1,4})
    (?:(?:T|,?\ (?:at\ )?)
        (?P<hour>\d{1,2}):(?P<minute>\d\d)(?::(?P<seconds>\d\d(?:[.,]\d+)?))?
        (?:\ ?(?P<half>[ap])\.?m\.?)?
        \ ?(?:(?P<utc>Z|UTC|GMT)|[a-z]{0,5}\ ?(?P<sign>[+-])(?P<zone_hours>\d\d?):?(?P<zone_minutes>\d\d)?(?:\ [a-z]{3,5})?)?
    )?""",
    re.ASCII | re.IGNORECASE | re.VERBOSE,
)
_CLOCK: Final = re.compile(r"\d{1,2}:\d\d")
_MIDNIGHT: Final = re.compile(r"[T ](?:0?0:00(?::00(?:\.0{1,9})?)?|12:00(?::00)? ?AM)$", re.IGNORECASE)
"""Spreadsheets and databases write it after a date that has no time."""


def is_date_and_clock(cells: Iterable[tuple[str, str]]) -> bool:
    """Return whether these pairs of cells are dates without a time of day, beside times of day."""
    has_clock = False
    for day, clock in cells:
        if ":" in _MIDNIGHT.sub("", day) or _EPOCH_NUMBER.fullmatch(day):
            return False
        has_clock = has_clock or bool(day and _CLOCK.match(clock))
    return has_clock


def join_time_cells(cells: Sequence[str]) -> str:
    """Return the time in one cell, or in those of the date and the time of day, as one text."""
    return " ".join([*(_MIDNIGHT.sub("", day) for day in cells[:-1]), *cells[-1:]]).strip()


class TimeColumn:
    """Parses the times of a column. It has to see all of them with `add` before the first is parsed."""

    def __init__(self, name: str, order: DateOrder | None, zone: tzinfo) -> None:
        self._name = name
        self._zone = zone
        self._orders: list[DateOrder] = [order] if order else [*get_args(DateOrder)]
        """Those that fit all dates so far."""
        self._narrowed_by = f"--date-order {order}"
        self._disagreements: dict[tuple[DateOrder, DateOrder], str] = {}
        """For two orders, the first date that they read differently."""

    def add(self, text: str, line: int) -> None:
        """Learn from a time; raises CorruptionError if it is none, or contradicts earlier ones."""
        if _is_number_or_empty(text):
            return
        match = _match_time(text)
        dates = {} if match is None or _parse_clock(match, self._zone) is None else _find_dates(match)
        place = f"{text[:_TIME_CHARACTERS_MAX]!r} in line {line}"
        if match is None or not dates:
            raise CorruptionError(
                f"{place} is not a date that can be read: write the column {self._name!r} like 2026-04-03 14:30:00+02:00, "
                "or give it another name to import without times"
            )
        fitting = [order for order in self._orders if order in dates]
        if not fitting:
            raise CorruptionError(
                f"{place} has day and month in another order than {self._narrowed_by}: write all dates in one order"
            )
        if fitting != self._orders:
            self._orders, self._narrowed_by = fitting, place
        # Dates with dots have the day first, unless one of them shows that they do not.
        if match["mark"] != "." or "dmy" not in fitting:
            for pair in ((one, other) for one in fitting for other in fitting if dates[one] != dates[other]):
                if pair not in self._disagreements:
                    self._disagreements[pair] = f"{place} may be {dates[pair[0]]} or {dates[pair[1]]}"

    def check_unambiguous(self) -> None:
        """Raise CorruptionError if a date can still be read in two ways."""
        for (one, other), description in self._disagreements.items():
            if one in self._orders and other in self._orders:
                raise CorruptionError(
                    f"the dates in column {self._name!r} are ambiguous: {description}, and no other row tells which; "
                    f"pass --date-order {one} for the first, or --date-order {other} for the second"
                )

    def parse_ms(self, text: str) -> int | None:
        """Return a time that `add` has accepted; None if the cell has none."""
        if _is_number_or_empty(text):
            return parse_time_ms(text) if _EPOCH_NUMBER.fullmatch(text) else None
        match = _match_time(text)
        assert match is not None
        clock = _parse_clock(match, self._zone)
        assert clock is not None
        return round(datetime.combine(_find_dates(match)[self._orders[0]], clock).timestamp() * 1000)


def _is_number_or_empty(text: str) -> bool:
    """Return whether a cell has Unix time or no time, for which MySQL writes a date of zeros."""
    return not text.strip("0-:. ") or (_EPOCH_NUMBER.fullmatch(text) is not None and not _COMPACT_DATE.match(text))


def _match_time(text: str) -> re.Match[str] | None:
    if len(text) > _TIME_CHARACTERS_MAX:
        return None
    expanded = _COMPACT_DATE.sub(lambda match: match.expand(r"\1-\2-\3 \4:\5:\6" if match[4] else r"\1-\2-\3"), text)
    return _TIME.fullmatch(expand_serial_date(" ".join(expanded.split())))


def _find_dates(match: re.Match[str]) -> dict[DateOrder, date]:
    """Return the date for each order in which it is one. A year at the start, or a month's name, may make it the same for all."""
    parts = match.group("first", "second", "third")
    dates: dict[DateOrder, date] = {}
    for order in get_args(DateOrder):
        year, month, day = (parts[order.index(letter)] for letter in "ymd")
        if len(year) in {2, _YEAR_DIGITS} and len(day) <= len("31"):
            with suppress(ValueError):
                month_number = _MONTH_NUMBERS.get(month.lower()) or int(month)
                dates[order] = date(int(year) + (_CENTURY if len(year) < _YEAR_DIGITS else 0), month_number, int(day))
    if dates and (len(parts[0]) == _YEAR_DIGITS or not "".join(parts).isdigit()):
        return dict.fromkeys(get_args(DateOrder), next(iter(dates.values())))
    return dates


def _parse_clock(match: re.Match[str], default_zone: tzinfo) -> time | None:
    """Return the time of day with its zone, midnight if there is none; None if it is invalid."""
    hour = int(match["hour"] or 0)
    if match["half"] and hour <= _NOON:
        hour = hour % _NOON + (_NOON if match["half"].lower() == "p" else 0)
    offset = f"{match['sign']}{match['zone_hours']:0>2}:{match['zone_minutes'] or '00'}" if match["sign"] else ""
    try:
        clock = time.fromisoformat(f"{hour:02}:{match['minute'] or '00'}:{match['seconds'] or '00'}{offset}")
    except ValueError:
        return None
    return clock if offset else clock.replace(tzinfo=UTC if match["utc"] else default_zone)
