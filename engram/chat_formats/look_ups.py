"""Tells the calls of engram's own tool, which are called look-ups, from those of the app's tools. Pure."""

from collections.abc import Sequence
from typing import Final

from engram.chat_formats.decoding import IdentifiedMessage, ToolCall, decode
from engram.chat_formats.tool_use import list_calls

MEMORY_TOOL: Final = "search_memory"


def list_look_ups(message: IdentifiedMessage) -> Sequence[ToolCall]:
    """Return those of a message. A provider's call, or one of another kind of tool, only shares the name."""
    if message.name != MEMORY_TOOL and MEMORY_TOOL not in (message.original or ""):
        return ()
    sent = decode(message).sent
    if sent.get("function_call") or sent.get("type") == "custom_tool_call":
        return ()
    return [call for call in list_calls(message) if call.name == MEMORY_TOOL and call.call_id is not None]


def list_app_calls(message: IdentifiedMessage) -> Sequence[ToolCall]:
    """Return its other calls. Only these are indexed and recalled: a query is no memory."""
    calls = list_calls(message)
    if not (calls and list_look_ups(message)):
        return calls
    return [call for call in calls if call.name != MEMORY_TOOL]
