"""Cutting files into passages."""

from hypothesis import given
from hypothesis import strategies as st

from engram.files.passages import PASSAGE_BYTES, TextPassage, split_passages
from engram.files.records import FileContent

WORDS = st.sampled_from(["cat", "Ünï", "猫" * 40, "a" * 900, "word " * 90, "Done. "])
MARKUP = st.sampled_from(["\n", "\n\n", "# ", "\n## ", "\n```\n", "`", "\f", " ", "\t", "[", "]", "\u2028"])


def split(text: str, file_format: str = "markdown") -> list[TextPassage]:
    content = FileContent(text=text, format=file_format, size_bytes=0, sha256="")
    return list(split_passages("file", text, content))


def test_a_passage_has_the_headings_above_it() -> None:
    text = "Intro\n# House\n## Pets\n\nCats  only.\n\nNo dogs.\n## Rent\n900\n# Garden\nRoses"

    assert split(text) == [
        TextPassage("Intro", None, ()),
        TextPassage("Cats only.\nNo dogs.", None, ("House", "Pets")),
        TextPassage("900", None, ("House", "Rent")),
        TextPassage("Roses", None, ("Garden",)),
    ]


def test_pages_keep_their_numbers_after_an_empty_one() -> None:
    assert [(each.text, each.page) for each in split("One\f \f# Three\f", "pdf")] == [("One", 1), ("# Three", 3)]


def test_a_heading_without_text_is_a_passage() -> None:
    assert [each.text for each in split("# Todo\n## Call the bank\n## Buy milk\n")] == ["Call the bank", "Buy milk"]


def test_comments_in_code_are_no_headings() -> None:
    code = "# Setup\n```\n# install it\nx[0](a)\n```\nDone."

    assert split(code) == [TextPassage("```\n# install it\nx[0](a)\n```\nDone.", None, ("Setup",))]
    assert split("# install it\nx[0](a)", "text") == [TextPassage("# install it\nx[0](a)", None, ())]


def test_links_lose_their_targets_and_code_stays() -> None:
    [passage] = split(r'See [the rules](https://example.com/a)<a name="r"></a>, 2\*3 and `a\*[0](b)`.')

    assert passage.text == r"See [the rules], 2*3 and `a\*[0](b)`."


@given(st.lists(WORDS | MARKUP, max_size=30).map("".join), st.sampled_from(["text", "markdown"]))
def test_passages_are_short_and_lose_no_word(text: str, file_format: str) -> None:
    passages = split(text, file_format)

    assert all(0 < len(each.text.encode()) <= PASSAGE_BYTES and each.text == each.text.strip() for each in passages)
    kept = "".join(part for each in passages for part in (*each.headings, each.text))
    assert all(kept.count(letter) >= text.count(letter) for letter in "acÜ猫D")
