"""Words of other languages have English meanings, by which the built-in embedder compares texts."""

from pathlib import Path

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from benchmarks.recall.languages import load_samples, measure
from engram.errors import ConfigError
from engram.inference import lexicon
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.lexicon import Lexicon, get_lexicon

EMBEDDER = BuiltinEmbedder()
LANGUAGES = load_samples()


def meanings(text: str) -> set[str]:
    return {meaning for word in get_lexicon().find_words(text) for meaning in word.meanings}


@pytest.mark.parametrize(
    "text",
    ["Katze", "gato", "кошка", "猫", "kedi", "kočka", "고양이가", "बिल्ली", "KATZE", "ＫＡＴＺＥ", "Katzen"],  # noqa: RUF001
)
def test_a_word_has_its_meaning_however_it_is_written(text: str) -> None:
    assert meanings(text) & {"cat", "cats"}


def test_compound_word_has_the_meanings_of_both_parts() -> None:
    assert [word.text for word in get_lexicon().find_words("Fahrradkatze")] == ["fahrrad", "katze"]


def test_a_text_without_spaces_is_cut_into_its_longest_words() -> None:
    assert [word.text for word in get_lexicon().find_words("医院的护士")] == ["医院", "的", "护士"]


def test_the_commonest_words_count_least() -> None:
    article, noun = get_lexicon().find_words("der Zahnarzt")

    assert article.weight < 0.1
    assert noun.weight > 0.9


@pytest.mark.parametrize("language", LANGUAGES)
def test_only_english_is_detected_as_english(language: str) -> None:
    texts = LANGUAGES[language]

    leanings = [
        get_lexicon().foreign_language_score(text)
        for text in (*texts.messages, *(question for question, _ in texts.questions))
    ]

    assert {leaning > 0 for leaning in leanings} == {language != "English"}


@pytest.mark.parametrize("text", ["Who is Tiago?", "My sister Ana lives in Porto.", "We had paella and tiramisu."])
def test_names_and_dishes_make_no_text_foreign(text: str) -> None:
    assert get_lexicon().foreign_language_score(text) <= 0


@pytest.mark.parametrize("language", LANGUAGES)
def test_most_questions_find_their_answers_in_other_words(language: str) -> None:
    assert measure(*LANGUAGES[language], EMBEDDER).among_five >= 0.6


def test_a_question_finds_its_answer_in_another_language() -> None:
    assert measure(LANGUAGES["Japanese"].messages, LANGUAGES["German"].questions, EMBEDDER).among_five >= 0.6


@given(st.text() | st.text("猫犬のがшa ßİ\u094d\u0915", max_size=60))
def test_any_text_has_a_vector_of_length_one_or_none(text: str) -> None:
    lengths = [np.linalg.norm(vector) for vector in (EMBEDDER.embed([text])[0], EMBEDDER.embed_query({"a": 1.0}, text))]

    assert all(length == 0 or length == pytest.approx(1, abs=1e-4) for length in lengths)


@pytest.mark.parametrize("content", [None, b"", b"no array"])
def test_a_missing_or_damaged_file_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, content: bytes | None
) -> None:
    monkeypatch.setattr(lexicon, "FILE", tmp_path / "lexicon.npy")
    if content is not None:
        lexicon.FILE.write_bytes(content)

    with pytest.raises(ConfigError, match=r"lexicon in lexicon\.npy"):
        Lexicon()
