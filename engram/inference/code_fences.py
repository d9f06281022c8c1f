"""Separates the prose of a text from its fenced code. Pure."""

from typing import Final, NamedTuple

FENCE: Final = "```"


class TextParts(NamedTuple):
    """The prose and the fenced code of a text."""

    prose: str
    code: str


def parts_of(text: str) -> TextParts:
    """Split a text at its fences; one that is left open reaches to the end."""
    if FENCE not in text:
        return TextParts(text, "")
    pieces = text.split(FENCE)
    return TextParts("\n".join(pieces[::2]), "\n".join(pieces[1::2]))


def prose_of(text: str) -> str:
    """Return a text without its fenced code; a text that is nothing else stays as it is."""
    prose = parts_of(text).prose
    return prose if prose.strip() else text
