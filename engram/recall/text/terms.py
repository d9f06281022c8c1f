"""From text to terms: words, stop words, stems, and the 32-bit hashes of stems in an index.

Only hashes are stored, so an index holds no string that an erasure would have to find. About one pair of stems in
100 000 shares a hash, which costs nothing that can be measured.

No language is assumed: see `languages` for which stemmer a word gets. Scripts without spaces are cut into pairs of
characters, and accents are taken off the stems, so that a query typed without them finds the text that has them.
"""

import math
import re
import unicodedata
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from datetime import timedelta
from functools import cache, lru_cache
from itertools import pairwise
from typing import NamedTuple
from zlib import crc32

from Stemmer import Stemmer  # type: ignore[import-not-found]

from engram.inference import clitics
from engram.recall.text import alphabets, slavic_stemmers
from engram.recall.text.confusables import normalize_confusables
from engram.recall.text.languages import (
    CJK_PARTICLES,
    ENGLISH,
    FUNCTION_WORDS_BY_LANGUAGE,
    RUSSIAN_STOP_WORDS,
    choose_stemmer,
    detect_language,
)
from engram.util.clock import DAY_MS, EPOCH

_STOP_WORDS = (
    "a an the and or of to in on at for with is are was were be been it its this that i you he she they we my your his "
    "her their our me him them do does did have has had what when where who how which as by from not but if so"
)
STOP_WORDS = frozenset(_STOP_WORDS.split())
"""English words that say nothing about what a message is about."""

_MONTHS = "january february march april may june july august september october november december"
MONTHS = tuple(_MONTHS.split())

_WEEKDAYS = "monday tuesday wednesday thursday friday saturday sunday"
WEEKDAYS = tuple(_WEEKDAYS.split())

WORD_CHARS_MAX = 64
"""Longer words are hashed without stemming and not cached: they are keys, encoded data, or an attack."""

STEMS_MAX = 50_000
"""Words whose term is cached; about 6 MB. A full cache is cleared: cheaper than an LRU."""

OTHER_STEMS_MAX = 10_000
"""The same for each other language."""

ROW_MARKERS_MIN, QUERY_MARKERS_MIN = 1, 2
"""Common words of a language that make a text one of it. A row keeps its English forms in any case, so one is enough;
in a query one may be a name ("Los Angeles")."""

PART_CHARS = 4 * 1024
"""Characters of a long text that are read at a time, up to the next white space."""

PART_WORDS = 32 * 1024
"""Terms of a long text that are counted at a time: one call for all of them would block the other threads."""

CJK_START = "\u3041"
"""From here on letters have no endings that a stemmer knows, no accents and no stop words: Kana, Han, Hangul."""

HIRAGANA_START, HIRAGANA_END = "\u3041", "\u30a0"
"""Letters of Japanese grammar. One alone is a particle or a part of an ending."""

PIECES_PER_WORD = 4
"""Most Chinese words have two characters, and each of them also begins a pair."""

NO_TERM = -1
"""The hash of a word that is no term."""


def _build_character_class(points: Iterable[int]) -> str:
    """Return the inside of a character class that matches these code points, which ascend."""
    ranges: list[list[int]] = []
    for point in points:
        if ranges and point == ranges[-1][1] + 1:
            ranges[-1][1] = point
        else:
            ranges.append([point, point])
    return "".join(f"\\U{first:08x}-\\U{last:08x}" for first, last in ranges)


