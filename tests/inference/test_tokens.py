"""Counting cl100k_base tokens."""

import re
import sys
import tempfile
from itertools import product
from pathlib import Path

import pytest
import tiktoken
from hypothesis import given
from hypothesis import strategies as st
from tiktoken_ext import openai_public  # type: ignore[import-untyped]

from engram.errors import ConfigError
from engram.inference.tokens import (
    PATTERN,
    PUNCTUATION,
    SHORT_CHARACTERS_MAX,
    SHORT_TEXTS_MAX,
    SPECIAL_TOKENS,
    VOCABULARY,
    TokenCounter,
    load_encoding,
    read_ranks,
    tail_after_safe_split,
)

TOKENS = TokenCounter()
FORGETFUL = TokenCounter(counted_texts_max=8)
ENCODING = load_encoding()


@pytest.mark.parametrize(("text", "tokens"), [("", 0), ("hello world", 2), ("tiktoken is great!", 6), ("你好", 2)])
def test_counts_are_those_of_cl100k_base(text: str, tokens: int) -> None:
    assert TOKENS.count(text) == tokens


@pytest.mark.slow
def test_the_encoding_is_tiktokens_own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Given our file in place of its download, tiktoken checks the hash, and defines the same encoding."""
    monkeypatch.setenv("TIKTOKEN_CACHE_DIR", str(tmp_path))
    monkeypatch.setattr("tiktoken.load.read_file", lambda _: VOCABULARY.read_bytes())

    assert openai_public.cl100k_base() == {
        "name": ENCODING.name,
        "pat_str": PATTERN,
        "mergeable_ranks": read_ranks(VOCABULARY),
        "special_tokens": SPECIAL_TOKENS,
    }


def test_a_changed_or_missing_vocabulary_is_refused(tmp_path: Path) -> None:
    (tmp_path / "short").write_bytes(b"".join(VOCABULARY.read_bytes().splitlines(keepends=True)[:-1]))

    with pytest.raises(ConfigError, match="short has the SHA-256"):
        read_ranks(tmp_path / "short")
    with pytest.raises(ConfigError, match="cannot read"):
        read_ranks(tmp_path / "absent")


@pytest.mark.slow
def test_vocabulary_is_not_copied_to_the_shared_temp_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("TIKTOKEN_CACHE_DIR", raising=False)
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))

    load_encoding.cache_clear()

    assert TokenCounter().count("hello world") == 2
    assert list(tmp_path.iterdir()) == []


def test_the_name_of_a_special_token_is_ordinary_text() -> None:
    assert TOKENS.count("<|endoftext|>") > 1


@pytest.mark.slow
@pytest.mark.parametrize("text", ["a" * 2**20, " " * 2**20, "\n" * 2**20, "x-" * 2**19, "😀" * 2**18])
def test_the_longest_message_is_counted(text: str) -> None:
    assert TOKENS.count(text) > 1000


@given(st.text(), st.text())
def test_two_texts_never_take_fewer_tokens_apart_than_their_bytes_allow(first: str, second: str) -> None:
    assert TOKENS.count(first + second) <= len((first + second).encode())


def test_a_lone_surrogate_is_counted() -> None:
    assert TOKENS.count("\ud800") >= 1


SPACES = (" ", " ", " ", "\n", "\t", "\xa0", "\u3000")
SPECIAL = ("<|endoftext|>", "<|endof", "text|>", "<|", "|>")
WORDS = ("a", "Boat", "boat,", "it's", "'ll", "1234", "...", "(", "e\u0301", "\u0301", "漢字", "😀", "\ud800", "x" * 70)
ENDS = (*SPACES, *SPECIAL, *WORDS)
PIECES = st.sampled_from(ENDS)


@given(st.lists(st.text() | st.lists(PIECES).map("".join), max_size=6))
def test_batch_counts_match_single_counts(texts: list[str]) -> None:
    assert TOKENS.count_all(texts) == [TOKENS.count(text) for text in texts]


@given(st.text() | st.lists(PIECES, max_size=20).map("".join))
def test_text_count_matches_the_encoder(text: str) -> None:
    assert TOKENS.count(text) == len(ENCODING.encode_ordinary(text))


parts = st.text() | st.lists(PIECES, max_size=20).map("".join)
long_texts = st.tuples(parts, st.sampled_from(["x", "漢字", " a boat on the lake,", "\n"]), parts).map(
    lambda three: three[0] + three[1] * SHORT_CHARACTERS_MAX + three[2]
)


@given(parts | long_texts, st.booleans())
def test_line_count_matches_the_encoder(text: str, is_written: bool) -> None:  # noqa: FBT001
    if is_written:
        FORGETFUL.count_all([text])

    for _ in range(2):
        assert FORGETFUL.count_line(text) == len(ENCODING.encode_ordinary(f" {text}\n"))


@pytest.mark.slow
@pytest.mark.parametrize("between", [" a boat on the lake," * 9, "漢字。" * 50, "\nx" * 99])
def test_line_count_from_a_cached_text_is_exact_for_any_ending(between: str) -> None:
    ends = ["".join(three) for three in product(("", *ENDS), ("", *ENDS), ("", " a", ",", "\n"))]
    texts = [*(end + between for end in ends), *(between + end for end in ends)]

    TOKENS.count_all(texts)

    for text in texts:
        assert TOKENS.count_line(text) == len(ENCODING.encode_ordinary(f" {text}\n"))


@given(parts | long_texts, st.sampled_from(["", "\n\n"]))
def test_ending_delta_matches_the_encoder(text: str, ending: str) -> None:
    whole, line = (len(ENCODING.encode_ordinary(f" {text}{end}")) for end in (ending, "\n"))

    assert TOKENS.count_ending_delta(text, ending) == whole - line


@given(st.text(min_size=1) | st.lists(PIECES, min_size=1, max_size=40).map("".join), st.text() | PIECES)
def test_tail_gains_as_many_tokens_from_a_suffix_as_the_whole_text(text: str, end: str) -> None:
    last = tail_after_safe_split(text)

    assert text.endswith(last)
    assert TOKENS.count(f"{text}\n{end}") - TOKENS.count(text) == TOKENS.count(f"{last}\n{end}") - TOKENS.count(last)


@pytest.mark.slow
def test_no_letter_and_no_digit_is_joined_with_the_mark_behind_it() -> None:
    characters = list(map(chr, range(sys.maxunicode + 1)))
    marks = [character for character in characters if re.fullmatch(f"[{PUNCTUATION}]", character)]
    words = [character for character in characters if character.isalnum()]
    joined = {(word + marks[index % len(marks)]).encode(): 256 + index for index, word in enumerate(words)}
    encoding = tiktoken.Encoding(
        "joined",
        pat_str=PATTERN,
        mergeable_ranks={bytes([byte]): byte for byte in range(256)} | joined,
        special_tokens={},
    )

    # A piece that is a token as a whole is given as that token: so none of these is one piece.
    assert not {token for text in joined for token in encoding.encode_ordinary(text.decode())} & set(joined.values())


def test_count_cache_is_bounded_and_does_not_change_counts() -> None:
    texts = [f"{number} is\nthe number of a line" + " that is long enough" * 5 for number in range(100)]
    FORGETFUL.count_all(texts)

    first, second = ([FORGETFUL.count_line(text) for text in texts] for _ in range(2))

    assert first == second == [len(ENCODING.encode_ordinary(f" {text}\n")) for text in texts]


def test_counted_text_is_not_encoded_again(monkeypatch: pytest.MonkeyPatch) -> None:
    tokens, text = TokenCounter(), "What was\nsaid. " * 1_000
    read: list[str] = []
    encode = tiktoken.Encoding.encode_ordinary

    def reading(self: tiktoken.Encoding, text: str) -> list[int]:
        read.append(text)
        return encode(self, text)

    monkeypatch.setattr(tiktoken.Encoding, "encode_ordinary", reading)
    tokens.count_all([text])
    read.clear()

    tokens.count_line(text)

    assert max(map(len, read)) < 20


@pytest.mark.slow
def test_short_text_cache_is_bounded_and_does_not_change_counts() -> None:
    many = [f"w{number}" for number in range(SHORT_TEXTS_MAX + 100)]

    counts = [TOKENS.count(text) for text in many]

    assert counts == [len(ENCODING.encode_ordinary(text)) for text in many]
    assert [TOKENS.count(text) for text in many[:100]] == counts[:100]
