"""Finds a model's quote in the text that it claims to be from. Pure.

Models change case, spaces and punctuation when they copy, and some languages put no spaces between words. So only letters and digits
are compared.
"""

import re
import unicodedata
from functools import lru_cache
from typing import Final

FIRST_UNSPACED_CODE_POINT: Final = 0x0E00
"""From Thai on, scripts may have no spaces between words, so a quote is not widened to whole words there."""


CLOSING_MARKS: Final = ".!?…\u3002\uff01\uff0e\uff1f\u0964\u0965\u06d4\u061f\u0589\u1362"

MENDED_CHARACTERS_MIN: Final = 5
"""In a shorter word, one letter makes another word."""

_word: Final = re.compile(r"\w+")
_space_outside_numbers: Final = re.compile(r"(?<!\d) | (?!\d)")


def fold_text(text: str) -> str:
    """Return what two notes have in common if they are the same: all but case, spaces and closing punctuation."""
    plain = " ".join(unicodedata.normalize("NFC", text).casefold().split())
    return _space_outside_numbers.sub("", plain).rstrip(CLOSING_MARKS)


def find_mended_quote(quote: str, text: str) -> str | None:
    """Return the words of `text` that `quote` repeats with their typing errors mended; None if it has no such words."""
    words = [normalize(word) for word in _word.findall(quote)]
    matches = list(_word.finditer(text))
    typed = [normalize(match[0]) for match in matches]
    for start in range(len(typed) - len(words) + 1 if len(words) > 1 else 0):
        if all(_is_mended(word, typed[start + offset]) for offset, word in enumerate(words)):
            return text[matches[start].start() : matches[start + len(words) - 1].end()]
    return None


def _is_mended(word: str, typed: str) -> bool:
    """Return whether two words are equal, but for one letter or two swapped ones. Not the first: "atypical" is no error."""
    if word == typed:
        return True
    if len(word) < MENDED_CHARACTERS_MIN or word[:1] != typed[:1] or not (word + typed).isalpha():
        return False
    same = next((index for index, pair in enumerate(zip(word, typed, strict=False)) if pair[0] != pair[1]), None)
    if same is None:
        return abs(len(word) - len(typed)) == 1
    rest, typed_rest = word[same:], typed[same:]
    return typed_rest in {rest[1:], rest[1::-1] + rest[2:]} or typed_rest[1:] in {rest, rest[1:]}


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
