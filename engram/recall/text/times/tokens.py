"""Reduces a text to English time words, numbers and placeholders, once for each language that it may be in. Pure.

"Was war seit dem 3. März?" becomes "x x since the 3th march .".
"""

import re
import unicodedata
from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from difflib import SequenceMatcher
from typing import Final, NamedTuple

from engram.recall.text.languages import ENGLISH, detect_language
from engram.recall.text.terms import MONTHS, WEEKDAYS
from engram.recall.text.times.days import expand_year
from engram.recall.text.times.lexicons import FALSE_FRIENDS, LEXICONS, SEASONS, Lexicon
from engram.recall.text.translation import is_foreign

OTHER_WORD: Final = "x"
PUNCTUATION: Final = "."

UNITS: Final = ("hour", "day", "days", "week", "weeks", "month", "months", "quarter", "year", "years")
_ANCHORS: Final = frozenset({*MONTHS, *WEEKDAYS, *SEASONS, *UNITS, "weekend", "today", "yesterday", "night"})
"""Each time has one of these, or a digit."""

_SHORT_MONTH_LETTERS: Final = 4
_LONG_NAME_LETTERS: Final = 7
_LONG_NAMES: Final = {name[:3]: name for name in (*MONTHS, *WEEKDAYS, "yesterday") if len(name) >= _LONG_NAME_LETTERS}
_TYPO_SIMILARITY_MIN: Final = 0.85
_OPPOSITES: Final = {
    "more": "less",
    "less": "more",
    "older": "newer",
    "newer": "older",
    "before": "since",
    "after": "until",
}
_SIGN_MEANINGS: Final = dict.fromkeys("-~\u2013\u2014", "-") | dict.fromkeys("&+", "and")

_TOKEN: Final = re.compile(
    r"""(?P<date>(?<![\w.,/])(?:\d{4}[-/.]\d\d?[-/.]\d\d?|\d\d?(?P<mark>[-/.])\d\d?(?P=mark)(?:\d{4}|\d\d)|\d\d?[/.]\d{4}|\d\d?/\d\d?|\d\d?\.\d\d?\.)(?![\d/]))
      | (?P<decimal>(?<![\w.,/$€£])\d\d\.\d\d(?![\w%]|[.,]\d))
      | (?<!\w)['\u2019](?P<short_year>\d\d)(?!\w)
      | (?P<ordinal>\d\d?)(?:st|nd|rd|th|er|e|ste|de|:e|:a|-?го|[º°]|\.(?!\d))(?!\w)
      | (?P<quarter>q[1-4])(?!\w)
      | (?P<number>[0-9]{1,4})(?:(?![\w%]|[.,:]\d)|(?=(?:h|hrs|days|weeks|wks|months|mo)\b))
      | (?P<word>[^\W\d_]++(?!\w))
      | (?P<other>[$€£]?\w++(?>[.,:]\d++)*+%?)
      | [^\s'\u2019]""",  # noqa: RUF001 - a Russian ending
    re.VERBOSE,
)
_DATE_DIGITS: Final = re.compile(r"\d{4}|\d[-/.]|\d[^\W\d]|\d[:º°]|[q'\u2019]\d")
"""A plain small number is no time without a word beside it."""
_WORD: Final = re.compile(r"[^\W\d_]+")


class Token(NamedTuple):
    """A meaning, and where its words are in the text."""

    meaning: str
    start: int
    end: int


class Reading(NamedTuple):
    """A text as one language reads it."""

    language: str
    tokens: Sequence[Token]


class _Dictionary(NamedTuple):
    meanings: Mapping[tuple[str, ...], Sequence[str]]
    longest: Mapping[str, int]
    """By its first word, the number of words of the longest phrase."""
    anchors: AbstractSet[str]
    """A text that names a time without digits has one of these words."""
    connectors: AbstractSet[str]
    """The first words of what may stand before a date in digits."""


def list_readings(text: str) -> Iterator[Reading]:
    """Yield a lower-case text in each language in which it may name a time."""
    written_words = _WORD.findall(text)
    words = set(map(_normalize, written_words))
    has_digit = _DATE_DIGITS.search(text) is not None
    detected = detect_language(written_words, 1) if has_digit else ENGLISH
    matches: list[re.Match[str]] = []
    for language, dictionary in _DICTIONARIES.items():
        anchors = dictionary.anchors & words
        if anchors and anchors <= FALSE_FRIENDS and not _may_be_in(language, text, dictionary, words):
            anchors = frozenset()
        may_have_date = has_digit and (language in {ENGLISH, detected} or not dictionary.connectors.isdisjoint(words))
        if anchors or may_have_date:
            has_decimal_comma = language != ENGLISH and has_digit and is_foreign(text)
            matches = matches or list(_TOKEN.finditer(text))
            yield Reading(
                language, _join_negations(_translate(matches, dictionary, has_decimal_comma=has_decimal_comma))
            )


