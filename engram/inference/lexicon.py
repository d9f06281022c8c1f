"""A lexicon of the common words of 41 languages, each with the English words that mean most nearly the same.

The built-in vectors know English alone. With this they get the meaning of a text in another language, word by word, and texts of different
languages can be compared. `tools/lexicon.py` writes the files; `lexicon.NOTICE` has their sources and licence.

Words are kept as hashes of 32 bits, in their order. One word in 10 000 that is not there is taken for one that is, which costs nothing that
can be measured.

* It has 30 000 words each of Chinese (simplified), French, German, Italian, Japanese, Portuguese, Russian and Spanish.
* It has 20 000 of Arabic, Dutch, Korean, Polish, Turkish and Ukrainian.
* It has 8 000 of Bengali, Bulgarian, Catalan, Czech, Danish, Filipino, Finnish, Greek, Hebrew, Hindi, Hungarian,
  Icelandic, Indonesian, Latvian, Lithuanian, Macedonian, Malay, Norwegian, Persian, Romanian, Serbo-Croatian (Latin),
  Slovak, Slovenian, Swedish, Tamil, Urdu and Vietnamese.
"""

import re
import unicodedata
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from functools import cache, lru_cache
from pathlib import Path
from typing import Final, NamedTuple
from zlib import crc32

import numpy as np

from engram.errors import ConfigError
from engram.inference.clitics import dictionary_forms

FILE: Final = Path(__file__).with_name("lexicon.npy")
ENGLISH_FILE: Final = Path(__file__).with_name("lexicon_english.txt")

MEANING_WEIGHTS: Final = (1.0, 0.7, 0.6, 0.5, 0.45)
"""Weights of a word's meanings, nearest first. Several meanings find more than one does: the nearest is often not quite right."""
MEANINGS_PER_WORD: Final = len(MEANING_WEIGHTS)

ENTRY_DTYPE: Final = np.dtype(
    [("key", "<u4"), ("meanings", "<u2", MEANINGS_PER_WORD), ("weight", "u1"), ("leaning", "i1")]
)
"""A row of the file. `meanings` are lines of the English one. `foreign_language_score` is 1 for a word that is much commoner in another language than in
English, -1 for one that is commoner in English, else 0."""

DETECTION_CHARACTERS: Final = 256
"""The beginning of a text that tells whether it is English."""

_ONLY_ENGLISH: Final = (
    "the The and of with that this you your it It its be been have has would could should can if or not from about they their there "
    "what What when When where Where which Which who Who how How why did does our but"
)
ONLY_ENGLISH: Final = frozenset(_ONLY_ENGLISH.split())
"""Common English words, of which no other language has two."""
ENGLISH_WORDS_SURE: Final = 2
"""A text with this many of them is English without a lookup: the language of every message is checked, and most are English."""

WORDS_PER_FOREIGN_MAX: Final = 6
"""Fewer foreign words than one in so many are names or abbreviations."""

STEM_LETTERS_MIN: Final = 4
ENDING_LETTERS_MAX: Final = 3
WORD_LETTERS_MAX: Final = 32
"""What is longer is no word."""

KANA_LETTERS_MAX: Final = 7
UNSPACED_LETTERS_MAX: Final = 4
"""The longest word that is looked for in a script without spaces: Kana needs more letters than Han or Hangul."""

KANA_END: Final = "\u3100"

CACHED_WORDS_MAX: Final = 8_192
CACHED_SCORES_MAX: Final = 32_768
"""Words of which the meanings are cached, and words of which the leaning is, some 100 bytes each."""

_UNSPACED: Final = "\u3005\u3041-\u30fa\u30fc\u3400-\u4dbf\u4e00-\u9fff\uac00-\ud7a3"
"""Kana, Han, and Hangul, in which particles are written with their words."""

_unspaced = re.compile(f"[{_UNSPACED}]")
# To Python the vowel signs of India's scripts are no letters.
_run = re.compile(rf"[{_UNSPACED}]+|(?:[^\W\d_{_UNSPACED}]|[\u0900-\u0963\u0971-\u0dff])+")
_ascii_run = re.compile("[a-z]+")
_optional_signs = re.compile("[\u0307\u0591-\u05bd\u05bf-\u05c7\u0640\u064b-\u0652\u200c]")
"""Signs that are mostly left out: the vowels of Hebrew and Arabic, and the dot that is left of a Turkish capital I."""


class LexiconWord(NamedTuple):
    """A word of the lexicon."""

    text: str
    meanings: Sequence[str]
    weight: float
    """Up to 1; low for the commonest words."""


def normalize_spelling(text: str) -> str:
    """Return a text in the lexicon's spelling: NFKC, case-folded, without optional signs."""
    return _optional_signs.sub("", unicodedata.normalize("NFKC", text).casefold())


def find_letter_runs(text: str) -> list[str]:
    """Return the runs of letters in a text, as the lexicon writes them: words, or several in a script without spaces."""
    return _ascii_run.findall(text.lower()) if text.isascii() else _run.findall(normalize_spelling(text))


