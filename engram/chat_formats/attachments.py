"""The parts of a message besides its text, as a request sends them: tool calls, tool results, reasoning, images and files. Pure."""

from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from engram.chat_formats.sanitize import TOOL_OUTPUT_TYPES

_BASIC_FIELDS: Final = frozenset({"role", "name", "content"})

MEDIA_TYPES: Final = frozenset(
    {
        "image",
        "image_url",
        "input_image",
        "document",
        "document_url",
        "file",
        "input_file",
        "input_audio",
        "input_video_reference",
        "video_url",
        "container_upload",
    }
)
"""Types of parts that are pictures, files or sounds, or name one."""

_PICTURE_FIELDS: Final[Mapping[object, str]] = {"image_generation_call": "result", "computer_call_output": "output"}
"""Where items of the Responses API have a picture, by their type."""

_UNSEARCHED_TYPES: Final = frozenset({"compaction", "reasoning_text"})
"""Types of parts whose words are not in the text of their message."""

_TEXT_SOURCE_TYPES: Final = frozenset({"text", "content"})
"""Types of a document's source that are text."""


class Attachments(NamedTuple):
    """The parts besides the text that cost tokens."""

    json: str
    """The parts as JSON; empty if there are none."""
    media: int
    """How many pictures, files and sounds there are; none of them is in `json`."""


def extract_attachments(messages: Sequence[Mapping[str, Any]], text: str) -> Attachments:
    """Return what the messages of a request contain besides their `text`."""
    fields: list[Mapping[str, Any]] = []
    media = 0
    for message in map(_strip_provider_data, messages):
        extra_fields = {
            key: value for key, value in message.items() if key not in _BASIC_FIELDS and value not in (None, text)
        }
        content = message.get("content")
        if message.get("type") in TOOL_OUTPUT_TYPES and isinstance(message.get("output"), list):
            content = extra_fields.pop("output")
        parts = content if isinstance(content, list) else []
        media += _count_media(parts) + len(extra_fields.pop("images", None) or ())
        if picture_field := _PICTURE_FIELDS.get(message.get("type")):
            media += bool(extra_fields.pop(picture_field, None))
        rest = _strip_text_and_media(parts)
        if extra_fields or rest:
            fields.append({**extra_fields, "content": rest} if rest else extra_fields)
    return Attachments(msgspec.json.encode(fields).decode() if fields else "", media)


def _strip_provider_data(item: Mapping[str, Any]) -> Mapping[str, Any]:
    """The OpenAI Agents SDK notes each item's origin, and has Claude's thinking three times. A model gets only the thinking, once."""
    match item:
        case {"type": "reasoning", "provider_data": {"thinking_blocks": blocks}}:
            return {"thinking_blocks": blocks}
        case {"provider_data": dict(data), **fields}:
            sent = {key: value for key, value in data.items() if key not in {"model", "response_id"}}
            return {**fields, "provider_data": sent or None}
        case _:
            return item


def _is_media(part: Mapping[str, Any]) -> bool:
    source = part.get("source")
    return part.get("type") in MEDIA_TYPES and not (
        isinstance(source, dict) and source.get("type") in _TEXT_SOURCE_TYPES
    )


def _count_media(parts: Sequence[Mapping[str, Any]]) -> int:
    inside = (part["content"] for part in parts if isinstance(part.get("content"), list))
    return sum(map(_is_media, parts)) + sum(map(_count_media, inside))


def _strip_text_and_media(parts: Sequence[Mapping[str, Any]]) -> Sequence[Mapping[str, Any]]:
    """Remove texts, images and files from `parts`, and drop the parts that have nothing else."""
    stripped = [_strip_part_text(part) for part in parts if not _is_media(part)]
    return [part for part in stripped if part.keys() - {"type"}]


def _strip_part_text(part: Mapping[str, Any]) -> Mapping[str, Any]:
    if part.get("type") in _UNSEARCHED_TYPES:
        return part
    is_text = part.get("type") == "document"  # whose source is text: `_is_media` has the others
    rest = {
        key: value
        for key, value in part.items()
        if value is not None and key not in {"text", "content"} and not (is_text and key == "source")
    }
    content = part.get("content")
    inside = _strip_text_and_media(content) if isinstance(content, list) else ()
    return {**rest, "content": inside} if inside else rest
