# ruff: noqa: RUF001 - Arabic and Hebrew letters
"""Arabic, Hebrew and Persian write conjunctions, prepositions, the article and possessive pronouns as parts of a word.

Spelling does not tell whether a first letter is a preposition or belongs to the word, so each function returns every reading; two words
match if they share one. Words are as `letters.normalize_confusables` returns them.
"""

import re
from itertools import product
from typing import Final

STEM_LETTERS_MIN: Final = 3

_VOWEL_SIGNS: Final = re.compile("[\u0591-\u05c7\u0640\u064b-\u0652\u0654\u0670]")
_TO_FINAL_LETTERS: Final = str.maketrans("כמנפצ", "ךםןףץ")
_FROM_FINAL_LETTERS: Final = str.maketrans("ךםןףץ", "כמנפצ")
_WORD_END: Final = str.maketrans("تؤئ", "ةءء")
_HAMZA: Final = str.maketrans("أإآٱؤئۀ", "ااااءءه")


def _combine_affixes(*slots: str) -> tuple[str, ...]:
    """Return all affixes that have at most one morpheme of each slot, in the order of the slots."""
    return tuple(dict.fromkeys(map("".join, product(*(["", *slot.split()] for slot in slots)))))


_ARABIC_ARTICLES: Final = tuple(
    conjunction + article for conjunction in ("", "و", "ف") for article in ("ال", "بال", "كال", "لل")
)
_ARABIC_PREFIXES: Final = _combine_affixes("و ف", "ب ك ل")
_ARABIC_NUMBERS: Final = ("", "ة", "ه", "ا", "ات", "ان", "ين", "ون", "تان", "تين")
_ARABIC_SUFFIXES: Final = (*_ARABIC_NUMBERS, *_combine_affixes("ت ات ي", "ي ك ه ها نا كم كن هم هن كما هما"))
"""Before a pronoun the feminine ending ة is written ت."""

_HEBREW_PREFIXES: Final = _combine_affixes("ו", "ש כש", "ב ל כ מ", "ה")
_HEBREW_SUFFIXES: Final = ("ימ", "ה", "ית", "יות", *_combine_affixes("ת ות י", "י כ ו ה נו כמ המ"))

_PERSIAN_PREFIXES: Final = ("", "مي", "نمي")
_PERSIAN_SUFFIXES: Final = _combine_affixes("ها ان ات", "ي ا", "م ت ش مان تان شان ي")


def strip_vowel_signs(word: str) -> str:
    """Return a word without vowel points and other optional signs."""
    return _VOWEL_SIGNS.sub("", word)


def arabic_stems(word: str) -> list[str]:
    """Return the possible stems of an Arabic word. One with the article has no pronoun."""
    plain = strip_vowel_signs(word).translate(_HAMZA)
    stems = _strip_affixes(plain, _ARABIC_ARTICLES, _ARABIC_NUMBERS, STEM_LETTERS_MIN - 1)
    if stems and strip_vowel_signs(word).lstrip("وفبك").startswith(("ال", "لل")):
        return [*stems, plain[1:]] if word.startswith("ل") else stems  # "للون" is "ل" and "لون", too
    stems = _strip_affixes(plain, _ARABIC_PREFIXES, _ARABIC_SUFFIXES)
    # Few nouns have two letters. The feminine ones and the kinship terms among them are common: "جدتي", "لأخيه".
    short = _strip_affixes(plain, _ARABIC_PREFIXES, _ARABIC_SUFFIXES, STEM_LETTERS_MIN - 1)
    return [*stems, *(stem for stem in short if stem[0] == "ا" or f"{stem}ت" in plain or plain.endswith(f"{stem}ة"))]


def hebrew_stems(word: str) -> list[str]:
    """Return the possible stems of a Hebrew word."""
    return _strip_affixes(strip_vowel_signs(word), _HEBREW_PREFIXES, _HEBREW_SUFFIXES)


def persian_stems(word: str) -> list[str]:
    """Return the possible stems of a Persian word."""
    return _strip_affixes(strip_vowel_signs(word).translate(_HAMZA), _PERSIAN_PREFIXES, _PERSIAN_SUFFIXES)


def dictionary_forms(word: str) -> list[str]:
    """Return the possible dictionary forms of a word, longest first; empty for other scripts."""
    if "א" <= word[0] <= "ת":
        stems = sorted(hebrew_stems(word.translate(_FROM_FINAL_LETTERS)), key=len, reverse=True)
        return [form for stem in stems for form in (stem[:-1] + stem[-1].translate(_TO_FINAL_LETTERS), f"{stem}ה")]
    if not "ء" <= word[0] <= "ە":
        return []
    stems = [
        *_strip_affixes(word, _ARABIC_ARTICLES, _ARABIC_NUMBERS),
        *_strip_affixes(word, _ARABIC_PREFIXES, _ARABIC_SUFFIXES),
        *_strip_affixes(word, ("",), tuple(suffix.replace("ي", "ی") for suffix in _PERSIAN_SUFFIXES)),
    ]
    stems.sort(key=len, reverse=True)
    forms = (form for stem in stems for form in (stem[:-1] + stem[-1].translate(_WORD_END), stem))
    return [variant for form in forms for variant in (form, f"ال{form}")]


def _strip_affixes(
    word: str, prefixes: tuple[str, ...], suffixes: tuple[str, ...], letters_min: int = STEM_LETTERS_MIN
) -> list[str]:
    starts = [len(prefix) for prefix in prefixes if word.startswith(prefix)]
    ends = [len(word) - len(suffix) for suffix in suffixes if word.endswith(suffix)]
    return [word[start:end] for start in starts for end in ends if end - start >= letters_min]
