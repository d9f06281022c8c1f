"""The conversation of a prompt as turns that a provider accepts. Pure."""

from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby
from operator import itemgetter
from typing import Final

from engram.chat_formats.provider_tools import find_paused_dialect
from engram.chat_formats.render import Dialect, Message
from engram.projections.primary.rows import MessageRow
from engram.recall.context.layout.render import GAP_MARKER
from engram.recall.context.packing import chat_messages
from engram.recall.context.packing.cache_markers import TEXT_TYPES, drop_markers

PLACEHOLDER_FIRST_TURN: Final = "(the assistant speaks first)"
"""APIs and chat templates want the user to begin. A conversation that is cut begins with a note that says so."""

PLACEHOLDER_LAST_TURN: Final = "(no new message)"
"""APIs refuse a prompt that ends with the assistant's turn."""

PLACEHOLDER_ANSWER: Final = "(no answer)"
"""Strict chat templates refuse a user's turn after a tool's result."""

LINES_HEADING: Final = "[your earlier steps, shortened]"


def build_prompt_turns(
    conversation: Sequence[MessageRow],
    notes: Mapping[int, str],
    left_out_tokens: Mapping[int, int],
    last_note: str,
    dialect: Dialect,
) -> list[Message]:
    """Return the turns. The user says each of the `notes` before the message of its ordinal, and `last_note` at the end.

    Nothing may follow a paused reply, so then `last_note` comes first.
    """
    turns: Iterable[Message] = chat_messages.iter_api_messages(conversation, notes, left_out_tokens, dialect)
    if dialect == "anthropic":
        turns = chat_messages.to_anthropic_turns(turns)
    elif dialect == "openai":
        turns = _append_notes_to_results(chat_messages.to_openai_turns(turns))
    messages = _alternate(map(drop_markers, turns), dialect)
    if messages and find_paused_dialect(conversation[-1]) == dialect:
        return _alternate([{"role": "user", "content": last_note}, *messages], dialect) if last_note else messages
    if last_note or not messages or messages[-1].get("role") == "assistant":
        return _alternate([*messages, {"role": "user", "content": last_note or PLACEHOLDER_LAST_TURN}], dialect)
    return messages


def _append_notes_to_results(messages: Iterable[Message]) -> list[Message]:
    """Put lines and marks between two steps after the first one's result. A user's turn there would need a made-up answer."""
    turns: list[Message] = []
    for role, group in groupby(messages, itemgetter("role")):
        row = list(group)
        if role == "user" and turns and turns[-1]["role"] == "tool" and _are_own_notes(row):
            contents = [each["content"] for each in (turns[-1], *row) if each["content"]]
            turns[-1] = {**turns[-1], "content": chat_messages.join_contents(contents)}
        else:
            turns += row
    return turns


def _are_own_notes(messages: Sequence[Message]) -> bool:
    """A user's text that begins like one has its speaker before it."""
    first, *others = (each["content"] if isinstance(each["content"], str) else "" for each in messages)
    return first.startswith((GAP_MARKER, f"tool: {LINES_HEADING}")) and all(
        text.startswith((GAP_MARKER, "tool: ")) for text in others
    )


def _alternate(messages: Iterable[Message], dialect: Dialect) -> list[Message]:
    """Return the messages so that the user begins, and no role follows itself. A model's items of the Responses API stay apart."""
    turns: list[Message] = []
    for message in messages:
        role, last_role = message.get("role"), turns[-1].get("role") if turns else None
        if not turns and role not in {"user", "developer"}:  # the latter adds tools
            turns.append({"role": "user", "content": PLACEHOLDER_FIRST_TURN})
        elif role == "user" and last_role in {"tool", "function"}:
            turns.append({"role": "assistant", "content": PLACEHOLDER_ANSWER})
        elif role == last_role and _can_be_continued(turns[-1], dialect):
            turns[-1] = _join_messages(turns[-1], message, dialect)
            continue
        turns.append(message)
    return list(map(_drop_empty_name, turns))


def _drop_empty_name(turn: Message) -> Message:
    return turn if turn.get("name", "") is not None else {key: value for key, value in turn.items() if key != "name"}


def _can_be_continued(message: Message, dialect: Dialect) -> bool:
    if message.get("role") == "assistant":
        # LiteLLM rebuilds the blocks of each reply from its own fields, and then joins the replies itself.
        return dialect == "openai" and message.keys().isdisjoint(("provider_specific_fields", "thinking_blocks"))
    return message.get("role") == "user"


def _join_messages(first: Message, second: Message, dialect: Dialect) -> Message:
    contents = [each["content"] for each in (first, second) if each["content"]]
    joined = {**first, **second, "content": chat_messages.join_contents(contents, TEXT_TYPES[dialect]) or None}
    if "name" in first and "name" in second and first["name"] != second["name"]:  # the text says who said what
        joined["name"] = None
    if "images" in first and "images" in second:
        joined["images"] = [*first["images"], *second["images"]]
    return joined
