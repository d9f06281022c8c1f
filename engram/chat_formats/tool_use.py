"""Reads the tool calls and results of a stored message, whatever its format. Pure."""

from collections.abc import Iterator, Sequence
from typing import Final

from engram.chat_formats.anthropic_blocks import Block, list_parts
from engram.chat_formats.decoding import IdentifiedMessage, ToolCall, ToolIds, decode
from engram.chat_formats.render import Message

NO_IDS: Final = ToolIds()


def list_calls(message: IdentifiedMessage) -> Sequence[ToolCall]:
    """Return the calls of a message, in their order."""
    original = message.original
    if original is None or message.role != "assistant" or not ("_call" in original or "tool_use" in original):
        return ()
    return decode(message).calls


def read_tool_ids(message: IdentifiedMessage) -> ToolIds:
    """Return the ids of a message's calls, and the call ids of its results."""
    return NO_IDS if message.original is None else decode(message).ids


def list_argument_fields(sent: Message) -> Iterator[tuple[Message, str]]:
    """Yield each object in a message that has a call's arguments, with their key, so that they can be replaced."""
    functions = [sent, *(call.get("function") or {} for call in sent.get("tool_calls") or ())]
    yield from ((function, "arguments") for function in functions if "arguments" in function)
    yield from ((part, "input") for part in list_parts(sent) if part.get("type") == "tool_use" and "input" in part)


def list_result_ids(message: IdentifiedMessage) -> Sequence[str]:
    """Return the ids of the calls that a message answers. That of a result without an id is empty."""
    if blocks := list_result_blocks(message):
        return [block.get("tool_use_id") or "" for block in blocks]
    if message.role != "tool":
        return ()
    sent = decode(message).sent
    return [sent.get("tool_call_id") or sent.get("call_id") or ""]


def list_result_blocks(message: IdentifiedMessage) -> Sequence[Block]:
    """Return the results in a message of Anthropic's format."""
    if message.role == "assistant" or '"tool_result"' not in (message.original or ""):
        return ()
    return [part for part in list_parts(decode(message).sent) if part.get("type") == "tool_result"]
