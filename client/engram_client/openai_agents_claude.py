"""Adapts a prompt to Claude, which the OpenAI Agents SDK reaches through LiteLLM. That translates OpenAI's cache markers. Pure."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from agents import Agent, RunConfig

from engram_client.model_families import caches_on_any_route

Item = Mapping[str, Any]

_CACHE_ARGUMENTS: Final = frozenset({"cache_control", "cache_control_injection_points"})


def calls_claude(agent: Agent[Any], config: RunConfig) -> bool:
    """Return whether an agent calls Claude through LiteLLM, which need not be installed."""
    model = config.model or agent.model
    kinds = {kind.__name__ for each in (model, config.model_provider) for kind in type(each).__mro__}
    if isinstance(model, str):
        return (model.startswith("litellm/") or "LitellmProvider" in kinds) and caches_on_any_route(model)
    return "LitellmModel" in kinds and caches_on_any_route(getattr(model, "model", None))


def sets_own_markers(agent: Agent[Any], config: RunConfig) -> bool:
    """Return whether the app has told LiteLLM what to cache."""
    return not _CACHE_ARGUMENTS.isdisjoint(agent.model_settings.resolve(config.model_settings).extra_args or ())


def move_marker_to_question(items: Sequence[Item]) -> list[Any]:
    """Take the marker off a last result: LiteLLM would put it inside the result, which Claude refuses."""
    output: object
    match items[-1]:
        case {"output": [{"text": str(text), "prompt_cache_breakpoint": marker}]}:
            output = text
        case {"output": [*parts, {"prompt_cache_breakpoint": marker, **last}]}:
            output = [*parts, last]
        case _:
            return list(items)
    moved = [*items[:-1], {**items[-1], "output": output}]
    position = max(position for position, item in enumerate(items) if item.get("role") == "user")
    moved[position] = _add_marker(items[position], marker)
    return moved


def drop_thinking(items: Sequence[Item]) -> list[Any]:
    """Return the items for a request with other tools than Claude thought with."""
    return [item for item in items if "thinking_blocks" not in (item.get("provider_data") or ())]


def _add_marker(question: Item, marker: object) -> Item:
    content = question["content"]
    *parts, last = [{"type": "input_text", "text": content}] if isinstance(content, str) else content
    return {**question, "content": [*parts, {**last, "prompt_cache_breakpoint": marker}]}