def _may_be_in(language: str, text: str, dictionary: _Dictionary, words: AbstractSet[str]) -> bool:
    """A number beside "mai" makes it a date, but says nothing about "hier"."""
    if any(map(str.isdigit, text)) and "hier" not in words:
        return True
    detected = detect_language(_WORD.findall(text), 1)
    return detected == language or (detected == ENGLISH and len(words & dictionary.longest.keys()) > 1)


def _translate(
    matches: Sequence[re.Match[str]], dictionary: _Dictionary, *, has_decimal_comma: bool
) -> Iterator[Token]:
    """Yield the tokens, taking the longest phrase at each place."""
    words = [_normalize(match[0]) for match in matches]
    position = 0
    while position < len(matches):
        match = matches[position]
        lengths = range(min(dictionary.longest.get(words[position], 0), len(words) - position), 0, -1)
        phrases = (tuple(words[position : position + length]) for length in lengths)
        phrase = next((each for each in phrases if each in dictionary.meanings), None)
        meanings = (
            [_classify(match, has_decimal_comma=has_decimal_comma)] if phrase is None else dictionary.meanings[phrase]
        )
        position += len(phrase or [match])
        yield from (Token(meaning, match.start(), matches[position - 1].end()) for meaning in meanings)
        is_short_month = meanings[-1] in MONTHS and len(match[0]) <= _SHORT_MONTH_LETTERS
        if is_short_month and words[position : position + 1] == ["."]:
            position += 1


def _join_negations(tokens: Iterable[Token]) -> list[Token]:
    """Return the tokens with one for a negated comparison: "not before" means "since"."""
    joined: list[Token] = []
    for token in tokens:
        if token.meaning in _OPPOSITES and joined and joined[-1].meaning == "not":
            joined[-1] = Token(_OPPOSITES[token.meaning], joined[-1].start, token.end)
        else:
            joined.append(token)
    return joined


def _classify(match: re.Match[str], *, has_decimal_comma: bool) -> str:
    """Return the meaning of what no lexicon has."""
    if match["decimal"] and has_decimal_comma:  # then "12.07" is a day
        return f"{match[0]}."
    if match["ordinal"]:
        return f"{int(match['ordinal'])}th"
    if match["short_year"]:
        return str(expand_year(int(match["short_year"])))
    if match.lastgroup in {"date", "quarter", "number"} or match[0] == ",":
        return match[0]
    if match.lastgroup:
        return OTHER_WORD
    return _SIGN_MEANINGS.get(match[0], PUNCTUATION)


def _normalize(word: str) -> str:
    """Return a word as the dictionaries have it. A long English name of a month or a day may have a typo."""
    name = _LONG_NAMES.get(word[:3]) if len(word) >= _LONG_NAME_LETTERS else None
    if name and _fold(word) not in _KNOWN_WORDS and SequenceMatcher(None, word, name).ratio() >= _TYPO_SIMILARITY_MIN:
        return name if word != f"{name}s" else word
    return _fold(word)


def _fold(word: str) -> str:
    """Return a word without its accents, which people often leave out."""
    if word.isascii():
        return word
    return "".join(each for each in unicodedata.normalize("NFD", word) if not unicodedata.combining(each))


def _build_dictionary(lexicon: Lexicon) -> _Dictionary:
    meanings: dict[tuple[str, ...], Sequence[str]] = {}
    for meaning, phrases in lexicon.items():
        for phrase in phrases.split(","):
            for variant in (phrase, phrase.replace("-", " ")):
                meanings[tuple(_fold(match[0]) for match in _TOKEN.finditer(variant))] = meaning.split()
    longest: dict[str, int] = {}
    for words in meanings:
        longest[words[0]] = max(longest.get(words[0], 0), len(words))
    anchors = {max(words, key=len) for words, meaning in meanings.items() if not _ANCHORS.isdisjoint(meaning)}
    anchors |= {words[-1] for words, meaning in meanings.items() if meaning[-1] in WEEKDAYS}
    openers = {"since", "after", "before", "until", "between", "in", "on", "of", "except"}
    connectors = {words[0] for words, meaning in meanings.items() if meaning[0] in openers}
    return _Dictionary(meanings, longest, anchors, connectors)


def _build_dictionaries() -> Mapping[str, _Dictionary]:
    dictionaries = {language: _build_dictionary(lexicon) for language, lexicon in LEXICONS.items()}
    russian = dictionaries["russian"]  # it has the English words, too
    cyrillic = frozenset(word for word in russian.longest if not word.isascii())
    return dictionaries | {"russian": russian._replace(anchors=cyrillic, connectors=cyrillic)}


_DICTIONARIES: Final = _build_dictionaries()
_KNOWN_WORDS: Final = frozenset(word for each in _DICTIONARIES.values() for word in each.longest)
