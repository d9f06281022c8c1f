"""The dates in the names and headings of files, and in questions. They are days of a calendar, so all spans here are in UTC. Pure."""

import re
from collections.abc import Iterator, Sequence
from functools import cache
from itertools import groupby
from operator import attrgetter
from typing import Final

from engram.recall.hits.search_types import Passage
from engram.recall.text.terms import MONTHS
from engram.recall.text.times.parsing import QUERY_CHARS_MAX, TimeSpan, parse_times
from engram.util.clock import DAY_MS
from engram.util.regions import Region

_YEAR: Final = r"(?P<year>(?:19|20)\d\d)"
_DAY_FIRST: Final = re.compile(rf"(?<!\d)(?P<day>\d\d?)(?P<mark>[-_./])(?P<month>0?[1-9]|1[0-2])(?P=mark){_YEAR}(?!\d)")
_DAYS: Final = (
    re.compile(rf"(?<!\d){_YEAR}(?P<mark>[-_./ ])(?P<month>\d\d?)(?P=mark)(?P<day>\d\d?)(?!\d)"),
    re.compile(rf"(?<!\d){_YEAR}(?P<month>0[1-9]|1[0-2])(?P<day>[0-3]\d)(?!\d)"),
    _DAY_FIRST,
    re.compile(rf"(?<!\d)(?P<month>\d\d?)(?P<mark>[-_./])(?P<day>\d\d)(?P=mark){_YEAR}(?!\d)"),
)
"""If both can be the month, the day is first. A question that is written like the name finds its file either way."""
_MONTH: Final = re.compile(rf"(?<!\d){_YEAR}[-_/](?P<month>0[1-9]|1[0-2])(?!-?\d)", re.ASCII)
_WORD_JOINER: Final = re.compile(r"_|(?<=[^\W\d])[-/.](?=\w)|(?<=\d)[-/.](?=[^\W\d])")
_DIGIT: Final = re.compile(r"\d")


def date_passages(passages: Sequence[Passage]) -> Iterator[tuple[range, TimeSpan]]:
    """Yield the numbers of a file's passages with their day or month: by the nearest heading that has one, or else the file's name."""
    end, parse = 0, cache(lambda text: parse_times(_spell_dates(text), passages[0].when_ms, only_dates=True).spans)
    for headings, group in groupby(passages, attrgetter("headings")):
        numbers, texts = range(end, end := end + len(list(group))), (*headings[::-1], passages[0].file)
        spans = next(filter(None, map(parse, filter(_DIGIT.search, texts))), ())
        yield from ((numbers, span) for span in [*filter(_is_day, spans)] or spans)  # a folder may name the month


def find_asked_spans(question: str, local_now_ms: int, region: Region) -> Sequence[TimeSpan]:
    """Return the times that a question names, in any form that a file's name may have, and as its writer means its dates."""
    texts = [question[:QUERY_CHARS_MAX]] if _DAY_FIRST.search(question) else []
    texts.append(_spell_dates(question[:QUERY_CHARS_MAX]))
    return [span for text in texts for span in parse_times(text, local_now_ms, region=region, is_loose=True).spans]


def names_date(question: str) -> bool:
    """Return whether a question has a date, and not only a word such as "today", which is mostly about the world."""
    return bool(parse_times(_spell_dates(question[:QUERY_CHARS_MAX]), 0, only_dates=True).spans)


def is_within(span: TimeSpan, asked: Sequence[TimeSpan]) -> bool:
    """Return whether a day or a month begins in one of the `asked` times. A week or less does not ask for a whole month."""
    return any(start <= span.start_ms < end and (_is_day(span) or end - start > 7 * DAY_MS) for start, end in asked)


def _is_day(span: TimeSpan) -> bool:
    return span.end_ms - span.start_ms == DAY_MS


def _spell_dates(text: str) -> str:
    """Return a text with its dates in forms that `parse_times` reads."""
    for pattern in _DAYS:
        text = pattern.sub(lambda match: " {year}-{month:0>2}-{day:0>2} ".format_map(match.groupdict()), text)
    return _WORD_JOINER.sub(" ", _MONTH.sub(lambda match: f" {MONTHS[int(match['month']) - 1]} {match['year']} ", text))