# Vowel signs and accents of their own are no letters to Python, but part of the word: Hindi, Thai, decomposed accents.
_COMBINING_MARKS = _build_character_class(
    point
    for first, end in ((0x0300, 0x1E00), (0x20D0, 0x2100), (0x3099, 0x309B), (0xA800, 0xAC00), (0x11000, 0x12000))
    for point in range(first, end)
    if unicodedata.category(chr(point))[0] == "M"
)
_LETTERS = rf"[^\W_]+(?:[{_COMBINING_MARKS}]+[^\W_]*)*"
_SPACE = re.compile(r"\s")
_OUTER_APOSTROPHE = re.compile(r"'(?:(?![a-z0-9])|(?<![a-z0-9]'))")
_SEPARATORS_TO_SPACES = bytes(byte if chr(byte).isalnum() or chr(byte) == "'" else ord(" ") for byte in range(256))
_WORD = re.compile(rf"{_LETTERS}(?:'{_LETTERS})*")
# Han and Kana say something one by one; the others' letters only in pairs.
_IDEOGRAPHS = "\u3005-\u3007\u3041-\u30ff\u31f0-\u31ff\u3400-\u4dbf\u4e00-\u9fff\uf900-\ufaff\U00020000-\U0003ffff"
_SYLLABLES = "\u0e01-\u0eff\u1000-\u109f\u1780-\u17ff\uac00-\ud7a3"
UNSPACED = re.compile(f"[{_IDEOGRAPHS}]+|[{_SYLLABLES}]+")
_PIECE = re.compile(f"[{_IDEOGRAPHS}]+|[{_SYLLABLES}]+|[^{_IDEOGRAPHS}{_SYLLABLES}]+")
_IDEOGRAPH = re.compile(f"[{_IDEOGRAPHS}]")
_ELISION = re.compile(r"(?:l|d|j|qu|c|n|m|s|t|dell|all|nell|sull|un)'(?=\w{3})")
_SUFFIXES = ("'s", "'re", "'ve", "'ll", "'d", "'m")
_PLAIN_LETTERS = str.maketrans({"ß": "ss", "æ": "ae", "œ": "oe", "ø": "o", "đ": "d", "ł": "l", "\u0131": "i"})
_UKRAINIAN_LETTERS = frozenset("\u0456\u0457\u0454\u0491\u045e")
_BELARUSIAN_LETTERS = frozenset("\u045e\u044b\u044d\u0451")
_FOLDED_END = 0x0530
"""Accents are taken off letters below, Latin, Greek and Cyrillic ones; later scripts write vowels that way."""


class TermCounts(NamedTuple):
    """The terms of a row."""

    counts: Counter[int]
    """How often each occurs."""
    length: int
    """How many words are terms, repeats included."""


class TermCache(dict[str, int]):
    """Cache of the terms of words in texts of one language, computed at the first look-up; at most `words_max`."""

    def __init__(self, words_max: int, language: str = ENGLISH) -> None:
        super().__init__()
        self._words_max = words_max
        self._language = language
        self._stop_words = STOP_WORDS if language == ENGLISH else FUNCTION_WORDS_BY_LANGUAGE[language]

    def __missing__(self, word: str) -> int:
        if len(word) <= 2 and word[0] >= CJK_START <= word[-1]:  # noqa: PLR2004 - a pair, as they are cut
            is_small = word in CJK_PARTICLES or (HIRAGANA_START <= word < HIRAGANA_END and len(word) == 1)
            return self._cache_term(word, NO_TERM if is_small else crc32(word.encode()))
        plain = strip_contractions(word)
        if not plain.isascii():
            plain = "" if _is_function_word(plain) else normalize_confusables(plain)
        if not plain or plain in self._stop_words or plain in RUSSIAN_STOP_WORDS:
            term = NO_TERM
        elif len(plain) > WORD_CHARS_MAX:
            return crc32(plain.encode())
        else:
            term = crc32(_stem(plain, choose_stemmer(plain, self._language)).encode())
        return self._cache_term(word, term)

    def _cache_term(self, word: str, term: int) -> int:
        if len(self) >= self._words_max:
            self.clear()
        self[word] = term
        return term


@cache
def _get_stemmer(name: str) -> Stemmer:
    return Stemmer(name, 0)


def _stem(word: str, stemmer: str) -> str:
    """Return a word's stem without accents: removed before stemming in English, else after it, as endings may have some."""
    if stemmer == ENGLISH:
        stem: str = _get_stemmer(stemmer).stemWord(strip_accents(word))
        return stem
    if stemmer == "russian" and not _UKRAINIAN_LETTERS.isdisjoint(word):  # Russian rules take these for consonants
        return strip_accents(
            (
                slavic_stemmers.stem_ukrainian
                if _BELARUSIAN_LETTERS.isdisjoint(word)
                else slavic_stemmers.stem_belarusian
            )(word)[0]
        )
    return strip_accents(_get_stemmer(stemmer).stemWord(word))


def _is_function_word(word: str) -> bool:
    plain = clitics.strip_vowel_signs(word)
    return plain in alphabets.FUNCTION_WORDS or plain in alphabets.JOINED_FUNCTION_WORDS


