"""Marks the words in a message that its sender does not stand for, in Markdown. No note is learned from a line that begins with `>`."""

import re
from typing import Final

FORWARDED: Final = "forwarded messages"
QUOTED: Final = "messages with a quotation"
STRUCK_OUT: Final = "messages with struck-out words"
"""As the report counts them."""

_LINE_CONTENT: Final = re.compile(r"\S(?:.*\S)?")


def quote(text: str) -> str:
    """Return a text as a block quotation."""
    return "\n".join(f"> {line}".rstrip() for line in text.strip().splitlines())


def strike_out(text: str) -> str:
    """Return a text with each of its lines struck out."""
    return _LINE_CONTENT.sub(r"~~\g<0>~~", text)


def mark_forwarded(content: object, origin: str) -> object:
    """Return a message's text, or its parts, as the words of `origin`, which is empty if the writer is unknown."""
    if isinstance(content, list):
        return [mark_forwarded(part, origin) for part in content]
    if isinstance(content, dict) and isinstance(content.get("text"), str):
        return {**content, "text": mark_forwarded(content["text"], origin)}
    if isinstance(content, str) and content.strip():
        return f"Forwarded from {origin or 'somebody else'}:\n{quote(content)}"
    return content
