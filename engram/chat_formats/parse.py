"""Parses a chat API message into its role, its text, and the JSON that is needed to restore it.

The stored JSON is the message as it was sent, without the fields that engram stores itself. The text is not stored twice: where it
occurs in one piece, it is replaced by `TEXT_PLACEHOLDER`, an empty object, which no API uses in those positions.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, get_args

import msgspec

from engram.errors import InvalidError
from engram.events import Role

OWN: Final = frozenset({"id", "name", "timestamp", "metadata", "data"})
"""Fields of a message that engram stores itself, besides `role` and `content`."""

TEXT: Final[Mapping[str, Any]] = {}

ROLES: Final[Mapping[str, Role]] = {
    **{role: role for role in get_args(Role)},
    "developer": "system",
    "function": "tool",
}
"""Engram's role for each role of the chat APIs."""

ITEMS: Final[Mapping[str, Role]] = {
    "reasoning": "assistant",
    "program": "assistant",
    "program_output": "tool",
    "mcp_list_tools": "assistant",
    "mcp_approval_request": "assistant",
    "mcp_approval_response": "user",
    "compaction": "assistant",
}
"""Roles for the item types of OpenAI's Responses API that have none, except calls and their outputs."""

_TEXTS: Final = ("text", "input_text", "output_text", "refusal")
_SILENT: Final = frozenset({"thinking", "redacted_thinking", "reasoning", "compaction"})
"""Types of parts whose text is not shown to the user."""

_STREAMS: Final = ("stdout", "stderr")
"""Output streams of a shell command. Its result is not a content part, and has no type."""

_SAYING: Final = ("tool_calls", "tool_call_id", "function_call", "audio", "stop_reason")
"""Fields that make a message valid without a text."""


class ParsedMessage(NamedTuple):
    """A message in the form that engram stores."""

    role: Role
    text: str
    """Empty if the message has no text."""
    original: str | None
    """The JSON that was sent; None if it has nothing but the role and the text."""


def parse_message(message: Mapping[str, Any], place: str = "") -> ParsedMessage:
    """Parse a chat API message. `field_path` is the prefix of field names in errors.

    Raises:
        InvalidError: It has no role, its content is invalid, or it has neither text nor other content.
    """
    role = _role(message, place)
    content = message.get("content")
    if content is not None and not isinstance(content, str | list):
        raise InvalidError(f"{place}content is {_noun(content)}; it takes a string, or an array of parts")
    text = content if isinstance(content, str) else "\n".join(_runs(_parts(content or [], f"{place}content")))
    text = text if text.strip() else _spoken(message, place)
    kept = {key: value for key, value in message.items() if key == "content" or not (key in OWN or value is None)}
    if not (text or message.get("data") is not None or _says_something(kept)):
        raise InvalidError(f"{place}content {_lack(message)}")
    if text and kept == {"role": role, "content": text}:
        return ParsedMessage(role, text, None)
    return ParsedMessage(role, text, msgspec.json.encode(without_text(kept, text)).decode())


def role_of_item(kind: object) -> Role | None:
    """Return the role for the type of a Responses API item that has no role; None if the type is unknown."""
    if not isinstance(kind, str):
        return None
    if kind.endswith("_call_output"):
        return "tool"
    return "assistant" if kind.endswith("_call") else ITEMS.get(kind)


def _role(message: Mapping[str, Any], place: str) -> Role:
    if message.get("role") is None:
        role = role_of_item(message.get("type"))
        if role is None:
            raise InvalidError(f"{place}role is missing")
        return role
    role = ROLES.get(message["role"]) if isinstance(message["role"], str) else None
    if role is None:
        raise InvalidError(f"{place}role is {_noun(message['role'])}; it takes {' or '.join(map(repr, ROLES))}")
    return role


def _spoken(message: Mapping[str, Any], place: str) -> str:
    """Return the text of a message whose content has none: a refusal, an audio transcript, or a tool's output."""
    refusal, audio, output = message.get("refusal"), message.get("audio"), message.get("output")
    spoken = refusal or (audio.get("transcript") if isinstance(audio, dict) else None) or output
    if isinstance(spoken, list):
        spoken = "\n".join(_runs(_parts(spoken, f"{place}output")))
    return spoken if isinstance(spoken, str) and spoken.strip() else ""


