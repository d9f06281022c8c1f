"""Validates the stored JSON of messages before it is recorded, and compares it for the fold.

The comparisons are part of the fold, so their results must be the same in every version.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from engram.errors import InvalidError

DEPTH_MAX: Final = 100
"""Maximum nesting of arrays and objects. The fold decodes this JSON, so every node must be able to read what another accepted."""

_ACTION_FIELDS: Final = (
    "tool_calls", "tool_call_id", "function_call", "call_id", "arguments", "input", "output", "action", "operation",
)  # fmt: skip
"""Fields with tool calls and results. Other fields may differ when the same message is sent again."""

_TEXT_PART_TYPES: Final = ("text", "input_text", "output_text", "refusal")
"""Types of parts that are compared as the text of the message."""

_CACHE_CONTROL: Final = "cache_control"
"""Clients of Anthropic's API move it from message to message while a conversation grows."""


def check_json(field: str, text: str) -> object:
    """Validate JSON that is to be stored, and return its value.

    Raises:
        InvalidError: It is not JSON, has several lines, or is nested too deeply.
    """
    try:
        value = msgspec.json.decode(text)
    except (msgspec.MsgspecError, UnicodeError, RecursionError) as error:
        raise InvalidError(f"{field} is not JSON: {error}") from None
    if "\n" in text or "\r" in text:
        raise InvalidError(f"{field} has several lines; it takes compact JSON")
    check_depth(field, value)
    return value


def check_depth(field: str, value: object) -> None:
    """Raise InvalidError if JSON is nested too deeply. A decoder takes far more levels than Python code can recurse through."""
    if exceeds_depth(value, DEPTH_MAX):
        raise InvalidError(f"{field} has more than {DEPTH_MAX} arrays and objects inside one another")


def is_same_json(one: str, other: str | None) -> bool:
    """Return whether two JSON texts are equal, ignoring the order of keys."""
    return other is not None and _to_canonical_json(msgspec.json.decode(one)) == _to_canonical_json(
        msgspec.json.decode(other)
    )


def has_same_calls_and_media(one: str, other: str | None) -> bool:
    """Return whether `one` has no tool calls, tool results or media, or the same as `other`. Both are as `parse_message` stores them."""
    actions = _extract_calls_and_media(one)
    return not actions or _to_canonical_json(actions) == _to_canonical_json(
        {} if other is None else _extract_calls_and_media(other)
    )


def _extract_calls_and_media(original: str) -> Mapping[str, Any]:
    message = msgspec.json.decode(original)
    if not isinstance(message, dict):  # an import may have stored any JSON
        message = {"content": [message]}
    content = message.get("content")
    parts = content if isinstance(content, list) else ()
    actions = {key: message[key] for key in _ACTION_FIELDS if key in message}
    actions["content"] = [
        part for part in parts if not isinstance(part, dict) or part.get("type", "text") not in _TEXT_PART_TYPES
    ]
    return {key: _strip_nulls_and_cache_control(value) for key, value in actions.items() if value}


def _strip_nulls_and_cache_control(value: Any) -> Any:
    """Return a value without `cache_control` fields and null fields."""
    if isinstance(value, dict):
        return {
            key: _strip_nulls_and_cache_control(each)
            for key, each in value.items()
            if each is not None and key != _CACHE_CONTROL
        }
    return [_strip_nulls_and_cache_control(each) for each in value] if isinstance(value, list) else value


def _to_canonical_json(value: object) -> bytes:
    return msgspec.json.encode(value, order="sorted")


def exceeds_depth(value: object, depth: int) -> bool:
    """Return whether JSON has more than `depth` arrays and objects inside one another."""
    level = [value]
    for _ in range(depth + 1):
        outer = [each for each in level if isinstance(each, dict | list)]
        if not outer:
            return False
        level = [inner for each in outer for inner in (each.values() if isinstance(each, dict) else each)]
    return True
