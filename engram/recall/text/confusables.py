"""Letters that look alike, or stand for the same one: a word is found however it was typed.

Persian keyboards have another yeh and kaf than Arabic ones, Hebrew letters have a second form at the end of a word, and most scripts have
digits of their own. A Cyrillic or Greek letter in a Latin word, or the other way round, was typed on the wrong keyboard, or put there to
mislead.
"""

from itertools import product
from typing import Final

_ZERO_CODE_POINTS: Final = (
    0x0660, 0x06F0, 0x07C0, 0x0966, 0x09E6, 0x0A66, 0x0AE6, 0x0B66, 0x0BE6, 0x0C66,
    0x0CE6, 0x0D66, 0x0DE6, 0x0E50, 0x0ED0, 0x0F20, 0x1040, 0x17E0, 0x1810,
)  # fmt: skip
"""Where the ten digits of a script begin."""

_EQUIVALENT_LETTERS: Final[dict[int, int | str]] = {
    **str.maketrans(
        "\u06cc\u0649\u06d0\u06a9\u06aa\u06be\u06c1\u06d5\u05da\u05dd\u05df\u05e3\u05e5",
        "\u064a\u064a\u064a\u0643\u0643\u0647\u0647\u0647\u05db\u05de\u05e0\u05e4\u05e6",
    ),
    **{zero + digit: str(digit) for zero, digit in product(_ZERO_CODE_POINTS, range(10))},
}

_LOOK_ALIKE: Final = (
    (
        "\u0430\u0435\u043e\u0440\u0441\u0443\u0445\u0456\u0458\u0455\u04bb\u0501\u043a\u043c\u0442\u0432\u043d",
        "aeopcyxijshdkmtbh",
    ),
    ("\u03bf\u03b1\u03bd\u03c1\u03c5\u03b9\u03ba\u03c4\u03c7\u03b5\u03b2\u03b7\u03bc\u03b3", "oavpuiktxebnmy"),
)
"""Small letters of Cyrillic and Greek, and the Latin ones that they look like, some as capitals."""

_TO_LATIN: Final = [str.maketrans(*pair) for pair in _LOOK_ALIKE]
_FROM_LATIN: Final = [str.maketrans(latin, other) for other, latin in _LOOK_ALIKE]


NON_LATIN_START: Final = 0x0370
"""Greek begins here, Cyrillic follows."""


def normalize_confusables(word: str) -> str:
    """Return a lower-case word with one letter in place of each that is the same or looks so.

    Letters of another script are only replaced if that leaves the word in one script: "\u0441at" is cat.
    """
    word = word.translate(_EQUIVALENT_LETTERS)
    has_latin = any("a" <= letter <= "z" for letter in word)
    if not has_latin or word.isascii():
        return word
    for table in _TO_LATIN:
        latin = word.translate(table)
        if latin.isascii():
            return latin
    for table in _FROM_LATIN:
        other = word.translate(table)
        if not any("a" <= letter <= "z" for letter in other) and all(
            ord(letter) >= NON_LATIN_START for letter in other
        ):
            return other
    return word
