"""Finds the values in a text, so that no cut leaves a part of one: "299.00" is not "$1,299.00". Pure."""

import re
from collections.abc import Iterator
from typing import Final

VALUE_CHARACTERS_MAX: Final = 200
"""A longer run of characters is data, such as Base64, and can be cut anywhere."""

_WORD: Final = re.compile(
    r"""(?>
        [^\s"'`()\[\]{}<>|;,…\u3000-\u9fff\uff01-\uff0f\uff1a-\uff20]++   # Chinese and Japanese have no spaces
      | (?<=\w)'(?=\w)                                                    # 1'299, o'brien@mail.example
      | (?<=\d)[, \u00a0\u2009\u202f](?=\d)                               # 1,299 and 1 299
      | (?<=\d)[万亿億]
    )++""",
    re.VERBOSE,
)
_BREAK_BETWEEN_DIGITS: Final = re.compile(r"(?<=\d)(?:\s{2,}+|[\t-\r])(?=\d)")
_VALUE_HINT: Final = re.compile(r"\d|\w[/@]\w")


def iter_values(text: str) -> Iterator[str]:
    """Yield the numbers, ids, paths and addresses of a text."""
    return filter(_is_value, (match[0].strip(":*").rstrip(".!?") for match in _WORD.finditer(text)))


def find_split_value(text: str, position: int) -> range:
    """Return where the value stands that a cut at a position would split; if there is none, the empty range there."""
    if position >= len(text):
        return range(position, position)
    for match in _WORD.finditer(text, max(position - VALUE_CHARACTERS_MAX - 1, 0), position + VALUE_CHARACTERS_MAX + 1):
        if match.start() < position < match.end() and _is_value(match[0]):
            return range(*match.span())
    return range(position, position)


def join_lines(text: str) -> str:
    """Return a text in one line. A bar keeps two numbers from reading as one."""
    return " ".join(_BREAK_BETWEEN_DIGITS.sub(" | ", text).split())


def clip(text: str, length: int) -> str:
    """Return the start of a text in one line of about so many characters. A value at the cut is kept whole."""
    end = find_split_value(text, 4 * length).stop
    line = join_lines(text[:end])
    start = line[: find_split_value(line, length).stop]
    return line if start == line and len(text) <= end else f"{start.rstrip()}…"


def _is_value(word: str) -> bool:
    return len(word) <= VALUE_CHARACTERS_MAX and (word.isupper() or _VALUE_HINT.search(word) is not None)
