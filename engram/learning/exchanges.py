"""Cuts out of a turn what was asked and what the user replied, for a note whose own text cannot be used. Pure."""

import re
from typing import Final

from engram.learning.notes import TEXT_CHARACTERS_MAX
from engram.learning.prompt import Turn

QUESTION_CHARACTERS_MAX: Final = 120
LEAD_CHARACTERS_MAX: Final = 80

_QUESTION_MARKS: Final = "?\uff1f\u061f"
_sentence_end: Final = re.compile("(?<=[.!?\u061f\u0964] )|(?<=[\u3002\uff01\uff1f])")


def find_question(turn: Turn, *, takes_statement: bool = False) -> str:
    """Return the assistant's last question before a turn. Without one: its last sentence if `takes_statement`, else nothing."""
    sentences = [sentence.strip() for sentence in _sentence_end.split(turn.assistant_text) if sentence.strip()]
    questions = [sentence for sentence in sentences if any(mark in sentence for mark in _QUESTION_MARKS)]
    question = "".join((questions or (sentences if takes_statement else []))[-1:])
    return question if len(question) <= QUESTION_CHARACTERS_MAX else f"…{question[1 - QUESTION_CHARACTERS_MAX :]}"


def format_exchange(turn: Turn, quote: str, lead: str = "") -> str:
    """Return the sentences of a user's message that have `quote`, after the question that they reply to; as long as a note at most.

    A short `lead` comes first, to say whom the exchange is about.
    """
    start = turn.user_text.find(quote)
    cuts = [0, *(match.end() for match in _sentence_end.finditer(turn.user_text)), len(turn.user_text)]
    first = max(cut for cut in cuts if cut <= start)
    reply = turn.user_text[first : min(cut for cut in cuts if cut >= start + len(quote))].strip()
    question = find_question(turn)
    prefix = f'Asked "{question}", the user said: ' if question else "The user said: "
    if 0 < len(lead) <= LEAD_CHARACTERS_MAX:
        prefix = f"{lead} {prefix}"
    characters_max = TEXT_CHARACTERS_MAX - len(prefix) - len('""')
    if len(reply) > characters_max:
        reply = quote if len(quote) <= characters_max else f"{quote[: characters_max - 1]}…"
    return "".join(filter(is_displayable, f'{prefix}"{reply}"'))


def is_displayable(character: str) -> bool:
    """Return whether a character may be in a note. The two joiners are invisible, but Persian, Indic scripts and emoji need them."""
    return character.isprintable() or character in "\u200c\u200d"
