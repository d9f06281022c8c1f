"""Paths into JSON, and the texts that a document is found by."""

from collections.abc import Sequence
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.errors import InvalidError
from engram.recall.documents.json_paths import extract_searchable_texts, parse_path, select_at_path

VALUE = {"name": "Ann", "a b": 1, "home": {"city": "Porto", "zip": None}, "tags": ["tea", {"en": "rain"}], "ok": True}


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("name", ["Ann"]),
        ("a b", [1]),
        ("home.city", ["Porto"]),
        ("home.zip", [None]),
        ("home.nothing", []),
        ("tags[0]", ["tea"]),
        ("tags[-1].en", ["rain"]),
        ("tags[2]", []),
        ("tags[*].en", ["rain"]),
        ("home.*", ["Porto", None]),
        ("{name,home.city}", ["Ann", "Porto"]),
        ("name.first", []),
        ("name[0]", []),
        ('["a b"]', [1]),
        ('home["city"]', ["Porto"]),
        ('["*"]', []),
        ("$", [VALUE]),
        ("", [VALUE]),
    ],
)
def test_a_path_leads_to_the_parts_of_a_value(path: str, expected: Sequence[Any]) -> None:
    assert list(select_at_path(VALUE, parse_path(path))) == expected


@pytest.mark.parametrize("path", ["a[", "a[x]", "[1", "a{b", "a]b", ".", '["a', '["a"b]'])
def test_a_malformed_path_is_rejected(path: str) -> None:
    with pytest.raises(InvalidError, match="is not a valid path"):
        parse_path(path)


@given(st.text(alphabet="ab.[]{}*-01 ,", max_size=12))
def test_any_text_is_a_path_or_refused(text: str) -> None:
    try:
        path = parse_path(text)
    except InvalidError:
        return
    list(select_at_path({"a": [{"b": "x"}], "b": {"a": 1}}, path))


@pytest.mark.parametrize(
    ("value", "paths", "texts"),
    [
        ({"text": "Rows on Sundays"}, None, ["Rows on Sundays"]),
        (
            {"city": "Porto", "lives_since": 2024, "ok": True, "x": None, "e": ""},
            None,
            ["city: Porto", "lives since: 2024"],
        ),
        ({"likes": ["tea", "rain"]}, None, ["likes: tea", "likes: rain"]),
        ({"a": {"b": "x"}, "c": "y"}, ["a"], ['{"b":"x"}']),
        ({"a": "x", "b": None}, ["a", "b", "c"], ["x"]),
        ({"a": "x"}, [], []),
    ],
)
def test_a_document_is_found_by_its_texts(value: dict[str, Any], paths: Sequence[str] | None, texts: list[str]) -> None:
    assert extract_searchable_texts(value, paths) == texts


@pytest.mark.parametrize(
    ("path", "error_text"),
    [
        ("a[" + "9" * 5000 + "]", "5003 characters; the limit is 1024"),
        ("{a,a}" * 7, "128 paths; the limit is 64"),
        ("{,}", "an empty alternative"),
    ],
    ids=["long", "many", "empty"],
)
def test_a_path_that_would_take_long_is_refused(path: str, error_text: str) -> None:
    with pytest.raises(InvalidError, match=error_text):
        parse_path(path)


def test_a_malformed_stored_path_selects_nothing() -> None:
    assert extract_searchable_texts({"a": "tea"}, ["a[", "a"]) == ["tea"]
