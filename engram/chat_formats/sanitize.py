"""Removes malformed fields and parts from a stored message. It may be any JSON: messages are stored as they were sent or imported.

A field or part that does not have the shape of the chat APIs is dropped, as they would reject it. Fields that engram never reads are
not checked.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec import Struct

Message = dict[str, Any]


class _FunctionSchema(Struct):
    """The function of a tool call."""

    name: str | None = None
    arguments: str | dict[str, Any] | None = None
    input: str | dict[str, Any] | None = None


class _ToolCallSchema(Struct):
    """A call of a tool."""

    id: str | None = None
    function: _FunctionSchema | None = None
    custom: _FunctionSchema | None = None


class _MessageSchema(Struct):
    """The fields of a message that engram reads."""

    role: str = ""
    name: str | None = None
    type: str | None = None
    content: str | list[Any] | None = None
    refusal: str | None = None
    reasoning_content: str | None = None
    reasoning: str | None = None
    reasoning_details: list[dict[str, Any]] | None = None
    reasoning_items: list[dict[str, Any]] | None = None
    thinking: str | None = None
    thinking_blocks: list[dict[str, Any]] | None = None
    provider_specific_fields: dict[str, Any] | None = None
    extra_content: dict[str, Any] | None = None
    images: list[str | dict[str, Any]] | None = None
    tool_name: str | None = None
    approval_request_id: str | None = None
    audio: dict[str, Any] | None = None
    function_call: _FunctionSchema | None = None
    tool_calls: list[dict[str, Any]] | None = None
    tool_call_id: str | None = None
    call_id: str | None = None


class _ToolUseSchema(Struct):
    id: str | None = None
    name: str | None = None


class _ToolResultSchema(Struct):
    tool_use_id: str | None = None
    content: str | list[Any] | None = None


class _ContainerSchema(Struct):
    content: str | list[Any] | None = None


class _TextPartSchema(Struct):
    text: str | dict[str, Any]


class _RefusalPartSchema(Struct):
    refusal: str


class _ImageUrlSchema(Struct):
    url: str | None = None


class _ImagePartSchema(Struct):
    image_url: str | _ImageUrlSchema | None = None


class _FilePartSchema(Struct):
    file: dict[str, Any] | None = None


class _SourceSchema(Struct):
    type: str | None = None


class _Base64SourceSchema(Struct):
    media_type: str
    data: str


class _UrlSourceSchema(Struct):
    url: str


class _TextSourceSchema(Struct):
    data: str


class _MediaPartSchema(Struct):
    source: _SourceSchema


TOOL_OUTPUT_TYPES: Final = frozenset({"function_call_output", "custom_tool_call_output"})
"""Items whose output has parts as a message has them; that of a shell has others."""

_MEDIA_TYPES: Final = ("image", "document")
_PART_SCHEMAS: Final[Mapping[str, type[Struct]]] = {
    **dict.fromkeys(("text", "input_text", "output_text"), _TextPartSchema),
    **dict.fromkeys(("image_url", "input_image"), _ImagePartSchema),
    **dict.fromkeys(("file", "input_file"), _FilePartSchema),
    **dict.fromkeys(_MEDIA_TYPES, _MediaPartSchema),
    "refusal": _RefusalPartSchema,
    "search_result": _ContainerSchema,
    "tool_use": _ToolUseSchema,
    "tool_result": _ToolResultSchema,
}
_SOURCE_SCHEMAS: Final[Mapping[str | None, type[Struct]]] = {
    "base64": _Base64SourceSchema,
    "url": _UrlSourceSchema,
    "text": _TextSourceSchema,
    "content": _ContainerSchema,
}


def sanitize_message(message: object) -> Message:
    """Return a chat API message without its malformed fields and parts."""
    if not isinstance(message, dict):
        return {}
    if not _matches_schema(message, _MessageSchema):
        message = {key: value for key, value in message.items() if _matches_schema({key: value}, _MessageSchema)}
    part_fields = ("content", "output") if message.get("type") in TOOL_OUTPUT_TYPES else ("content",)
    parts = {key: _sanitize_parts(message[key]) for key in part_fields if isinstance(message.get(key), list)}
    calls = message.get("tool_calls")
    if calls:
        parts["tool_calls"] = [call for call in calls if _matches_schema(call, _ToolCallSchema)]
    return {**message, **parts} if parts else message


def _sanitize_parts(parts: Sequence[object]) -> Sequence[Message]:
    return [_sanitize_part(part) for part in parts if isinstance(part, dict) and _is_valid_part(part)]


def _is_valid_part(part: Message) -> bool:
    kind = part.get("type", "text")
    if not isinstance(kind, str) or not _matches_schema(part, _PART_SCHEMAS.get(kind, Struct)):
        return False
    source = part["source"] if kind in _MEDIA_TYPES else {}
    return _matches_schema(source, _SOURCE_SCHEMAS.get(source.get("type"), Struct))


def _sanitize_part(part: Message) -> Message:
    """Sanitize the parts nested in a valid part, and convert its text to a string."""
    text, source = part.get("text"), part.get("source")
    if isinstance(text, dict):  # the form of OpenAI's Assistants API
        value = text.get("value")
        part = {**part, "text": value if isinstance(value, str) else ""}
    if isinstance(source, dict):
        part = {**part, "source": _sanitize_nested_content(source)}
    return _sanitize_nested_content(part)


def _sanitize_nested_content(value: Message) -> Message:
    content = value.get("content")
    return {**value, "content": _sanitize_parts(content)} if isinstance(content, list) else value


def _matches_schema(value: Mapping[str, Any], schema: type[Struct]) -> bool:
    try:
        msgspec.convert(value, schema)
    except msgspec.ValidationError:
        return False
    return True
