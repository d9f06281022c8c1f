"""Separates the prose of a text from its fenced code. Pure."""

from typing import Final, NamedTuple

FENCE: Final = "```"


class ProseAndCode(NamedTuple):
    """The prose and the fenced code of a text."""

    prose: str
    code: str


def split_prose_and_code(text: str) -> ProseAndCode:
    """Split a text at its fences; one that is left open reaches to the end."""
    if FENCE not in text:
        return ProseAndCode(text, "")
    pieces = text.split(FENCE)
    return ProseAndCode("\n".join(pieces[::2]), "\n".join(pieces[1::2]))


def strip_fenced_code(text: str) -> str:
    """Return a text without its fenced code; a text that is nothing else stays as it is."""
    prose = split_prose_and_code(text).prose
    return prose if prose.strip() else text
