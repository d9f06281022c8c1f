"""The roles of speakers, by the words that chat APIs, help desks and SMS gateways have for them."""

import re
import unicodedata
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

ROLE_BY_SPEAKER: Final[Mapping[str, str]] = {
    "human": "user",
    "gpt": "assistant",
    "ai": "assistant",
    "model": "assistant",
    "bot": "assistant",
    **{role: role for role in ("user", "assistant", "system", "developer", "tool", "function")},
}
"""The words of chat APIs."""

_CUSTOMERS: Final = "customer enduser client visitor contact lead requester guest caller"
_STAFF: Final = "assistant agent admin operator support supportagent staff teammate"
_INBOUND: Final = "inbound incoming in"
_OUTBOUND: Final = "chatbot agentbot outbound outboundapi outboundreply outboundcall outgoing out"

ROLE_BY_LOG_SPEAKER: Final[Mapping[str, str]] = {
    **ROLE_BY_SPEAKER,
    **dict.fromkeys(f"{_CUSTOMERS} {_INBOUND}".split(), "user"),
    **dict.fromkeys(f"{_STAFF} {_OUTBOUND}".split(), "assistant"),
}
"""All words, normalized."""

YES_WORDS: Final = frozenset({"true", "t", "yes", "y", "1"})
NO_WORDS: Final = frozenset({"false", "f", "no", "n", "0"})
"""The values of a flag, normalized."""

SKIP: Final = "skip"
"""In place of a role: the messages of this speaker are left out."""

OTHER_SPEAKERS: Final = "*"

_SHOWN_CHARACTERS: Final = 200

_NOT_A_NAME: Final = re.compile(r"\([^()]*\)\s*$|[\W_]")


@lru_cache(maxsize=1024)  # every row has the same few names
def normalize(name: str) -> str:
    """Return a column's name or a speaker as it is compared: `Created at (UTC)` is `createdat`."""
    return _NOT_A_NAME.sub("", unicodedata.normalize("NFKC", name)).casefold()


def describe_unknown_speaker(speaker: str, place: str, doubt: str = "") -> str:
    """Return the error for a speaker who has no role. `doubt` says why a sender is not simply taken for a user."""
    speaker = speaker[:_SHOWN_CHARACTERS]
    reason = f". The sender is not taken for a user, as {doubt}" if doubt else ""
    return (
        f"{speaker!r} {place} is not a known role: pass --role {speaker!r} with user, assistant, system, tool or {SKIP}; "
        f"--role '{OTHER_SPEAKERS}' is for all other speakers{reason}"
    )


def may_user_be_staff(speakers: set[str], *, is_outbound: bool = False) -> bool:
    """Return whether `user` may mean staff among these normalized speakers, as it does in many help desks.

    That is so if staff have no other word, while customers have one or a message of a `user` is marked as outbound.
    """
    has_customers = not speakers.isdisjoint(_CUSTOMERS.split())
    return "user" in speakers and speakers.isdisjoint(_STAFF.split()) and (has_customers or is_outbound)
