"""Renders a stored message as it was sent, or in the format of OpenAI's or Anthropic's API."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from typing import Any, Final, Literal, Protocol

import msgspec

from engram.chat_formats.anthropic_blocks import (
    ANTHROPIC_ONLY_FIELDS,
    Block,
    has_anthropic_content,
    is_realtime_item,
    is_responses_item,
    list_parts,
    to_anthropic_blocks,
)
from engram.chat_formats.links import LINK_FIELD
from engram.chat_formats.parse import TEXT_PLACEHOLDER, is_part_with_text
from engram.chat_formats.responses_items import convert_chat_message, to_request_item
from engram.chat_formats.sanitize import sanitize_message
from engram.events import Role

Dialect = Literal["openai", "responses", "anthropic"]
"""The API of a model; `openai` is Chat Completions."""

Message = dict[str, Any]

REASONING_FIELDS: Final = ("reasoning_content", "reasoning", "reasoning_details", "reasoning_items")
"""Names of the reasoning field in OpenAI-compatible servers. Some reject a tool call that is sent back without it."""

_OPENAI_REQUEST_FIELDS: Final = frozenset(
    {"role", "content", "refusal", "audio", "function_call", "tool_calls", "tool_call_id", *REASONING_FIELDS}
    | {"thinking", "images", "tool_name"}  # Ollama
    | {"thinking_blocks", "provider_specific_fields"}  # LiteLLM
    | {"extra_content"}  # Gemini
)
"""Fields that a request to OpenAI's Chat Completions, or to a compatible server, accepts. Others may be the app's own."""


class StoredMessage(Protocol):
    """The fields of a stored message that rendering needs."""

    @property
    def role(self) -> Role:
        """The role in engram."""

    @property
    def name(self) -> str | None:
        """The name of the speaker, if it has one."""

    @property
    def text(self) -> str:
        """The text; empty if the message has none."""

    @property
    def original(self) -> str | None:
        """The message as it was sent, in the form that `parse_message` stores."""


def restore_original(original: str, text: str) -> Any:
    """Return a message as it was sent, less `id`, `name`, `timestamp`, `metadata`, `data` and `private`."""
    message = msgspec.json.decode(original)
    if not isinstance(message, dict):  # an import may have stored any JSON
        return message
    content = message.get("content")
    if content == TEXT_PLACEHOLDER:
        message["content"] = text
    elif isinstance(content, list):
        message["content"] = [
            {**part, "text": text} if isinstance(part, dict) and is_part_with_text(part, TEXT_PLACEHOLDER) else part
            for part in content
        ]
    return message


def restore_sanitized(row: StoredMessage) -> Message:
    """Return a stored message as it was sent, without invalid parts and its link. It includes `name`, which identifies the called function."""
    plain = {"role": row.role, "content": row.text}
    sent = plain if row.original is None else sanitize_message(restore_original(row.original, row.text)) or plain
    sent.pop(LINK_FIELD, None)
    if row.name is not None:
        sent["name"] = row.name
    return sent


def render_for_dialect(sent: Message, stored_role: Role, dialect: Dialect) -> Sequence[Message]:
    """Render a restored message for a request to the API of `dialect`.

    A message that was sent in this dialect is returned as it was, with its tool calls, results and images. Any other is translated.
    For OpenAI (Chat Completions), each tool result becomes a message of its own. Content without an equivalent in the dialect (signed
    thinking, calls of server-side tools, sounds) is dropped, so the result may be empty. For Anthropic, a tool result is a user message
    that must directly follow its call, so the caller has to merge consecutive messages of one role. A `system` message keeps its role.
    """
    if dialect == "anthropic":
        role = "user" if stored_role == "tool" else stored_role
        content = sent["content"] if isinstance(sent.get("content"), str) else None
        blocks = to_anthropic_blocks(sent)
        if content is not None and [block["type"] for block in blocks] == ["text"]:
            return [{"role": role, "content": content}]
        return [{"role": role, "content": blocks}] if blocks else []
    if dialect == "responses":
        has_phase = "phase" in sent and sent.get("content") and stored_role == "assistant"
        if (is_responses_item(sent) or has_phase) and not is_realtime_item(sent):
            return [to_request_item(sent)]
        if sent.get("images"):
            messages: Iterable[Message] = _blocks_to_openai_messages(stored_role, to_anthropic_blocks(sent))
        else:
            messages = render_for_dialect(sent, stored_role, "openai")
        return [item for message in messages for item in convert_chat_message(message)]
    if is_responses_item(sent) or is_realtime_item(sent) or has_anthropic_content(sent):
        return list(_blocks_to_openai_messages(stored_role, to_anthropic_blocks(sent)))
    return [_to_openai_request_message(sent)] if sent.get("content") != [] or sent.get("tool_calls") else []


def _to_openai_request_message(sent: Message) -> Message:
    """Reduce a message from a response to the fields that a request accepts."""
    message = {key: value for key, value in sent.items() if key in _OPENAI_REQUEST_FIELDS or key == "name"}
    if fields := message.get("provider_specific_fields"):  # LiteLLM fills it with nulls, and a copy of the thinking
        message["provider_specific_fields"] = {
            key: value for key, value in fields.items() if value is not None and key != "thinking_blocks"
        }
    # Some SDKs and servers send an empty list for no calls, but the API rejects it.
    message = {key: value for key, value in message.items() if value not in ([], {})}
    if parts := list_parts(message):
        message["content"] = [{key: part[key] for key in part if key not in ANTHROPIC_ONLY_FIELDS} for part in parts]
    if message.get("tool_calls"):
        message["tool_calls"] = list(map(_drop_stream_fields, message["tool_calls"]))
    if isinstance(message.get("audio"), dict):
        message["audio"] = {"id": message["audio"].get("id")}
    return message


def _drop_stream_fields(call: Message) -> Message:
    """Return a tool call without what a stream and OpenAI's SDK add. Other fields stay: some servers want their signatures back."""
    call = {key: value for key, value in call.items() if key != "index"}
    if isinstance(call.get("function"), dict):
        call["function"] = {key: value for key, value in call["function"].items() if key != "parsed_arguments"}
    return call


