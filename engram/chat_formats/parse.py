"""Parses a chat API message into its role, its text, and the JSON that is needed to restore it.

The stored JSON is the message as it was sent, without the fields that engram stores itself. The text is not stored twice: where it
occurs in one piece, it is replaced by `TEXT_PLACEHOLDER`, an empty object, which no API uses in those positions.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, get_args

import msgspec

from engram.chat_formats.compare import check_depth
from engram.errors import InvalidError
from engram.events import Role

NATIVE_FIELDS: Final = frozenset({"id", "name", "timestamp", "metadata", "data", "private"})
"""Fields of a message that engram stores itself, besides `role` and `content`."""

TEXT_PLACEHOLDER: Final[Mapping[str, Any]] = {}

ROLES: Final[Mapping[str, Role]] = {
    **{role: role for role in get_args(Role)},
    "developer": "system",
    "function": "tool",
}
"""Engram's role for each role of the chat APIs."""

ROLE_BY_ITEM_TYPE: Final[Mapping[str, Role]] = {
    "reasoning": "assistant",
    "reasoning_deadline": "assistant",
    "current_time_reminder": "assistant",
    "configuration_update": "assistant",
    "program": "assistant",
    "program_output": "tool",
    "mcp_list_tools": "assistant",
    "mcp_approval_request": "assistant",
    "mcp_approval_response": "user",
    "compaction": "assistant",
    "tool_search_output": "tool",
}
"""Roles for the item types of OpenAI's Responses API that have none, except calls and their outputs."""

TEXT_PART_TYPES: Final = ("text", "input_text", "output_text", "refusal")
SOUND_PART_TYPES: Final = ("input_audio", "output_audio", "audio")
"""Types of parts that may have a transcript. The last is that of the Realtime API's beta."""

HIDDEN_PART_TYPES: Final = frozenset({"thinking", "redacted_thinking", "reasoning", "compaction"})
"""Types of parts whose text is not shown to the user."""

_SHELL_STREAMS: Final = ("stdout", "stderr")
"""Output streams of a shell command. Its result is not a content part, and has no type."""

_NON_TEXT_PAYLOAD_FIELDS: Final = (
    "tool_calls",
    "tool_call_id",
    "function_call",
    "audio",
    "stop_reason",
    "images",
    "tool_name",
    "thinking",
)
"""Fields that make a message valid without a text."""


class ParsedMessage(NamedTuple):
    """A message in the form that engram stores."""

    role: Role
    text: str
    """Empty if the message has no text."""
    original: str | None
    """The JSON that was sent; None if it has nothing but the role and the text."""


def parse_message(message: Mapping[str, Any], field_path: str = "") -> ParsedMessage:
    """Parse a chat API message. `field_path` is the prefix of field names in errors.

    Raises:
        InvalidError: It has no role, its content is invalid, or it has neither text nor other content.
    """
    role = _parse_role(message, field_path)
    for key, value in message.items():
        if isinstance(value, dict | list):
            check_depth(f"{field_path}{key}", value)
    content = message.get("content")
    if content is not None and not isinstance(content, str | list):
        raise InvalidError(
            f"{field_path}content is {_describe_value(content)}; it takes a string, or an array of parts"
        )
    text = content if isinstance(content, str) else join_texts(content or [], f"{field_path}content")
    text = _add_field_words(text, message) or _read_output(message, field_path)
    stored = {
        key: value for key, value in message.items() if key == "content" or not (key in NATIVE_FIELDS or value is None)
    }
    if not (text or message.get("data") is not None or _has_non_text_payload(stored)):
        raise InvalidError(f"{field_path}content {_describe_missing_content(message)}")
    if text and stored == {"role": role, "content": text}:
        return ParsedMessage(role, text, None)
    return ParsedMessage(role, text, msgspec.json.encode(replace_text_with_placeholder(stored, text)).decode())


def join_texts(parts: Sequence[Any], field_path: str) -> str:
    """Return the text of a message's parts.

    Raises:
        InvalidError: A part is invalid.
    """
    return "\n".join(_join_cited_fragments(_extract_fragments(parts, field_path)))


