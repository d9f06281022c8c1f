"""Offers the prompt's `search_memory` to an agent of the OpenAI Agents SDK.

`with_memory_tool` makes it an ordinary tool of the agent. For an agent without it, `memory_tool=True` adds the tool to
the list that the runner has made for the step, which only the call stack has: the SDK has no tools for one run.
"""

import inspect
from collections.abc import Iterable, Mapping, Sequence
from copy import deepcopy
from typing import Any

from agents import Agent, FunctionTool, Handoff, Tool
from agents.tool_context import ToolContext

from engram_client.framework_look_ups import UNAVAILABLE, check_tool_names
from engram_client.memory_tool_definition import FUNCTION
from engram_client.prompt import MEMORY_TOOL, relax_function


class _MemoryTool(FunctionTool):
    """Its type tells it from an app's tool of the same name."""


def with_memory_tool(tools: Iterable[Tool] = ()) -> list[Tool]:
    """Return an agent's `tools` with `search_memory`, as strict as they are. Under `with_prompt`, the node answers its calls.

    Raises:
        ValueError: One of them has that name.
    """
    own_tools = list(tools)
    check_tool_names(map(_get_name, own_tools))
    return [_build_tool(FUNCTION, own_tools), *own_tools]


def uses_memory_tool(agent: Agent[Any], *, option: bool | None) -> bool:
    """Return whether an agent makes look-ups, given the `option` of its run.

    Raises:
        ValueError: The option contradicts the agent's tools, or the agent would take a look-up for its answer.
    """
    if not (option or has_memory_tool(agent)):
        return False
    if option is False:
        raise ValueError(
            f"memory_tool is False, but agent {agent.name!r} has {MEMORY_TOOL!r}: run an agent without that tool"
        )
    check_tool_names(_get_name(tool) for tool in agent.tools if not isinstance(tool, _MemoryTool))
    check_tool_names(handoff.tool_name for handoff in agent.handoffs if isinstance(handoff, Handoff))
    if agent.tool_use_behavior == "stop_on_first_tool":
        raise ValueError(
            f"agent {agent.name!r} has stop_on_first_tool, so a call of {MEMORY_TOOL!r} would end its run: "
            "name its own tools in StopAtTools instead"
        )
    return True


def has_memory_tool(agent: Agent[Any]) -> bool:
    """Return whether an agent's tools come from `with_memory_tool`."""
    return any(isinstance(tool, _MemoryTool) for tool in agent.tools)


def has_own_search(agent: Agent[Any]) -> bool:
    """Return whether an agent has an app's tool named `search_memory`."""
    return not has_memory_tool(agent) and MEMORY_TOOL in map(_get_name, agent.tools)


def add_tool_to_step(definition: Mapping[str, Any]) -> None:
    """Add the tool to the step whose input filter is calling.

    Raises:
        ValueError: The step has a tool of that name.
        RuntimeError: The step is not on the call stack.
    """
    tools = _find_step()["all_tools"]
    check_tool_names(map(_get_name, tools))
    tools.insert(0, _build_tool(definition, tools))


def _build_tool(function: Mapping[str, Any], own_tools: Sequence[Tool]) -> FunctionTool:
    is_strict = all(tool.strict_json_schema for tool in own_tools if isinstance(tool, FunctionTool))
    if not is_strict:
        function = relax_function(function)
    return _MemoryTool(
        name=MEMORY_TOOL,
        description=function["description"],
        params_json_schema=deepcopy(function["parameters"]),
        on_invoke_tool=_return_placeholder,
        strict_json_schema=is_strict,
    )


async def _return_placeholder(context: ToolContext[Any], _arguments: str) -> str:
    """Without the filter of `with_prompt`, nothing would replace an empty result."""
    return "" if context.run_config and context.run_config.call_model_input_filter else UNAVAILABLE


def _get_name(tool: Tool) -> str:
    return str(getattr(tool, "qualified_name", tool.name))


def _find_step() -> Mapping[str, Any]:
    """Return the variables of the runner's function that is about to call the model."""
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        is_runner = frame.f_globals.get("__name__", "").startswith("agents.")
        if is_runner and "all_tools" in frame.f_locals and "handoffs" in frame.f_locals:
            return frame.f_locals
    raise RuntimeError("memory_tool cannot add its tool to this run: give the agent tools=with_memory_tool(your_tools)")
