"""Paths into JSON values, and the texts that a search finds a document by. Pure.

`a.b` is a field, `a[0]` and `a[-1]` are items of a list, `a[*]` and `a.*` all items or fields, `{a,b}` several fields, `$` the whole value,
and `a["b.c"]` a field whose name has such signs. These are the paths of LangGraph's stores, but for the last, so an index configuration
written for one of them means the same here.
"""

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from types import EllipsisType
from typing import Any, Final

import msgspec

from engram.errors import InvalidError
from engram.recall.documents.read_budget import ReadBudget

ROOT_PATH: Final = "$"

CHARACTERS_MAX: Final = 1024
BRANCHES_MAX: Final = 64
"""Plain paths that a path with `{a,b}` may expand to: several such steps multiply."""

INDEX_STEPS_MAX: Final = 500_000
"""Values that the paths of one document select, each counted once more for every 8 characters: overlapping paths multiply."""

_STEP: Final = re.compile(r'\[(\*|-?\d+)\]|\{([^{}]*)\}|\[("(?:[^"\\]|\\.)*")\]|([^.\[\]{}]+)')
_SEPARATORS: Final = re.compile(r"\.?")

Step = str | int | EllipsisType | tuple["Path", ...]
"""A field, the number of an item, all of them, or several paths."""
Path = tuple[Step, ...]


def parse_path(text: str) -> Path:
    """Return the steps of a path.

    Raises:
        InvalidError: The path is malformed, or exceeds a limit.
    """
    if text in {"", ROOT_PATH}:
        return ()
    if len(text) > CHARACTERS_MAX:
        raise InvalidError(f"the path {text[:40]!r}... has {len(text)} characters; the limit is {CHARACTERS_MAX}")
    path = _parse_steps(text)
    branches = math.prod(len(step) for step in path if isinstance(step, tuple))
    if branches > BRANCHES_MAX:
        raise InvalidError(f"the path {text!r} expands to {branches} paths; the limit is {BRANCHES_MAX}")
    return path


def _parse_steps(text: str) -> Path:
    if not text:
        raise InvalidError("a path has an empty alternative between its braces; expected {a,b}")
    steps: list[Step] = []
    position = 0
    while position < len(text):
        match = _STEP.match(text, position)
        if match is None:
            raise InvalidError(
                f'{text!r} is not a valid path: at {text[position:]!r} expected a field, [0], [*], ["a.b"] or {{a,b}}'
            )
        item, branches, quoted, field = match.groups()
        if item is not None:
            steps.append(... if item == "*" else int(item))
        elif branches is not None:
            steps.append(tuple(_parse_steps(each.strip()) for each in branches.split(",")))
        elif quoted is not None:
            steps.append(_unquote_field(quoted))
        else:
            steps.append(... if field == "*" else field)
        separator = _SEPARATORS.match(text, match.end())
        position = match.end() if separator is None else separator.end()
    return tuple(steps)


def _unquote_field(text: str) -> str:
    try:
        return msgspec.json.decode(text, type=str)
    except msgspec.DecodeError as error:
        raise InvalidError(f"{text!r} is not a valid quoted field name: {error}") from None


def select_at_path(value: Any, path: Path, budget: ReadBudget | None = None) -> list[Any]:
    """Return the values at a path of a JSON value; empty if it has none there."""
    values = [value]
    for step in path:
        if isinstance(step, tuple):
            values = [part for each in values for branch in step for part in select_at_path(each, branch, budget)]
        else:
            values = [part for each in values for part in _select_children(each, step)]
        if budget is not None:
            budget.spend_steps(len(values) or 1)
        if not values:
            break
    return values


def _select_children(value: Any, step: str | int | EllipsisType) -> Iterator[Any]:
    match step:
        case EllipsisType():
            yield from value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
        case int():
            if isinstance(value, list) and -len(value) <= step < len(value):
                yield value[step]
        case str():
            if isinstance(value, dict) and step in value:
                yield value[step]


def extract_searchable_texts(value: Mapping[str, Any], paths: Sequence[str] | None) -> list[str]:
    """Return the texts that a document is found by: those at `paths`, or with None all texts and numbers, each with its field."""
    if paths is not None:
        texts: dict[str, None] = {}
        budget = ReadBudget(INDEX_STEPS_MAX)
        for path in paths:
            # An import brings paths unchecked: one document must not end every search of its namespace.
            with suppress(InvalidError):
                texts |= dict.fromkeys(_extract_texts_at(value, parse_path(path), budget))
        return list(texts)
    leaves = list(_iter_leaf_texts(value, ""))
    if len(leaves) == 1:
        return [leaves[0][1]]
    return [f"{field}: {text}" if field else text for field, text in leaves]


def check_index_paths(value: Mapping[str, Any], paths: Sequence[str]) -> None:
    """Raise InvalidError if one of the paths that a document is to be found by is malformed, or if they select too much."""
    parsed, budget = [parse_path(path) for path in paths], ReadBudget(INDEX_STEPS_MAX)
    try:
        for path in parsed:
            _extract_texts_at(value, path, budget)
    except InvalidError:
        raise InvalidError(
            f"the paths of index overlap: they select more than the limit of {INDEX_STEPS_MAX} values"
        ) from None


def _extract_texts_at(value: Mapping[str, Any], path: Path, budget: ReadBudget) -> list[str]:
    texts: list[str] = []
    for part in select_at_path(value, path, budget):
        if part is not None:
            texts.append(_to_text(part))
            budget.spend_steps(len(texts[-1]) // 8)
    return texts


def _iter_leaf_texts(value: Any, field: str) -> Iterator[tuple[str, str]]:
    """Yield the texts and numbers in a value, with the field that each is under."""
    if isinstance(value, dict):
        for name, part in value.items():
            yield from _iter_leaf_texts(part, name)
    elif isinstance(value, list):
        for part in value:
            yield from _iter_leaf_texts(part, field)
    elif isinstance(value, str | int | float) and not isinstance(value, bool) and value != "":
        yield field.replace("_", " "), str(value)


def _to_text(part: Any) -> str:
    return part if isinstance(part, str) else msgspec.json.encode(part).decode()