def _stem_if_supported(language: str, word: str) -> list[str]:
    try:
        return [_get_stemmer(language).stemWord(word)]
    except KeyError:  # an older PyStemmer lacks this language
        return []


_STEMMERS_BY_LANGUAGE: Mapping[str, Callable[[str], list[str]]] = {
    "ukrainian": slavic_stemmers.stem_ukrainian,
    "belarusian": slavic_stemmers.stem_belarusian,
    "bulgarian": slavic_stemmers.stem_bulgarian,
    "arabic": clitics.arabic_stems,
    "persian": clitics.persian_stems,
    "hebrew": clitics.hebrew_stems,
    "polish": lambda word: _stem_if_supported("polish", word),
    "czech": lambda word: _stem_if_supported("czech", word),
}


@lru_cache(maxsize=OTHER_STEMS_MAX)
def _possible_terms(word: str, languages: tuple[str, ...]) -> tuple[int, ...]:
    plain = normalize_confusables(strip_contractions(word))
    stems = [
        stem
        for each in languages
        if alphabets.is_written_in(plain, each)
        for stem in _STEMMERS_BY_LANGUAGE[each](plain)
    ]
    return tuple(dict.fromkeys(crc32(strip_accents(stem).encode()) for stem in stems))


def _alternative_terms(word: str, languages: tuple[str, ...], table: TermCache) -> list[int]:
    """Return the terms that a word can have in `languages`, besides those that it has in `table` and in English."""
    if not languages or len(word) > WORD_CHARS_MAX or _english[word] == NO_TERM:
        return []
    usual = (table[word], _english[word])
    return [term for term in _possible_terms(word, languages) if term not in usual]


_english = TermCache(STEMS_MAX)
_tables = dict.fromkeys((ENGLISH, *alphabets.LANGUAGES), _english) | {
    language: TermCache(OTHER_STEMS_MAX, language) for language in FUNCTION_WORDS_BY_LANGUAGE
}


def split_words(text: str) -> list[str]:
    """Return the words of `text` in order, lower-case, apostrophes inside them kept.

    Scripts without spaces give pairs of characters, ideographs also each by itself. A long text is read in parts, so that
    other threads have their turn between them.
    """
    return (
        _split_chunk_into_words(text)
        if len(text) <= PART_CHARS
        else [word for part in _split_into_chunks(text) for word in _split_chunk_into_words(part)]
    )


def count_words(text_words: Collection[str]) -> int:
    """Return about how many words the result of `split_words` stands for: one without spaces gives several pieces."""
    if all(map(str.isascii, text_words)):
        return len(text_words)
    pieces = sum(UNSPACED.match(word) is not None for word in text_words)
    return len(text_words) - pieces + math.ceil(pieces / PIECES_PER_WORD)


def _split_into_chunks(text: str) -> Iterator[str]:
    start = 0
    while (space := _SPACE.search(text, start + PART_CHARS)) is not None:
        yield text[start : space.end()]
        start = space.end()
    yield text[start:]


def _split_chunk_into_words(text: str) -> list[str]:
    plain = text.lower().replace("’", "'")  # noqa: RUF001 - the typographic apostrophe
    if plain.isascii():  # the same words as `_WORD` finds, in a third of the time
        if "'" in plain:
            plain = _OUTER_APOSTROPHE.sub(" ", plain)
        return plain.encode().translate(_SEPARATORS_TO_SPACES).decode().split()
    plain = unicodedata.normalize("NFKC", plain).lower()
    text_words = _WORD.findall(plain)
    return _split_unspaced_scripts(text_words) if UNSPACED.search(plain) else text_words


def _split_unspaced_scripts(text_words: Iterable[str]) -> list[str]:
    """Return words, those of scripts without spaces in pieces."""
    pieces: list[str] = []
    for word in text_words:
        for piece in _PIECE.findall(word):
            if not UNSPACED.match(piece) or len(piece) == 1:
                pieces.append(piece)
                continue
            if _IDEOGRAPH.match(piece):
                pieces.extend(piece)
            for start in range(0, len(piece), PART_CHARS):
                pieces.extend(map("".join, pairwise(piece[start : start + PART_CHARS + 1])))
    return pieces


def strip_contractions(word: str) -> str:
    """Return a word of `split_words` without its ending ('s 're 've 'll 'd 'm), its article (l' d' qu') and apostrophes."""
    if "'" not in word:
        return word
    word = _ELISION.sub("", word, count=1)
    for suffix in _SUFFIXES:
        if word.endswith(suffix):
            return word[: -len(suffix)].replace("'", "")
    return word.replace("'", "")


