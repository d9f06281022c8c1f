"""Whole numbers that other programs write with a point: they are taken, and what is stored stays as it was sent."""

import msgspec
import pytest

from engram.api.http.bodies import coerce_integers, decode_json
from engram.api.schemas.cluster import Membership
from engram.api.schemas.resources import NewMessage, SearchQuery
from engram.errors import InvalidError


@pytest.mark.parametrize("written", [b"7", b"7.0", b"7e0", b"0.7e1"])
def test_a_whole_number_is_accepted_in_any_notation(written: bytes) -> None:
    query = decode_json(b'{"query": "a", "top_k": %b}' % written, msgspec.json.Decoder(SearchQuery))
    members = decode_json(b'{"members": [%b, 2]}' % written, msgspec.json.Decoder(Membership))

    assert repr(query.top_k) == "7"
    assert repr(members.members) in {"[7, 2]", "(7, 2)"}


@pytest.mark.parametrize(
    ("written", "expected_detail"),
    [
        (b"7.5", "top_k is 7.5; it takes a whole number from 1 to 200"),
        (b"700.0", "top_k is 700; it takes a whole number from 1 to 200"),
        (b"1e300", "top_k is 1e+300; it takes a whole number from 1 to 200"),
        (b'"7"', "top_k is '7'; it takes a whole number from 1 to 200"),
    ],
)
def test_a_value_that_is_not_a_whole_number_is_refused(written: bytes, expected_detail: str) -> None:
    with pytest.raises(InvalidError, match="^" + expected_detail.replace("+", r"\+")):
        decode_json(b'{"query": "a", "top_k": %b}' % written, msgspec.json.Decoder(SearchQuery))


def test_a_float_field_stays_as_it_was_sent() -> None:
    message = {"role": "user", "content": "hi", "metadata": {"whole": 7, "not": 7.0, "several": [7.0]}}

    assert repr(coerce_integers(message, NewMessage)) == repr(message)
