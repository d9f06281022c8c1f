"""Builds messages from the types of OpenAI's and Anthropic's SDKs: one for each place that can have a string."""

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from types import NoneType
from typing import Annotated, Any, Literal, NamedTuple, Required, Union, get_args, get_origin, get_type_hints

from anthropic.types import Message, MessageParam
from anthropic.types.beta import BetaMessage, BetaMessageParam
from openai.types.beta.realtime import ConversationItemContent
from openai.types.chat import ChatCompletionMessage, ChatCompletionMessageParam
from openai.types.live import InitialItem
from openai.types.realtime import ConversationItem
from openai.types.responses import ResponseInputItemParam, ResponseOutputItem
from pydantic import BaseModel
from typing_extensions import is_typeddict

WORDS = "The boiler is a Vaillant."


class RealtimeBetaItem(BaseModel):
    """The SDK's own type has no required field, and so does not tell a message from a call."""

    type: Literal["message"]
    role: Literal["user", "assistant"]
    content: list[ConversationItemContent]


MESSAGE_TYPES = {
    "chat": ChatCompletionMessageParam | ChatCompletionMessage,
    "responses": ResponseInputItemParam | ResponseOutputItem,
    "realtime": ConversationItem,
    "realtime-beta": RealtimeBetaItem,
    "live": InitialItem,
    "anthropic": MessageParam | Message | BetaMessageParam | BetaMessage,
}

_NOT_PROSE = re.compile(
    r"(.+_)?(ids?|urls?|names?|type|label|path|time|at|age|code|signature|fingerprint|model|size|deadline|namespace)"
    r"|encrypted_.+|file_data|filename|stop_.+(?<!details)|usage|container|diagnostics|context_management|caller|created_by"
    r"|tools?|tool_changes|environment|annotations|citations|logprobs|attributes|fallback_.+"
)
"""Fields with ids, settings and data, and with the sources that a text cites."""


class Example(NamedTuple):
    """A value with `WORDS` in one place."""

    place: str
    """The `type` of the nearest object that has one, and the fields from there."""
    value: Any


def list_examples(api: str) -> list[Example]:
    """Return the messages of an API, once for each role, type of message and place."""
    examples = {
        (each.value.get("role"), each.value.get("type"), each.place, _list_types(each.value)): each
        for each in _iter_examples(MESSAGE_TYPES[api], "message")
    }
    return list(examples.values())


def _list_types(value: Any) -> tuple[Any, ...]:
    if isinstance(value, dict):
        return value.get("type"), *map(_list_types, filter(lambda each: isinstance(each, dict | list), value.values()))
    return tuple(map(_list_types, value)) if isinstance(value, list) else ()


def _iter_examples(kind: Any, place: str) -> Iterator[Example]:
    origin, arguments = get_origin(kind), get_args(kind)
    if kind is str:
        yield Example(place, WORDS)
    elif origin in {Annotated, Required, Union}:
        for member in arguments if origin is Union else arguments[:1]:
            yield from _iter_examples(member, place)
    elif _is_list(origin):
        yield from (Example(each.place, [each.value]) for each in _iter_examples(arguments[0], place))
    else:
        yield from _iter_objects(kind, place)


def _iter_objects(kind: Any, place: str) -> Iterator[Example]:
    for base in _build_variants(kind):
        for name, (field_kind, _) in _read_fields(kind).items():
            if not _NOT_PROSE.fullmatch(name):
                inner = _iter_examples(field_kind, f"{base.get('type', place)}.{name}")
                yield from (Example(each.place, {**base, name: each.value}) for each in inner)


def _build_variants(kind: Any) -> list[dict[str, Any]]:
    """Return an object with its required fields, for each of its types and of the roles that can speak."""
    fields = _read_fields(kind)
    variants = [{name: _build_least(each) for name, (each, is_required) in fields.items() if is_required}]
    for tag in ("type", "role"):
        if values := _list_literals(fields.get(tag, (None,))[0]):
            variants = [{**variant, tag: value} for variant in variants for value in values]
    return variants


def _build_least(kind: Any) -> Any:
    origin, arguments = get_origin(kind), get_args(kind)
    if origin in {Annotated, Required, Union}:
        return _build_least(arguments[0])
    if origin is Literal:
        return arguments[0]
    if _is_list(origin):
        return []
    if _read_fields(kind):
        return _build_variants(kind)[0]
    return {str: "x_1", int: 1, float: 1.0, bool: True, NoneType: None}.get(kind, {})


def _list_literals(kind: Any) -> list[Any]:
    arguments = get_args(kind)
    return (
        list(arguments)
        if get_origin(kind) is Literal
        else [value for each in arguments for value in _list_literals(each)]
    )


def _is_list(origin: Any) -> bool:
    return isinstance(origin, type) and issubclass(origin, Iterable) and not issubclass(origin, Mapping)


@cache
def _read_fields(kind: Any) -> dict[str, tuple[Any, bool]]:
    """Return the type of each field, and whether it is required; nothing for a type that is no object."""
    if is_typeddict(kind):
        hints = get_type_hints(kind, include_extras=True)
        return {name: (hint, get_origin(hint) is Required) for name, hint in hints.items()}
    if isinstance(kind, type) and issubclass(kind, BaseModel):
        kind.model_rebuild()
        return {
            field.alias or name: (field.annotation, field.is_required()) for name, field in kind.model_fields.items()
        }
    return {}