def is_transcribed(part: Mapping[str, Any]) -> bool:
    """Return whether a part is a sound with its words."""
    return bool(read_transcript(part))


def read_transcript(part: Mapping[str, Any]) -> str:
    """Return the words of a sound; empty for another part, and for a sound that comes without them."""
    if part.get("type") not in SOUND_PART_TYPES:
        return ""
    return _keep_words(part.get("transcript")) or _keep_words(part.get("text"))


def read_field_words(message: Mapping[str, Any]) -> dict[str, str]:
    """Return what a reply says beside its content, by field: a transcript, a refusal, or why Claude has refused."""
    words = {
        "audio": _read_inner_words(message.get("audio"), "transcript"),
        "refusal": _keep_words(message.get("refusal")),
        "stop_details": _read_inner_words(message.get("stop_details"), "explanation"),
    }
    return {field: text for field, text in words.items() if text}


def _read_inner_words(value: object, key: str) -> str:
    return _keep_words(value.get(key)) if isinstance(value, dict) else ""


def _keep_words(value: object) -> str:
    return value if isinstance(value, str) and value.strip() else ""


def role_for_item_type(kind: object) -> Role | None:
    """Return the role for the type of a Responses API item that has no role; None if the type is unknown."""
    if not isinstance(kind, str):
        return None
    if kind.endswith("_call_output"):
        return "tool"
    return "assistant" if kind.endswith("_call") else ROLE_BY_ITEM_TYPE.get(kind)


def _parse_role(message: Mapping[str, Any], field_path: str) -> Role:
    if message.get("role") is None:
        role = role_for_item_type(message.get("type"))
        if role is not None:
            return role
        if message.get("type") in (None, "message"):
            raise InvalidError(f"{field_path}role is missing")
        raise InvalidError(
            f"{field_path}role is missing, and type is {_describe_value(message['type'])}, "
            "which is no item that a prompt can give back"
        )
    if _is_tool_list(message):
        if message["role"] != "developer":
            raise InvalidError(
                f"{field_path}role is {_describe_value(message['role'])}; "
                "the Responses API takes additional_tools back only with 'developer'"
            )
        return "assistant"  # as a system message it would become a part of the app's prompt, which is only text
    role = ROLES.get(message["role"]) if isinstance(message["role"], str) else None
    if role is None:
        raise InvalidError(
            f"{field_path}role is {_describe_value(message['role'])}; it takes {' or '.join(map(repr, ROLES))}"
        )
    return role


def _is_tool_list(message: Mapping[str, Any]) -> bool:
    return message.get("type") == "additional_tools" and "content" not in message


def _add_field_words(text: str, message: Mapping[str, Any]) -> str:
    """Return the text of a message's content with its other words. Gateways and apps may have copied these into the content."""
    others = [words for words in read_field_words(message).values() if words.strip() not in text]
    return "\n".join(filter(_keep_words, [text, *others]))


def _read_output(message: Mapping[str, Any], field_path: str) -> str:
    """Return the text of a tool's output."""
    field = "result" if message.get("type") == "program_output" else "output"
    output = message.get(field)
    return _keep_words(join_texts(output, f"{field_path}{field}") if isinstance(output, list) else output)


class _TextFragment(NamedTuple):
    """A text, and whether it has citations, which split a text into fragments."""

    text: str
    is_cited: bool


def _join_cited_fragments(pieces: Iterator[_TextFragment | None]) -> Iterator[str]:
    """Yield the texts. Adjacent fragments are joined if one of them has citations."""
    run: list[_TextFragment] = []
    for piece in (*pieces, None):
        if piece is not None:
            run.append(piece)
            continue
        texts = [each.text for each in run]
        if any(each.is_cited for each in run):
            texts = ["".join(texts)]
        yield from (text for text in texts if text.strip())
        run = []


