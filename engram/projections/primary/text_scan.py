"""Finds the messages that contain a text. A recall index cannot: it has stems, and neither signs nor stop words."""

from collections.abc import Sequence
from typing import Final

import msgspec

from engram.disk.database import Connection
from engram.projections.primary.rows import MessageKey
from engram.projections.state_machine.state import first_slot

_SCAN: Final = r"""
SELECT m.session_key, m.ordinal FROM json_each(?1) s
CROSS JOIN messages m ON m.session_key = s.value AND +m.slot < ?2 AND (NOT ?6 OR m.role = 'user')
CROSS JOIN contents c ON c.slot = m.slot
WHERE (c.text LIKE ?3 ESCAPE '\' AND (instr(c.text, ?5) OR ?7 || c.text GLOB ?4))
OR (c.original LIKE ?3 ESCAPE '\' AND m.role = 'assistant' AND replace(c.original, '\n', ' ') GLOB ?4)
"""
"""Only `GLOB` knows where words begin, and the case of letters beyond ASCII. It is slow, so the others go first."""


def needs_word_start(text: str) -> bool:
    """Return whether a text counts only at the start of a word: "Ann" is not in "planning", but "$" is in "US$5"."""
    return text[:1].isascii() and text[:1].isalpha()


def find_messages_with(
    connection: Connection, horizon: int, session_keys: Sequence[int], text: str, *, only_users: bool = False
) -> list[MessageKey]:
    """Return the messages whose words or calls have a text, in any case."""
    like = "".join(map(_to_like, text))
    glob = "".join(map(_to_glob, text))
    start = "[^A-Za-z]" if needs_word_start(text) else ""
    padding = " " if start else ""  # so that the first word has a character before it
    values = msgspec.json.encode(session_keys).decode(), first_slot(horizon + 1), f"%{like}%", f"*{start}{glob}*"
    return connection.execute(_SCAN, (*values, f" {text}", only_users, padding)).fetchall()


def list_variants(character: str) -> str:
    """Return the characters that count as the same."""
    for alike in ("'\u2019", " \n\t\u00a0\u202f"):
        if character in alike:
            return alike
    return "".join(sorted({each for each in (character, character.lower(), character.upper()) if len(each) == 1}))


def _to_like(character: str) -> str:
    variants = list_variants(character)
    if len(variants) > 1 and not variants.isascii():
        return "_"
    return f"\\{character}" if character in "%_\\" else character


def _to_glob(character: str) -> str:
    variants = list_variants(character)
    return f"[{variants}]" if len(variants) > 1 or character in "*?[" else character
