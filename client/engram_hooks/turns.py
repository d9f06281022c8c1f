"""Makes the messages of prompts and answers. The hook and the import share it, so that both give a turn the same ids. Pure."""

import zlib
from typing import Any, Final

from engram_hooks.redaction import has_private_part, redact
from engram_hooks.scope import to_id

Json = dict[str, Any]

TEXT_CHARACTERS_MAX: Final = 50_000
"""What is kept of a text. A longer one is a pasted file or log, and redacting it would delay the prompt."""

_HOST_PROMPTS: Final = (
    "<task-notification>", "<command-name>", "<command-message>", "<local-command-", "<bash-", "<hook_prompt",
    "[Request interrupted by user",
)  # fmt: skip
"""Beginnings of what a host writes in the user's name."""


def build_session_id(host: str, host_session_id: str) -> str:
    """Return the id of the session for a conversation of `host`."""
    return to_id(f"{host}-{host_session_id}")


def build_prompt(turn: Json, turn_id: str, text: str, timestamp: str) -> Json | None:
    """Return the message of a prompt; None if nothing of it is stored. `turn`: the conversation's current turn, which is updated."""
    if turn.get("id") != turn_id:
        turn.update(id=turn_id, is_private=False, first_prompt=None)
    turn["is_private"] |= has_private_part(text)
    content = _clean(text)
    if not content or content.startswith(_HOST_PROMPTS):
        return None
    checksum = _checksum(content)
    turn["first_prompt"] = turn["first_prompt"] or checksum
    # What the user types while the agent works has the id of the running turn, too.
    message_id = turn_id if turn["first_prompt"] == checksum else f"{turn_id}-{checksum}"
    return {"id": to_id(message_id), "role": "user", "content": content, "timestamp": timestamp}


def build_answer(turn: Json, text: str, timestamp: str) -> Json | None:
    """Return the message of a final answer; None if it is empty, or may repeat a private part: its prompt had one, or was not seen."""
    content = "" if turn.get("is_private", True) else _clean(text)
    if not content:
        return None
    message_id = to_id(f"{turn['id']}-{_checksum(content)}")
    return {"id": message_id, "role": "assistant", "content": content, "timestamp": timestamp}


def _clean(text: str) -> str:
    if len(text) > TEXT_CHARACTERS_MAX:
        head = text[:TEXT_CHARACTERS_MAX]
        words = head.rsplit(maxsplit=1)  # half of a secret would not be recognized
        text = f"{words[0] if len(words) > 1 else head} […]"
    return redact(text).strip().encode(errors="replace").decode()


def _checksum(content: str) -> str:
    return f"{zlib.crc32(content.encode()):08x}"
