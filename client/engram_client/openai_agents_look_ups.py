"""Offers the prompt's `search_memory` to a run of the OpenAI Agents SDK.

The SDK has no tools for one run: they belong to an agent, which other runs share. So the filter of the model's input
adds the tool to the list that the runner has made for this step. A wrapper in `RunConfig.model` would have to change
the same list, and the SDK would no longer apply the default settings of the real model.
"""

import inspect
from collections.abc import Mapping
from typing import Any

from agents import Agent, FunctionTool

from engram_client.framework_look_ups import check_tool_names
from engram_client.prompt import MEMORY_TOOL


def offer_memory_tool(agent: Agent[Any], prompt: Mapping[str, Any]) -> None:
    """Add the tool to the step whose input filter is calling, unless the prompt has closed it.

    Raises:
        ValueError: The agent has a tool of that name, or would take a look-up for its answer.
    """
    step = _find_step()
    tools = step["all_tools"]
    check_tool_names(getattr(tool, "qualified_name", tool.name) for tool in tools)
    check_tool_names(handoff.tool_name for handoff in step["handoffs"])
    if agent.tool_use_behavior == "stop_on_first_tool":
        raise ValueError(
            f"agent {agent.name!r} has stop_on_first_tool, so a call of {MEMORY_TOOL!r} would end its run: "
            "name its own tools in StopAtTools instead"
        )
    # The runner resets `tool_choice` after any call, so a closed tool is left out instead.
    if prompt.get("tool_choice") != "none":
        [definition] = prompt["tools"]
        tool = FunctionTool(
            name=MEMORY_TOOL,
            description=definition["description"],
            params_json_schema=definition["parameters"],
            on_invoke_tool=_return_placeholder,
            strict_json_schema=bool(definition.get("strict")),
        )
        tools.insert(0, tool)


async def _return_placeholder(_context: object, _arguments: str) -> str:
    return ""


def _find_step() -> Mapping[str, Any]:
    """Return the variables of the runner's function that is about to call the model."""
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        is_runner = frame.f_globals.get("__name__", "").startswith("agents.")
        if is_runner and "all_tools" in frame.f_locals and "handoffs" in frame.f_locals:
            return frame.f_locals
    raise RuntimeError("memory_tool cannot add its tool in this version of openai-agents: update engram-py")
