"""Which sentences count as lasting. Texts are model-written."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.recall.text.lasting import LEVEL_MAX, quote_statement, rate_message

PAIRS = {
    "en": ("My son is allergic to walnuts.", "My printer jammed again this morning."),
    "de": ("Mein Sohn ist gegen Walnüsse allergisch.", "Übersetze diesen Absatz ins Englische."),
    "nl": ("Ik werk als verpleegkundige in Utrecht.", "Hoe laat is het in Tokio?"),
    "sv": ("Jag har diabetes och bor ensam.", "Kan du förklara det igen?"),
    "fr": ("Je suis végétarienne depuis dix ans.", "Je ne comprends pas cette phrase."),
    "es": ("Vivo en Sevilla con mis dos hijas.", "Hoy he perdido el autobús."),
    "pt": ("Sou professor e moro em Braga.", "Resume este texto, por favor."),
    "it": ("Sono celiaca e ho due figli.", "Non capisco questo errore."),
    "ru": ("У меня аллергия на пенициллин.", "Я не понял последний шаг."),  # noqa: RUF001 - Russian
    "zh": ("我对青霉素过敏。", "请把这段话写短一点。"),
}


@pytest.mark.parametrize("language", PAIRS)
def test_a_lasting_statement_is_told_from_a_passing_one(language):
    assert [rate_message(text).level > 0 for text in PAIRS[language]] == [True, False]


def test_a_change_and_a_request_to_remember_outrank_a_plain_statement():
    plain, asked = rate_message("I like jazz."), rate_message("Please remember that I like jazz.")

    assert asked.level > plain.level
    assert (plain.is_change, rate_message("We sold the house in Leeds.").is_change) == (False, True)


def test_a_pasted_text_has_no_statement():
    assert rate_message("I have asthma. " * 60).level == 0


def test_a_quotation_does_not_end_at_a_dot_within_a_sentence():
    text = "I take 2.5 mg of ramipril, as Dr. Lee prescribed. What is the capital of Peru?"

    assert quote_statement(text) == "I take 2.5 mg of ramipril, as Dr. Lee prescribed."


@given(st.lists(st.sampled_from(["I have asthma", "remember that", ". ", "?\n", '"', "我", "。", " "]) | st.text()))
def test_any_text_gets_a_level_and_a_quotation_of_its_own_characters(pieces):
    text = "".join(pieces)

    assert 0 <= rate_message(text).level <= LEVEL_MAX
    assert set(quote_statement(text)) <= {*text, " ", "…"}
