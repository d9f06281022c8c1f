"""Interprets the arguments that models and hosts send.

Many fill in every optional argument: with an empty text, with "null", with 0. Where a date is expected, they write a time.
"""

import re
from calendar import monthrange
from collections.abc import Callable, Mapping, Sequence
from datetime import date, datetime, time, timedelta
from typing import Any, Final, NamedTuple

from engram_client.clock import to_local_time, unix_ms
from engram_client.errors import InvalidError

EMPTY_WORDS: Final = frozenset({"", "null", "none", "nil", "undefined", "n/a"})

FALSE_WORDS: Final = frozenset({"false", "no", "n", "f", "off", "0"})

DAYS_AGO: Final = {"today": 0, "now": 0, "yesterday": 1}

OPEN_END_WORDS: Final = frozenset({"now", "present", "current", "ongoing", "forever", "never"})
"""What models write for the end of something that is still true."""

QUOTED_CHARACTERS_MAX: Final = 100
"""Length to which a rejected value is cut in an error."""

NOON: Final = time(12)
ONE_MICROSECOND: Final = timedelta(microseconds=1)

_RESTRICTION_PATTERN: Final = re.compile(r"(is_?)?private|(user|owner)(_?id)?|agent_?id", re.IGNORECASE)

_DATE_PATTERN: Final = re.compile(r"(\d{4})(?:([-/.]?)(\d\d?)(?:\2(\d\d?))?)?(?:[Tt ]\d\d?(?::.*)?|Z)?")
"""A year, a month or a day; a time after it is ignored."""


def clean_optional(text: str | None) -> str | None:
    """Return the stripped text; None if it is a placeholder for an omitted argument."""
    stripped = (text or "").strip()
    return None if stripped.strip("'\"`").lower() in EMPTY_WORDS else stripped


def make_clamping_validator(largest: int, default: int) -> Callable[[Any], Any]:
    """Return a validator that clamps a number to `largest`, and replaces an empty value, 0 or a negative number by `default`."""

    def read(value: Any) -> Any:
        cleaned = clean_optional(value) if isinstance(value, str) else value
        try:
            number = float(cleaned or 0)
        except (OverflowError, TypeError, ValueError):
            return value
        return default if number <= 0 else min(number, largest)

    return read


def parse_flag(value: Any) -> Any:
    """Interpret a yes or no; None where it was left out. Models also write what is replaced, which means yes."""
    if not isinstance(value, str):
        return value
    cleaned = clean_optional(value)
    return None if cleaned is None else cleaned.lower() not in FALSE_WORDS


class TimeRange(NamedTuple):
    """A range of time, both ends included; None: no limit on that side."""

    first: datetime | None = None
    last: datetime | None = None

    def contains(self, timestamp: str) -> bool:
        """Return whether a time lies in it."""
        at = datetime.fromisoformat(timestamp)
        return (self.first is None or at >= self.first) and (self.last is None or at <= self.last)

    @property
    def filter(self) -> dict[str, Any] | None:
        """The range as the filter of a search; None if it has no limits."""
        bounds = [
            {name: {"timestamp": at.isoformat()}}
            for name, at in (("gte", self.first), ("lte", self.last))
            if at is not None
        ]
        return {"and": bounds} if bounds else None


ALL_TIME: Final = TimeRange()


def parse_date_range(since: str | None, until: str | None, before: str | None = None) -> TimeRange:
    """Return the range from the beginning of one day to the end of another, in the time zone of this machine.

    `before` is an exclusive end: the first day after the range.

    Raises:
        InvalidError: One is not a date, or the range is empty.
    """
    first = (
        None
        if since is None
        else _to_local_time("since", datetime.combine(_parse_day_bounds("since", since)[0], time.min))
    )
    last = (
        None
        if until is None
        else _to_local_time("until", datetime.combine(_parse_day_bounds("until", until)[1], time.max))
    )
    if before is not None:
        end = (
            _to_local_time("before", datetime.combine(_parse_day_bounds("before", before)[0], time.min))
            - ONE_MICROSECOND
        )
        last = end if last is None else min(last, end)
    if first and last and first > last:
        raise InvalidError(
            f"since is {since}, after {f'until, which is {until}' if until else f'before, {before}'}: nothing lies between"
        )
    return TimeRange(first, last)


