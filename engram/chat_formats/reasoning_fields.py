"""Removes a model's reasoning from its reply, so that its API still takes the reply back. Pure."""

from collections.abc import Iterable, Sequence
from typing import Final

from engram.chat_formats.render import REASONING_FIELDS, Message
from engram.chat_formats.thinking import strip_thinking

_REQUIRED_FIELD: Final = "reasoning_content"
_BLANK: Final = " "
"""With tools, DeepSeek and Kimi refuse a reply that lacks this field, and some of their models an empty one."""

_INDEPENDENT_ITEM_TYPES: Final = frozenset({"reasoning", "function_call", "custom_tool_call"})


def strip_all_reasoning(reply: Message) -> Message:
    """Return a reply without any thinking or reasoning, which only suits one without calls."""
    return {key: value for key, value in strip_thinking(reply).items() if key not in REASONING_FIELDS}


def strip_reasoning_fields(reply: Message) -> Message:
    """Return a reply without thinking or reasoning. Gemini's signatures stay, since it refuses a call without them."""
    stripped = strip_all_reasoning(reply)
    details = reply.get("reasoning_details") or ()
    if signatures := [each for each in details if str(each.get("format")).startswith("google")]:
        stripped["reasoning_details"] = signatures
    return stripped | copy_required_fields(reply)


def copy_required_fields(reply: Message) -> Message:
    """Return the fields that any reply of this model must have, blank."""
    return {_REQUIRED_FIELD: _BLANK} if _REQUIRED_FIELD in reply else {}


def add_required_fields(messages: Sequence[Message], stored_replies: Iterable[Message]) -> list[Message]:
    """Return a chat in which each reply has the fields that all stored ones have, also if it was rewritten or filled in."""
    fields: Message = {}
    for reply in stored_replies:
        if not (fields := copy_required_fields(reply)):
            break
    return [fields | each if each.get("role") == "assistant" else each for each in messages]


def is_reasoning_item(item: Message) -> bool:
    """Return whether an item of the Responses API is nothing but reasoning."""
    return item.get("type") == "reasoning"


def needs_reasoning_item(item: Message) -> bool:
    """Return whether a model's item is of a built-in tool, which comes back only with the rest of its response."""
    return bool(item) and "role" not in item and item.get("type") not in _INDEPENDENT_ITEM_TYPES
