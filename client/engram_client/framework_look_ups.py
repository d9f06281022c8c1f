"""What the adapters share to offer a prompt's `search_memory`. Pure."""

from collections.abc import Iterable, Mapping
from typing import Any

from engram_client.prompt import MEMORY_TOOL


def check_tool_names(names: Iterable[object]) -> None:
    """Raise ValueError if the node would answer the calls of one of an agent's own tools."""
    if MEMORY_TOOL in names:
        raise ValueError(f"the agent has a tool named {MEMORY_TOOL!r}, as memory_tool=True does; rename yours")


def extract_function(definition: Mapping[str, Any], *, is_for_claude: bool) -> dict[str, Any]:
    """Return the function in a tool of Chat Completions. For Claude its arguments are optional, as in that format's prompt."""
    function = dict(definition["function"])
    if is_for_claude:
        function.pop("strict", None)
        function["parameters"] = {key: value for key, value in function["parameters"].items() if key != "required"}
    return function
