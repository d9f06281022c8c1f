"""Knows the thinking that counts only in its turn, whatever has carried it. Pure.

Claude's is valid only after the very prompt that it was made with. It arrives as Anthropic's blocks, in LiteLLM's
`thinking_blocks`, in OpenRouter's `reasoning_details`, or in an item of the OpenAI Agents SDK. The client's adapters use
LiteLLM's field for any other route. Mistral's and Ollama's is valid after any prompt.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from engram.chat_formats.anthropic_blocks import THINKING_BLOCK_TYPES, is_mistral_thinking, list_parts

THINKING_HINT: Final = re.compile('"(?:thinking"|redacted_thinking"|anthropic-claude)')
"""The JSON of each such message has it."""

_FIELDS: Final = ("thinking", "thinking_blocks")


def has_unbound_thinking(message: Mapping[str, Any]) -> bool:
    """Return whether a message has Ollama's or Mistral's thinking."""
    return "thinking" in message or any(map(is_mistral_thinking, list_parts(message)))


def strip_thinking(message: Mapping[str, Any]) -> dict[str, Any]:
    """Return a message without such thinking."""
    match message:
        case {"type": "reasoning", "provider_data": {"thinking_blocks": _, **origin}}:
            # The item stays, so that its response is whole. By its origin, the SDK keeps it from OpenAI.
            return {"type": "reasoning", "summary": [], "provider_data": {"model": origin.get("model", "")}}
        case _:
            return _strip_from_reply(message)


def _strip_from_reply(message: Mapping[str, Any]) -> dict[str, Any]:
    stripped = {key: value for key, value in message.items() if key not in _FIELDS}
    if parts := list_parts(message):
        stripped["content"] = [part for part in parts if part.get("type") not in THINKING_BLOCK_TYPES]
        if message.get("tool_calls") and not stripped["content"]:
            stripped["content"] = None
    if any(str(each.get("format")).startswith("anthropic-claude") for each in message.get("reasoning_details") or ()):
        del stripped["reasoning_details"]
    return stripped
