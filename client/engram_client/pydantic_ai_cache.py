"""Fits the cache markers of a prompt to the models that may get a request of Pydantic AI. Pure."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Any, Final

from pydantic_ai.messages import CachePoint, ModelMessage, UserPromptPart
from pydantic_ai.models import Model, ModelRequestContext
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.wrapper import WrapperModel

from engram_client.model_families import is_claude

_PROVIDERS: Final = ("anthropic", "bedrock", "openrouter")
"""Through these, Pydantic AI passes markers on to Claude. Each has its own settings, and ignores the others."""


def list_models(model: Model) -> list[Model]:
    """Return the models that may get a request: this one, or those that it wraps or falls back to."""
    if isinstance(model, WrapperModel):
        return list_models(model.wrapped)
    if isinstance(model, FallbackModel):
        return [candidate for each in model.models for candidate in list_models(each)]
    return [model]


def caches_by_default(request: ModelRequestContext) -> bool:
    """Return whether Claude may get the request, and the app has not turned caching off."""
    return (
        any(map(_takes_claude_markers, list_models(request.model)))
        and _merge_settings(request).get("cache") is not False
    )


def choose_marker(request: ModelRequestContext) -> CachePoint:
    """Claude refuses a marker that lasts longer than an earlier one, so these last as long as the app's at the end."""
    names = ("cache", "anthropic_cache", *(f"{provider}_cache_messages" for provider in _PROVIDERS))
    values = map(_merge_settings(request).get, names)
    retentions = [each.get("retention") if isinstance(each, dict) else each for each in values]
    return CachePoint(ttl="1h" if "1h" in retentions or "12h" in retentions else "5m")


def enable_caching(request: ModelRequestContext, *, is_explicit: bool) -> ModelRequestContext:
    """Mark the instructions, too. Not every server takes OpenAI's options, so those need the app's explicit wish."""
    ttl = choose_marker(request).ttl
    own = _merge_settings(request)
    defaults: dict[str, Any] = {f"{provider}_cache_instructions": ttl for provider in _PROVIDERS}
    if is_explicit:
        defaults |= {"openai_cache_instructions": True, "openai_prompt_cache_options": {"mode": "explicit"}}
    models = list_models(request.model)
    messages: list[Any] = list(request.messages)
    if any(map(_takes_claude_markers, models)):
        messages = _move_markers_past_answers(messages)
    match messages[-1].parts:
        # For a fallback that takes no markers, this would be an empty message.
        case [result, UserPromptPart(content=[CachePoint()])] if not all(map(_takes_markers, models)):
            messages[-1] = replace(messages[-1], parts=[result])
            defaults |= {f"{each}_cache_messages": ttl for each in _PROVIDERS if not own.get(f"{each}_cache")}
        case _:
            pass
    settings: Any = {name: value for name, value in defaults.items() if name not in own}
    return replace(request, messages=messages, model_settings=settings | (request.model_settings or {}))


def _move_markers_past_answers(messages: Sequence[Any]) -> list[ModelMessage]:
    """Claude also caches the answer to a marked question. A marker that begins a message stands for the end of the last."""
    moved = list(messages)
    questions = [
        position
        for position, message in enumerate(messages)
        if any(isinstance(part, UserPromptPart) for part in message.parts[:1])
    ]
    for position, following in reversed(list(pairwise(questions))):
        *content, last = _list_content(moved[position])
        if isinstance(last, CachePoint):
            moved[position] = replace(moved[position], parts=[UserPromptPart(content)])
            moved[following] = replace(
                moved[following], parts=[UserPromptPart([last, *_list_content(moved[following])])]
            )
    return moved


def _list_content(question: Any) -> list[Any]:
    content = question.parts[0].content
    return [content] if isinstance(content, str) else list(content)


def _takes_claude_markers(model: Model) -> bool:
    # The name of a Bedrock profile tells of no model.
    family = model.profile.get("bedrock_thinking_variant")
    return model.system in _PROVIDERS and is_claude(model.system, model.model_name, family)


def _takes_markers(model: Model) -> bool:
    return _takes_claude_markers(model) or bool(model.profile.get("openai_supports_prompt_cache_breakpoints"))


def _merge_settings(request: ModelRequestContext) -> dict[str, Any]:
    settings: dict[str, Any] = {}
    for model in reversed(list_models(request.model)):
        settings |= model.settings or {}
    return {**settings, **(request.model_settings or {})}