def _extract_fragments(parts: Sequence[Any], field_path: str) -> Iterator[_TextFragment | None]:
    """Yield the texts of `parts` in order, and None for each part that is not text."""
    for number, part in enumerate(parts):
        if not isinstance(part, dict):
            raise InvalidError(
                f"{field_path} is an array; it takes a string, or parts that are objects, which {number} is not"
            )
        if "stdout" in part:
            yield from (
                _TextFragment(part[name], is_cited=False) for name in _SHELL_STREAMS if isinstance(part.get(name), str)
            )
        else:
            yield from _extract_part_fragments(part, f"{field_path}[{number}]")


def _extract_part_fragments(part: Mapping[str, Any], field_path: str) -> Iterator[_TextFragment | None]:
    kind = part.get("type", "text")
    if not isinstance(kind, str):
        raise InvalidError(f"{field_path}.type is {_describe_value(kind)}; it takes a string")
    if kind in TEXT_PART_TYPES:
        yield _TextFragment(
            _require_text(part, "refusal" if kind == "refusal" else "text", field_path), bool(part.get("citations"))
        )
        return
    yield None
    if kind in HIDDEN_PART_TYPES:
        return
    yield _TextFragment(_read_own_words(part, field_path), is_cited=False)
    source = part.get("source") if kind == "document" else None
    if isinstance(source, dict):
        if source.get("type") == "text":
            yield _TextFragment(_require_text(source, "data", f"{field_path}.source"), is_cited=False)
        part = source
    inner = part.get("content")
    if isinstance(inner, str):
        yield _TextFragment(inner, is_cited=False)
    elif isinstance(inner, dict | list):
        yield from _extract_fragments(inner if isinstance(inner, list) else [inner], f"{field_path}.content")
    yield None


def _read_own_words(part: Mapping[str, Any], field_path: str) -> str:
    """Return the words that a part other than a text has outside its `content`."""
    if part["type"] in SOUND_PART_TYPES and part.get("transcript") is not None:
        _require_text(part, "transcript", field_path)
    return _keep_words(part.get("text")) if part["type"] == "advisor_result" else read_transcript(part)


def _require_text(part: Mapping[str, Any], key: str, field_path: str) -> str:
    text = part.get(key)
    if isinstance(text, dict):
        text = text.get("value")  # the form of OpenAI's Assistants API
    if not isinstance(text, str):
        raise InvalidError(
            f"{field_path}.{key} is {'missing' if key not in part else _describe_value(part[key])}; it takes a string"
        )
    return text


def _has_non_text_payload(message: Mapping[str, Any]) -> bool:
    """Return whether a message without text has other content: tool calls, an image, or an empty tool result.

    An assistant's message may be empty: models produce such messages, and clients send them back with the conversation.
    """
    content = message.get("content")
    return (
        message.get("role") in {None, "function"}
        or _is_tool_list(message)
        or (message.get("role") == "assistant" and "content" in message and not isinstance(content, list))
        or any(message.get(key) for key in _NON_TEXT_PAYLOAD_FIELDS)
        or (isinstance(content, list) and any(part.get("type", "text") not in TEXT_PART_TYPES for part in content))
    )


def _describe_missing_content(message: Mapping[str, Any]) -> str:
    if "content" not in message:
        return "is missing"
    return "must not be blank" if message["content"] is not None else "is null; it takes a string"


def replace_text_with_placeholder(stored: Mapping[str, Any], text: str) -> Mapping[str, Any]:
    """Return a message with `TEXT_PLACEHOLDER` wherever its text occurs in one piece."""
    content = stored.get("content")
    if not text or not content:
        return stored
    if content == text:
        return {**stored, "content": TEXT_PLACEHOLDER}
    if isinstance(content, list):
        return {
            **stored,
            "content": [
                {**part, "text": TEXT_PLACEHOLDER} if is_part_with_text(part, text) else part for part in content
            ],
        }
    return stored


def is_part_with_text(part: Mapping[str, Any], text: object) -> bool:
    """Return whether `part` is a text part whose text is `text`."""
    return part.get("type", "text") in TEXT_PART_TYPES and part.get("text") == text


def _describe_value(value: object) -> str:
    if isinstance(value, dict | list):
        return "an object" if isinstance(value, dict) else "an array"
    return repr(value[:64]) if isinstance(value, str) else msgspec.json.encode(value).decode()[:64]
