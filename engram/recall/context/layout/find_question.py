"""Find the question in a long text: before, after or within a pasted log. Pure."""

import re
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.recall.text.languages import ENGLISH_MARKER_WORDS, FUNCTION_WORDS_BY_LANGUAGE, RUSSIAN_STOP_WORDS

LINES_MAX: Final = 3
"""If more lines than this read like natural language, the text is prose, not a question with pasted text."""

WORDS_MIN: Final = 4

FUNCTION_WORD_SHARE: Final = 0.3
"""Share of function words in natural language. Logs, tables and code have almost none."""

CACHE_ENTRIES_MAX: Final = 256
"""Texts whose result is cached, by length and hash; the texts themselves are not kept."""

_LINE: Final = re.compile(r"^[^\W\d_][^\n]{2,600}$|^[¿¡][^\n]{2,600}$", re.MULTILINE)
"""Logs, code and tables mostly begin their lines with a time, a sign or a bracket."""

_WORDS: Final = re.compile(r"[^\W\d_]+(?:[,;:]? [^\W\d_]+(?:['’-][^\W\d_]+)*)+[.!…]?\s*")  # noqa: RUF001

_DIGITS: Final = re.compile(r"\d+")

_QUESTION_MARKS: Final = ("?", "？", "؟")  # noqa: RUF001

_FUNCTION_WORDS: Final = ENGLISH_MARKER_WORDS.union(RUSSIAN_STOP_WORDS, *FUNCTION_WORDS_BY_LANGUAGE.values())


class TextSpan(NamedTuple):
    """A range of characters in a text."""

    start: int
    end: int


_span_cache: dict[tuple[int, int], TextSpan | None] = {}


def find_question_span(text: str) -> TextSpan | None:
    """Return the span of a text that is natural language while the rest is not; None if there is no such span."""
    key = len(text), hash(text)
    if key not in _span_cache:
        if len(_span_cache) >= CACHE_ENTRIES_MAX:
            _span_cache.clear()
        _span_cache[key] = _scan_for_question(text)
    return _span_cache[key]


def _scan_for_question(text: str) -> TextSpan | None:
    lines = list(_LINE.finditer(text))
    prefix_counts = Counter(map(_line_prefix, lines))
    spans_by_kind: dict[str | None, list[TextSpan]] = {}
    for line in lines:
        if prefix_counts[_line_prefix(line)] <= LINES_MAX:
            spans_by_kind.setdefault(_classify_line(line[0].rstrip()), []).append(TextSpan(*line.span()))
    for kind in ("asks", "speaks", "words"):
        spans = spans_by_kind.get(kind, ())
        if 0 < len(spans) <= LINES_MAX:
            return _merge_last_adjacent_spans(text, spans)
    return None


def _classify_line(line: str) -> str | None:
    """Classify a line: "asks" for a question, "speaks" if it has function words, "words" if it has only words, else None."""
    if line.endswith(_QUESTION_MARKS):
        return "asks"
    words = line.lower().split()
    if len(words) < WORDS_MIN:
        return None
    if sum(word.strip(",.;:!") in _FUNCTION_WORDS for word in words) >= FUNCTION_WORD_SHARE * len(words):
        return "speaks"
    return "words" if _WORDS.fullmatch(line) else None


def _line_prefix(line: re.Match[str]) -> str:
    """Return the first two words of a line without digits: lines of a log mostly have the same."""
    return _DIGITS.sub("", " ".join(line[0].split(maxsplit=2)[:2]))


def _merge_last_adjacent_spans(text: str, spans: Sequence[TextSpan]) -> TextSpan:
    """Return the last span, merged with those immediately before it."""
    start, end = spans[-1]
    for earlier in reversed(spans[:-1]):
        if text[earlier.end : start].strip():
            break
        start = earlier.start
    return TextSpan(start, end)