def _blocks_to_openai_messages(role: Role, blocks: Sequence[Block]) -> Iterator[Message]:
    """Convert blocks to OpenAI messages. Tool results come first, as they must directly follow their calls."""
    blocks = list(_merge_cited_blocks(blocks))
    for block in blocks:
        if block["type"] == "tool_result":
            texts = [part["text"] for part in _to_openai_parts(_tool_result_blocks(block)) if part["type"] == "text"]
            yield {"role": "tool", "tool_call_id": block.get("tool_use_id"), "content": "\n".join(texts)}
    pictures = [
        part for block in blocks for part in _to_openai_parts(_tool_result_blocks(block)) if part["type"] != "text"
    ]
    parts = [*_to_openai_parts(blocks), *pictures]
    calls = [_to_openai_tool_call(block) for block in blocks if block["type"] == "tool_use"]
    if not parts and not calls:
        return
    is_text = all(part["type"] == "text" for part in parts)
    content = "\n".join(part["text"] for part in parts) if is_text else parts
    speaker = "user" if role == "tool" else role
    yield {"role": speaker, "content": content or None, **({"tool_calls": calls} if calls else {})}


def _merge_cited_blocks(blocks: Sequence[Block]) -> Iterator[Block]:
    """Yield the blocks, joining adjacent text blocks that citations have split."""
    for is_text, group in groupby(blocks, lambda block: block.get("type", "text") == "text"):
        run = list(group)
        if is_text and any(block.get("citations") for block in run):
            yield {"type": "text", "text": "".join(block["text"] for block in run)}
        else:
            yield from run


def _tool_result_blocks(block: Block) -> Sequence[Block]:
    return _content_as_blocks(block.get("content")) if block["type"] == "tool_result" else []


def _content_as_blocks(content: str | Sequence[Block] | None) -> Sequence[Block]:
    return [{"type": "text", "text": content}] if isinstance(content, str) else content or []


def _to_openai_tool_call(block: Block) -> Message:
    arguments = msgspec.json.encode(block.get("input") or {}).decode()
    return {
        "id": block.get("id"),
        "type": "function",
        "function": {"name": block.get("name"), "arguments": arguments},
    }


def _to_openai_parts(blocks: Sequence[Block]) -> Iterator[Message]:
    for block in blocks:
        source = block["source"] if isinstance(block.get("source"), dict) else {}
        match block.get("type", "text"), source.get("type"):
            case "text", _:
                yield from [{"type": "text", "text": block["text"]}] if block["text"].strip() else []
            case "search_result", _:
                yield from _to_openai_parts(_content_as_blocks(block.get("content")))
            case "document", "content":
                yield from _to_openai_parts(_content_as_blocks(source.get("content")))
            case "document", "text":
                yield {"type": "text", "text": source.get("data")}
            case "image", "base64" | "url":
                yield {"type": "image_url", "image_url": {"url": _source_to_url(source)}}
            case "document", "base64":
                name = block.get("title") or "document.pdf"
                yield {"type": "file", "file": {"filename": name, "file_data": _source_to_url(source)}}
            case _:
                pass


def _source_to_url(source: Mapping[str, Any]) -> str:
    return source["url"] if source["type"] == "url" else f"data:{source['media_type']};base64,{source['data']}"
