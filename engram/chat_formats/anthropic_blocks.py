"""Converts a message of any chat API to Anthropic's content blocks, the intermediate form of all translations."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec

from engram.chat_formats.parse import SOUND_PART_TYPES

Block = dict[str, Any]

_ANTHROPIC_ONLY_TYPES: Final = re.compile(
    "image|document|search_result|thinking|redacted_thinking|(.+_)?tool_(use|result)|container_upload"
    "|compaction|fallback|mcp_tool_listing|tool_addition|tool_removal"
)
"""Types of blocks that OpenAI's Chat Completions, and servers that speak it, do not have; `text` is common to both."""

ANTHROPIC_ONLY_FIELDS: Final = frozenset({"cache_control", "citations"})
"""Fields that a part of text has with Anthropic only."""

THINKING_BLOCK_TYPES: Final = frozenset({"thinking", "redacted_thinking"})
"""Claude's thinking, which its API takes back only after the very prompt that it was made with."""

_RESPONSES_PART_TYPES: Final = frozenset(
    {"input_text", "output_text", "input_image", "input_file", "input_video_reference"}
)
"""Types of parts in OpenAI's Responses."""

REALTIME_MARK: Final = {"object": "realtime.item"}
REALTIME_ID_PREFIX: Final = "item_"
"""The Realtime API may leave out the mark, but begins its ids so."""

_SOUND_SOURCE_FIELDS: Final = ("input_audio", "audio_url", "file_id")
"""Where a part has its sound: the first in Chat Completions, the others in the Responses API."""

_CHAT_FIELDS: Final = ("tool_calls", "tool_call_id", "function_call", "thinking_blocks", "images")
_CHAT_PART_TYPES: Final = frozenset({"image_url", "file", "input_audio", "document_url"})
"""Fields and types of parts that only Chat Completions and its relatives have."""

_IMAGE_TYPES: Final = {"iVBORw0KGg": "png", "/9j/": "jpeg", "R0lGOD": "gif", "UklGR": "webp"}
"""By the start of a picture's Base64: Ollama's messages name no type."""

_SDK_ONLY_FIELDS: Final = frozenset({"parsed", "parsed_arguments", "parsed_output", "created_by"})
_API_NAMES: Final = {"from_": "from", "async_": "async"}
"""Python's SDKs rename fields that are keywords, and a reply may have been stored with those names."""


def is_responses_item(message: Mapping[str, Any]) -> bool:
    """Return whether a message is an item of OpenAI's Responses."""
    if "role" not in message or message.get("type") == "additional_tools":
        return True
    part_types = _part_types(message)
    if message.get("type") == "message" and "refusal" in part_types:
        return True
    if any(part.get("audio_url") or part.get("file_id") for part in _list_sounds(message)):
        return True
    return not part_types.isdisjoint(_RESPONSES_PART_TYPES)


def is_realtime_item(message: Mapping[str, Any]) -> bool:
    """Return whether a message is an item of OpenAI's Realtime API. It resembles one of Responses, which refuses it."""
    if REALTIME_MARK.items() <= message.items():
        return True
    return any(not any(map(part.get, _SOUND_SOURCE_FIELDS)) for part in _list_sounds(message))


def _list_sounds(message: Mapping[str, Any]) -> list[Block]:
    return [part for part in list_parts(message) if part.get("type") in SOUND_PART_TYPES]


def has_anthropic_content(message: Mapping[str, Any]) -> bool:
    """Return whether a message is in Anthropic's format, and has content that only that API takes.

    Gateways allow some of Anthropic's parts in a message of Chat Completions, so one such part does not decide.
    """
    part_types = _part_types(message)
    if not part_types or is_responses_item(message):
        return False
    if not part_types.isdisjoint(("tool_use", "tool_result")):
        return True
    if any(map(message.get, _CHAT_FIELDS)) or not part_types.isdisjoint(_CHAT_PART_TYPES):
        return False
    if "stop_reason" in message and part_types != {"text"}:  # Claude's reply, perhaps with a new type of block
        return True
    return any(map(_is_anthropic_part, message["content"]))


def _is_anthropic_part(part: Mapping[str, Any]) -> bool:
    if is_mistral_thinking(part):
        return False
    return bool(_ANTHROPIC_ONLY_TYPES.fullmatch(part.get("type", "text")) or part.keys() & ANTHROPIC_ONLY_FIELDS)


def is_mistral_thinking(part: Mapping[str, Any]) -> bool:
    """Return whether a part is Mistral's thinking, which is a list where Claude's is a text."""
    return isinstance(part.get("thinking"), list)


def list_parts(message: Mapping[str, Any]) -> list[Block]:
    """Return the parts of a message's content; none if that is a text."""
    content = message.get("content")
    return content if isinstance(content, list) else []


