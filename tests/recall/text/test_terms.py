"""Words and terms: what a search matches on."""

from collections import Counter
from itertools import pairwise

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.recall.text.terms import (
    PART_CHARS,
    PART_WORDS,
    STOP_WORDS,
    WORD_CHARS_MAX,
    TermCache,
    compute_date_terms,
    count_terms,
    extract_query_terms,
    hash_terms,
    split_words,
    strip_contractions,
)


def term(word: str) -> int:
    (only_term,) = hash_terms([word])
    return only_term


def test_words_are_lower_case_runs_of_letters_and_digits() -> None:
    assert split_words("Hello, WORLD_42! naïve Ünïcode 你好") == [
        "hello",
        "world",
        "42",
        "naïve",
        "ünïcode",
        "你",
        "好",
        "你好",
    ]


def test_an_apostrophe_inside_a_word_does_not_split_it() -> None:
    assert split_words("O'Neil's 'quoted' don't") == ["o'neil's", "quoted", "don't"]


def test_a_typographic_apostrophe_is_an_apostrophe() -> None:
    assert split_words("don\u2019t") == ["don't"]


def test_endings_after_an_apostrophe_are_dropped() -> None:
    endings = ["melanie's", "we're", "i've", "she'll", "he'd", "i'm"]

    assert [strip_contractions(word) for word in endings] == ["melanie", "we", "i", "she", "he", "i"]


def test_other_apostrophes_are_removed() -> None:
    assert [strip_contractions("don't"), strip_contractions("o'neil"), strip_contractions("o'neil's")] == [
        "dont",
        "oneil",
        "oneil",
    ]


def test_there_are_56_stop_words_and_none_is_a_term() -> None:
    assert len(STOP_WORDS) == 56
    assert hash_terms(sorted(STOP_WORDS)) == []
    assert hash_terms(["it's", "she'll"]) == []


def test_forms_of_a_word_share_a_term() -> None:
    assert term("painting") == term("painted") == term("paints") == term("paint")
    assert term("paint") != term("point")


def test_terms_keep_order_and_repeats() -> None:
    assert hash_terms(["sunset", "the", "lake", "sunset"]) == [term("sunset"), term("lake"), term("sunset")]


def test_a_date_is_four_terms() -> None:
    assert compute_date_terms(1_683_504_000_000) == hash_terms(["08", "may", "2023", "monday"])


def test_a_time_that_no_calendar_holds_has_no_date() -> None:
    assert compute_date_terms(10**18) == []
    assert compute_date_terms(-(10**18)) == []


def test_a_query_has_each_word_once_without_its_ending() -> None:
    assert extract_query_terms("Melanie's lake, Melanie and the Lake", words_max=9) == {
        "melanie": term("melanie"),
        "lake": term("lake"),
    }


def test_a_query_is_cut_after_so_many_words() -> None:
    assert list(extract_query_terms("one two three four", words_max=2)) == ["one", "two"]


def test_a_query_of_stop_words_or_signs_has_no_terms() -> None:
    assert extract_query_terms("who are you?", words_max=9) == {}
    assert extract_query_terms("😀 🎉 ... !", words_max=9) == {}
    assert extract_query_terms("", words_max=9) == {}


def test_a_word_of_a_million_characters_is_one_term() -> None:
    long = "a" * 1_000_000

    assert hash_terms(split_words(long)) == [term(long)]
    assert term(long) != term(long + "a")


def test_no_more_words_are_remembered_than_the_bound() -> None:
    table = TermCache(words_max=3)
    first = table["violin"]

    for number in range(10):
        assert table[f"w{number}"] == term(f"w{number}")

    assert len(table) <= 3
    assert table["violin"] == first


def test_a_very_long_word_is_not_remembered() -> None:
    table = TermCache(words_max=3)

    assert table["a" * (WORD_CHARS_MAX + 1)] == term("a" * (WORD_CHARS_MAX + 1))
    assert len(table) == 0


@given(st.text())
def test_any_text_has_terms_of_32_bits(text: str) -> None:
    assert all(0 <= each < 2**32 for each in hash_terms(split_words(text)))


@pytest.mark.slow
@given(st.text(alphabet=st.characters(categories=["Cs", "Ll", "Zs"]), max_size=WORD_CHARS_MAX * 2))
def test_lone_surrogates_do_no_harm(text: str) -> None:
    assert len(hash_terms(split_words(text))) <= len(split_words(text))


def test_a_long_text_has_the_words_of_its_parts() -> None:
    story = "The boat's mast, 12 m high; Grüße from L'Aquila and 東京です。\n"

    assert split_words(story * 2000) == split_words(story) * 2000


def test_a_long_text_without_spaces_has_every_pair_also_where_it_is_read_in_parts() -> None:
    text = "".join(chr(0x4E00 + number * 7 % 20_000) for number in range(2 * PART_CHARS + 5))

    assert split_words(text) == [*text, *map("".join, pairwise(text))]


@pytest.mark.slow
def test_the_terms_of_a_long_text_are_counted_as_if_at_once() -> None:
    text_words = [f"word{number * 31 % 50_000}" for number in range(2 * PART_WORDS + 5)]

    row = count_terms(text_words, [7])

    assert list(row.counts.items()) == list(Counter([7, *hash_terms(text_words)]).items())
    assert row.length == len(text_words) + 1


@given(st.text("aZ1'_ "))
@example("a".join(map(chr, range(128))))
def test_an_ascii_text_has_the_same_words_as_beside_other_letters(text: str) -> None:
    assert [*split_words(text), "é"] == split_words(f"{text} é")
