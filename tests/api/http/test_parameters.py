import math
from typing import Annotated, Any, Literal
from urllib.parse import quote

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import Meta, Struct, defstruct
from msgspec.structs import astuple

from engram.api.http.errors import MalformedRequestError
from engram.api.http.parameters import QueryReader, TextParam
from engram.errors import InvalidError


class ListQuery(Struct, frozen=True):
    limit: Annotated[int, Meta(ge=1, le=200, description="")] = 50
    order: Annotated[Literal["asc", "desc"], Meta(description="", extra={"header": "Engram-Order"})] = "asc"


LIST = QueryReader(ListQuery)

Digit = Annotated[int, Meta(ge=0, le=9)]
Cosine = Annotated[float, Meta(ge=-1, le=1)]
Flag = Annotated[bool, Meta()]
Letter = Annotated[Literal["a"], Meta()]


def read(kind: Any, text: str) -> object:
    """Return the value that a parameter `it` has, when it is of that kind and sent as `text`."""
    reader = QueryReader(defstruct("ItQuery", [("it", kind | None, None)]))
    [value] = astuple(reader.read(f"it={quote(text)}", {}))
    return value


GOOD: list[tuple[Any, str, object]] = [
    (Digit, "0", 0),
    (Digit, "05", 5),
    (Annotated[int, Meta(ge=-5, le=9)], "-5", -5),
    (Cosine, "-1", -1.0),
    (Cosine, ".5", 0.5),
    (Cosine, "5e-1", 0.5),
    (Flag, "true", True),
    (Flag, "0", False),
    (TextParam, " a ", " a "),
]
BAD: list[tuple[Any, str]] = [
    (Digit, "10"),
    (Digit, "-1"),
    (Digit, "1.0"),
    (Digit, "8e0"),
    (Digit, "null"),
    (Digit, " 1"),
    (Digit, "1_0"),
    (Digit, "\u0661"),
    (Digit, "9" * 5000),
    (Digit, ""),
    (Cosine, "nan"),
    (Cosine, "inf"),
    (Cosine, "1.1"),
    (Cosine, "1e999"),
    (Cosine, "0x1"),
    (Cosine, "9" * 5000),
    (Flag, "yes"),
    (TextParam, "  "),
    (Letter, "A"),
]


@pytest.mark.parametrize(("kind", "text", "value"), GOOD)
def test_a_value_is_understood(kind: Any, text: str, value: object) -> None:
    assert read(kind, text) == value


@pytest.mark.parametrize(("kind", "text"), BAD)
def test_a_wrong_value_is_refused_in_few_words(kind: Any, text: str) -> None:
    with pytest.raises(InvalidError, match=r"^it ") as caught:
        read(kind, text)

    assert len(str(caught.value)) < 200


@given(st.floats(-1, 1))
def test_every_number_in_range_is_understood(value: float) -> None:
    parsed = read(Cosine, repr(value))

    assert isinstance(parsed, float)
    assert math.isclose(parsed, value)


def test_an_omitted_parameter_has_its_default() -> None:
    assert LIST.read("", {}) == ListQuery(limit=50, order="asc")


def test_a_parameter_can_be_a_header_and_the_query_wins() -> None:
    headers = {"Engram-Order": "desc"}

    assert LIST.read("", headers).order == "desc"
    assert LIST.read("order=asc", headers).order == "asc"


@pytest.mark.parametrize("query", ["", "order=asc"])
def test_a_wrong_header_is_refused_by_its_own_name(query: str) -> None:
    with pytest.raises(InvalidError, match=r"^Engram-Order is 'up'; it takes 'asc' or 'desc'$"):
        LIST.read(query, {"Engram-Order": "up"})


def test_names_and_values_are_percent_decoded() -> None:
    assert LIST.read("l%69mit=%32&order=desc&", {}) == ListQuery(limit=2, order="desc")


@pytest.mark.parametrize(
    ("query", "code"),
    [
        ("limits=1", "unknown_parameter"),
        ("as_of=1", "unknown_parameter"),
        ("=1", "unknown_parameter"),
        ("limit=1&limit=1", "duplicate_parameter"),
        ("limit=%zz", "invalid_encoding"),
        ("limit=%ff", "invalid_encoding"),
    ],
)
def test_a_query_that_says_too_much_is_refused(query: str, code: str) -> None:
    with pytest.raises(MalformedRequestError) as caught:
        LIST.read(query, {})

    assert caught.value.code == code
