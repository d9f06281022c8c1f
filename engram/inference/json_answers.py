"""Reads the JSON in a chat model's answer. Where a server ignores the schema, models miss the format in small ways. Pure.

An answer is taken if it has one clear reading. One with two different readings, or with a part that cannot be read, is not.
"""

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

import msgspec

from engram.inference.chat import ChatError

WRAPPERS_MAX: Final = 3
"""Objects, lists and strings around the answer that are looked into."""

_PYTHON_LITERALS: Final = {"True": "true", "False": "false", "None": "null"}

_value_start: Final = re.compile(r"""\{\s*+(?:["'}/]|\w++\s*+:)|\[\s*+[{\]]""")
"""Not every bracket: prose has "[1]"."""
_json_token: Final = re.compile(
    r"""(?P<string>"(?>[^"\\]|\\.)*+"?)|'(?P<single_quoted>(?>[^'\\]|\\.)*+)'?|(?P<comment>//[^\n]*+)|\w++|\S""",
    re.DOTALL,
)
_escape_or_quote: Final = re.compile(r'\\.|"', re.DOTALL)


class _Scan(NamedTuple):
    values: Sequence[object]
    broken: Sequence[str]
    """Parts that begin like JSON, and cannot be read."""


def decode_json_answer[AnswerT: msgspec.Struct](answer: str, kind: type[AnswerT]) -> AnswerT:
    """Return the object in an answer. Its first field identifies it.

    Raises:
        ChatError: There is no object of that type, or there are different ones.
    """
    name = msgspec.structs.fields(kind)[0].encode_name
    objects = [each for value in _scan(answer).values for each in _find_objects(value, name)]
    fields = {key: value for key, value in _only_reading(objects).items() if value is not None}
    try:
        return msgspec.json.decode(json.dumps(fields), type=kind, strict=False)
    except msgspec.MsgspecError, RecursionError:
        raise _unreadable() from None


def decode_json_list(answer: str, name: str, *, item_field: str) -> list[msgspec.Raw]:
    """Return the items of an answer that should be `{name: [...]}`, unchecked.

    Items that come without that object, or under another name, are recognized by their field `item_field`.

    Raises:
        ChatError: There is no such list, or there are different ones.
    """
    values, broken = _scan(answer)
    if any(item_field in text for text in broken):
        raise _unreadable()
    if values and all(_is_item(value, item_field) for value in values):
        values = [list(values)]
    named = [_to_list(each[name], item_field) for value in values for each in _find_objects(value, name)]
    others = [value for value in values if next(_find_objects(value, name), None) is None]
    unnamed = [items for value in others for items in _find_unnamed_lists(value, item_field) if items or not named]
    lists = [items for items in (*named, *unnamed) if items is not None]
    return [msgspec.Raw(json.dumps(item)) for item in _only_reading(lists)]


def _only_reading[ReadingT](readings: Sequence[ReadingT]) -> ReadingT:
    if not readings or any(reading != readings[0] for reading in readings):
        raise _unreadable()
    return readings[0]


def _unreadable() -> ChatError:
    return ChatError("the model did not answer with the JSON that was asked for", permanent=False, kind="useless")


def _find_objects(value: object, field: str, depth: int = WRAPPERS_MAX) -> Iterator[dict[str, object]]:
    """Yield the outermost objects that have a field, with their keys in lower case."""
    value = _decode_if_string(value)
    if isinstance(value, dict):
        fields = {key.lower(): each for key, each in value.items()}
        if field in fields:
            yield fields
            return
        value = list(value.values())
    if depth and isinstance(value, list):
        for each in value:
            yield from _find_objects(each, field, depth - 1)


def _is_item(value: object, item_field: str) -> bool:
    return isinstance(value, dict) and item_field in map(str.lower, value)


def _to_list(value: object, item_field: str) -> list[object] | None:
    value = _decode_if_string(value)
    if value is None:
        return []
    if _is_item(value, item_field):
        return [value]
    return value if isinstance(value, list) else None


def _find_unnamed_lists(value: object, item_field: str) -> list[list[object]]:
    """Return the lists of items that a value is, or has as fields. An empty list counts only where nothing stands beside it."""
    candidates = list(value.values()) if isinstance(value, dict) else [value]
    if candidates in ([], [[]]):
        return [[]]
    if _is_item(value, item_field):
        return [[value]]
    return [each for each in candidates if isinstance(each, list) and any(_is_item(item, item_field) for item in each)]


def _decode_if_string(value: object) -> object:
    """Return the value that a string encodes, else `value` itself."""
    if isinstance(value, str):
        with suppress(ValueError, RecursionError):
            return json.loads(value, strict=False)
    return value


def _scan(answer: str) -> _Scan:
    """Return the objects and lists in a text, which may have code fences and words around them."""
    if isinstance(whole := _decode_if_string(answer), str):
        answer = whole
    values, broken, position = [], [], 0
    while start := _value_start.search(answer, position):
        text, position = _repair_value(answer, start.start())
        try:
            values.append(json.loads(text, strict=False))
        except ValueError, RecursionError:
            broken.append(answer[start.start() : position])
    return _Scan(values, broken)


def _repair_value(answer: str, start: int) -> tuple[str, int]:
    """Return the object or list at `start` as JSON, and its end. It may be written as in Python or JavaScript."""
    tokens: list[str] = []
    depth = 0
    for match in _json_token.finditer(answer, start):
        token = match[0]
        if match["comment"]:
            continue
        if token == "`":  # noqa: S105 - the end of a code fence
            break
        if match["single_quoted"] is not None:
            token = '"' + _escape_or_quote.sub(_escape_for_double_quotes, match["single_quoted"]) + '"'
        elif token == ":" and tokens[-1].isidentifier():  # noqa: S105
            tokens[-1] = f'"{tokens[-1]}"'
        elif token in {"}", "]"} and tokens[-1] == ",":
            tokens.pop()
        tokens.append(_PYTHON_LITERALS.get(token, token))
        depth += (token in {"{", "["}) - (token in {"}", "]"})
        if not depth:
            return _join(tokens), match.end()
    # After the end of its list, an object lacks nothing but its brace.
    return _join([*tokens, "}"] if tokens[-1] == "]" else tokens), match.end()


def _join(tokens: Sequence[str]) -> str:
    """Join tokens. Only neighbouring words get a space: a number can consist of several tokens."""
    return "".join(
        f" {token}" if previous[-1:].isalnum() and token[0].isalnum() else token
        for previous, token in zip(["", *tokens], tokens, strict=False)
    )


def _escape_for_double_quotes(match: re.Match[str]) -> str:
    return {"\\'": "'", '"': '\\"'}.get(match[0], match[0])
