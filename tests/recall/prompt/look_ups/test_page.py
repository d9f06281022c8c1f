"""A result repeats nothing that the model has."""

from datetime import UTC

import pytest

from engram.recall.hits.search_types import SearchHit
from engram.recall.prompt.look_ups.page import Page, Shown
from tests.recall.rows import TOKENS, message, session


def build_excerpt(text):
    return SearchHit(session=session(1), message=message(0, text), score=0, similarity=None, left_out_tokens=9)


@pytest.mark.parametrize(("excerpt", "is_new"), [("The taxi was $38.", False), ("Lunch was $12.", True)])
def test_an_excerpt_is_shown_only_if_the_model_lacks_it(excerpt, is_new):
    shown = Shown.of_hits([build_excerpt("I flew on Monday. The taxi was $38. […]")])
    page = Page(1_000, shown, TOKENS, UTC, None)

    page.add_messages([build_excerpt(excerpt)])

    assert (excerpt in page.render().text) == is_new
