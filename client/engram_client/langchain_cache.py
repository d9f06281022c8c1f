"""Gives a request of LangChain to Claude the cache markers of a prompt. Pure.

LangChain's own caching marks a request's end. That has the block of memories, so no later turn would read it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import fields, replace
from typing import Any, Final

from langchain.agents.middleware import ModelRequest
from langchain_core.messages import BaseMessage

from engram_client.chat_history import Json

_FIELD: Final = "cache_control"
_OPENAI_FIELD: Final = "prompt_cache_breakpoint"
_MARKERS_MAX: Final = 4


class _OwnMarker(dict[str, str]):
    """Its type tells it from the app's markers, also in a copy of a message."""


class _MarkedRequest(ModelRequest[Any]):
    """Keeps its markers valid when later middleware adds its own, or chooses another model."""

    def override(self, **overrides: Any) -> ModelRequest[Any]:
        return _fit_markers(super().override(**overrides))


def is_claude(model: object) -> bool:
    """Return whether a chat model speaks Anthropic's API, directly or through a cloud."""
    return str(getattr(model, "_llm_type", "")).startswith("anthropic")


def convert_markers(turns: Sequence[Json]) -> list[Json]:
    """Return a prompt's turns with Claude's markers for OpenAI's. Claude also caches the answer to a marked question."""
    converted = list(turns)
    questions = [position for position, turn in enumerate(turns) if turn["role"] == "user"]
    for position, turn in enumerate(turns):
        if not any(_OPENAI_FIELD in part for part in _list_parts(turn["content"])):
            continue
        target = position
        if position in questions[:-1]:
            target = questions[questions.index(position) + 1] - 1
        parts = [dict(part) for part in turn["content"]]
        for part in parts:
            if part.pop(_OPENAI_FIELD, None) and target == position:
                part[_FIELD] = _OwnMarker(type="ephemeral")
        converted[position] = {**turn, "content": parts}
        if target != position:
            converted[target] = {**turns[target], "content": mark_end(turns[target]["content"])}
    return converted


def mark_end(content: str | Sequence[Any] | None) -> list[Any]:
    """Return a message's content with a marker at its end, unless the app has put one there."""
    parts = _list_parts(content)
    if parts:
        parts[-1] = {_FIELD: _OwnMarker(type="ephemeral"), **parts[-1]}
    return parts


def keep_markers_valid(request: ModelRequest[Any]) -> ModelRequest[Any]:
    """Return a request whose markers give way to those of the app, now and after each `override`."""
    return _fit_markers(_MarkedRequest(**{field.name: getattr(request, field.name) for field in fields(ModelRequest)}))


def _fit_markers(request: ModelRequest[Any]) -> ModelRequest[Any]:
    """Claude refuses a fifth marker, and one that lasts longer than an earlier one."""
    system = [request.system_message] if request.system_message else []
    messages = [*system, *request.messages]
    own = [position for position, message in enumerate(messages) if any(map(_is_own, _list_markers([message])))]
    if not own:
        return request
    settings = dict(request.model_settings)
    of_model = getattr(request.model, "model_kwargs", {}).get(_FIELD)
    marker = settings.pop(_FIELD, None) or of_model or next(filter(_is_own, _list_markers(messages)))
    markers = [*map(_get_tool_marker, request.tools), *_list_markers(messages), of_model]
    free_count = _MARKERS_MAX - sum(1 for each in markers if each and not _is_own(each))
    if not is_claude(request.model):
        free_count = 0
    for position in reversed(own):
        precedes_other = not all(map(_is_own, _list_markers(messages[position:])))
        if free_count > 0 and not precedes_other and not _answers_code(messages[position], messages):
            messages[position] = _replace_marker(messages[position], _OwnMarker(marker))
            free_count -= 1
        else:
            messages[position] = _replace_marker(messages[position], None)
    system_message = messages.pop(0) if system else None
    return replace(request, system_message=system_message, messages=messages, model_settings=settings)


def _replace_marker(message: BaseMessage, marker: _OwnMarker | None) -> BaseMessage:
    parts = [dict(part) for part in _list_parts(message.content)]
    for part in parts:
        if _is_own(part.get(_FIELD)):
            del part[_FIELD]
            if marker:
                part[_FIELD] = marker
    return message.model_copy(update={"content": parts})


def _answers_code(result: BaseMessage, messages: Sequence[BaseMessage]) -> bool:
    """Claude takes no marker on the result of a call that its code execution has made."""
    return result.type == "tool" and any(
        part.get("id") == getattr(result, "tool_call_id", None)
        and "code_execution" in str(part.get("caller") or part.get("extras"))
        for message in messages
        for part in _list_parts(message.content)
    )


def _list_parts(content: str | Sequence[Any] | None) -> list[Any]:
    blocks = [content] if isinstance(content, str) else content or []
    return [{"type": "text", "text": block} if isinstance(block, str) else block for block in blocks]


def _list_markers(messages: Sequence[BaseMessage]) -> Iterator[Json]:
    for message in messages:
        for part in _list_parts(message.content):
            if marker := part.get(_FIELD) or (part.get("extras") or {}).get(_FIELD):
                yield marker


def _get_tool_marker(tool: object) -> object:
    options = tool if isinstance(tool, dict) else getattr(tool, "extras", None)
    return (options or {}).get(_FIELD)


def _is_own(marker: object) -> bool:
    return isinstance(marker, _OwnMarker)
