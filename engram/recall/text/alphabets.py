# ruff: noqa: RUF001 - letters of other scripts
"""Languages that are distinguished from related ones by their letters. A short text may fit several, and then gets the word forms of each."""

import re
from collections.abc import Collection, Mapping
from typing import Final, NamedTuple


class _Alphabet(NamedTuple):
    script: re.Pattern[str]
    """Matches a letter that a text in the language needs to have."""
    own: frozenset[str] = frozenset()
    """Letters that set it apart from most other languages of its script."""
    foreign: frozenset[str] = frozenset()
    """Letters of those that it does not have."""


_CYRILLIC: Final = re.compile("[\u0400-\u04ff]")
_ARABIC: Final = re.compile("[\u0621-\u06d5]")

_ALPHABETS: Final[Mapping[str, _Alphabet]] = {
    "ukrainian": _Alphabet(_CYRILLIC, frozenset("їєґ"), frozenset("ыэёъўјљњџђћѓќѕ")),
    "belarusian": _Alphabet(_CYRILLIC, frozenset("ў"), frozenset("ищъїєјљњџђћѓќѕ")),
    "bulgarian": _Alphabet(_CYRILLIC, frozenset("ѓќѕ"), frozenset("ыэёіїєўђћ")),
    "arabic": _Alphabet(_ARABIC),
    "persian": _Alphabet(_ARABIC, frozenset("پچژگکی"), frozenset("ةىإ")),
    "hebrew": _Alphabet(re.compile("[\u05d0-\u05ea]")),
    "polish": _Alphabet(re.compile("[ąęłńśźż]")),
    "czech": _Alphabet(re.compile("[ěřů]")),
}

LANGUAGES: Final = tuple(_ALPHABETS)
LATIN_LANGUAGES: Final = frozenset({"polish", "czech"})

NON_SERBIAN_LETTERS: Final = frozenset("йщъыьэюяёіїєґўѓќѕ")
"""Serbian shares many short words with the languages that have these letters."""

_FUNCTION_WORDS_TEXT: Final = (
    "і й та що це як де чи від для або але хто який яка яке які мій моє мої мене мені він вона воно вони ми ви є був була було були із зі з "
    "ў што гэта дзе ці ад хто які якая мае мяне ён яна яны быў былі "
    "или до ли това къде кога какво който съм са се че ще "
    "في من على إلى الى عن مع ما ماذا متى أين اين كيف لماذا هل كم أي هو هي هم أنا نحن أنت هذا هذه ذلك تلك الذي التي كان كانت أن إن لا لم لن قد ثم أو "
    "از به در را با که این آن برای است بود چه کجا کی چرا آیا ها های هایم ام ات اش ای مان تان شان می نمی "
    "של את על עם אל זה זאת הוא היא הם אני אנחנו אתה מה מי מתי איפה איך למה כמה האם לא כן יש אין היה גם או אבל שלי שלו שלה שלנו"
)
FUNCTION_WORDS: Final = frozenset(_FUNCTION_WORDS_TEXT.split())
"""Words of these languages that say nothing about what a message is about."""

_CONJUNCTIONS: Final = ("و", "ו")
_QUESTION_WORDS: Final = (
    "ماذا متى أين اين كيف لماذا هل هذا هذه أنا نحن مع عن على إلى في من ما מה מתי איפה איך למה כמה אני"
)
JOINED_FUNCTION_WORDS: Final = frozenset(_CONJUNCTIONS[word < "\u0600"] + word for word in _QUESTION_WORDS.split())
"""The commonest with the conjunction "and", which is written as a part of them."""


def possible_languages(text_words: Collection[str]) -> tuple[str, ...]:
    """Return those of these languages that a text with these words can be in."""
    text = "".join(text_words)
    if text.isascii():
        return ()
    letters = set(text)
    distinct = "".join(letters)
    return tuple(
        language
        for language, (script, own, foreign) in _ALPHABETS.items()
        if script.search(distinct) and (letters.isdisjoint(foreign) or not letters.isdisjoint(own))
    )


def is_written_in(word: str, language: str) -> bool:
    """Return whether a word of a text that can be in `language` has its script."""
    return (
        word.isalpha() and word[0] < "\u0250"
        if language in LATIN_LANGUAGES
        else bool(_ALPHABETS[language].script.match(word))
    )


def count_words_in_script(text_words: Collection[str], language: str) -> int:
    """Return how many distinct words have letters that indicate `language`."""
    return sum(1 for word in set(text_words) if _ALPHABETS[language].script.search(word))
