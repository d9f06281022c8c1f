"""Conditions on JSON values: which documents a search may find. Pure."""

import operator
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, Literal

from engram.recall.documents.json_paths import Path, select_at_path
from engram.recall.documents.read_budget import ReadBudget
from engram.recall.ranking.filters import AllOf, AnyOf, Negation

type ComparisonOperator = Literal["eq", "ne", "gt", "gte", "lt", "lte", "in", "contains", "icontains"]

CHARACTERS_PER_STEP: Final = 512
"""Characters of a substring search that count as one step of the read budget."""

_ORDER_OPERATORS: Final[Mapping[str, Callable[[Any, Any], bool]]] = {
    "gt": operator.gt,
    "gte": operator.ge,
    "lt": operator.lt,
    "lte": operator.le,
}


class PathComparison:
    """A comparison of the value at a path with a JSON operand."""

    __slots__ = ("_containers", "_scalars", "comparing", "operand", "path")

    def __init__(self, path: Path, comparing: ComparisonOperator, operand: Any) -> None:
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


type DocumentCondition = (
    PathComparison | AllOf["DocumentCondition"] | AnyOf["DocumentCondition"] | Negation["DocumentCondition"]
)


def matches_condition(condition: DocumentCondition, value: Any, budget: ReadBudget) -> bool:
    """Return whether a condition holds for a document's value; raises what `ReadBudget.spend_steps` does."""
    budget.spend_steps(1)
    match condition:
        case PathComparison():
            return _matches_comparison(condition, select_at_path(value, condition.path, budget), budget)
        case AllOf(conditions):
            return all(matches_condition(each, value, budget) for each in conditions)
        case AnyOf(conditions):
            return any(matches_condition(each, value, budget) for each in conditions)
        case Negation(inner):
            return not matches_condition(inner, value, budget)


def _matches_comparison(comparison: PathComparison, values: Sequence[Any], budget: ReadBudget) -> bool:
    match comparison.comparing:
        case "eq" | "ne":
            is_equal = any(comparison.equals(value, budget) for value in values) or (
                comparison.operand is None and not values
            )
            return is_equal == (comparison.comparing == "eq")
        case "in":
            return any(comparison.equals(value, budget) for value in values)
        case "contains" | "icontains":
            return any(_contains(value, comparison, budget) for value in values)
        case _:
            order, kind = _ORDER_OPERATORS[comparison.comparing], _orderable_type(comparison.operand)
            return kind is not None and any(
                _orderable_type(value) is kind and order(value, comparison.operand) for value in values
            )


def _is_equal(one: Any, other: Any, budget: ReadBudget) -> bool:
    """Return whether two JSON values are the same: 1 is 1.0, but neither is true."""
    budget.spend_steps(1)
    if isinstance(one, dict) and isinstance(other, dict):
        is_as_long = len(one) == len(other)
        return is_as_long and all(key in other and _is_equal(each, other[key], budget) for key, each in one.items())
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(_is_equal(a, b, budget) for a, b in zip(one, other, strict=True))
    return isinstance(one, bool) is isinstance(other, bool) and bool(one == other)


def _contains(value: Any, comparison: PathComparison, budget: ReadBudget) -> bool:
    if isinstance(value, list) and comparison.comparing == "contains":
        budget.spend_steps(len(value))
        return any(comparison.equals(item, budget) for item in value)
    if not (isinstance(value, str) and isinstance(comparison.operand, str)):
        return False
    budget.spend_steps(len(value) // CHARACTERS_PER_STEP)
    return comparison.operand in (value.casefold() if comparison.comparing == "icontains" else value)


def _orderable_type(value: Any) -> type | None:
    """Return the type within which a value is ordered: float or str; None for all other values."""
    if isinstance(value, str):
        return str
    return float if isinstance(value, int | float) and not isinstance(value, bool) else None
