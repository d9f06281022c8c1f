"""Reads the tool calls and results of a stored message, whatever its format. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from engram.chat_formats.anthropic_blocks import Block, list_parts, parse_call_arguments, to_anthropic_blocks
from engram.chat_formats.provider_tools import is_provider_call
from engram.chat_formats.render import Message, StoredMessage, restore_sanitized

_ARGUMENT_FIELDS: Final = ("action", "actions", "operation", "queries", "code", "revised_prompt")
"""Where the built-in tools of the Responses API have their arguments."""


class ToolCall(NamedTuple):
    """What the assistant told a tool to do."""

    name: str
    arguments: Mapping[str, Any]
    call_id: str | None
    """Empty if the API gives none. None: the provider ran the tool, so no other message has its result."""


def list_calls(message: StoredMessage) -> Sequence[ToolCall]:
    """Return the calls of a message, in their order."""
    original = message.original
    if original is None or message.role != "assistant" or not ("_call" in original or "tool_use" in original):
        return ()
    sent = restore_sanitized(message)
    if "role" not in sent:
        return _read_item(sent)
    return [
        _read_block(block)
        for block in to_anthropic_blocks(sent)
        if block["type"] == "tool_use" or is_provider_call(block)
    ]


def list_argument_fields(sent: Message) -> Iterator[tuple[Message, str]]:
    """Yield each object in a message that has a call's arguments, with their key, so that they can be replaced."""
    functions = [sent, *(call.get("function") or {} for call in sent.get("tool_calls") or ())]
    yield from ((function, "arguments") for function in functions if "arguments" in function)
    yield from ((part, "input") for part in list_parts(sent) if part.get("type") == "tool_use" and "input" in part)


def list_result_ids(message: StoredMessage) -> Sequence[str]:
    """Return the ids of the calls that a message answers. That of a result without an id is empty."""
    if blocks := list_result_blocks(message):
        return [block.get("tool_use_id") or "" for block in blocks]
    if message.role != "tool":
        return ()
    sent = restore_sanitized(message)
    return [sent.get("tool_call_id") or sent.get("call_id") or ""]


def list_result_blocks(message: StoredMessage) -> Sequence[Block]:
    """Return the results in a message of Anthropic's format."""
    if message.role == "assistant" or '"tool_result"' not in (message.original or ""):
        return ()
    return [part for part in list_parts(restore_sanitized(message)) if part.get("type") == "tool_result"]


def _read_block(block: Block) -> ToolCall:
    call_id = None if is_provider_call(block) else block.get("id") or ""
    return ToolCall(str(block.get("name") or "tool"), parse_call_arguments(block.get("input")), call_id)


def _read_item(item: Message) -> Sequence[ToolCall]:
    kind = item.get("type") or ""
    if not kind.endswith("_call"):
        return ()
    built_in = {field: item[field] for field in _ARGUMENT_FIELDS if field in item}
    arguments = parse_call_arguments(item.get("arguments") or item.get("input") or built_in)
    return [ToolCall(item.get("name") or kind.removesuffix("_call"), arguments, item.get("call_id"))]
