"""Which messages surely correct the one before them, and which cannot. Texts are model-written."""

import pytest

from engram.recall.text.corrections import is_correction, is_separate_statement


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


def test_an_agents_notes_do_not_correct_each_other_by_their_subject_alone() -> None:
    assert is_separate_statement("The user's car is a Golf.", "The user lives in Porto.")
    assert not is_separate_statement("The user lives in Oslo.", "The user lives in Porto.")


@pytest.mark.parametrize(
    ("correction", "near_miss"),
    [
        ("Sorry, correction: it's Tuesday.", "The correction of the exams took all night."),
        ("Oops, typo: Tuesday.", "There is a typo in my thesis."),
        ("I misspoke, it is on Tuesday.", "I misspoke at the wedding."),
        ("Sorry, I meant Tuesday.", "I meant what I said."),
        ("I meant to say Tuesday.", "I meant to say that my cat is ill."),
        ("My bad, I mean 15.", "My bad knee hurts again."),
        ("Make that 15.", "Make that soup again."),
        ("Nein, ich meinte Dienstag.", "Nein, er hat Asthma."),
        ("*Tuesday", "* buy milk"),
        ("Tuesday*", "My daughter got an A*"),
        ("No, 15.", "No, 2 children."),
        ("Actually it's 15", "Actually it's raining"),
        ("Wait, 15", "15"),
        ("Tuesday, not Monday.", "Tea, not coffee."),
    ],
)
def test_only_a_plain_correction_is_sure(correction: str, near_miss: str) -> None:
    earlier = "My therapy is on Monday, in room 14."

    assert is_correction(correction, earlier)
    assert not is_correction(near_miss, earlier)


def test_a_number_corrects_only_a_number() -> None:
    assert not is_correction("No, 15.", "My diagnosis is lupus.")
