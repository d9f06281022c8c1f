"""Offers the prompt's `search_memory` to an agent of Pydantic AI. The agent runs a placeholder, and the node answers."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from pydantic_ai import RunContext, ToolDefinition, ToolsetTool, WrapperToolset
from pydantic_ai.models import Model, ModelRequestContext, ModelRequestParameters

from engram_client.chat_history import Json
from engram_client.framework_look_ups import check_tool_names
from engram_client.model_families import is_claude
from engram_client.prompt import MEMORY_TOOL, relax_function
from engram_client.pydantic_ai_cache import list_models


class _LenientValidator:
    """Takes anything, even broken JSON: the node explains a mistake, which then costs none of the agent's retries."""

    def validate_json(self, *_: Any, **__: Any) -> dict[str, Any]:
        return {}

    validate_python = validate_json


class ToolsetWithPlaceholder(WrapperToolset[Any]):
    """An agent's tools, and one that returns an empty result. The model gets the node's definition in its place."""

    async def get_tools(self, ctx: RunContext[Any]) -> dict[str, ToolsetTool[Any]]:
        """Return all by name. Raises ValueError if the agent has one with the placeholder's name."""
        tools = await super().get_tools(ctx)
        check_tool_names(tools)
        placeholder = ToolsetTool(
            toolset=self, tool_def=ToolDefinition(name=MEMORY_TOOL), max_retries=1, args_validator=_LenientValidator()
        )
        return {MEMORY_TOOL: placeholder, **tools}

    async def call_tool(
        self, name: str, tool_args: dict[str, Any], ctx: RunContext[Any], tool: ToolsetTool[Any]
    ) -> Any:
        """Run one of the agent's tools, or the placeholder."""
        return "" if name == MEMORY_TOOL else await super().call_tool(name, tool_args, ctx, tool)


def offer_memory_tool(request: ModelRequestContext, definitions: Sequence[Json]) -> ModelRequestContext:
    """Return the request with a prompt's tools for the placeholder. They are none once it has closed the tool."""
    parameters = request.model_request_parameters
    tools = []
    for tool in parameters.function_tools:
        if tool.name != MEMORY_TOOL:
            tools.append(tool)
        elif definitions:
            function = definitions[0]["function"]
            if not any(_sends_strict_tools(model, parameters) for model in list_models(request.model)):
                function = relax_function(function)
            tools.append(
                replace(tool, description=function["description"], parameters_json_schema=function["parameters"])
            )
    return replace(request, model_request_parameters=replace(parameters, function_tools=tools))


def _sends_strict_tools(model: Model, parameters: ModelRequestParameters) -> bool:
    """For OpenAI's APIs, Pydantic AI makes each tool strict whose arguments are all required."""
    speaks_openai = any(kind.__name__.startswith("OpenAI") for kind in type(model).__mro__)
    if not speaks_openai or is_claude(model.model_name):
        return False
    if not model.profile.get("openai_supports_strict_tool_definition", True):
        return False
    tools = model.customize_request_parameters(parameters).function_tools
    return all(tool.strict for tool in tools if tool.name != MEMORY_TOOL)
