"""When two names mean the same file.

An accent can be a part of its letter, as keyboards type it, or a character of its own, as macOS often saves it. A file keeps the spelling
of its first upload, so that a program that compares the list with a folder finds its own names there.
"""

import re
import unicodedata
from typing import Final

_PIECE_CHARACTERS: Final = 1024
"""Normalizing takes quadratic time for a run of accents, so a longer text is done word by word."""
_PIECE: Final = re.compile(rf"\S{{1,{_PIECE_CHARACTERS}}}")

_ASCII_WITH_EQUIVALENT: Final = frozenset("K;`")
"""The Kelvin sign and two Greek signs normalize to these."""


def normalize_name(text: str) -> str:
    """Return a name, or a text that may contain names, in the form in which names are compared: NFC."""
    if len(text) <= _PIECE_CHARACTERS:
        return unicodedata.normalize("NFC", text)
    return _PIECE.sub(lambda piece: unicodedata.normalize("NFC", piece[0]), text)


def has_one_spelling(name: str) -> bool:
    """Return True only if no other string is the same name."""
    return name.isascii() and _ASCII_WITH_EQUIVALENT.isdisjoint(name)
