"""Formats the number of a list's item."""

from typing import Final

_ROMAN_DIGITS: Final = {
    1000: "m", 900: "cm", 500: "d", 400: "cd", 100: "c", 90: "xc", 50: "l", 40: "xl", 10: "x", 9: "ix", 5: "v", 4: "iv", 1: "i",
}  # fmt: skip
_ROMAN_MAX: Final = 3999
_LETTER_COUNT: Final = 26


def format_list_number(number: int, style: str) -> str:
    """Return `number` in the style whose first item is `style`: 1, a, A, i or I."""
    text = ""
    if style in {"a", "A"} and number > 0:
        while number:
            number, position = divmod(number - 1, _LETTER_COUNT)
            text = chr(ord("a") + position) + text
    elif style in {"i", "I"} and 0 < number <= _ROMAN_MAX:
        for value, digits in _ROMAN_DIGITS.items():
            count, number = divmod(number, value)
            text += digits * count
    return (text.upper() if style.isupper() else text) or str(number)
