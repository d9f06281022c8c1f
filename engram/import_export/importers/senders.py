"""Senders that are no roles: they become the names of their messages, and count as users unless that is in doubt.

A wrong guess would store a bot's or an employee's words as the user's own, so a doubt stops the import and asks for `--role`.
"""

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from engram.errors import CorruptionError
from engram.import_export.importers.speakers import ROLE_BY_LOG_SPEAKER, describe_unknown_speaker, normalize

INVALID_NAME_REASON: Final = "speakers' names that are too long, or have control characters"

_PROGRAM_AND_STAFF_WORDS: Final = frozenset(
    {"ai", "assistant", "chatgpt", "copilot", "function", "gemini", "gpt", "llm", "model", "system", "tool"}
    | {"admin", "agent", "helpdesk", "operator", "staff", "support"}
)

_WORD: Final = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])")
"""Splits `AIHelper_v2` into `AI`, `Helper` and `v`."""


class SenderCheck:
    """Checks that the unknown senders of one file can be taken for users."""

    def __init__(self) -> None:
        self._word_for_users = ""
        self._first_unknown: tuple[str, str] | None = None

    def add_known(self, speaker: str, role: str) -> None:
        """Note a speaker who has a role, by the usual words or by `--role`."""
        if role == "user" and ROLE_BY_LOG_SPEAKER.get(normalize(speaker)) == "user":
            self._word_for_users = speaker

    def add_unknown(self, sender: str, place: str, other_roles: Iterable[str | None]) -> None:
        """Note a sender who has no role. `other_roles` are those that the other fields of the message suggest.

        Raises:
            CorruptionError: The sender may be a program, or staff.
        """
        if resembles_role(sender):
            raise CorruptionError(describe_unknown_speaker(sender, place, "it may be a program, or your staff"))
        if role := next((each for each in other_roles if each not in {None, "user"}), None):
            raise CorruptionError(describe_unknown_speaker(sender, place, f"another field suggests the role {role}"))
        self._first_unknown = self._first_unknown or (sender, place)

    def finish(self) -> None:
        """Raise CorruptionError if the file has a word for its users, as ShareGPT has `human`: then other words mean others."""
        if self._first_unknown and self._word_for_users:
            doubt = f"the file calls its users {self._word_for_users!r}"
            raise CorruptionError(describe_unknown_speaker(*self._first_unknown, doubt))


@lru_cache(maxsize=1024)  # every row has the same few names
def resembles_role(speaker: str) -> bool:
    """Return whether a speaker has a word for a program or for staff in it, as `bot_v2`, `GPT-4` and `SalesAgent` have."""
    words = {word.lower() for word in _WORD.findall(speaker)}
    return not words.isdisjoint(_PROGRAM_AND_STAFF_WORDS) or any(word.endswith("bot") for word in words)


def find_name(speaker: str, role: str, *, is_role_field: bool = False) -> str:
    """Return the name of a speaker whose messages get `role`; empty if the speaker is only a word for a role.

    A person may be called `Ai` or `Admin`: such a word is a name once `--role` has made it a user. In the field `role`,
    a word such as `bot_v2` is no name either.
    """
    usual_role = ROLE_BY_LOG_SPEAKER.get(normalize(speaker))
    if is_role_field and (usual_role or resembles_role(speaker)):
        return ""
    is_made_a_user = role == "user" and usual_role != "user"
    return " ".join(speaker.split()) if usual_role is None or is_made_a_user else ""
