"""Offers the prompt's `search_memory` to an agent of LangChain. The agent runs a placeholder, and the node answers. Pure."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

from langchain.agents.middleware import ModelRequest, ModelResponse
from langchain_core.messages import AIMessage, BaseMessage
from langchain_core.messages.tool import tool_call
from langchain_core.tools import BaseTool

from engram_client.chat_history import Json
from engram_client.framework_look_ups import check_tool_names
from engram_client.prompt import MEMORY_TOOL, relax_function

_UNPARSED_FIELD: Final = "input"
"""A node reads a call with only this argument as one with broken JSON."""


class PlaceholderTool(BaseTool):
    """Takes any arguments, and returns an empty result. The model gets the node's definition in its place."""

    name: str = MEMORY_TOOL
    description: str = "Searches the user's memory."

    def _run(self, /, **_: object) -> str:
        return ""

    async def _arun(self, /, **_: object) -> str:
        return ""


def offer_memory_tool(request: ModelRequest[Any], definitions: Sequence[Json]) -> ModelRequest[Any]:
    """Return the request with a prompt's tools, which are none once it has closed the tool."""
    own_tools = [tool for tool in request.tools if not isinstance(tool, PlaceholderTool)]
    check_tool_names(map(_get_name, own_tools))
    functions = [each["function"] for each in definitions]
    if not (own_tools and all(map(_is_strict, own_tools))):  # LangChain makes all strict where it needs to
        functions = list(map(relax_function, functions))
    return request.override(tools=[*functions, *own_tools])


def has_memory_tool(request: ModelRequest[Any]) -> bool:
    """Return whether a request has a tool of that name, engram's or the app's."""
    return MEMORY_TOOL in map(_get_name, request.tools)


def accept_broken_look_ups(response: ModelResponse[Any]) -> ModelResponse[Any]:
    """Return the response with valid calls for look-ups with broken JSON, at which LangChain would end the run."""
    return replace(response, result=list(map(_accept_broken_calls, response.result)))


def _accept_broken_calls(reply: BaseMessage) -> BaseMessage:
    if not isinstance(reply, AIMessage):
        return reply
    broken = [call for call in reply.invalid_tool_calls if call["name"] == MEMORY_TOOL and call["id"]]
    if not broken:
        return reply
    calls = [tool_call(name=MEMORY_TOOL, args={_UNPARSED_FIELD: call["args"]}, id=call["id"]) for call in broken]
    others = [call for call in reply.invalid_tool_calls if call not in broken]
    return reply.model_copy(update={"tool_calls": [*reply.tool_calls, *calls], "invalid_tool_calls": others})


def _get_name(tool: Any) -> object:
    if isinstance(tool, dict):
        return tool.get("function", tool).get("name")
    if isinstance(tool, BaseTool):
        return tool.name
    return getattr(tool, "__name__", None)  # other middleware may pass a function or a class


def _is_strict(tool: object) -> bool:
    return isinstance(tool, dict) and bool(tool.get("function", tool).get("strict"))
