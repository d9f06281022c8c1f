"""Counts in messages."""

import pytest

from engram.util.wording import format_count


@pytest.mark.parametrize(
    ("count", "noun", "text"),
    [(0, "session", "0 sessions"), (1, "entry", "1 entry"), (2, "entry", "2 entries"), (2, "key", "2 keys")],
)
def test_a_noun_agrees_with_its_count(count: int, noun: str, text: str) -> None:
    assert format_count(count, noun) == text