def parse_time(name: str, text: str) -> datetime:
    """Return the time that `text` has; noon if it has only a date.

    Raises:
        InvalidError: It is neither a date nor a time.
    """
    day, _ = _parse_day_bounds(name, text)
    try:
        parsed = datetime.fromisoformat(text)
    except ValueError:
        parsed = datetime.combine(day, time.min)
    # Midnight is how programs write a day where they have to write a time; in another zone it would be the day before.
    return _to_local_time(name, datetime.combine(day, NOON) if parsed.time() == time.min else parsed)


def parse_validity_period(since: str | None, until: str | None) -> TimeRange:
    """Return the validity period of a statement. Today means now: noon may be in the future, or before a statement made an hour ago.

    Raises:
        InvalidError: A bound is neither a date nor a time.
    """
    present = local_now()
    today = parse_time("today", "today")
    first = None if since is None else parse_time("since", since)
    last = None if until is None or until.lower() in OPEN_END_WORDS else parse_time("until", until)
    if first == last == today:  # both were filled in for what is true now
        return ALL_TIME
    if first == today and (last is None or last > today):
        first = None  # the node's clock knows best what it stated before
    return TimeRange(first, present if last == today else last)


def local_now() -> datetime:
    """Return the local time; its offset says in which time zone "yesterday" is meant."""
    return datetime.fromtimestamp(unix_ms() / 1000).astimezone()


def find_ignored_restriction(arguments: Mapping[str, Any], schema: Mapping[str, Any]) -> str | None:
    """Return an argument that names an owner or marks a text as private, although the tool has no such argument."""
    unknown = (name for name, value in arguments.items() if value and name not in schema.get("properties", {}))
    return next(filter(_RESTRICTION_PATTERN.fullmatch, unknown), None)


def describe_argument_errors(
    arguments: Mapping[str, Any], schema: Mapping[str, Any], errors: Sequence[Mapping[str, Any]]
) -> str:
    """Describe what is wrong with the arguments of a call, and which ones the tool accepts.

    `errors` come from pydantic, whose own message would point the model to its types and its website instead.
    """
    properties, required = schema.get("properties", {}), schema.get("required", ())
    problems: dict[str, str] = {}
    for error in errors:
        name = str(error["loc"][0])
        if name not in arguments:
            description = properties.get(name, {}).get("description")
            problem = f"{name} is missing ({description})" if description else f"{name} is missing"
        else:
            problem = f"{name} is {repr(arguments[name])[:QUOTED_CHARACTERS_MAX]}: {error['msg']}"
        problems.setdefault(name, problem)  # of a type with alternatives the first error says enough
    unknown = [f"there is no argument {name[:QUOTED_CHARACTERS_MAX]!r}" for name in arguments if name not in properties]
    optional = [name for name in properties if name not in required]
    usage = [f"needed: {', '.join(required)}"] if required else []
    usage += [f"optional: {', '.join(optional)}"] if optional else []
    return f"{'; '.join([*problems.values(), *unknown])}. Arguments {'; '.join(usage)}."


def is_date(text: str) -> bool:
    """Return whether a text is a date with separators, such as 2026-05-01: none of our ids looks like that."""
    match = _DATE_PATTERN.fullmatch(text)
    return match is not None and bool(match[2])


def _parse_day_bounds(name: str, text: str) -> tuple[date, date]:
    """Return the first and the last day of a year, month or day. Of a time it is the date as written, whatever the offset."""
    if text.lower() in DAYS_AGO:
        relative_day = local_now().date() - timedelta(days=DAYS_AGO[text.lower()])
        return relative_day, relative_day
    match = _DATE_PATTERN.fullmatch(text)
    year, month, day = (int(part or 0) for part in (match.group(1, 3, 4) if match else ("", "", "")))
    last_month = month or 12
    try:
        return date(year, month or 1, day or 1), date(year, last_month, day or monthrange(year, last_month)[1])
    except ValueError:
        today = local_now().date()  # which models do not know
        raise InvalidError(f"{name} is {text!r}; it takes a day written like {today}, which is today") from None


def _to_local_time(name: str, at: datetime) -> datetime:
    """Return the same time in the time zone of this machine, which is also assumed for a time without a zone."""
    try:
        return to_local_time(at)
    except (OverflowError, ValueError):
        raise InvalidError(f"{name} is {at.date()}; it takes a day between 0002-01-01 and 9998-12-31") from None
