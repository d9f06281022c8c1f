"""Splits a text into terms, to tell whether two texts share a word. Pure."""

import re
from typing import Final

_TERM: Final = re.compile(r"[\u0e01-\ud7af]|\b[\w\u0900-\u0dff]{4}")
"""A character of a script without spaces, or the beginning of a longer word, so that inflected forms match."""


def extract_terms(text: str) -> set[str]:
    """Return a text's terms, in lower case."""
    return set(_TERM.findall(text.casefold()))
