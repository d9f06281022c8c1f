"""Times on the wire: RFC 3339, in and out, as milliseconds since the Unix epoch inside."""

import re
from datetime import datetime, timedelta, tzinfo

from engram.errors import InvalidError
from engram.recall.context.layout.render import format_timestamp
from engram.util.clock import EPOCH
from engram.util.time_zones import MINUTE_MS, make_fixed_zone

_MILLISECOND = timedelta(milliseconds=1)

RFC3339 = r"^\d{4}-\d{2}-\d{2}[Tt ]\d{2}:\d{2}:\d{2}(\.\d{1,9})?([Zz]|[+-]\d{2}:\d{2})$"
_RFC3339_PATTERN = re.compile(RFC3339, re.ASCII)
_SPACE_BEFORE_OFFSET = re.compile(r"(:\d\d:\d\d(?:\.\d+)?) (\d\d:\d\d)$", re.ASCII)


def parse_time(field: str, text: str) -> int:
    """Return the milliseconds of an RFC 3339 time; what is finer than a millisecond is cut off.

    Raises:
        InvalidError: It is another notation, has no offset, or names a time that does not exist.
    """
    match = _RFC3339_PATTERN.fullmatch(text)
    if match is None:
        raise InvalidError(f"{field} is {text[:64]!r}; it takes an RFC 3339 time such as '2026-05-01T09:30:00Z'")
    fraction, offset = match.groups()
    seconds = text[: match.end() - len(offset) - len(fraction or "")].upper().replace(" ", "T")
    try:
        moment = datetime.fromisoformat(seconds + ("+00:00" if offset in {"Z", "z"} else offset))
        since_epoch_ms = (moment - EPOCH) // _MILLISECOND
    except ValueError, OverflowError:
        raise InvalidError(f"{field} is {text!r}; there is no such time") from None
    return since_epoch_ms + int(((fraction or ".0")[1:] + "00")[:3])


def get_offset_text(text: str) -> str:
    """Return how an RFC 3339 time that was parsed already writes its offset: `Z`, `+02:00` or `-00:00`, say."""
    return "Z" if text[-1] in "Zz" else text[-6:]


def parse_utc_offset(text: str) -> int | None:
    """Return the offset from UTC, in minutes, of an RFC 3339 time that was parsed already.

    None: `Z` and `-00:00` leave the local offset unknown (RFC 9557), as many clients write every time in UTC.
    """
    if text[-1] in "Zz":
        return None
    sign, hours, minutes = text[-6], int(text[-5:-3]), int(text[-2:])
    offset_min = 60 * hours + minutes
    if sign == "-":
        return -offset_min or None
    return offset_min


def parse_fixed_zone(text: str | None) -> tzinfo | None:
    """Return the zone of an RFC 3339 time that was parsed already; None without a time or an offset."""
    offset_min = None if text is None else parse_utc_offset(text)
    return None if offset_min is None else make_fixed_zone(offset_min)


def restore_offset_plus(text: str) -> str:
    """Restore the plus sign of a time's UTC offset, which a query string turns into a space unless it is encoded."""
    return _SPACE_BEFORE_OFFSET.sub(r"\1+\2", text)


def format_time(at_ms: int, offset_min: int | None = None) -> str:
    """Return `at_ms` as RFC 3339, to the millisecond: with an offset, or else in UTC."""
    if offset_min is None:
        return format_timestamp(at_ms)
    hours, minutes = divmod(abs(offset_min), 60)
    return format_local_time(at_ms, f"{'-' if offset_min < 0 else '+'}{hours:02}:{minutes:02}")


def format_local_time(at_ms: int, offset_text: str) -> str:
    """Return `at_ms` as RFC 3339, to the millisecond, with an offset as `get_offset_text` returns it."""
    local_ms = at_ms + MINUTE_MS * (parse_utc_offset(offset_text) or 0)
    return format_timestamp(local_ms).removesuffix("Z") + offset_text
