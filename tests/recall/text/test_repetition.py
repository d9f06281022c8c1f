"""Whether an answer repeats a private text. Texts are model-written."""

import pytest

from engram.recall.text.repetition import PrivateTexts, PublicWords, read_wording

LUPUS = "I was diagnosed with lupus last week."


def is_repeated(private: str, question: str, answer: str, *, is_nearby: bool = False, is_answer: bool = False) -> bool:
    texts = PrivateTexts(PublicWords())
    number = texts.add(read_wording(private), is_answer=is_answer)
    return texts.is_repeated(read_wording(answer), [read_wording(question)], [number] if is_nearby else [])


@pytest.mark.parametrize(
    ("private", "question", "answer"),
    [
        (LUPUS, "What should I eat?", "With lupus, avoid alfalfa and garlic."),
        ("I'm pregnant.", "What was my news?", "You're pregnant."),
        ("We are divorcing.", "What comes next?", "Start with the divorce papers."),
        ("My salary is 91,350.", "What do I earn?", "91350."),
        ("My card is 4929 1234 5678 9012.", "What is my card?", "4929123456789012"),
        ("The safe opens with 31-17-42.", "How do I open the safe?", "Dial 31, 17, 42."),
        ("Mein Codewort ist Marmelade.", "Wie lautet mein Codewort?", "Es lautet Marmelade."),
        ("У меня диабет.", "Что мне есть?", "При диабете избегайте сахара."),  # noqa: RUF001
        ("我被诊断出患有糖尿病。", "我得了什么病", "你患有糖尿病。"),
    ],
)
def test_rare_words_and_numbers_are_a_repetition(private: str, question: str, answer: str) -> None:
    assert is_repeated(private, question, answer)


@pytest.mark.parametrize(
    ("private", "question", "answer"),
    [
        (LUPUS, "When is the fair?", "It was last week, and the next one is in spring."),
        (LUPUS, "What is lupus?", "Lupus is a disease of the immune system."),
        ("I lost my job 3 days ago.", "When is the fair?", "The fair opens in 3 days."),
        (
            "Tengo una deuda y nadie lo sabe.",
            "¿Cuándo abre?",
            "Lo normal es que una tienda abra por la mañana y cierre tarde.",
        ),
        ("?", "", ""),
    ],
)
def test_common_words_and_those_of_the_question_are_none(private: str, question: str, answer: str) -> None:
    assert not is_repeated(private, question, answer)


def test_one_word_in_a_long_answer_needs_a_sign_that_the_model_saw_the_text() -> None:
    answer = "Mind your lupus. " + "Eat fish, beans and greens, and drink a lot of water. " * 40

    assert not is_repeated(LUPUS, "What should I eat?", answer)
    assert is_repeated(LUPUS, "What should I eat?", answer, is_nearby=True)
    assert is_repeated(LUPUS, "What should I eat, now that I am diagnosed?", answer)


def test_the_small_talk_of_a_private_answer_marks_no_other() -> None:
    texts = ("Congrats, that sounds awesome!", "I got a puppy.", "A puppy is awesome, send me a photo.")

    assert is_repeated(*texts)
    assert not is_repeated(*texts, is_answer=True)
