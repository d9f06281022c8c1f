"""Times that a query names, as spans of milliseconds: "in March", "3 days ago", "since Friday", "vom 3. bis 12. Mai".

They are relative to a given moment, in days of the user's clock. A text without times gives no spans, and impossible
dates such as "30 February" are skipped. Nothing here fails, and nothing reads a clock.
"""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from datetime import UTC, date, timedelta, tzinfo
from itertools import accumulate
from typing import Final, NamedTuple

from engram.recall.text.languages import ENGLISH
from engram.recall.text.times.mentions import Clock
from engram.recall.text.times.periods import Period, find_dates, find_periods
from engram.recall.text.times.tokens import OTHER_WORD, PUNCTUATION, Reading, list_readings
from engram.recall.text.times.translation import translate_time_words
from engram.util.clock import EPOCH
from engram.util.time_zones import find_day_end_ms, find_day_start_ms, to_local_ms

QUERY_CHARS_MAX: Final = 4096
SPANS_MAX: Final = 16
"""Times that are read out of one query."""

SHORT_PERIOD_DAYS: Final = 7
"""The date in "the week before 9 June" is worth matching: people tell on that day what they did."""

_PAST_TENSE: Final = re.compile(
    r"\b(?:did|was|were|had|happened|said|told|went|recap|war|hatte|gemacht|hice|fait|(?<!have )(?:i|we|you) [a-z]{3,12}ed)\b"
)
_DID: Final = re.compile(r"\bdid (?:i|we|you)\b")
_HARMLESS: Final = frozenset(
    {OTHER_WORD, PUNCTUATION, ",", "-", "the", "of", "in", "on", "for", "about", "to", "and", "this", "#1", "full"}
)
"""Any other meaning outside the periods may be a part of a time that was not understood."""


class TimeSpan(NamedTuple):
    """Milliseconds since the Unix epoch from `start_ms` up to, not including, `end_ms`."""

    start_ms: int
    end_ms: int


class ParsedTimes(NamedTuple):
    """The times that a query names."""

    spans: Sequence[TimeSpan]
    days: Sequence[int]
    """Days that it names by their distance from today: "yesterday", "last Saturday"; counted since the Unix epoch."""
    text: str
    """The query without the words for such days: messages of these days do not have them."""
    rest: str = ""
    """Its beginning in lower case, without any of the times; empty if it names none."""
    may_be_coming: bool = False
    """Whether a time may as well be the next such one, or the rest of one that has begun: "on Friday", "this week"."""
    is_certain: bool = False
    """Whether all its time words were understood, and none has a second reading."""
    bounds: str = ""
    """The words of its longer ranges and open ends, which most of their days do not have in their dates."""


class _Found(NamedTuple):
    """The periods of one reading."""

    reading: Reading
    periods: Sequence[Period]
    places: Sequence[range]
    """The numbers of each period's tokens."""

    @property
    def token_count(self) -> int:
        return sum(map(len, self.places))

    def remove(self, text: str, places: Iterable[range], filler: str) -> str:
        """Return the text with a filler for the words at these places."""
        tokens = self.reading.tokens
        for place in sorted(places, key=lambda each: -each.start):
            text = text[: tokens[place[0]].start] + filler + text[tokens[place[-1]].end :]
        return text

    def quote_bounds(self, text: str) -> str:
        tokens = self.reading.tokens
        return " ".join(
            text[tokens[place[0]].start : tokens[place[-1]].end]
            for period, place in zip(self.periods, self.places, strict=True)
            if period.days.day_count > SHORT_PERIOD_DAYS
            and (not period.is_plain or period.mention.kind in {"date", "relative"})
        )

    @property
    def is_certain(self) -> bool:
        used = {number for place in self.places for number in place}
        others = {token.meaning for number, token in enumerate(self.reading.tokens) if number not in used}
        following = {token.meaning for place in self.places for token in self.reading.tokens[place.stop :][:1]}
        is_relative_to_event = "of" in following  # "the last day of my trip"
        return others <= _HARMLESS and not is_relative_to_event and not any(map(_has_second_reading, self.periods))


def parse_times(
    query: str, now_ms: int, time_zone: tzinfo = UTC, *, only_dates: bool = False, is_loose: bool = False
) -> ParsedTimes:
    """Return the times that `query` names, relative to `now_ms`; none if that is outside the years 1 to 9999.

    Days begin at midnight in `time_zone`. `only_dates` leaves out years, ranges, and times such as "last week".
    If `is_loose`, a weekday or a month counts even without a preposition.
    """
    try:
        today = (EPOCH + timedelta(milliseconds=to_local_ms(now_ms, time_zone))).date()
    except OverflowError:
        return ParsedTimes([], [], query)
    text = _normalize(query)
    candidates = (
        _read(reading, _build_clock(today, text, reading), only_dates=only_dates, is_loose=is_loose)
        for reading in list_readings(text)
    )
    found = max(candidates, key=lambda each: each.token_count, default=None)
    if found is None or not found.periods:
        return ParsedTimes([], [], query)
    periods = found.periods[:SPANS_MAX]
    # A search needs the name of a weekday in another language as it is.
    kinds = {"relative_day", "weekday"} if found.reading.language == ENGLISH else {"relative_day"}
    are_days = all(each.is_plain and each.mention.kind in kinds and each.days.day_count == 1 for each in periods)
    return ParsedTimes(
        spans=[
            TimeSpan(find_day_start_ms(each.days.first, time_zone), find_day_end_ms(each.days.last, time_zone))
            for each in periods
        ],
        days=[(each.days.first - EPOCH.date()).days for each in periods] if are_days else [],
        text=found.remove(text, found.places, " ") + query[QUERY_CHARS_MAX:] if are_days else query,
        rest=found.remove(text, found.places, " ; "),
        may_be_coming=any(each.may_be_coming for each in periods),
        is_certain=found.is_certain and len(found.periods) <= SPANS_MAX,
        bounds=found.quote_bounds(text),
    )


def may_mention_time(query: str) -> bool:
    """Return whether `query` may name a time."""
    return any(list_readings(_normalize(query)))


def _normalize(query: str) -> str:
    return translate_time_words(query[:QUERY_CHARS_MAX].lower())


def _build_clock(today: date, text: str, reading: Reading) -> Clock:
    return Clock(
        today,
        is_day_first=reading.language != ENGLISH,
        is_past_tense=_PAST_TENSE.search(text) is not None,
        is_finished=_DID.search(text) is not None,
    )


def _read(reading: Reading, clock: Clock, *, only_dates: bool, is_loose: bool) -> _Found:
    meanings = " ".join(token.meaning for token in reading.tokens)
    periods = find_dates(meanings, clock) if only_dates else find_periods(meanings, clock, is_loose=is_loose)
    starts = list(accumulate((len(token.meaning) + 1 for token in reading.tokens), initial=0))
    places = [range(bisect_right(starts, each.start) - 1, bisect_left(starts, each.end)) for each in periods]
    return _Found(reading, periods, places)


def _has_second_reading(period: Period) -> bool:
    """Seasons and "3/4" differ between countries, and April may be a person."""
    kind = period.mention.kind
    return kind in {"season", "digits"} or (period.is_weak and kind != "weekday")
