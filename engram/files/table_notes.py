"""Finds the notes that are printed below a table, such as "(a) Without tax." and "Note: In kilograms.", for the rows that they concern."""

import re
import unicodedata
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import Final

LINES_MAX: Final = 40
"""Lines below a table in which notes are looked for."""

NOTE_CHARACTERS_MAX: Final = 400

TITLE_CHARACTERS_MAX: Final = 40
"""Of a line such as "Explanations:" above the notes."""

GENERAL: Final = ""
"""The mark of a note on the whole table."""

_RAISED: Final = r"⁽?[⁰¹²³⁴-⁹]{1,2}⁾?|\^\([a-z]\)"
_NOTE_START: Final = re.compile(
    rf"(?:(?P<mark>{_RAISED}|\((?:\d\d?|[a-z])\)|\d\d?\.(?= )|\\?[*†‡]{{1,3}}(?!\*))\s*\w|Notes?[:.] )"
)
_MARK: Final = re.compile(rf"{_RAISED}|(?<=[\w%)]) ?(?:\((?:\d|[a-z])\)|[*†‡]{{1,3}})(?= \||[:;]|$)", re.MULTILINE)
"""In a table. Alone in its cell, "(1)" is a negative number."""


def find_notes(lines_below: Iterable[str]) -> dict[str, str]:
    """Return the notes by their marks. They end at the first line that belongs to none."""
    notes: dict[str, str] = {}
    mark = None
    lines = list(map(str.strip, islice(lines_below, LINES_MAX)))
    if lines and lines[0].partition(". ")[0].isdecimal():  # without a title, these are the next clauses
        return {}
    has_title = bool(lines) and lines[0].endswith(":") and len(lines[0]) <= TITLE_CHARACTERS_MAX
    for line in lines[has_title:]:
        if start := _NOTE_START.match(line):
            mark = _normalize(start["mark"] or GENERAL)
            notes.setdefault(mark, line)
        elif mark is None or notes[mark].endswith((".", ")")) or len(notes[mark]) > NOTE_CHARACTERS_MAX:
            break
        else:  # a PDF breaks lines within a sentence
            notes[mark] += f"\n{line}"
    return {mark: note for mark, note in notes.items() if len(note) <= NOTE_CHARACTERS_MAX}


def select_notes(text: str, notes: Mapping[str, str]) -> Iterator[str]:
    """Yield the notes that the rows in `text` need and lack."""
    for mark in dict.fromkeys([*map(_normalize, _MARK.findall(text)), GENERAL]):
        if mark in notes and notes[mark].partition("\n")[0] not in text:
            yield notes[mark]


def _normalize(mark: str) -> str:
    return unicodedata.normalize("NFKC", mark).strip(" ^().\\")
