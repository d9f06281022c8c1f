"""Find the question in a long text: before, after or within a pasted log. Pure."""

import re
from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.recall.text.languages import CYRILLIC_SMALL_WORDS, ENGLISH_MARKS, SMALL_WORDS

LINES_MAX: Final = 3
"""If more lines than this read like natural language, the text is prose, not a question with pasted text."""

WORDS_MIN: Final = 4

SMALL_SHARE: Final = 0.3
"""Share of function words in natural language. Logs, tables and code have almost none."""

KNOWN_MAX: Final = 256
"""Texts whose result is cached, by length and hash; the texts themselves are not kept."""

_LINE: Final = re.compile(r"^[^\W\d_][^\n]{2,600}$|^[¿¡][^\n]{2,600}$", re.MULTILINE)
"""Logs, code and tables mostly begin their lines with a time, a sign or a bracket."""

_WORDS: Final = re.compile(r"[^\W\d_]+(?:[,;:]? [^\W\d_]+(?:['’-][^\W\d_]+)*)+[.!…]?\s*")  # noqa: RUF001

_DIGITS: Final = re.compile(r"\d+")

_ASKS: Final = ("?", "？", "؟")  # noqa: RUF001

_SMALL: Final = ENGLISH_MARKS.union(CYRILLIC_SMALL_WORDS, *SMALL_WORDS.values())


class AskedPlace(NamedTuple):
    """A range of characters in a text."""

    start: int
    end: int


_known: dict[tuple[int, int], AskedPlace | None] = {}


def asking(text: str) -> AskedPlace | None:
    """Return the span of a text that is natural language while the rest is not; None if there is no such span."""
    key = len(text), hash(text)
    if key not in _known:
        if len(_known) >= KNOWN_MAX:
            _known.clear()
        _known[key] = _found(text)
    return _known[key]


def _found(text: str) -> AskedPlace | None:
    lines = list(_LINE.finditer(text))
    openings = Counter(map(_opening, lines))
    told: dict[str | None, list[AskedPlace]] = {}
    for line in lines:
        if openings[_opening(line)] <= LINES_MAX:
            told.setdefault(_manner(line[0].rstrip()), []).append(AskedPlace(*line.span()))
    for manner in ("asks", "speaks", "words"):
        places = told.get(manner, ())
        if 0 < len(places) <= LINES_MAX:
            return _last_lines(text, places)
    return None


def _manner(said: str) -> str | None:
    """Classify a line: "asks" for a question, "speaks" if it has function words, "words" if it has only words, else None."""
    if said.endswith(_ASKS):
        return "asks"
    words = said.lower().split()
    if len(words) < WORDS_MIN:
        return None
    if sum(word.strip(",.;:!") in _SMALL for word in words) >= SMALL_SHARE * len(words):
        return "speaks"
    return "words" if _WORDS.fullmatch(said) else None


def _opening(line: re.Match[str]) -> str:
    """Return the first two words of a line without digits: lines of a log mostly have the same."""
    return _DIGITS.sub("", " ".join(line[0].split(maxsplit=2)[:2]))


def _last_lines(text: str, places: Sequence[AskedPlace]) -> AskedPlace:
    """Return the last span, merged with those immediately before it."""
    start, end = places[-1]
    for earlier in reversed(places[:-1]):
        if text[earlier.end : start].strip():
            break
        start = earlier.start
    return AskedPlace(start, end)
