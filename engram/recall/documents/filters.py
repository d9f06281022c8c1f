"""Conditions on JSON values: which documents a search may find. Pure."""

import operator
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, Literal

from engram.recall.documents.json_paths import Path, at_path
from engram.recall.documents.read_budget import ReadBudget

Comparing = Literal["eq", "ne", "gt", "gte", "lt", "lte", "in", "contains", "icontains"]

CHARACTERS_PER_STEP: Final = 512
"""Characters of a substring search that count as one step of the read budget."""

_ORDERS: Final[Mapping[str, Callable[[Any, Any], bool]]] = {
    "gt": operator.gt,
    "gte": operator.ge,
    "lt": operator.lt,
    "lte": operator.le,
}


class Part:
    """A comparison of the value at a path with a JSON operand."""

    __slots__ = ("_containers", "_scalars", "comparing", "operand", "path")

    def __init__(self, path: Path, comparing: Comparing, operand: Any) -> None:
        self.path = path
        self.comparing = comparing
        self.operand = operand.casefold() if comparing == "icontains" else operand
        values = operand if comparing == "in" else [operand]
        self._containers = [value for value in values if isinstance(value, dict | list)]
        self._scalars = {(isinstance(value, bool), value) for value in values if not isinstance(value, dict | list)}

    def equals(self, value: Any, budget: ReadBudget) -> bool:
        """Return whether a value is the operand, or for `in` one of its items."""
        if isinstance(value, dict | list):
            return any(_is_equal(value, container, budget) for container in self._containers)
        return (isinstance(value, bool), value) in self._scalars


@dataclass(frozen=True, slots=True)
class Every:
    """All of them must hold."""

    conditions: Sequence["DocumentCondition"]


@dataclass(frozen=True, slots=True)
class AnyOf:
    """At least one of them must hold."""

    conditions: Sequence["DocumentCondition"]


@dataclass(frozen=True, slots=True)
class NoneOf:
    """It must not hold."""

    condition: "DocumentCondition"


DocumentCondition = Part | Every | AnyOf | NoneOf


def holds(condition: DocumentCondition, value: Any, budget: ReadBudget) -> bool:
    """Return whether a condition holds for a document's value; raises what `ReadBudget.spend_steps` does."""
    budget.spend_steps(1)
    match condition:
        case Part():
            return _compares(condition, at_path(value, condition.path, budget), budget)
        case Every(conditions):
            return all(holds(each, value, budget) for each in conditions)
        case AnyOf(conditions):
            return any(holds(each, value, budget) for each in conditions)
        case NoneOf(inner):
            return not holds(inner, value, budget)


def _compares(part: Part, values: Sequence[Any], budget: ReadBudget) -> bool:
    match part.comparing:
        case "eq" | "ne":
            is_equal = any(part.equals(value, budget) for value in values) or (part.operand is None and not values)
            return is_equal == (part.comparing == "eq")
        case "in":
            return any(part.equals(value, budget) for value in values)
        case "contains" | "icontains":
            return any(_contains(value, part, budget) for value in values)
        case _:
            order, kind = _ORDERS[part.comparing], _kind(part.operand)
            return kind is not None and any(_kind(value) is kind and order(value, part.operand) for value in values)


def _is_equal(one: Any, other: Any, budget: ReadBudget) -> bool:
    """Return whether two JSON values are the same: 1 is 1.0, but neither is true."""
    budget.spend_steps(1)
    if isinstance(one, dict) and isinstance(other, dict):
        is_as_long = len(one) == len(other)
        return is_as_long and all(key in other and _is_equal(each, other[key], budget) for key, each in one.items())
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(_is_equal(a, b, budget) for a, b in zip(one, other, strict=True))
    return isinstance(one, bool) is isinstance(other, bool) and bool(one == other)


def _contains(value: Any, part: Part, budget: ReadBudget) -> bool:
    if isinstance(value, list) and part.comparing == "contains":
        budget.spend_steps(len(value))
        return any(part.equals(item, budget) for item in value)
    if not (isinstance(value, str) and isinstance(part.operand, str)):
        return False
    budget.spend_steps(len(value) // CHARACTERS_PER_STEP)
    return part.operand in (value.casefold() if part.comparing == "icontains" else value)


def _kind(value: Any) -> type | None:
    """Return the type within which a value is ordered: float or str; None for all other values."""
    if isinstance(value, str):
        return str
    return float if isinstance(value, int | float) and not isinstance(value, bool) else None