def to_anthropic_blocks(message: Mapping[str, Any]) -> Sequence[Block]:
    """Convert the content of a message of any dialect to Anthropic's blocks. Content without an equivalent is dropped."""
    if has_anthropic_content(message):
        return [{"type": "text", **to_request_fields(part)} for part in message["content"]]
    if "role" not in message:
        return list(_convert_responses_item(message))
    content = message.get("content") or message.get("refusal")
    if message.get("images") and message["role"] != "assistant":  # no API takes a picture in a model's turn
        content = [*_convert_content(content), *map(_to_image_part, message["images"])]
    call_id = message.get("tool_call_id") or (
        message["role"] == "function" and _legacy_function_call_id(message.get("name"))
    )
    if call_id:
        return [_build_tool_result_block(call_id, content)]
    return [*_convert_content(content), *_convert_tool_calls(message)]


def _to_image_part(image: str | Block) -> Block:
    """Return one of a message's `images` as a part. It has no URL if the picture is a path on the app's machine."""
    if isinstance(image, dict):
        return {"type": "image_url", "image_url": image.get("image_url")}
    urls = (f"data:image/{kind};base64,{image}" for start, kind in _IMAGE_TYPES.items() if image.startswith(start))
    return {"type": "image_url", "image_url": next(urls, None)}


def parse_call_arguments(text: object) -> Mapping[str, Any]:
    """Parse the arguments that a model wrote for a tool call. A value that is not a JSON object is returned under `input`."""
    try:
        value = msgspec.json.decode(text) if isinstance(text, str) and text else text or {}
    except msgspec.DecodeError, RecursionError:
        value = text
    return value if isinstance(value, dict) else {"input": value}


def to_request_fields(value: Mapping[str, Any]) -> Block:
    """Return a block or an item of a reply without what a request may refuse: nulls, and what an SDK has added."""
    return {
        _API_NAMES.get(key, key): each
        for key, each in value.items()
        if each is not None and key not in _SDK_ONLY_FIELDS
    }


def _part_types(message: Mapping[str, Any]) -> set[str]:
    return {part.get("type", "text") for part in list_parts(message)}


def _convert_tool_calls(message: Mapping[str, Any]) -> Iterator[Block]:
    for call in message.get("tool_calls") or ():
        function = call.get("function") or call.get("custom") or {}
        yield _build_tool_use_block(
            call.get("id"), function.get("name"), function.get("arguments", function.get("input"))
        )
    if (function := message.get("function_call")) is not None:
        yield _build_tool_use_block(
            _legacy_function_call_id(function.get("name")), function.get("name"), function.get("arguments")
        )


def _convert_responses_item(item: Mapping[str, Any]) -> Iterator[Block]:
    match item.get("type"):
        case "function_call":
            yield _build_tool_use_block(item.get("call_id"), item.get("name"), item.get("arguments"))
        case "custom_tool_call":
            yield _build_tool_use_block(item.get("call_id"), item.get("name"), item.get("input"))
        case "function_call_output" | "custom_tool_call_output":
            yield _build_tool_result_block(item.get("call_id"), item.get("output"))
        case _:
            pass


def _build_tool_use_block(call_id: object, name: object, arguments: object) -> Block:
    return {"type": "tool_use", "id": call_id, "name": name, "input": parse_call_arguments(arguments)}


def _build_tool_result_block(call_id: object, content: object) -> Block:
    block: Block = {"type": "tool_result", "tool_use_id": call_id}
    if content:
        block["content"] = content if isinstance(content, str) else list(_convert_content(content))
    return block


def _legacy_function_call_id(name: object) -> str:
    """Return an id for a legacy function call, which has none. The call and its result share the function's name."""
    return f"function_{name}"


def _convert_content(content: object) -> Iterator[Block]:
    if isinstance(content, str):
        yield {"type": "text", "text": content}
    elif isinstance(content, list):
        for part in content:
            block = _convert_part(part)
            if block is not None:
                yield block


def _convert_part(part: Mapping[str, Any]) -> Block | None:
    kind = part.get("type", "text")
    match kind:
        case "text" | "input_text" | "output_text" | "refusal":
            return {"type": "text", "text": part.get("refusal" if kind == "refusal" else "text")}
        case "image_url" | "input_image":
            image = part.get("image_url")
            return _build_media_block("image", image.get("url") if isinstance(image, dict) else image)
        case "file" | "input_file":
            file = part.get("file") or part
            return _build_media_block("document", file.get("file_data") or file.get("file_url"))
        case "document_url":
            return _build_media_block("document", part.get("document_url"))
        case "image" | "document" | "search_result":
            return to_request_fields(part)
        case _:
            return None


def _build_media_block(kind: str, url: object) -> Block | None:
    if not isinstance(url, str):
        return None
    head, comma, data = url.partition(";base64,")
    if comma and head.startswith("data:"):
        source = {"type": "base64", "media_type": head.removeprefix("data:"), "data": data}
    else:
        source = {"type": "url", "url": url}
    return {"type": kind, "source": source}
