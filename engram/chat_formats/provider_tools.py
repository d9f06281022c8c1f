"""Recognizes the tools that Claude's API runs itself, and a reply that it has paused. Pure."""

from typing import Final

from engram.chat_formats.anthropic_blocks import Block, list_parts
from engram.chat_formats.render import Dialect, Message, StoredMessage, restore_sanitized

_PAUSE_REASONS: Final = ("pause_turn", "compaction")
_PAUSE_HINTS: Final = (*_PAUSE_REASONS, '_tool_use"', '_tool_result"')


def is_provider_call(block: Block) -> bool:
    """Return whether a block is a call such as `server_tool_use` or `mcp_tool_use`."""
    return str(block.get("type")).endswith("_tool_use")


def is_provider_result(block: Block) -> bool:
    """Return whether a block is the result of such a call."""
    return str(block.get("type")).endswith("_tool_result")


def find_paused_dialect(message: StoredMessage) -> Dialect | None:
    """Return the format in which the model goes on with a reply that it gets back last; None if it has not paused."""
    if message.role != "assistant" or not any(map((message.original or "").__contains__, _PAUSE_HINTS)):
        return None
    sent = restore_sanitized(message)
    if (sent.get("provider_specific_fields") or {}).get("stop_reason") in _PAUSE_REASONS:  # LiteLLM
        return "openai"
    return "anthropic" if _is_paused(sent) else None


def _is_paused(reply: Message) -> bool:
    if "stop_reason" in reply:
        return reply["stop_reason"] in _PAUSE_REASONS
    # The app has stored only the content.
    last = (list_parts(reply) or [{}])[-1]
    return is_provider_call(last) or is_provider_result(last) or last.get("type") == "compaction"
