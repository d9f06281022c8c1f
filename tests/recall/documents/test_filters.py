"""Which documents a condition lets through."""

from typing import Any

import pytest

from engram.recall.documents.filters import ComparisonOperator, PathComparison, matches_condition
from engram.recall.documents.json_paths import parse_path
from engram.recall.documents.read_budget import ReadBudget
from engram.recall.ranking.filters import AllOf, AnyOf, Negation

VALUE = {"n": 3, "text": "green tea", "tags": ["a", "b"], "deep": {"x": [1, {"y": None}]}, "yes": True}


@pytest.mark.parametrize(
    ("path", "comparing", "operand", "expected"),
    [
        ("n", "eq", 3.0, True),
        ("yes", "eq", 1, False),
        ("text", "eq", "green", False),
        ("tags", "eq", ["a", "b"], True),
        ("tags", "eq", ["b", "a"], False),
        ("deep", "eq", {"x": [1, {"y": None}]}, True),
        ("deep.x[1].y", "eq", None, True),
        ("nothing", "eq", None, True),
        ("nothing", "eq", 0, False),
        ("nothing", "ne", 0, True),
        ("n", "ne", 3, False),
        ("n", "gt", 2, True),
        ("n", "gte", 3, True),
        ("n", "lt", 3, False),
        ("text", "lte", "z", True),
        ("text", "gt", 1, False),
        ("yes", "gt", 0, False),
        ("nothing", "gt", 0, False),
        ("n", "in", [1, 3], True),
        ("n", "in", [], False),
        ("text", "contains", "tea", True),
        ("tags", "contains", "b", True),
        ("n", "contains", 3, False),
        ("text", "icontains", "TEA", True),
        ("tags", "icontains", "A", False),
        ("tags[*]", "eq", "b", True),
    ],
)
def test_values_at_a_path_are_compared_with_json_semantics(
    path: str, comparing: ComparisonOperator, operand: Any, *, expected: bool
) -> None:
    assert matches_condition(PathComparison(parse_path(path), comparing, operand), VALUE, ReadBudget()) is expected


def test_conditions_are_combined() -> None:
    yes, no = PathComparison(("n",), "eq", 3), PathComparison(("n",), "eq", 4)

    assert [matches_condition(each, VALUE, ReadBudget()) for each in (AllOf([yes, no]), AnyOf([yes, no]), Negation(no), AllOf([]), AnyOf([]))] == [
        False, True, True, True, False,
    ]  # fmt: skip
