"""Which documents a condition lets through."""

from typing import Any

import pytest

from engram.recall.documents.filters import AnyOf, Comparing, Every, NoneOf, Part, holds
from engram.recall.documents.json_paths import read_path
from engram.recall.documents.read_budget import ReadBudget

VALUE = {"n": 3, "text": "green tea", "tags": ["a", "b"], "deep": {"x": [1, {"y": None}]}, "yes": True}


@pytest.mark.parametrize(
    ("path", "comparing", "wanted", "is_held"),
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
def test_a_part_is_compared_as_json_is(path: str, comparing: Comparing, wanted: Any, is_held: bool) -> None:  # noqa: FBT001
    assert holds(Part(read_path(path), comparing, wanted), VALUE, ReadBudget()) is is_held


def test_conditions_are_combined() -> None:
    yes, no = Part(("n",), "eq", 3), Part(("n",), "eq", 4)

    assert [holds(each, VALUE, ReadBudget()) for each in (Every([yes, no]), AnyOf([yes, no]), NoneOf(no), Every([]), AnyOf([]))] == [
        False, True, True, True, False,
    ]  # fmt: skip
