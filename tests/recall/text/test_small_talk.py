"""Messages that are nothing by themselves."""

import pytest

from engram.recall.text.first_person import is_about_addressee, is_about_author
from engram.recall.text.small_talk import is_small_talk, needs_previous_turns, resembles_small_talk
from engram.recall.text.word_rarity import informativeness


@pytest.mark.parametrize(
    "text",
    [
        "Hello!",
        "Thanks, that was all.",
        "Good night",
        "Guten Abend!",
        "Merci beaucoup",
        "Gracias, eso es todo.",
        "Tack så mycket!",
        "谢谢",
    ],
)
def test_a_greeting_or_a_thank_you_is_small_talk(text: str) -> None:
    assert is_small_talk(text)


@pytest.mark.parametrize(
    "text", ["Hello, where is my order?", "ok", "yes please", "Thanks, and the second one?", "Good idea", ""]
)
def test_a_question_or_an_answer_is_no_small_talk(text: str) -> None:
    assert not is_small_talk(text)


@pytest.mark.parametrize(
    "text",
    ["yes please", "go ahead", "the second one", "why?", "no, the other", "same as last time", "ja gerne", "oui", "sí, claro", "And the price?",
     "Can you send it to him?"],
)  # fmt: skip
def test_a_short_answer_needs_the_previous_turns(text: str) -> None:
    assert needs_previous_turns(text)


@pytest.mark.parametrize(
    "text",
    [
        "What is the capital of Peru?",
        "How much is my rent?",
        "Where does Ida live?",
        "Write a haiku about autumn.",
        "word " * 50,
    ],
)
def test_a_specific_question_needs_no_previous_turns(text: str) -> None:
    assert not needs_previous_turns(text)


def test_first_person_words_make_a_text_about_its_author() -> None:
    assert all(
        map(
            is_about_author,
            [
                "How much is my rent?",
                "Wo wohnt meine Schwester?",
                "Où est notre chat ?",
                "Where did we stay?",
                "A bio of me, please",
            ],
        )
    )
    assert not any(
        map(
            is_about_author,
            ["What is the capital of Peru?", "How do I boil eggs?", "Erkläre Quicksort.", "Tell me a joke."],
        )
    )
    assert is_about_addressee("Shall I book the hotel that you liked?")


def test_rarer_words_are_more_informative() -> None:
    assert informativeness("about") == informativeness("4031") == 0
    assert (
        0
        < informativeness("rent")
        < informativeness("dentist")
        <= informativeness("ganda")
        == pytest.approx(4.6, abs=0.01)
    )


@pytest.mark.parametrize(
    "text", ["hello", "heyy", "hiii there", "merhaba", "jó reggelt", "καλημέρα", "नमस्ते", "xin chào", "嗨"]
)
def test_stretched_and_translated_greetings_resemble_small_talk(text: str) -> None:
    assert resembles_small_talk(text)


@pytest.mark.parametrize(
    "text", ["", "tea", "Frühstück", "hi, who am I?", "hi, weather?", "good restaurants", "ja danke", "hey 42"]
)
def test_a_short_request_does_not_resemble_small_talk(text: str) -> None:
    assert not resembles_small_talk(text, with_addressee=True)
