"""How people in a time zone write dates, and when their summer is. The facts are those of tzdata and of Unicode's CLDR."""

import re
from collections.abc import Mapping
from functools import cache
from importlib.resources import files
from typing import Final, NamedTuple

from babel import Locale, UnknownLocaleError
from babel.core import get_global

EQUATORIAL_DEGREES: Final = 10
"""So near the equator, "summer" may be that of either hemisphere."""

_DATE_FIELD: Final = re.compile("[dMy]")


class Region(NamedTuple):
    """The habits of a place. None: unknown, or people there differ."""

    is_day_first: bool | None = None
    """Whether "3/4" is in April."""
    is_southern: bool | None = None


class _Place(NamedTuple):
    country: str
    latitude_degrees: int


def load_region(zone_name: str) -> Region:
    """Return the habits of the zone with an IANA name. Reads files."""
    place = _load_places().get(_resolve_alias(zone_name))
    if place is None:
        return Region()
    is_equatorial = abs(place.latitude_degrees) < EQUATORIAL_DEGREES
    return Region(_is_day_first(place.country), None if is_equatorial else place.latitude_degrees < 0)


@cache
def _load_places() -> Mapping[str, _Place]:
    lines = files("tzdata").joinpath("zoneinfo", "zone.tab").read_text("utf-8").splitlines()
    rows = (line.split("\t") for line in lines if not line.startswith("#"))
    return {_resolve_alias(name): _Place(country, int(coordinates[:3])) for country, coordinates, name, *_ in rows}


def _resolve_alias(zone_name: str) -> str:
    """Browsers report Asia/Calcutta, which tzdata lists as Asia/Kolkata."""
    return str(get_global("zone_aliases").get(zone_name, zone_name))


def _is_day_first(country: str) -> bool | None:
    """Where the standard puts the year first, as in Canada, people write "3/4" in both ways."""
    try:
        pattern = Locale.parse(f"und_{country}").date_formats["short"].pattern
    except UnknownLocaleError:
        return None
    return {"d": True, "M": False}.get(_DATE_FIELD.findall(pattern)[0])
