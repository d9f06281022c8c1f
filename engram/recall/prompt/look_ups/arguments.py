"""Reads the arguments of a call. It takes whatever has one clear meaning, and tells the model how to mend the rest. Pure."""

import re
from calendar import monthrange
from collections.abc import Mapping
from contextlib import suppress
from datetime import date, tzinfo
from typing import Final, NamedTuple

from engram.projections.primary.text_scan import compile_exact
from engram.recall.prompt.look_ups.definition import PARAMETERS
from engram.recall.text.times.parsing import TimeSpan
from engram.util.time_zones import find_day_end_ms, find_day_start_ms

TEXT_CHARACTERS_MAX: Final = 1_000
EXACT_CHARACTERS_MAX: Final = 200
QUOTED_CHARACTERS: Final = 40

ANY_SPEAKER: Final = "any"
FILE_SPEAKER: Final = "file"

_NO_VALUE: Final = frozenset({"", "null", "none"})
_WORDS_FOR_ANY: Final = frozenset({"all", "both"})
_DAY: Final = re.compile(r"(\d{4})(?:-(\d\d?)(?:-(\d\d?)(?:[T ].*+)?)?)?")
_COUNT: Final = re.compile(r"(\d{1,9})(?:\.0)?")


class ArgumentError(ValueError):
    """Its message is the call's result."""


class LookUp(NamedTuple):
    """What the model asks for; `definition` describes the fields."""

    query: str = ""
    exact: str = ""
    speaker: str = ""
    since: date | None = None
    until: date | None = None
    brief: bool = False
    read: str = ""
    offset: int = 0
    chat: int | None = None
    """The key of the session that is listed, once `read` is known to name one."""

    @property
    def is_list(self) -> bool:
        """Whether it has nothing to search for."""
        return not (self.query or self.exact or self.read)

    @property
    def is_overview(self) -> bool:
        """Whether it is a list that spans its whole period, however little of that fits."""
        return self.is_list and self.brief

    @property
    def is_ranked(self) -> bool:
        """Whether what matches is a matter of degree."""
        return bool(self.query) and not self.exact

    @property
    def pattern(self) -> re.Pattern[str]:
        """Finds `exact`; without that, it matches any text."""
        return compile_exact(self.exact)

    @property
    def has_days(self) -> bool:
        """Whether it is limited to a period."""
        return bool(self.since or self.until)

    @property
    def is_oldest_first(self) -> bool:
        """Whether it reads on from a beginning. Otherwise the newest come first, since they may replace the others."""
        return self.is_list and bool(self.since or self.chat)

    @property
    def is_only_for_files(self) -> bool:
        """Whether it needs nothing but passages, given that it reads no message."""
        return bool(self.read) or self.speaker == FILE_SPEAKER

    def find_span(self, time_zone: tzinfo) -> TimeSpan:
        """Return the time of its days; all time if it has none."""
        return TimeSpan(
            find_day_start_ms(self.since or date.min, time_zone), find_day_end_ms(self.until or date.max, time_zone)
        )

    def has_hours(self, today: date) -> bool:
        """Return whether each line gets its time of day: it reads, or is limited to one or two days."""
        if self.since:
            return ((self.until or today) - self.since).days <= 1
        return bool(self.read or self.chat)


def parse_look_up(arguments: Mapping[str, object]) -> LookUp:
    """Return what a call asks for.

    Raises:
        ArgumentError: An argument is unknown or invalid.
    """
    if arguments.keys() == {"input"}:  # see `parse_call_arguments`
        raise ArgumentError('The arguments were no valid JSON object. Call again, as in {"query": "holiday plans"}.')
    if isinstance(nested := arguments.get("arguments"), dict):  # a small model has put its whole call here
        arguments = nested
    for name, value in arguments.items():
        if value and name not in PARAMETERS:
            raise ArgumentError(f"There is no field {quote(name)}. Call again with: {', '.join(PARAMETERS)}.")
    texts = {name: _read_text(name, arguments.get(name)) for name in PARAMETERS}
    offset = _COUNT.fullmatch(texts["offset"] or "0")
    if offset is None:
        raise ArgumentError(f"offset is {quote(texts['offset'])}. Use 0, or the number from a result.")
    if texts["read"]:
        return LookUp(read=texts["read"], offset=int(offset[1]))
    since = _parse_day("since", texts["since"])
    until = _parse_day("until", texts["until"])
    if since and until and since > until:
        raise ArgumentError(f"since ({since}) is after until ({until}). Swap them.")
    speaker = texts["speaker"].lower()
    return LookUp(
        query=texts["query"],
        exact=texts["query"][:EXACT_CHARACTERS_MAX] if arguments.get("exact") is True else texts["exact"],
        speaker=ANY_SPEAKER if speaker in _WORDS_FOR_ANY else speaker,
        since=since,
        until=until,
        brief=texts["brief"].lower() in {"true", "yes", "1"},
        offset=int(offset[1]),
    )


def quote(value: str) -> str:
    """Return the start of an argument, for a result that rejects it."""
    return repr(value if len(value) <= QUOTED_CHARACTERS else f"{value[:QUOTED_CHARACTERS]}…")


def _read_text(name: str, value: object) -> str:
    if isinstance(value, list) and len(value) == 1:
        [value] = value
    if value and isinstance(value, list | dict):
        raise ArgumentError(f"{name} takes a single {PARAMETERS[name]['type']}. Make one call for each value.")
    text = str(value or "")
    limit = EXACT_CHARACTERS_MAX if name == "exact" else TEXT_CHARACTERS_MAX
    if len(text) > limit:
        raise ArgumentError(f"{name} has {len(text)} characters, and may have {limit}. Use a few words.")
    text = text.replace("\0", " ").strip()
    return "" if text in _NO_VALUE or (text.lower() in _NO_VALUE and name != "exact") else text


def _parse_day(name: str, text: str) -> date | None:
    """A month or a year stands for its first day in `since`, and for its last in `until`."""
    if not text:
        return None
    if match := _DAY.fullmatch(text):
        is_end = name == "until"
        with suppress(ValueError):
            year = int(match[1])
            month = int(match[2] or (12 if is_end else 1))
            return date(year, month, int(match[3] or (monthrange(year, month)[1] if is_end else 1)))
    raise ArgumentError(f"{name} is {quote(text)}. Write a day as YYYY-MM-DD, or leave it empty.")
