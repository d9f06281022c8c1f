"""What of a message counts whole, and what less."""

import pytest

from benchmarks.recall.ranking import rank_indexes
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.code_fences import strip_fenced_code
from engram.recall.ranking.rank import parse_query
from engram.recall.text.term_weights import OPENING_CHARS, split_camel_case_names, split_words_by_weight
from tests.recall.conversation import build_index, make_message

CODE = "See:\n```python\nlake = 1\nlake = 2\n```\nIt rows."


def rank_texts(texts: list[str], query: str) -> list[int]:
    """Return the places of the texts by rank, without vectors."""
    index = build_index([make_message(position, text) for position, text in enumerate(texts)])
    return [row.ordinal for row in rank_indexes([index], parse_query(query, 0), lambda _: None, len(texts))]


def test_code_is_apart_from_prose_and_repeats_nothing() -> None:
    assert split_words_by_weight(CODE, "user") == (["see", "it", "rows"], ["python", "lake", "1", "2"])


def test_a_fence_that_is_left_open_reaches_to_the_end() -> None:
    assert split_words_by_weight("Look ```lake = 1", "user") == (["look"], ["lake", "1"])


def test_only_an_assistants_tail_counts_less() -> None:
    text, first = "word " * OPENING_CHARS, OPENING_CHARS // len("word ") + 1

    assert split_words_by_weight(text, "user") == (["word"] * OPENING_CHARS, [])
    assert split_words_by_weight(text, "assistant") == (["word"] * first, ["word"] * 2 * (OPENING_CHARS - first))


def test_a_tail_without_spaces_is_cut_anywhere() -> None:
    main, rest = split_words_by_weight("茶" * (OPENING_CHARS + 10), "assistant")

    assert (main.count("茶"), rest.count("茶")) == (OPENING_CHARS, 2 * 10)


@pytest.mark.parametrize(("text", "prose"), [(CODE, "See:\n\n\nIt rows."), ("```lake```", "```lake```"), ("", "")])
def test_prose_is_what_is_not_code_where_there_is_some(text: str, prose: str) -> None:
    assert strip_fenced_code(text) == prose


@pytest.mark.slow
def test_a_vector_is_of_prose() -> None:
    with_code, without = BuiltinEmbedder().embed(["We row.\n```\nx = 1\n```", "We row.\n\n"])

    assert (with_code == without).all()


def test_prose_comes_before_code_with_the_same_words_and_both_before_the_rest() -> None:
    assert rank_texts(["tea", "```the lake is deep```", "the lake is deep"], "lake") == [2, 1, 0]


@pytest.mark.parametrize(
    ("text", "inside"),
    [
        ("call parseUserName()", ["parse", "user", "name"]),
        ("HTTPServer and AES", ["http", "server"]),
        ("parse_user_name", []),
        ("McX" + "a" * 100, []),
    ],
)
def test_names_with_capitals_have_words_inside(text: str, inside: list[str]) -> None:
    assert split_camel_case_names(text) == inside


@pytest.mark.parametrize("query", ["parseUserName", "parse_user_name", "where do we parse the user name?"])
def test_names_in_code_are_found_however_they_are_written(query: str) -> None:
    texts = ["tea", "the bus", "```def parseUserName(): ...```", "rain", "```def parse_user_name(): ...```", "lake"]

    assert set(rank_texts(texts, query)[:2]) == {2, 4}
