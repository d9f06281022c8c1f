"""What the adapters share to offer a prompt's `search_memory`. Pure."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from engram_client.prompt import MEMORY_TOOL

UNAVAILABLE: Final = "[the results of this tool are not available to this agent]"


def check_tool_names(names: Iterable[object]) -> None:
    """Raise ValueError if the node would answer the calls of one of an agent's own tools."""
    if MEMORY_TOOL in names:
        raise ValueError(f"the agent has a tool named {MEMORY_TOOL!r}, as memory_tool=True does; rename yours")


def explain_placeholders(turns: Sequence[Mapping[str, Any]]) -> list[Any]:
    """Return messages or items for an agent that gets no results of look-ups, as after a handoff. Empty ones would mislead it."""
    call_ids: set[str] = set()
    explained = list(turns)
    for position, turn in enumerate(turns):
        match turn:
            case {"tool_calls": list(calls)}:
                call_ids = {call["id"] for call in calls if call.get("function", {}).get("name") == MEMORY_TOOL}
            case {"type": "function_call", "name": name, "call_id": call_id} if name == MEMORY_TOOL:
                call_ids.add(call_id)
            case {"tool_call_id": call_id, "content": "" | None} if call_id in call_ids:
                explained[position] = {**turn, "content": UNAVAILABLE}
            case {"call_id": call_id, "output": ""} if call_id in call_ids:
                explained[position] = {**turn, "output": UNAVAILABLE}
            case _:
                pass
    return explained
