"""Which messages cannot be a correction of the one before them. Texts are model-written."""

import pytest

from engram.recall.text.corrections import is_separate_statement


@pytest.mark.parametrize(
    ("earlier", "text"),
    [
        ("I grow tomatoes.", "My uncle repairs clocks."),
        ("I grow tomatoes.", "i'm scared of heights"),
        ("Ann grows tomatoes.", "Ann's uncle repairs clocks."),
        ("Ich züchte Tomaten.", "Mein Onkel repariert Uhren."),
    ],
)
def test_a_complete_statement_on_another_subject_is_separate(earlier: str, text: str) -> None:
    assert is_separate_statement(text, earlier)


@pytest.mark.parametrize(
    "text",
    [
        "cucumbers",
        "Make that cucumbers.",
        "I meant cucumbers.",
        "I grow cucumbers.",
        "I gave them away.",
        "My mistake: cucumbers.",
        "We don't have a garden.",
        "I switched to cucumbers.",
        "Ich meinte Gurken.",
        "Tarkoitin tietysti kurkkuja.",
    ],
)
def test_whatever_may_correct_is_not_separate(text: str) -> None:
    assert not is_separate_statement(text, "I grow tomatoes.")
