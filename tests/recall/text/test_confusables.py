"""Words are found however their letters were typed."""

import pytest

from engram.recall.text.confusables import normalize_confusables
from engram.recall.text.terms import extract_query_terms


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("\u0441at", "cat"),  # a Cyrillic s
        ("\u0391thens", "Athens"),  # a Greek A
        ("\u0433o\u0440o\u0434", "\u0433\u043e\u0440\u043e\u0434"),  # Russian for town, with Latin o
        ("\u06a9\u062a\u0627\u0628", "\u0643\u062a\u0627\u0628"),  # book, with a Persian and an Arabic kaf
        ("\u0662\u0660\u0662\u0664", "2024"),
        ("\u0e52\u0e55", "25"),
    ],
)
def test_letters_that_look_alike_make_one_term(one: str, other: str) -> None:
    assert [*extract_query_terms(one, words_max=9).values()] == [*extract_query_terms(other, words_max=9).values()]


@pytest.mark.parametrize("word", ["stra\u00dfe", "\u0434\u043e\u043c", "z\u0444", "caf\u00e9", "\u6771\u4eac"])
def test_a_word_that_no_replacement_makes_whole_stays(word: str) -> None:
    assert normalize_confusables(word) == word
