"""Times that a query names, as spans of milliseconds: "in March", "3 days ago", "since Friday", "vom 3. bis 12. Mai".

They are relative to a given moment, in days of the user's clock. The zone also says whether "3/4" is in April, and when
summer is; where it does not, both readings count. A text without times gives no spans, and impossible
dates such as "30 February" are skipped. Nothing here fails, and nothing reads a clock.
"""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from collections.abc import Set as AbstractSet
from datetime import UTC, date, timedelta, tzinfo
from functools import partial
from itertools import accumulate, groupby, pairwise, product, takewhile
from typing import Final, NamedTuple

from engram.recall.text.languages import ENGLISH
from engram.recall.text.terms import MONTHS
from engram.recall.text.times.day_filters import Remainder, filter_days
from engram.recall.text.times.days import DayRange
from engram.recall.text.times.lexicons import SEASONS
from engram.recall.text.times.mentions import Clock
from engram.recall.text.times.periods import Period, find_dates, find_periods
from engram.recall.text.times.tokens import OTHER_WORD, PUNCTUATION, Reading, list_readings
from engram.recall.text.times.translation import is_chinese, translate_time_words
from engram.recall.text.translation import is_foreign
from engram.util.clock import EPOCH
from engram.util.regions import Region
from engram.util.time_zones import find_day_end_ms, find_day_start_ms, get_region, to_local_ms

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
    {OTHER_WORD, PUNCTUATION, ",", "-", "#1"}
    | {"the", "of", "in", "on", "for", "about", "over", "to", "and", "this", "full", "old"}
)
"""Any other meaning outside the periods may be a part of a time that was not understood."""

_MODIFIERS: Final = frozenset({"except", "not", "than", "more", "less", "older", "newer", "onwards", "backwards"})
MODIFIER_DISTANCE_MAX: Final = 4
"""These are common words, and cast doubt only on a period within so many tokens: "Apart from running, …" does not."""

_FIRST_NAMES: Final = frozenset({"january", "april", "may", "june", "july", "august"})
"""Also as Jan and Julio."""

_DAY_AND_MONTH: Final = re.compile(r"(\d\d?)[-/](\d\d?)(?:[-/]\d+)?")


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
    """Whether all its time words and those around them were understood, and none has a second reading."""
    bounds: str = ""
    """The words of its longer ranges and open ends, which most of their days do not have in their dates."""


class _Found(NamedTuple):
    """The periods of one reading."""

    reading: Reading
    periods: Sequence[Period]
    places: Sequence[range]
    """The numbers of each period's tokens."""
    used: AbstractSet[int]
    """Those of all tokens that were understood, with the exceptions."""
    is_doubtful: bool

    def remove(self, text: str, filler: str) -> str:
        """Return the text with a filler for each run of the words that were understood."""
        tokens = self.reading.tokens
        runs = (list(run) for is_used, run in groupby(range(len(tokens)), self.used.__contains__) if is_used)
        for place in reversed(list(runs)):
            text = text[: tokens[place[0]].start] + filler + text[tokens[place[-1]].end :]
        return text

    def quote_bounds(self, text: str) -> str:
        tokens = self.reading.tokens
        quotes = (
            text[tokens[place[0]].start : tokens[place[-1]].end]
            for period, place in zip(self.periods, self.places, strict=True)
            if period.days.day_count > SHORT_PERIOD_DAYS
            and (not period.is_plain or period.mention.kind in {"date", "relative"})
        )
        return " ".join(dict.fromkeys(quotes))

    @property
    def is_certain(self) -> bool:
        tokens = self.reading.tokens
        following = {token.meaning for place in self.places for token in tokens[place.stop :][:1]}
        is_relative_to_event = "of" in following  # "the last day of my trip"
        is_understood = all(number in self.used or self._is_harmless(number) for number in range(len(tokens)))
        has_second_meaning = any(map(_has_second_meaning, self.periods))
        return is_understood and not (
            is_relative_to_event or has_second_meaning or self.is_doubtful or self._has_nested_periods
        )

    @property
    def _has_nested_periods(self) -> bool:
        """Nobody lists a time and a part of it, so some word that relates the two was not understood."""
        ranges = sorted({period.days for period in self.periods})
        return any(later.first <= earlier.last for earlier, later in pairwise(ranges))

    def _is_harmless(self, number: int) -> bool:
        meaning = self.reading.tokens[number].meaning
        if meaning not in _MODIFIERS:
            return meaning in _HARMLESS
        return not (
            self._reaches_period(range(number, len(self.reading.tokens))) or self._reaches_period(range(number, -1, -1))
        )

    def _reaches_period(self, numbers: range) -> bool:
        """Return whether a period is among the nearest of these tokens, within one clause."""
        tokens = self.reading.tokens
        clause = takewhile(lambda number: tokens[number].meaning != PUNCTUATION, numbers[: MODIFIER_DISTANCE_MAX + 1])
        return not self.used.isdisjoint(clause)


