"""The conversation of a prompt as turns that a provider accepts. Pure."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec

from engram.chat_formats.render import Dialect, Message
from engram.projections.primary.rows import MessageRow
from engram.recall.context.packing import chat_messages
from engram.recall.context.packing.cache_markers import TEXT_TYPES, drop_markers

PLACEHOLDER_LAST_TURN: Final = "(no new message)"
"""APIs refuse a prompt that ends with the assistant's turn."""

PLACEHOLDER_ANSWER: Final = "(no answer)"
"""Strict chat templates refuse a user's turn after a tool's result."""


def build_prompt_turns(
    conversation: Sequence[MessageRow],
    notes: Mapping[int, str],
    left_out_tokens: Mapping[int, int],
    last_note: str,
    dialect: Dialect,
) -> list[Message]:
    """Return the turns. The user says each of the `notes` before the message of its ordinal, and `last_note` at the end."""
    if dialect == "anthropic":
        turns = msgspec.to_builtins(chat_messages.build_anthropic_messages(conversation, notes, left_out_tokens))
    else:
        turns = chat_messages.iter_api_messages(conversation, notes, left_out_tokens, dialect)
        turns = msgspec.to_builtins(chat_messages.to_openai_turns(turns)) if dialect == "openai" else turns
    messages = _alternate(map(drop_markers, turns), dialect)
    if last_note or not messages or messages[-1].get("role") == "assistant":
        return _alternate([*messages, {"role": "user", "content": last_note or PLACEHOLDER_LAST_TURN}], dialect)
    return messages


def _alternate(messages: Iterable[Message], dialect: Dialect) -> list[Message]:
    """Return the messages so that the user begins, and no role follows itself. A model's items of the Responses API stay apart."""
    turns: list[Message] = []
    for message in messages:
        role, last_role = message.get("role"), turns[-1].get("role") if turns else None
        if not turns and role != "user":
            turns.append({"role": "user", "content": chat_messages.PLACEHOLDER_FIRST_TURN})
        elif role == "user" and last_role in {"tool", "function"}:
            turns.append({"role": "assistant", "content": PLACEHOLDER_ANSWER})
        elif role == last_role and (role == "user" or (role == "assistant" and dialect == "openai")):
            contents = [each["content"] for each in (turns[-1], message) if each["content"]]
            turns[-1] |= {**message, "content": chat_messages.join_contents(contents, TEXT_TYPES[dialect]) or None}
            continue
        turns.append(message)
    return turns
