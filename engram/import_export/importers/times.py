"""Parses times in the formats of other programs."""

import re
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import Final

from engram.util.clock import DAY_MS

UNREADABLE_TIME: Final = -1
"""Stands for a time that cannot be read, or is ambiguous: `01/02/2026` is a day in January, or in February."""

_SECONDS_MAX: Final = 100_000_000_000
"""Numbers from here on are in a smaller unit: as seconds they would be of the year 5138, as milliseconds of 1973."""

_MONTHS: Final = 12

_SERIAL_EPOCH: Final = datetime(1899, 12, 30)  # noqa: DTZ001 - a sheet has no time zone
_SERIAL_DATE: Final = re.compile(r"\A(3[3-9]\d{3}|[4-6]\d{4})(?:(?: 0)?[.,](\d{1,20}))?(?= \d\d?:|\Z)", re.ASCII)
"""Excel's count of days, from 1990 to 2091. The time of day is a fraction, which may come from a cell of its own."""

_NUMBER: Final = re.compile(r"\d{9,19}(?:\.\d+)?")
_ZONE: Final = re.compile(r"(?:UTC|GMT|Z)$", re.IGNORECASE)
_NAMED_ZONE: Final = re.compile(r" [A-Z]{2,5}(?=[+-]\d{4}$)")
_NUMERIC_DATE: Final = re.compile(r"(\d{1,4})([-./])(\d{1,2})\2(\d{1,4}),?(.*)")
_DATE_FORMATS: Final = (
    "%Y-%m-%d",
    "%Y-%m-%d %H:%M",
    "%Y-%m-%d %H:%M:%S",
    "%Y-%m-%d %I:%M %p",
    "%Y-%m-%d %I:%M:%S %p",
    "%Y-%m-%d %I:%M:%S %p %z",
    "%B %d, %Y",
    "%B %d, %Y %H:%M",
    "%B %d, %Y %I:%M %p",
    "%b %d, %Y",
    "%b %d, %Y %H:%M",
    "%b %d, %Y %I:%M %p",
    "%d %B %Y",
    "%d %b %Y",
)
"""Unambiguous formats, besides ISO 8601 and that of e-mails. Without a zone they are in UTC."""


def parse_time_ms(*values: object) -> int | None:
    """Return the first time of `values` that can be read, in milliseconds; `UNREADABLE_TIME` if there are only others.

    Numbers are Excel's days, or seconds, milliseconds, microseconds or nanoseconds. None: there is no time.
    """
    is_unreadable = False
    for value in values:
        at_ms = _parse_epoch_ms(value) if isinstance(value, int | float) else _parse_text_ms(value)
        if at_ms is not None and at_ms != UNREADABLE_TIME:
            return at_ms
        is_unreadable = is_unreadable or at_ms == UNREADABLE_TIME
    return UNREADABLE_TIME if is_unreadable else None


def expand_serial_date(text: str) -> str:
    """Return a text with the serial number that it begins with as an ISO date, and its time to the second if it has one."""
    if (match := _SERIAL_DATE.match(text)) is None:
        return text
    moment = _SERIAL_EPOCH + timedelta(int(match[1]), round(float(f"0.{match[2] or 0}") * DAY_MS / 1000))
    return moment.isoformat(" ").removesuffix(" 00:00:00") + text[match.end() :]


def _parse_epoch_ms(value: float) -> int | None:
    if _SERIAL_DATE.match(str(value)):
        return _parse_text_ms(str(value))
    if isinstance(value, bool) or not 0 < value < _SECONDS_MAX * 10**9:
        return None
    while value >= _SECONDS_MAX:
        value /= 1000
    return round(value * 1000)


def _parse_text_ms(value: object) -> int | None:
    if not isinstance(value, str) or not value.strip():
        return None
    text = expand_serial_date(value.strip())
    if _NUMBER.fullmatch(text):
        return _parse_epoch_ms(float(text))
    moment = _parse_datetime(text)
    if moment is None:
        return UNREADABLE_TIME
    try:
        at_ms = round((moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp() * 1000)
    except ValueError, OverflowError:
        return None
    return at_ms if at_ms > 0 else None


def _parse_datetime(text: str) -> datetime | None:
    """Return the time in a text."""
    plain = _ZONE.sub("", text).rstrip()
    for each in (text, plain):
        try:
            return datetime.fromisoformat(each)
        except ValueError:
            pass
    for date_format in _DATE_FORMATS:
        try:
            return datetime.strptime(_reorder_year_first(_NAMED_ZONE.sub(" ", plain)), date_format)  # noqa: DTZ007 - else it is UTC
        except ValueError:
            pass
    try:
        return parsedate_to_datetime(text)
    except ValueError:
        return None


def _reorder_year_first(text: str) -> str:
    """Return a text with its numeric date in the order year, month, day, if it is certain which number is the month."""
    match = _NUMERIC_DATE.fullmatch(text)
    if match is None:
        return text
    first, separator, second, third, rest = match.groups()
    if len(first) == len("2026"):
        return f"{first}-{second}-{third}{rest}"
    if separator == "." or int(first) > _MONTHS or first == second:
        return f"{third}-{second}-{first}{rest}"
    return f"{third}-{first}-{second}{rest}" if int(second) > _MONTHS else text
