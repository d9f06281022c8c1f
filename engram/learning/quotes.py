"""Finds a model's quote in the text that it claims to be from. Pure.

Models change case, spaces and punctuation when they copy, and some languages put no spaces between words. So only letters and digits
are compared.
"""

import unicodedata
from functools import lru_cache
from typing import Final

FIRST_UNSPACED_CODE_POINT: Final = 0x0E00
"""From Thai on, scripts may have no spaces between words, so a quote is not widened to whole words there."""


def normalize(text: str) -> str:
    """Return the letters and digits of a text, without case or accents."""
    return "".join(map(_normalize_character, text))


def find_quote(quote: str, text: str) -> str | None:
    """Return the words of `text` that `quote` repeats, as `text` has them; None if it has no such words.

    The result is widened to whole words: "like nuts" must not stand for "dislike nuts".
    """
    needle, pieces = normalize(quote), list(map(_normalize_character, text))
    positions = [position for position, piece in enumerate(pieces) for _ in piece]
    haystack = "".join(pieces)
    spans: list[tuple[int, int]] = []
    found = haystack.find(needle) if needle else -1
    while found >= 0:
        start, end = positions[found], positions[found + len(needle) - 1] + 1
        if not (_continues_word(text, start - 1) or _continues_word(text, end)):
            return text[start:end]
        spans.append((start, end))
        found = haystack.find(needle, found + len(needle))
    if not spans:
        return None
    start, end = spans[0]
    while _continues_word(text, start - 1):
        start -= 1
    while _continues_word(text, end):
        end += 1
    return text[start:end]


@lru_cache(4096)
def _normalize_character(character: str) -> str:
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", character).casefold()))


def _continues_word(text: str, position: int) -> bool:
    if not 0 <= position < len(text):
        return False
    character = text[position]
    is_mark = unicodedata.category(character).startswith("M")
    return is_mark or (character.isalnum() and ord(character) < FIRST_UNSPACED_CODE_POINT)
