"""The arguments of a call to a model."""

from collections.abc import Iterable, Mapping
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
        offered = [_match_strictness(tool, own_tools) for tool in self.get("tools", ())]
        if offered and any(map(_is_named_like_memory_tool, own_tools)):
            raise ValueError(f"tools has one named {MEMORY_TOOL!r}, as memory_tool=True does; rename yours")
        if own_tools:  # last, so that a cache marker on them covers all
            self["tools"] = [*offered, *own_tools]


def _match_strictness(tool: Mapping[str, Any], own_tools: Iterable[object]) -> Mapping[str, Any]:
    """Return the node's strict tool, or a lax one if the app has such a function. Some servers refuse strict tools, or a mix."""
    lax = [flag for flag in map(_read_strict_flag, own_tools) if not flag]
    if not lax or "input_schema" in tool:  # Claude's is never strict
        return tool
    function = relax_function(tool.get("function", tool))
    if lax[0] is False:  # in the Responses API, that is not the default
        function["strict"] = False
    return {**tool, "function": function} if "function" in tool else function


def relax_function(function: Mapping[str, Any]) -> dict[str, Any]:
    """Return the tool's function without strict mode, and so with optional arguments."""
    relaxed = {key: value for key, value in function.items() if key != "strict"}
    relaxed["parameters"] = {key: value for key, value in function["parameters"].items() if key != "required"}
    return relaxed


def _read_strict_flag(tool: object) -> bool | None:
    """Return a tool's `strict`; None if it does not say. A provider's own tool goes with strict ones."""
    match tool:
        case {"strict": bool(flag)} | {"function": {"strict": bool(flag)}}:
            return flag
        case {"type": kind} if kind != "function":
            return True
        case _:
            return None


def _is_named_like_memory_tool(tool: object) -> bool:
    match tool:
        case {"name": name} | {"function": {"name": name}}:
            return bool(name == MEMORY_TOOL)
        case _:  # Ollama takes functions
            return getattr(tool, "__name__", None) == MEMORY_TOOL
