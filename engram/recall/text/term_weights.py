"""What a message is about is in its prose and near its beginning: an assistant's long tail counts half, and code a quarter.

So do the words in names like `parseUserName`, beside the whole name. Weights are whole numbers, so that an index holds no fractions: a
word counts `FULL_WEIGHT`, or 2 or 1 in those parts.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from engram.events import Role
from engram.inference.code_fences import split_prose_and_code
from engram.recall.text.terms import WORD_CHARS_MAX, split_words

FULL_WEIGHT: Final = 4

OPENING_CHARS: Final = 600
"""So much of an assistant's prose counts whole: it answers first, and explains after that."""

_space = re.compile(r"\s")
_camel_case_boundary = re.compile(r"[A-Z](?:(?<=[a-z].)|(?=[A-Z][a-z]{2}))")
_from_boundary_on = re.compile(rf"{_camel_case_boundary.pattern}[A-Za-z0-9]*")
_name = re.compile(r"[A-Za-z][A-Za-z0-9]+")
_name_word = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")


class WeightedWords(NamedTuple):
    """The words of a message in two parts."""

    main: list[str]
    """Count whole."""
    rest: list[str]
    """Count a quarter; those of an assistant's tail are listed twice."""


def split_words_by_weight(text: str, role: Role) -> WeightedWords:
    """Return the words of a text by how much they count; one that code repeats counts once."""
    prose, code = split_prose_and_code(text)
    tail = ""
    if role == "assistant" and len(prose) > OPENING_CHARS:
        # Scripts without spaces are cut anywhere.
        space = _space.search(prose, OPENING_CHARS, OPENING_CHARS + WORD_CHARS_MAX)
        end = OPENING_CHARS if space is None else space.start()
        prose, tail = prose[:end], prose[end:]
    if not (tail or code):
        return WeightedWords(split_words(prose), split_camel_case_names(text))
    later = split_words(tail)
    return WeightedWords(
        split_words(prose), [*later, *later, *dict.fromkeys(split_words(code)), *split_camel_case_names(text)]
    )


def split_camel_case_names(text: str) -> list[str]:
    """Return the words inside names that are written with capitals, lower-case: parse, user and name of `parseUserName`."""
    return [word.lower() for name in _iter_camel_case_names(text) for word in _name_word.findall(name)]


def _iter_camel_case_names(text: str) -> Iterator[str]:
    """Such names are rare, so only the pieces between spaces that have a boundary are read."""
    end = 0
    for piece in _from_boundary_on.finditer(text):
        start = max(end, text.rfind(" ", end, piece.start()))
        end = piece.end()
        for match in _name.finditer(text, start, end):
            if match.end() - match.start() <= WORD_CHARS_MAX and _camel_case_boundary.search(match[0]):
                yield match[0]
