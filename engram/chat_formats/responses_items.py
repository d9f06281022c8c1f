"""Converts messages to the input items of OpenAI's Responses API. Pure."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec

from engram.chat_formats.anthropic_blocks import to_anthropic_blocks, to_request_fields

Item = dict[str, Any]

_REQUIRED_NULLS: Final[Mapping[object, Item]] = {
    "image_generation_call": {"result": None},
    "code_interpreter_call": {"code": None, "outputs": None},
}
"""Fields that a request must have even if they are null. Nulls are not stored."""


def to_request_item(item: Mapping[str, Any]) -> Item:
    """Return an item of that API as its requests take it: without nulls, and without what its SDK adds."""
    fields = to_request_fields(item)
    if "role" not in fields:
        return _REQUIRED_NULLS.get(fields.get("type"), {}) | fields
    fields.pop("name", None)
    if isinstance(parts := fields.get("content"), list):
        fields["content"] = list(map(to_request_fields, parts))
        if fields["role"] == "assistant" and "id" not in fields:  # output parts are valid only with the message's id
            text = "\n".join(block["text"] for block in to_anthropic_blocks(item) if block["type"] == "text")
            return {"role": "assistant", "content": text} | ({"phase": item["phase"]} if "phase" in fields else {})
    return fields


def convert_chat_message(message: Mapping[str, Any]) -> Iterator[Item]:
    """Yield the items for a message of Chat Completions. Content without an equivalent is dropped."""
    blocks, content = to_anthropic_blocks(message), message.get("content")
    if blocks and blocks[0]["type"] == "tool_result":
        result = blocks[0].get("content", "")
        output = result if isinstance(result, str) else "\n".join(part.get("text", "") for part in result)
        yield {"type": "function_call_output", "call_id": blocks[0]["tool_use_id"], "output": output}
    elif isinstance(content, list) and message["role"] == "user":
        if parts := [converted for part in content for converted in _convert_part(part)]:
            yield {"role": "user", "content": parts}
    elif text := "\n".join(block["text"] for block in blocks if block["type"] == "text"):
        yield {"role": message["role"], "content": text}
    for block in blocks:
        if block["type"] == "tool_use":
            arguments = msgspec.json.encode(block["input"]).decode()
            yield {"type": "function_call", "call_id": block["id"], "name": block["name"], "arguments": arguments}


def _convert_part(part: Mapping[str, Any]) -> Iterator[Item]:
    kind, image = part.get("type", "text"), part.get("image_url")
    if kind == "text":
        yield {"type": "input_text", "text": part["text"]}
    elif kind == "image_url" and isinstance(image, dict):
        yield {"type": "input_image", "image_url": image.get("url"), "detail": image.get("detail") or "auto"}
    elif kind == "file" and part.get("file"):
        yield {"type": "input_file", **part["file"]}