class _Piece(NamedTuple):
    """A text, and whether it has citations, which split a text into fragments."""

    text: str
    is_cited: bool


def _runs(pieces: Iterator[_Piece | None]) -> Iterator[str]:
    """Yield the texts. Adjacent fragments are joined if one of them has citations."""
    run: list[_Piece] = []
    for piece in (*pieces, None):
        if piece is not None:
            run.append(piece)
            continue
        texts = [each.text for each in run]
        if any(each.is_cited for each in run):
            texts = ["".join(texts)]
        yield from (text for text in texts if text.strip())
        run = []


def _parts(parts: Sequence[Any], place: str) -> Iterator[_Piece | None]:
    """Yield the texts of `parts` in order, and None for each part that is not text."""
    for number, part in enumerate(parts):
        if not isinstance(part, dict):
            raise InvalidError(
                f"{place} is an array; it takes a string, or parts that are objects, which {number} is not"
            )
        if "stdout" in part:
            yield from (_Piece(part[name], is_cited=False) for name in _STREAMS if isinstance(part.get(name), str))
        else:
            yield from _part(part, f"{place}[{number}]")


def _part(part: Mapping[str, Any], place: str) -> Iterator[_Piece | None]:
    kind = part.get("type", "text")
    if not isinstance(kind, str):
        raise InvalidError(f"{place}.type is {_noun(kind)}; it takes a string")
    if kind in _TEXTS:
        yield _Piece(_text(part, "refusal" if kind == "refusal" else "text", place), bool(part.get("citations")))
        return
    yield None
    if kind in _SILENT:
        return
    source = part.get("source") if kind == "document" else None
    if isinstance(source, dict):
        if source.get("type") == "text":
            yield _Piece(_text(source, "data", f"{place}.source"), is_cited=False)
        part = source
    inner = part.get("content")
    if isinstance(inner, str):
        yield _Piece(inner, is_cited=False)
    elif isinstance(inner, dict | list):
        yield from _parts(inner if isinstance(inner, list) else [inner], f"{place}.content")
    yield None


def _text(part: Mapping[str, Any], key: str, place: str) -> str:
    text = part.get(key)
    if isinstance(text, dict):
        text = text.get("value")  # the form of OpenAI's Assistants API
    if not isinstance(text, str):
        raise InvalidError(f"{place}.{key} is {'missing' if key not in part else _noun(part[key])}; it takes a string")
    return text


def _says_something(message: Mapping[str, Any]) -> bool:
    """Return whether a message without text has other content: tool calls, an image, or an empty tool result.

    An assistant's message may be empty: models produce such messages, and clients send them back with the conversation.
    """
    content = message.get("content")
    return (
        message.get("role") in {None, "function"}
        or (message.get("role") == "assistant" and "content" in message and not isinstance(content, list))
        or any(message.get(key) for key in _SAYING)
        or (isinstance(content, list) and any(part.get("type", "text") not in _TEXTS for part in content))
    )


def _lack(message: Mapping[str, Any]) -> str:
    if "content" not in message:
        return "is missing"
    return "must not be blank" if message["content"] is not None else "is null; it takes a string"


def without_text(kept: Mapping[str, Any], text: str) -> Mapping[str, Any]:
    """Return a message with `TEXT_PLACEHOLDER` wherever its text occurs in one piece."""
    content = kept.get("content")
    if not text or not content:
        return kept
    if content == text:
        return {**kept, "content": TEXT}
    if isinstance(content, list):
        return {**kept, "content": [{**part, "text": TEXT} if has_text(part, text) else part for part in content]}
    return kept


def has_text(part: Mapping[str, Any], text: object) -> bool:
    """Return whether `part` is a text part whose text is `text`."""
    return part.get("type", "text") in _TEXTS and part.get("text") == text


def _noun(value: object) -> str:
    if isinstance(value, dict | list):
        return "an object" if isinstance(value, dict) else "an array"
    return repr(value[:64]) if isinstance(value, str) else msgspec.json.encode(value).decode()[:64]
