"""Local times of a user. Under daylight saving a zone's offset depends on the moment, so none is passed around."""

import re
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from functools import cache
from typing import Final
from zoneinfo import ZoneInfo, available_timezones

import tzlocal

from engram.errors import InvalidError
from engram.util.clock import DAY_MS, EPOCH
from engram.util.regions import Region, load_region

MINUTE_MS: Final = 60_000

_UNKNOWN_NAME: Final = "Etc/Unknown"
"""What a browser reports if it cannot tell its system's zone."""

_OFFSET: Final = re.compile(r"([+ -])([01][0-9]|2[0-3])(?::?([0-5][0-9]))?")
"""`+05:30`, `+0530` or `-08`, as JavaScript's `Intl` allows. A query string turns a plus sign into a space."""

_MILLISECOND: Final = timedelta(milliseconds=1)

_FIRST_MS: Final = (datetime(1, 1, 3, tzinfo=UTC) - EPOCH) // _MILLISECOND
_LAST_MS: Final = (datetime(9999, 12, 29, tzinfo=UTC) - EPOCH) // _MILLISECOND
"""Beyond these, `datetime` may not hold the local time."""

_regions: Final[dict[str, Region]] = {}
"""By the names of the loaded zones: a question is parsed where no file may be read."""


@dataclass(frozen=True)
class OverridingZone(tzinfo):
    """A zone by which even those messages are dated that have an offset of their own."""

    zone: tzinfo

    def utcoffset(self, dt: datetime | None) -> timedelta | None:
        """Return that of the zone."""
        return self.zone.utcoffset(dt)

    def dst(self, dt: datetime | None) -> timedelta | None:
        """Return that of the zone."""
        return self.zone.dst(dt)

    def tzname(self, dt: datetime | None) -> str | None:
        """Return that of the zone."""
        return self.zone.tzname(dt)

    def fromutc(self, dt: datetime) -> datetime:
        """Return what the zone's clocks show."""
        return self.zone.fromutc(dt.replace(tzinfo=self.zone))


@cache
def load_time_zone(name: str) -> tzinfo | None:
    """Return the zone with an IANA name or a fixed offset, which may read files; None for `Etc/Unknown`.

    Caches rely on getting the same object each time.

    Raises:
        InvalidError: The name is unknown.
    """
    if name == _UNKNOWN_NAME:
        return None
    if offset := _OFFSET.fullmatch(name):
        sign, hours, minutes = offset.groups("0")
        offset_min = 60 * int(hours) + int(minutes)
        return make_fixed_zone(-offset_min if sign == "-" else offset_min)
    if name not in _list_names():
        raise InvalidError(
            f"time_zone is {name[:64]!r}; it takes an IANA name such as 'Europe/Berlin', or an offset such as '+05:30'"
        )
    _regions[name] = load_region(name)
    return ZoneInfo(name)


def get_region(time_zone: tzinfo) -> Region:
    """Return the habits of a zone that `load_time_zone` has returned. An offset says nothing of them."""
    zone = time_zone.zone if isinstance(time_zone, OverridingZone) else time_zone
    return _regions.get(zone.key, Region()) if isinstance(zone, ZoneInfo) else Region()


def read_machine_zone_name() -> str | None:
    """Return the IANA name of this machine's zone; None if its settings name none, or contradict each other. Reads files."""
    try:
        name = tzlocal.get_localzone_name()
    except LookupError, ValueError:
        return None
    return name if name in _list_names() else None


@cache
def _list_names() -> set[str]:
    return available_timezones() - {"localtime"}  # that would be the node's own


def make_fixed_zone(offset_min: int) -> tzinfo:
    """Return a zone that is always so many minutes ahead of UTC."""
    return timezone(timedelta(minutes=offset_min))


def to_local_ms(at_ms: int, time_zone: tzinfo) -> int:
    """Return what the zone's clocks show at a moment, in milliseconds since they showed 1970-01-01 00:00."""
    if time_zone is UTC:
        return at_ms
    moment = EPOCH + min(max(at_ms, _FIRST_MS), _LAST_MS) * _MILLISECOND
    return at_ms + (moment.astimezone(time_zone).utcoffset() or timedelta()) // _MILLISECOND


def find_day_start_ms(day: date, time_zone: tzinfo) -> int:
    """Return the moment at which a day begins."""
    return (datetime.combine(day, time(), time_zone) - EPOCH) // _MILLISECOND


def find_day_end_ms(day: date, time_zone: tzinfo) -> int:
    """Return the first moment after a day, which may have 23 or 25 hours."""
    if day == date.max:
        return find_day_start_ms(day, time_zone) + DAY_MS
    return find_day_start_ms(day + timedelta(days=1), time_zone)
