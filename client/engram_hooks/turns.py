"""Makes the messages of prompts and answers. The hook and the import share it, so that both give a turn the same ids. Pure."""

import re
from collections.abc import Sequence
from pathlib import PurePath
from typing import Any, Final

from engram_hooks.ids import checksum, to_id
from engram_hooks.redaction import has_private_part, redact, redact_blocks
from engram_hooks.rules import find_rule_labels

Json = dict[str, Any]

HEAD_CHARACTERS: Final = 40_000
TAIL_CHARACTERS: Final = 10_000
"""What is kept of a long text. It is a pasted file or log, with the request before or after it, and redacting all would delay the prompt."""

FILES_MAX: Final = 20
"""Files that an answer is labelled with."""

_HOST_PROMPTS: Final = (
    "<task-notification>", "<command-name>", "<command-message>", "<local-command-", "<bash-", "<hook_prompt",
    "[Request interrupted by user", "<cross-session-message", "<teammate-message", "<agent-message",
)  # fmt: skip
"""Beginnings of what a host, or another agent, writes in the user's name."""

_EDITOR_HEADINGS: Final = ("# Context from my IDE setup", "# Files mentioned by the user", "# Selected text")
"""Beginnings of the notes that Codex's extension puts before a request."""


def build_prompt(turn: Json, turn_id: str, text: str, timestamp: str) -> Json | None:
    """Return the message of a prompt; None if nothing of it is stored. `turn`: the conversation's current turn, which is updated."""
    if turn.get("id") != turn_id:
        turn.update(id=turn_id, is_private=False, first_prompt=None)
    turn["is_private"] |= has_private_part(text)
    content = clean_prompt(text)
    if not content:
        return None
    turn["first_prompt"] = turn["first_prompt"] or checksum(content)
    # What the user types while the agent works has the id of the running turn, too.
    message_id = turn_id if turn["first_prompt"] == checksum(content) else f"{turn_id}-{checksum(content)}"
    message = {"id": to_id(message_id), "role": "user", "content": content, "timestamp": timestamp}
    return message | ({"metadata": labels} if (labels := find_rule_labels(content)) else {})


def build_answer(turn: Json, text: str, timestamp: str, labels: Json | None = None) -> Json | None:
    """Return the message of a final answer; None if it is empty, or may repeat a private part: its prompt had one, or was not seen."""
    content = "" if turn.get("is_private", True) else _clean(text)
    if not content:
        return None
    message = {"id": to_id(f"{turn['id']}-{checksum(content)}"), "role": "assistant", "content": content}
    return message | {"timestamp": timestamp} | ({"metadata": labels} if labels else {})


def build_decision(turn: Json, text: str, timestamp: str) -> Json | None:
    """Return the message of a plan, or of a question with the user's answer. It is the agent's, so that it stays in its turn."""
    turn["is_private"] = turn.get("is_private", True) or has_private_part(text)
    return build_answer(turn, text, timestamp)


def build_work_labels(branch: str, paths: Sequence[str], root: str) -> Json:
    """Return the metadata of an answer: the branch, and the files within `root` that its turn has changed."""
    files = [path.relative_to(root) for each in paths if (path := PurePath(root, each)).is_relative_to(root)]
    names = [to_id(file.as_posix()) for file in dict.fromkeys(files)][:FILES_MAX]
    return ({"branch": to_id(branch)} if branch else {}) | ({"files": names} if names else {})


def clean_prompt(text: str) -> str:
    """Return what the user typed, without secrets and the notes of an editor; empty for a prompt that the host has made."""
    text = redact_blocks(text).lstrip()
    if text.startswith(_EDITOR_HEADINGS):
        text = re.split(r"(?m)^## My request(?: for \w{1,20}+)?:", text, maxsplit=1)[-1]
    if "<ide_" in text:
        text = _remove_editor_blocks(text)
    content = _clean(text)
    return "" if content.startswith(_HOST_PROMPTS) else content


def _remove_editor_blocks(text: str) -> str:
    for name in ("ide_opened_file", "ide_selection", "ide_diagnostics"):
        first, *others = text.split(f"<{name}>")
        parts = (each.partition(f"</{name}>") for each in others)
        text = first + "".join(after if is_closed else f"<{name}>{inside}" for inside, is_closed, after in parts)
    return text


def _clean(text: str) -> str:
    text = redact_blocks(text)
    if len(text) > HEAD_CHARACTERS + TAIL_CHARACTERS:
        # Half of a secret would not be recognized, nor would one without its name.
        head, tail = text[:HEAD_CHARACTERS].rsplit(maxsplit=1), text[-TAIL_CHARACTERS:].split(maxsplit=3)
        text = f"{''.join(head[:1])} […] {''.join(tail[-1:])}"
    return redact(text).strip().encode(errors="replace").decode()
