"""A long text is cut to the sentences that match the question."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.recall.context.layout.passage_extraction import PassageFinder
from engram.recall.context.layout.truncation import SHORT_OMISSION_MARK

FILLER = "Nothing of note happens here. " * 40


def test_the_matching_sentence_is_shown_with_its_neighbours_between_marks() -> None:
    text = f"{FILLER}First this. The deposit is 900 euros. Then that. {FILLER}"

    passage = PassageFinder("How high is the deposit?").extract_passage(text, 60)

    assert passage == "[…] First this. The deposit is 900 euros. Then that. […]"


def test_without_a_match_the_beginning_is_shown() -> None:
    assert PassageFinder("deposit").extract_passage(f"It begins. {FILLER}", 20) == "It begins. […]"


def test_a_passage_at_the_end_of_a_very_long_text_is_found() -> None:
    passage = PassageFinder("deposit").extract_passage(f"{FILLER * 200}The deposit is 900 euros.", 30)

    assert passage == "[…] The deposit is 900 euros."


def test_after_very_much_text_only_the_beginning_of_further_ones_is_searched() -> None:
    finder, text = PassageFinder("deposit"), f"{FILLER * 200}The deposit is 900 euros."

    has_match = ["deposit" in finder.extract_passage(text, 30) for _ in range(3)]

    assert has_match == [True, False, False]


def test_a_word_is_found_in_a_text_without_sentences() -> None:
    assert "deposit 900" in PassageFinder("deposit").extract_passage(f"{'word ' * 500}deposit 900 {'word ' * 500}", 400)


@pytest.mark.parametrize("clause", ["7.2", "2.7", "17.2"])
def test_a_clause_is_found_by_its_whole_number(clause: str) -> None:
    text = FILLER.join(f"Clause {number} applies. " for number in ("17.2", "2.7", "7.21", "7.2"))

    passage = PassageFinder(f"What is in clause {clause}?").extract_passage(text, 25)

    assert f"Clause {clause} applies." in passage


@given(st.text(min_size=1) | st.text("ab .!\n。", min_size=1, max_size=700), st.text(max_size=20), st.integers(1, 300))
def test_a_passage_is_made_of_parts_of_the_text_within_the_limit(text: str, question: str, limit: int) -> None:
    parts = [part.strip() for part in PassageFinder(question).extract_passage(text, limit).split(SHORT_OMISSION_MARK)]

    assert all(part in text for part in parts)
    assert sum(map(len, parts)) <= limit
