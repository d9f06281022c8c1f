"""Which replies to an answer are complaints. The wordings are model-written."""

import pytest

from engram.recall.text.instruction_feedback import is_complaint

APPROVALS = [
    "Keep it that way.", "That's perfect.", "Yes, exactly like that.", "That is much better, thank you.", "That's lovely",
    "Not bad, that one.", "Don't change that.", "Odd at first, but that works", "Genau so, das ist perfekt.", "Ça me va très bien.",
    "Eso me gusta mucho.", "Isso ficou ótimo.", "Quello va benissimo.", "Houd het zo.", "Det är perfekt.",
]  # fmt: skip
NEUTRAL_REPLIES = [
    "Got it.", "The second one.", "That was in 2019.", "She is tired.", "It's for a school project.", "That is Lisbon.",
    "Das Treffen ist am Montag.", "Es para el trabajo.",
]  # fmt: skip
COMPLAINTS = [
    "that got old fast", "right, that got old fast, normal voice", "That's annoying.", "No, not like that.", "That isn't good.",
    "Great, that's even worse.", "That was fun but it drags", "It was better before.", "Good grief, that is too long",
    "Das ist gut gemeint, aber das nervt.", "Gut, das ist zu lang.", "Ça ne marche pas.", "Eso es horrible.", "Isso ficou péssimo.",
    "Quello non va bene.", "Dat is irritant.", "Det var bättre förut.",
]  # fmt: skip


@pytest.mark.parametrize("text", [*APPROVALS, *NEUTRAL_REPLIES])
def test_approval_and_neutral_replies_are_no_complaints(text):
    assert not is_complaint(text)


@pytest.mark.parametrize("text", COMPLAINTS)
def test_a_complaint_is_recognized(text):
    assert is_complaint(text)