class _ForeignScoreCache(dict[str, int]):
    """Cache of the foreign-language scores of words. It is cleared when full, which is cheaper than an LRU."""

    def __init__(self, look_up: Callable[[str], int]) -> None:
        super().__init__()
        self._look_up = look_up

    def __missing__(self, piece: str) -> int:
        score = self._look_up(piece)
        if len(self) >= CACHED_SCORES_MAX:
            self.clear()
        if len(piece) <= WORD_LETTERS_MAX:  # else it may be a whole text without spaces
            self[piece] = score
        return score


class Lexicon:
    """Looks words up. Any thread may call it."""

    def __init__(self) -> None:
        """Map the file, which all processes share.

        Raises:
            ConfigError: A file is missing, or holds something else.
        """
        try:
            self._entries = np.asarray(np.load(FILE, mmap_mode="r").view(ENTRY_DTYPE))
            self._english = ENGLISH_FILE.read_text("ascii").split()
        except (OSError, ValueError, EOFError) as error:
            raise ConfigError(f"cannot read the built-in embedder's lexicon in {FILE.name}: {error}") from error
        self._keys = self._entries["key"].astype(np.uint32).data
        self._foreign_scores = self._entries["leaning"].copy().data
        self._cached_look_up_word = lru_cache(CACHED_WORDS_MAX)(self._look_up_word)
        self._cached_foreign_score = _ForeignScoreCache(self._piece_foreign_score).__getitem__

    def find_words(self, text: str) -> list[LexiconWord]:
        """Return the words of a text that the lexicon has, in their order."""
        words: list[LexiconWord] = []
        for run in find_letter_runs(text):
            if _unspaced.match(run):
                words += self._segment_unspaced(run)
            elif len(run) <= WORD_LETTERS_MAX:
                words += self._cached_look_up_word(run)
        return words

    def foreign_language_score(self, text: str) -> int:
        """Return by how many words the beginning of a text looks more foreign than English; above 0 means not English."""
        beginning = text[:DETECTION_CHARACTERS]
        pieces = beginning.split()
        if beginning.isascii() and len(ONLY_ENGLISH.intersection(pieces)) >= ENGLISH_WORDS_SURE:
            return -ENGLISH_WORDS_SURE
        score = sum(map(self._cached_foreign_score, pieces))
        return score if score * WORDS_PER_FOREIGN_MAX >= len(pieces) else min(score, 0)

    def _piece_foreign_score(self, piece: str) -> int:
        """Return the score of one space-separated piece. Compounds are not split: a rare English word often looks like two foreign ones."""
        total = 0
        for run in find_letter_runs(piece):
            if not run.isascii() and _unspaced.match(run):
                total += (len(run) + 1) // 2
            elif (stem_and_row := self._find_stem_row(run, ENDING_LETTERS_MAX - 1)) is not None:
                total += self._foreign_scores[stem_and_row[1]]
        return total

    def _look_up_word(self, word: str) -> Sequence[LexiconWord]:
        """Look up a word by its stem, else as a compound of two words (as in German and Dutch), else by the word that it ends with."""
        if forms := dictionary_forms(word):  # else only the small words of such a question would have a meaning
            entries = (self._look_up_stem(form, 0) for form in (word, *forms))
            if (entry := next(filter(None, entries), None)) is not None:
                return (entry,)
        if (whole := self._look_up_stem(word, ENDING_LETTERS_MAX)) is not None:
            return (whole,)
        for start in range(STEM_LETTERS_MIN - 1, len(word) - STEM_LETTERS_MIN + 1):
            last = self._look_up_stem(word[start:], ENDING_LETTERS_MAX - 1)
            if last is not None and (first := self._look_up_stem(word[:start], 1)) is not None:
                return first, last
        lasts = (self._look_up_stem(word[start:], 0) for start in range(STEM_LETTERS_MIN, len(word) - STEM_LETTERS_MIN))
        return [last for last in lasts if last is not None][:1]

    def _look_up_stem(self, word: str, ending_max: int) -> LexiconWord | None:
        stem_and_row = self._find_stem_row(word, ending_max)
        return None if stem_and_row is None else self._read_entry(*stem_and_row)

    def _find_stem_row(self, word: str, ending_max: int) -> tuple[str, int] | None:
        """Return the longest prefix of a word that the lexicon has, and its row."""
        shortest = min(len(word), max(STEM_LETTERS_MIN, len(word) - ending_max))
        for end in range(len(word), shortest - 1, -1):
            key = hash_word(word[:end])
            row = bisect_left(self._keys, key)
            if row < len(self._keys) and self._keys[row] == key:
                return word[:end], row
        return None

    def _segment_unspaced(self, run: str) -> Iterator[LexiconWord]:
        """Yield the words of a text without spaces: at each place the longest one."""
        start = 0
        while start < len(run):
            end = min(len(run), start + (KANA_LETTERS_MAX if run[start] < KANA_END else UNSPACED_LETTERS_MAX))
            while (word := self._look_up_stem(run[start:end], 0)) is None and end > start + 1:
                end -= 1
            if word is not None:
                yield word
            start = end

    def _read_entry(self, text: str, row: int) -> LexiconWord:
        _, meanings, weight, _ = self._entries[row].item()
        return LexiconWord(text, [self._english[line] for line in meanings.tolist()], weight / 255)


@cache
def get_lexicon() -> Lexicon:
    """Return this process's lexicon, loading it on first use."""
    return Lexicon()


def hash_word(word: str) -> int:
    """Return the key under which the file has a word."""
    return crc32(word.encode())
