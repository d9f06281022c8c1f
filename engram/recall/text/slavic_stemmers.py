# ruff: noqa: RUF001, RUF003 - Cyrillic endings
"""Light stemmers for the Slavic languages in Cyrillic letters that Snowball lacks.

An ending is often ambiguous ("дієти" is a noun, "читати" a verb), and a stem changes with it ("стіл", "стола"). So each function returns
all stems that a word can have, the likeliest first; two words match if they share one.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

STEM_LETTERS_MIN: Final = 3

_VOWELS: Final = "аеєиіїоуюяыэё"
_OPEN_END: Final = f"{_VOWELS}йь"
_FLEETING: Final = re.compile(f"(?<=[^{_VOWELS}])[аеоё](?=[кцнлрв]$)")
"""The vowel of the last syllable that only forms without an ending have: "квиток", "квитка"."""

_CLOSED_I: Final = re.compile(f"і(?=[^{_VOWELS}]{{1,2}}$)")
_UNSTRESSED: Final = str.maketrans("оэёя", "ааее")


def _sort_longest_first(endings: str) -> tuple[str, ...]:
    return tuple(sorted(endings.split(), key=len, reverse=True))


class _Endings(NamedTuple):
    nominal: tuple[str, ...]
    """Of nouns and adjectives; a vowel alone needs no entry."""
    verbal: tuple[str, ...]
    reflexive: tuple[str, ...]
    softened: dict[str, str]
    """The consonant of a stem, by what it becomes with the ending of the locative: "нога", "нозі"."""


_UKRAINIAN: Final = _Endings(
    _sort_longest_first("ами ями ьми ові еві єві ого ому ими іми їми ам ям ах ях ом ем єм ів їв им ім їм их іх їх"),
    _sort_longest_first("ти ть те мо ш в ла ло ли вши чи тиме тиму тимуть тимемо тимеш тимете"),
    ("ся", "сь"),
    {"зі": "г", "ці": "к", "сі": "х"},
)

_BELARUSIAN: Final = _Endings(
    _sort_longest_first("амі ямі ьмі ага яга ога аму яму ому ымі імі ам ям ах ях ом ем ём аў яў оў ёў еў ым ім ых іх"),
    _sort_longest_first("ць ці чы це м ш ў ла ло лі ўшы"),
    ("цца", "ся"),
    {"зе": "г", "цы": "к", "цэ": "к", "се": "х", "дзе": "д", "це": "т"},
)

_ARTICLES: Final = _sort_longest_first("ът ят от ата ята та ото ето те")
"""Bulgarian and Macedonian attach the definite article to a word."""

_PLURALS: Final = _sort_longest_first("ове еве ови еви ища ишта ета иња")
_BALKAN_VERBS: Final = _sort_longest_first("м ш ме те т х хме хте ха ше л ла ло ли вме вте в")


def stem_ukrainian(word: str) -> list[str]:
    """Return the possible stems of a Ukrainian word."""
    stems = [*_stem_east_slavic(word, _UKRAINIAN)]
    if word.endswith(("ти", "ла", "ло", "ли", "в", "ся", "сь")):  # "малювати", "малює"
        stems += [
            _trim_stem(stem[:-2]) for stem in stems if stem.endswith(("ув", "юв")) and len(stem) > STEM_LETTERS_MIN + 1
        ]
    if word[-1] not in _VOWELS or word.endswith("істю"):  # "о" and "е" become "і" in a closed syllable
        stems += [_CLOSED_I.sub(vowel, stems[0]) for vowel in "ое"]
    return stems


def stem_belarusian(word: str) -> list[str]:
    """Return the possible stems of a Belarusian word, whose spelling follows the stress: "стол", "стала"."""
    stems = [stem.replace("ў", "в") for stem in _stem_east_slavic(word, _BELARUSIAN)]
    return [*stems, *(stem.translate(_UNSTRESSED) for stem in stems)]


def stem_bulgarian(word: str) -> list[str]:
    """Return the possible stems of a Bulgarian or Macedonian word."""
    indefinite = _strip_ending(word, _ARTICLES)
    stems = [_trim_stem(_strip_ending(each, _PLURALS)) for each in (indefinite, word)]
    stems += [_FLEETING.sub("", stem) for stem in stems if len(stem) > STEM_LETTERS_MIN + 1]
    return [*stems, _trim_stem(_strip_ending(word, _BALKAN_VERBS))]


def _stem_east_slavic(word: str, endings: _Endings) -> Iterator[str]:
    word = word.replace("ʼ", "")
    yield _trim_stem(_strip_ending(word, endings.nominal))
    if word[-1] not in _VOWELS:  # it may have no ending: "альбом"
        yield (stem := _trim_stem(word))
        if len(stem) > STEM_LETTERS_MIN:
            yield _FLEETING.sub("", stem)
    for ending, consonant in endings.softened.items():
        if word.endswith(ending) and len(word) - len(ending) + 1 >= STEM_LETTERS_MIN:
            yield word.removesuffix(ending) + consonant
    yield _trim_stem(_strip_ending(_strip_ending(word, endings.reflexive), endings.verbal))


def _strip_ending(word: str, endings: tuple[str, ...]) -> str:
    matching = (each for each in endings if word.endswith(each) and len(word) - len(each) >= STEM_LETTERS_MIN)
    return word.removesuffix(next(matching, ""))


def _trim_stem(stem: str) -> str:
    """Return a stem without the vowels and the soft sign at its end, and with one of a doubled consonant: "знання", "знань"."""
    stem = stem[: max(len(stem.rstrip(_OPEN_END)), STEM_LETTERS_MIN)]
    return stem[:-1] if len(stem) > STEM_LETTERS_MIN and stem[-1] == stem[-2] else stem
