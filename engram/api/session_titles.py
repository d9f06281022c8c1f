"""Pure functions that derive a session's title and preview from its messages."""

import re
from collections.abc import Sequence
from typing import Final

from engram.events import Label
from engram.projections.primary.recent_activity import Ends
from engram.projections.primary.rows import MessageRow, SessionRow

TITLE_CHARACTERS_MAX: Final = 90
LAST_CHARACTERS_MAX: Final = 200

READ_CHARACTERS: Final = 2_000
"""How much of a message is read: no title needs more."""

_BLANK = re.compile(r"\s+")
_GREETING = re.compile(r"(hi|hello|hey|good morning|ok|okay|thanks)\b[^.!?:,]{0,12}[.!?:,]\s+(?=\S)", re.IGNORECASE)
_WORD = re.compile(r"[^\W\d_]+(?=[\s,;!?.]|$)")
_SENTENCE = re.compile(r".{12,90}?[.!?](?=\s|$)")


def title_of(session: SessionRow, ends: Ends) -> str | None:
    """Return the title that a client set, else the user's first sentence; None if no message has text."""
    opening = next((each for each in ends.first if each.role == "user" and each.text), None)
    opening = opening or next((each for each in ends.first if each.text), None)
    given = _given(session.metadata.get("title")) or (opening and _given(opening.metadata.get("title")))
    return given or (None if opening is None else first_sentence(opening.text))


def last_said(ends: Ends) -> MessageRow | None:
    """Return the latest message that has text; a tool call has none."""
    return next((each for each in ends.last if each.text), None)


def shortened(text: str, characters_max: int) -> str:
    """Return a text in one line, cut off between words."""
    line = _BLANK.sub(" ", text[: READ_CHARACTERS + characters_max]).strip()
    if len(line) <= characters_max:
        return line
    return re.sub(r"\s\S*$", "", line[: characters_max - 1]) + "…"


def first_sentence(text: str) -> str:
    """Return the first sentence that is more than a greeting, without its full stop."""
    line = _BLANK.sub(" ", text[:READ_CHARACTERS]).strip()
    line = _GREETING.sub("", line, count=1) if _GREETING.match(line) else line
    sentence = _SENTENCE.match(line)
    cut = shortened(line if sentence is None else sentence.group(), TITLE_CHARACTERS_MAX)
    if _WORD.match(cut):  # a name of a function stays as it is
        cut = cut[0].upper() + cut[1:]
    return cut.removesuffix(".")


def _given(label: Label | Sequence[Label] | None) -> str | None:
    return shortened(label, TITLE_CHARACTERS_MAX) or None if isinstance(label, str) else None
