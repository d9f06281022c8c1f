"""The fit of a message can be told in every language that a query may be in."""

import pytest

from engram.inference.builtin import BuiltinEmbedder
from engram.recall.ranking.fitting import fits
from engram.recall.ranking.rank import scored, understand
from engram.recall.ranking.unrelated import TEXTS
from engram.recall.text.languages import ENGLISH, SMALL_WORDS, language_of
from engram.recall.text.terms import words
from tests.recall.conversation import index_of, said

EMBEDDER = BuiltinEmbedder()
UNRELATED = EMBEDDER.embed(TEXTS)


@pytest.mark.parametrize("language", [ENGLISH, *SMALL_WORDS])
def test_a_query_in_any_language_has_a_fit(language: str) -> None:
    query = understand(" ".join(["tea", *sorted(SMALL_WORDS.get(language, ()))]), 0)

    scope = scored([index_of([said(0, "tea"), said(1, "lake")])], query, EMBEDDER.embed_query)

    assert language_of(query.words, 1) == language
    assert len(fits(scope, query, lambda _: UNRELATED)) == 2


@pytest.mark.parametrize("text", ["¿Pago de alquiler ahora?", "Ile tabletek rano?", "Na czym gra Ola i ja?"])
def test_a_word_that_many_languages_have_makes_no_text_one_of_the_rarer_ones(text: str) -> None:
    assert language_of(words(text), 1) == ENGLISH
