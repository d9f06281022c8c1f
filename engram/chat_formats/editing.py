"""Gives a stored message new words, and keeps what else it has: pictures, files, tool calls and its link. Pure."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from engram.chat_formats.parse import HIDDEN_PART_TYPES, SOUND_PART_TYPES, TEXT_PART_TYPES, ParsedMessage, parse_message
from engram.chat_formats.render import StoredMessage, restore_original
from engram.errors import InvalidError

_ECHO_FIELDS: Final = frozenset(
    {
        "annotations",
        "audio",
        "refusal",
        "stop_details",
        "thinking",
        "reasoning",
        "reasoning_content",
        "reasoning_details",
    }
)
_ECHO_PART_TYPES: Final = frozenset({*TEXT_PART_TYPES, *SOUND_PART_TYPES, *HIDDEN_PART_TYPES})
"""The fields and parts that have the old words, or may quote them."""


def replace_content(message: StoredMessage, content: str | Sequence[Mapping[str, Any]]) -> ParsedMessage:
    """Return a message with a new text, or with new parts in place of all its parts.

    Raises:
        InvalidError: The content is invalid, or a text would not replace all of the old words.
    """
    sent = None if message.original is None else restore_original(message.original, message.text)
    if not isinstance(sent, dict):
        return parse_message({"role": message.role, "content": content})
    edited = {name: value for name, value in sent.items() if name not in _ECHO_FIELDS}
    field = "output" if "output" in edited and "content" not in edited else "content"
    parts = edited.get(field)
    edited[field] = _replace_words(parts, content) if isinstance(parts, list) and isinstance(content, str) else content
    parsed = parse_message(edited)
    if isinstance(content, str) and parsed.text != content:
        raise InvalidError(
            "content is a text, but the message has words in other parts, such as a tool's result; give all its parts instead"
        )
    return parsed


def _replace_words(parts: Sequence[Any], text: str) -> list[Any]:
    """The text takes the place and the type of the first text part."""
    types = [part.get("type", "text") if isinstance(part, dict) else "text" for part in parts]
    position = next((position for position, kind in enumerate(types) if kind in _ECHO_PART_TYPES), 0)
    kind = next((kind for kind in types if kind in {"input_text", "output_text"}), "text")
    kept = [part for part, each in zip(parts, types, strict=True) if each not in _ECHO_PART_TYPES]
    kept.insert(position, {"type": kind, "text": text})
    return kept