def parse_times(
    query: str,
    now_ms: int,
    time_zone: tzinfo = UTC,
    *,
    region: Region | None = None,
    only_dates: bool = False,
    is_loose: bool = False,
) -> ParsedTimes:
    """Return the times that `query` names, relative to `now_ms`; none if that is outside the years 1 to 9999.

    Days begin at midnight in `time_zone`, and `region` defaults to that zone's. `only_dates` leaves out years, ranges, and times such as "last week".
    If `is_loose`, a weekday or a month counts even without a preposition.
    """
    try:
        today = (EPOCH + timedelta(milliseconds=to_local_ms(now_ms, time_zone))).date()
    except OverflowError:
        return ParsedTimes([], [], query)
    text = _normalize(query)
    read = partial(_read, only_dates=only_dates, is_loose=is_loose)
    region = region or get_region(time_zone)
    candidates = (
        [read(reading, clock) for clock in _list_clocks(today, text, reading, region)]
        for reading in list_readings(text)
    )
    alternatives = max(candidates, key=partial(_rate_reading, query), default=[])
    found = max(alternatives, key=lambda each: len(each.used), default=None)
    if found is None or not found.periods:
        return ParsedTimes([], [], query)
    periods = found.periods
    ranges = list(dict.fromkeys(period.days for each in alternatives for period in each.periods))
    has_one_reading = len(ranges) <= SPANS_MAX and set(ranges) == {period.days for period in periods}
    # A search needs the name of a weekday in another language as it is.
    kinds = {"relative_day", "weekday"} if found.reading.language == ENGLISH else {"relative_day"}
    are_days = all(each.is_plain and each.mention.kind in kinds and each.days.day_count == 1 for each in periods)
    return ParsedTimes(
        spans=[_build_span(days, time_zone) for days in ranges[:SPANS_MAX]],
        days=[(days.first - EPOCH.date()).days for days in ranges[:SPANS_MAX]] if are_days else [],
        text=found.remove(text, " ") + query[QUERY_CHARS_MAX:] if are_days else query,
        rest=found.remove(text, " ; "),
        may_be_coming=any(each.may_be_coming for each in periods),
        is_certain=has_one_reading and found.is_certain and _has_word_table(query, found.reading),
        bounds=found.quote_bounds(text),
    )


def may_mention_time(query: str) -> bool:
    """Return whether `query` may name a time."""
    return any(list_readings(_normalize(query)))


def _normalize(query: str) -> str:
    return translate_time_words(query[:QUERY_CHARS_MAX].lower())


def _rate_reading(query: str, alternatives: Sequence[_Found]) -> tuple[int, int]:
    """Digits and "November" are read in many languages. Of those, a foreign text is in the one that knows most of its words."""
    used_count = max(len(found.used) for found in alternatives)
    language, tokens = alternatives[0].reading
    if language == ENGLISH or not (used_count and is_foreign(query)):
        return used_count, 0
    return used_count, sum(token.meaning != OTHER_WORD for token in tokens)


def _build_span(days: DayRange, time_zone: tzinfo) -> TimeSpan:
    return TimeSpan(find_day_start_ms(days.first, time_zone), find_day_end_ms(days.last, time_zone))


def _has_word_table(query: str, reading: Reading) -> bool:
    """Of other languages only dates are translated, and not a word such as "except" beside them."""
    return reading.language != ENGLISH or is_chinese(query) or not is_foreign(query)


def _list_clocks(today: date, text: str, reading: Reading, region: Region) -> Iterator[Clock]:
    """Yield one for each way in which the text's dates and seasons may be meant."""
    has_season = any(token.meaning in SEASONS for token in reading.tokens)
    hemispheres = (False, True) if has_season and region.is_southern is None else (bool(region.is_southern),)
    for is_day_first, is_southern in product(_list_date_orders(reading, region), hemispheres):
        yield Clock(
            today,
            is_day_first=is_day_first,
            is_southern=is_southern,
            is_past_tense=_PAST_TENSE.search(text) is not None,
            is_finished=_DID.search(text) is not None,
        )


def _list_date_orders(reading: Reading, region: Region) -> Sequence[bool]:
    """Return whether the day may come first. A date such as "25/4" decides for the others of its text."""
    dates = [match for token in reading.tokens if (match := _DAY_AND_MONTH.fullmatch(token.meaning))]
    evident = {
        int(first) > len(MONTHS)
        for first, second in map(re.Match.groups, dates)
        if max(int(first), int(second)) > len(MONTHS)
    }
    if evident or not dates:
        return sorted(evident) or [False]
    if reading.language != ENGLISH:  # all of these put the day first, but their speakers live everywhere
        return [True, False] if region.is_day_first is False else [True]
    return [False, True] if region.is_day_first is None else [region.is_day_first]


def _read(reading: Reading, clock: Clock, *, only_dates: bool, is_loose: bool) -> _Found:
    meanings = " ".join(token.meaning for token in reading.tokens)
    starts = list(accumulate((len(token.meaning) + 1 for token in reading.tokens), initial=0))

    def locate(start: int, end: int) -> range:
        return range(bisect_right(starts, start) - 1, bisect_left(starts, end))

    if only_dates:
        remainder = Remainder(find_dates(meanings, clock))
    else:
        remainder = filter_days(find_periods(meanings, clock, is_loose=is_loose), meanings, clock)
    places = [locate(each.start, each.end) for each in remainder.periods]
    used = set[int]().union(*places, *(locate(each.start, each.stop) for each in remainder.words))
    return _Found(reading, remainder.periods, places, used, remainder.is_doubtful)


def _has_second_meaning(period: Period) -> bool:
    """April may be a person, and "3/4" a fraction. The "winter of 2025" may begin or end in that year."""
    mention, days = period.mention, period.days
    spans_new_year = mention.kind == "season" and not mention.recurs and days.first.year < days.last.year
    is_plain_month = mention.kind == "month" and MONTHS[days.first.month - 1] not in _FIRST_NAMES
    return (
        mention.is_ambiguous or spans_new_year or (period.is_weak and mention.kind != "weekday" and not is_plain_month)
    )
