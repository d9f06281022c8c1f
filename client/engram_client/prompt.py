"""The arguments of a call to a model."""

from collections.abc import Iterable
from typing import Any, Final, Literal

from engram_client.wire import Context

PromptFormat = Literal["openai", "responses", "anthropic"]
"""The model's API: OpenAI's Chat Completions, OpenAI's Responses, or Anthropic's Messages."""

MEMORY_TOOL: Final = "search_memory"
"""The name of the tool that `memory_tool=True` offers. The node answers its calls, so your loop skips them."""


class Prompt(dict[str, Any]):
    """Keyword arguments for the SDK's `create`: pass them with `**`."""

    def __init__(self, context: Context, tools: Iterable[object] = ()) -> None:
        super().__init__(context.arguments or {})
        self.context = context
        """How it was made: its `tokens`, its `sections`, and what was `omitted`."""
        own_tools = list(tools)
        if "tools" in self and any(map(_is_named_like_memory_tool, own_tools)):
            raise ValueError(f"tools has one named {MEMORY_TOOL!r}, as memory_tool=True does; rename yours")
        if own_tools:  # last, so that a cache marker on them covers all
            self["tools"] = [*self.get("tools", ()), *own_tools]


def _is_named_like_memory_tool(tool: object) -> bool:
    match tool:
        case {"name": name} | {"function": {"name": name}}:
            return bool(name == MEMORY_TOOL)
        case _:  # Ollama takes functions
            return getattr(tool, "__name__", None) == MEMORY_TOOL