def strip_accents(stem: str) -> str:
    """Return a stem without accents, so that a query typed without them finds it, too."""
    if stem.isascii():
        return stem
    if stem[0] >= chr(_FOLDED_END):
        return stem
    decomposed = unicodedata.normalize("NFD", stem.translate(_PLAIN_LETTERS))
    return "".join(letter for letter in decomposed if not unicodedata.combining(letter)) or stem


def hash_terms(text_words: Iterable[str], language: str = ENGLISH) -> list[int]:
    """Return the terms of words in order, repeats included, stop words left out. Values fit 32 bits."""
    return [term for term in map(_tables[language].__getitem__, text_words) if term >= 0]


def find_word_terms(word: str, language: str, possible_languages: tuple[str, ...]) -> set[int]:
    """Return all terms that `count_terms` gives a word, in a text that is taken for `language` and has the letters of the others."""
    table = _tables[language]
    return {_english[word], table[word], *_alternative_terms(word, possible_languages, table)} - {NO_TERM}


def count_terms(text_words: Sequence[str], dates: Sequence[int]) -> TermCounts:
    """Return the terms of a row with these words and the terms of its date.

    In another language than English a word also gets its term in that language, if it differs; the length stays the same. Both are needed,
    as a query of a word or two may be taken for English. So are all stems that it can have in the languages that its letters allow.
    """
    counts = Counter([*dates, *map(_english.__getitem__, text_words[:PART_WORDS])])
    for start in range(PART_WORDS, len(text_words), PART_WORDS):
        counts.update(map(_english.__getitem__, text_words[start : start + PART_WORDS]))
    length = len(dates) + len(text_words) - counts.pop(NO_TERM, 0)
    language = detect_language(text_words, ROW_MARKERS_MIN)
    own, english = _tables[language], _english
    if own is not english:
        counts.update(own[word] for word in text_words if own[word] not in (NO_TERM, english[word]))
    if languages := alphabets.possible_languages(text_words):
        counts.update(term for word in text_words for term in _alternative_terms(word, languages, own))
    return TermCounts(counts, length)


def extract_query_terms(text: str, *, words_max: int) -> dict[str, int]:
    """Return the first `words_max` distinct words of a query that are terms, each with its term."""
    return map_words_to_terms(split_words(text), words_max=words_max)


def map_words_to_terms(text_words: Sequence[str], *, words_max: int, is_foreign: bool = False) -> dict[str, int]:
    """Like `extract_query_terms`, for a query that is split into words already. `is_foreign`: it is known not to be English."""
    terms_by_word: dict[str, int] = {}
    table = _tables[detect_language(text_words, ROW_MARKERS_MIN if is_foreign else QUERY_MARKERS_MIN)]
    for word in text_words:
        term = table[word]
        if term >= 0:
            terms_by_word.setdefault(strip_contractions(word), term)
            if len(terms_by_word) == words_max:
                break
    return terms_by_word


def find_english_forms(text_words: Sequence[str], terms_by_word: Mapping[str, int]) -> dict[int, int]:
    """Return the terms that words of a query have in a text that is taken for English, or for a language with the same letters.

    `terms_by_word` are the query's words with their terms. Each returned term maps to the query's own term for that word.
    """
    existing_terms = set(terms_by_word.values())
    forms: dict[int, int] = {}
    languages = alphabets.possible_languages(text_words)
    for word in dict.fromkeys(text_words):
        if (own := terms_by_word.get(strip_contractions(word))) is not None:
            others = (_english[word], *_alternative_terms(word, languages, _english))
            forms |= {term: own for term in others if term not in existing_terms and term != NO_TERM}
    return forms


def compute_date_terms(when_ms: int) -> list[int]:
    """Return the terms of a time's date in UTC, as in "08 May 2023 Monday"; none for a time no calendar holds."""
    return _day_terms(when_ms // DAY_MS)


@lru_cache(maxsize=4096)
def _day_terms(day: int) -> list[int]:
    try:
        date = EPOCH + timedelta(days=day)
    except OverflowError:
        return []
    return hash_terms([f"{date.day:02d}", MONTHS[date.month - 1], f"{date.year:04d}", WEEKDAYS[date.weekday()]])
