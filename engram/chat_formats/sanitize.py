"""Removes malformed fields and parts from a stored message. It may be any JSON: messages are stored as they were sent or imported.

A field or part that does not have the shape of the chat APIs is dropped, as they would reject it. Fields that engram never reads are
not checked.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec import Struct

Message = dict[str, Any]


class _Called(Struct):
    """The function of a tool call."""

    name: str | None = None
    arguments: str | dict[str, Any] | None = None
    input: str | dict[str, Any] | None = None


class _Call(Struct):
    """A call of a tool."""

    id: str | None = None
    function: _Called | None = None
    custom: _Called | None = None


class _Fields(Struct):
    """The fields of a message that engram reads."""

    role: str = ""
    name: str | None = None
    type: str | None = None
    content: str | list[Any] | None = None
    refusal: str | None = None
    reasoning_content: str | None = None
    reasoning: str | None = None
    reasoning_details: list[dict[str, Any]] | None = None
    audio: dict[str, Any] | None = None
    function_call: _Called | None = None
    tool_calls: list[dict[str, Any]] | None = None
    tool_call_id: str | None = None
    call_id: str | None = None


class _Use(Struct):
    id: str | None = None
    name: str | None = None


class _Result(Struct):
    tool_use_id: str | None = None
    content: str | list[Any] | None = None


class _Container(Struct):
    content: str | list[Any] | None = None


class _Text(Struct):
    text: str | dict[str, Any]


class _Refusal(Struct):
    refusal: str


class _Address(Struct):
    url: str | None = None


class _Shown(Struct):
    image_url: str | _Address | None = None


class _File(Struct):
    file: dict[str, Any] | None = None


class _Source(Struct):
    type: str | None = None


class _Encoded(Struct):
    media_type: str
    data: str


class _Linked(Struct):
    url: str


class _Plain(Struct):
    data: str


class _Media(Struct):
    source: _Source


_RESULTS: Final = frozenset({"function_call_output", "custom_tool_call_output"})
"""Items whose output has parts as a message has them; that of a shell has others."""

_MEDIA: Final = ("image", "document")
_PARTS: Final[Mapping[str, type[Struct]]] = {
    **dict.fromkeys(("text", "input_text", "output_text"), _Text),
    **dict.fromkeys(("image_url", "input_image"), _Shown),
    **dict.fromkeys(("file", "input_file"), _File),
    **dict.fromkeys(_MEDIA, _Media),
    "refusal": _Refusal,
    "search_result": _Container,
    "tool_use": _Use,
    "tool_result": _Result,
}
_SOURCES: Final[Mapping[str | None, type[Struct]]] = {
    "base64": _Encoded,
    "url": _Linked,
    "text": _Plain,
    "content": _Container,
}


def sanitize_message(message: object) -> Message:
    """Return a chat API message without its malformed fields and parts."""
    if not isinstance(message, dict):
        return {}
    if not _fits(message, _Fields):
        message = {key: value for key, value in message.items() if _fits({key: value}, _Fields)}
    looked_into = ("content", "output") if message.get("type") in _RESULTS else ("content",)
    parts = {key: _parts(message[key]) for key in looked_into if isinstance(message.get(key), list)}
    calls = message.get("tool_calls")
    if calls:
        parts["tool_calls"] = [call for call in calls if _fits(call, _Call)]
    return {**message, **parts} if parts else message


def _parts(parts: Sequence[object]) -> Sequence[Message]:
    return [_part(part) for part in parts if isinstance(part, dict) and _is_sound(part)]


def _is_sound(part: Message) -> bool:
    kind = part.get("type", "text")
    if not isinstance(kind, str) or not _fits(part, _PARTS.get(kind, Struct)):
        return False
    source = part["source"] if kind in _MEDIA else {}
    return _fits(source, _SOURCES.get(source.get("type"), Struct))


def _part(part: Message) -> Message:
    """Sanitize the parts nested in a valid part, and convert its text to a string."""
    text, source = part.get("text"), part.get("source")
    if isinstance(text, dict):  # the form of OpenAI's Assistants API
        value = text.get("value")
        part = {**part, "text": value if isinstance(value, str) else ""}
    if isinstance(source, dict):
        part = {**part, "source": _with_parts(source)}
    return _with_parts(part)


def _with_parts(value: Message) -> Message:
    content = value.get("content")
    return {**value, "content": _parts(content)} if isinstance(content, list) else value


def _fits(value: Mapping[str, Any], shape: type[Struct]) -> bool:
    try:
        msgspec.convert(value, shape)
    except msgspec.ValidationError:
        return False
    return True
