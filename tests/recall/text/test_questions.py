"""Which stored messages only ask. The texts are model-written."""

import pytest

from engram.recall.text.questions import QuestionDetector

QUERY = "What am I allergic to?"


@pytest.mark.parametrize(
    "text",
    [
        "What am I allergic to?",
        "what am i allergic to",
        "What am I allergic to.",
        "so which foods am i allergic to",
        "hey, do I have allergies",
        "Hi! Any allergies on file?? 🙂",
        "Sorry to ask once more. What am I allergic to?",
        "Please tell me my allergies.",
        "wogegen bin ich allergisch",
        "à quoi suis-je allergique",
        "Je suis allergique à quoi ?",
        "a qué soy alérgico",
        "на что у меня аллергия",  # noqa: RUF001
        "na co mam alergię",
        "Σε τι είμαι αλλεργικός;",
        "مم أعاني من الحساسية؟",
        "我对什么过敏",
        "我对花生过敏吗。",
        "私は何のアレルギーですか。",
        "나는 무슨 알레르기가 있어",
        "neye alerjim var",
        "मुझे किस चीज़ से एलर्जी है",
        "Nina mzio wa nini?",
    ],
)
def test_a_question_is_recognized_with_or_without_its_mark(text: str) -> None:
    assert QuestionDetector(QUERY).is_only_question(text)


@pytest.mark.parametrize(
    "text",
    [
        "I am allergic to walnuts.",
        "i know what i am allergic to: walnuts",
        "I am allergic to walnuts, what can I bake?",
        "I'm allergic to walnuts, right?",
        "Walnuts make me itch. What should I bake?",
        "I am allergic to walnuts. What else am I allergic to?",
        "You are allergic to walnuts. Anything else?",
        "when i eat walnuts i get a rash",
        "What I cannot eat is walnuts.",
        "was at the doctor about my allergy",
        "My results are at https://example.com/lab?id=4",
        "Wenn ich Walnüsse esse, bekomme ich Ausschlag.",
        "je ne mange pas de noix",
        "我对核桃过敏",
        "私はくるみアレルギーです。",
        "👍",
        "___",
    ],
)
def test_statement_beside_a_question_is_not_a_question(text: str) -> None:
    assert not QuestionDetector(QUERY).is_only_question(text)


def test_a_query_with_a_question_mark_shows_that_its_words_are_a_question() -> None:
    assert QuestionDetector("Nina mzio wa nini?").is_only_question("nina mzio wa nini")
    assert not QuestionDetector("I drive a van.").is_only_question("I drive a van")
