"""Gives a request of LangChain the cache markers of a prompt, in the form that its route takes. Pure.

LangChain's own caching marks a request's end. That has the block of memories, so no later turn would read it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import fields, replace
from typing import Any, Final, Literal

from langchain.agents.middleware import ModelRequest
from langchain_core.messages import BaseMessage, SystemMessage

from engram_client.chat_history import Json
from engram_client.model_families import caches_on_any_route, is_claude

_FIELD: Final = "cache_control"
_OPENAI_FIELD: Final = "prompt_cache_breakpoint"
_BEDROCK_FIELD: Final = "cachePoint"
_MARKERS_MAX: Final = 4

_OPENAI_SETTING: Final = "prompt_cache_options"
_LITELLM_SETTING: Final = "cache_control_injection_points"

MarkerForm = Literal["anthropic", "bedrock", "litellm", "openai"]


class _OwnMarker(dict[str, Any]):
    """Its type tells it from the app's markers, also in a copy of a message."""


class _MarkedRequest(ModelRequest[Any]):
    """Keeps its markers valid when later middleware adds its own, or chooses another model."""

    def override(self, **overrides: Any) -> ModelRequest[Any]:
        return _fit_markers(_drop_foreign_settings(super().override(**overrides)))


def choose_marker_form(model: object, *, cache_markers: bool | None) -> MarkerForm | None:
    """Return the form of a model's markers; None if it gets none. By default only Claude does."""
    form = _find_marker_form(model)
    is_enabled = form != "openai" if cache_markers is None else cache_markers
    return form if is_enabled else None


def _find_marker_form(model: object) -> MarkerForm | None:
    kind = str(getattr(model, "_llm_type", "")).lower()  # every chat model must have it, and wrappers pass it on
    if is_claude(kind):
        return "anthropic"
    names = [getattr(model, name, None) for name in ("base_model_id", "model_id", "model_name", "model")]
    deployments = _list_deployments(model, names)
    is_cached = all(map(caches_on_any_route, deployments)) if deployments else caches_on_any_route(*names)
    if "bedrock" in kind:
        return "bedrock" if is_cached and "converse" in kind else None
    if is_cached and "litellm" in kind:
        return "litellm"
    return None if is_claude(*names, *deployments) else "openai"


def _list_deployments(model: object, names: Sequence[object]) -> list[str]:
    """Return the models to which LiteLLM's router may send a request. Its own name for them can be anything."""
    router: Any = getattr(model, "router", None)
    entries = router.registry().all() if hasattr(router, "registry") else getattr(router, "model_list", None) or ()
    name = next(filter(None, names), None)
    return [entry["litellm_params"]["model"] for entry in entries if entry.get("model_name") == name]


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
    if parts and _BEDROCK_FIELD not in parts[-1]:
        parts[-1] = {_FIELD: _OwnMarker(type="ephemeral"), **parts[-1]}
    return parts


def enable_caching(request: ModelRequest[Any], form: MarkerForm) -> ModelRequest[Any]:
    """Return a request whose markers give way to those of the app, now and after each `override`."""
    settings = dict(request.model_settings)
    if form == "openai":
        settings.setdefault(_OPENAI_SETTING, _OwnMarker(mode="explicit"))
    elif form == "litellm" and not {_LITELLM_SETTING, _FIELD} & getattr(request.model, "model_kwargs", {}).keys():
        # It would put a result's marker inside the result, which Claude refuses. So it sets them itself.
        settings.setdefault(_LITELLM_SETTING, [_OwnMarker(location="message", index=index) for index in (0, -2, -1)])
    request = request.override(model_settings=settings)
    return _fit_markers(_MarkedRequest(**{field.name: getattr(request, field.name) for field in fields(ModelRequest)}))


def _drop_foreign_settings(request: ModelRequest[Any]) -> ModelRequest[Any]:
    """A fallback's model would refuse the settings of another route."""
    form = _find_marker_form(request.model)
    settings = dict(request.model_settings)
    if form != "openai" and _is_own(settings.get(_OPENAI_SETTING)):
        del settings[_OPENAI_SETTING]
    if form != "litellm" and any(map(_is_own, settings.get(_LITELLM_SETTING) or ())):
        del settings[_LITELLM_SETTING]
    return replace(request, model_settings=settings)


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
    markers = [
        *map(_get_tool_marker, request.tools),
        *_list_markers([*_list_model_system(request.model), *messages]),
        of_model,
    ]
    free_count = _MARKERS_MAX - sum(1 for each in markers if each and not _is_own(each))
    form = _find_marker_form(request.model)
    if form not in {"anthropic", "bedrock"}:
        free_count = 0
    for position in reversed(own):
        precedes_other = not all(map(_is_own, _list_markers(messages[position:])))
        if free_count > 0 and not precedes_other and not _answers_code(messages[position], messages):
            messages[position] = _replace_marker(messages[position], marker, is_for_bedrock=form == "bedrock")
            free_count -= 1
        else:
            messages[position] = _replace_marker(messages[position], None)
    system_message = messages.pop(0) if system else None
    return replace(request, system_message=system_message, messages=messages, model_settings=settings)


def _replace_marker(message: BaseMessage, marker: Json | None, *, is_for_bedrock: bool = False) -> BaseMessage:
    """Bedrock's marker is a block of its own, and is refused after most kinds of files."""
    parts: list[Any] = []
    for part in _list_parts(message.content):
        unmarked = {key: value for key, value in part.items() if not _is_own(value)}
        if unmarked:
            parts.append(unmarked)
        if not marker or len(unmarked) == len(part):
            continue
        if not is_for_bedrock:
            parts[-1][_FIELD] = _OwnMarker(marker, type="ephemeral")
        elif parts[-1].get("type") == "text":
            lifetime = {"ttl": "1h"} if marker.get("ttl") == "1h" else {}
            parts.append({_BEDROCK_FIELD: _OwnMarker(lifetime, type="default")})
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
            if marker := part.get(_FIELD) or part.get(_BEDROCK_FIELD) or (part.get("extras") or {}).get(_FIELD):
                yield marker


def _list_model_system(model: object) -> list[BaseMessage]:
    """`ChatBedrockConverse` can have a system prompt of its own."""
    content = getattr(model, "system", None)
    return [SystemMessage(content)] if isinstance(content, list) else []


def _get_tool_marker(tool: object) -> object:
    options = tool if isinstance(tool, dict) else getattr(tool, "extras", None)
    return options and (options.get(_FIELD) or options.get(_BEDROCK_FIELD))


def _is_own(marker: object) -> bool:
    return isinstance(marker, _OwnMarker)
