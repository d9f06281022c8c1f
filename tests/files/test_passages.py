"""Cutting files into passages."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.file_formats.markup import format_row, format_table
from engram.files.blocks import WINDOW_LINES
from engram.files.passages import PASSAGE_BYTES, TextPassage, format_searched_text, split_passages
from engram.files.records import FileContent

WORDS = st.sampled_from(["cat", "Ünï", "猫" * 40, "a" * 900, "word " * 90, "Done. "])
MARKUP = st.sampled_from(["\n", "\n\n", "# ", "\n## ", "\n```\n", "`", "\f", " ", "\t", "[", "]", "\u2028"])
TABLES = st.sampled_from(["\n| ", " | ", " |\n| --- | --- |\n| ", ",", '"', "[^1]", "\n[^1]: ", "\n===\n", "\n~~~\n"])
ROWS = [["Article", "Cost", "Stock"], *([f"Bracket no. {number}", "", str(number)] for number in range(200))]


def split(text: str, file_format: str = "markdown", name: str = "file", reader_version: int = 2) -> list[TextPassage]:
    content = FileContent(text=text, format=file_format, size_bytes=0, sha256="", reader_version=reader_version)
    return list(split_passages(name, text, content))


def split_texts(text: str, file_format: str = "markdown", name: str = "file") -> list[str]:
    return [passage.text for passage in split(text, file_format, name)]


def test_a_passage_has_the_headings_above_it() -> None:
    text = "Intro\n# House\n## Pets\n\nCats only.\n\nNo dogs.\n## Rent\n900\n# Garden\nRoses"

    assert split(text) == [
        TextPassage("Intro", None, ()),
        TextPassage("Cats only.\nNo dogs.", None, ("House", "Pets")),
        TextPassage("900", None, ("House", "Rent")),
        TextPassage("Roses", None, ("Garden",)),
    ]


def test_pages_keep_their_numbers_after_an_empty_one() -> None:
    assert [(each.text, each.page) for each in split("One\f \f\\# Three\f", "pdf")] == [("One", 1), ("# Three", 3)]


def test_a_heading_without_text_is_a_passage() -> None:
    assert [each.text for each in split("# Todo\n## Call the bank\n## Buy milk\n")] == ["Call the bank", "Buy milk"]


def test_comments_in_code_are_no_headings() -> None:
    code = "# Setup\n```\n# install it\nx[0](a)\n```\nDone."

    assert split(code) == [TextPassage("```\n# install it\nx[0](a)\n```\nDone.", None, ("Setup",))]
    assert split("# install it\nx[0](a)", "text") == [TextPassage("# install it\nx[0](a)", None, ())]


def test_links_lose_their_targets_and_code_stays() -> None:
    [passage] = split(r'See [the rules](https://example.com/a)<a name="r"></a>, 2\*3 and `a\*[0](b)`.')

    assert passage.text == r"See [the rules], 2*3 and `a\*[0](b)`."


def test_text_that_only_looks_like_markup_stays() -> None:
    text = "---\ntitle: Ops\n---\nBackups\n===\n~~~sh\n# remove all\n~~~\n<!--\n# Draft\n\nold\n-->\nIf x<a and y>b."

    assert split(text) == [
        TextPassage("---\ntitle: Ops\n---", None, ()),
        TextPassage("~~~sh\n# remove all\n~~~\nIf x<a and y>b.", None, ("Backups",)),
    ]


def test_code_that_is_longer_than_a_window_of_the_parser_has_no_headings() -> None:
    text = "# One\n" + "a\n\n" * 400 + "```\n" + "# comment\n\n" * WINDOW_LINES + "```\n# Two\nb"

    assert {passage.headings for passage in split(text)} == {("One",), ("Two",)}


@pytest.mark.parametrize("file_format", ["text", "markdown", "word"])
def test_each_line_keeps_its_indentation_and_is_not_cut(file_format: str) -> None:
    lines = [f"{'  ' * (number % 3)}- see no. {number} of the list. It is due" for number in range(100)]

    texts = split_texts("\n".join(lines), file_format)

    assert len(texts) > 1
    assert "\n".join(texts).split("\n") == lines


def test_headings_go_on_across_pages() -> None:
    assert split("# Dose\nAdults\f## Children\f100 mg\f", "pdf")[-1] == TextPassage(
        "100 mg", 3, ("Dose", "Children"), 2
    )


@pytest.mark.parametrize(
    ("name", "file_format", "text"),
    [
        ("a.csv", "text", "Prices,,\n" + "\n".join(map(",".join, ROWS))),
        ("a.CSV", "text", "sep=;\nPrices\n" + "\n".join(";".join(f'"{cell}"' for cell in row) for row in ROWS)),
        ("a.tsv", "text", "Prices\n" + "\n".join(map("\t".join, ROWS))),
        ("a.txt", "text", "Prices\t\t\n" + "\n".join(map("\t".join, ROWS))),
        ("a.md", "markdown", "Prices\n\n" + "\n".join(map(" | ".join, [ROWS[0], [":-", "-:", "---"], *ROWS[1:]]))),
        ("a.xlsx", "excel", format_table([["Prices"], *ROWS], 2)),
    ],
    ids=lambda value: value[:8],
)
def test_whole_rows_stand_below_their_caption_and_header(name: str, file_format: str, text: str) -> None:
    passages = [each.split("\n") for each in split_texts(text, file_format, name)]

    assert {tuple(lines[:2]) for lines in passages} == {("Prices", "| Article | Cost | Stock |")}
    assert [line for lines in passages for line in lines[2:]] == [format_row(row) for row in ROWS[1:]]


def test_a_csv_file_with_an_open_quote_is_read_as_lines() -> None:
    assert split_texts('a,b\n1,"2\n3,4', "text", "a.csv") == ['a,b\n1,"2\n3,4']


def test_rows_keep_the_label_of_their_group() -> None:
    table = format_table([ROWS[0], ["Metal"], *ROWS[1:100], ["Wood"], *ROWS[100:]])

    assert split_texts(table, "word")[-1].split("\n")[:2] == ["| Article | Cost | Stock |", "| Wood |"]


def test_in_a_wide_table_each_value_follows_its_name_and_a_long_row_repeats_its_subject() -> None:
    table = format_table([["Shop", *(f"Week {n}" for n in range(99))], ["Oslo", *map(str, range(99))]])

    texts = split_texts(table, "excel")

    assert len(texts) > 1
    assert [value for text in texts for value in text.split("; ")[1:]] == [f"Week {n}: {n}" for n in range(99)]
    assert all(text.startswith("Shop: Oslo; ") for text in texts)


@pytest.mark.parametrize("file_format", ["markdown", "word"])
def test_a_footnote_moves_to_each_passage_that_refers_to_it(file_format: str) -> None:
    text = "# Bikes\nCovered.[^1]\n# Bags\nCovered[^1]: all.\n# Hotline\nCall us.\n\n[^1]: Indoors.\n[^2]: Unused."

    assert split_texts(text, file_format) == [
        "Covered.[^1]\n[^1]: Indoors.", "Covered[^1]: all.\n[^1]: Indoors.", "Call us.\n[^2]: Unused.",
    ]  # fmt: skip


def test_a_footnote_is_that_of_its_own_page() -> None:
    assert split_texts("A[^1]\n[^1]: One\fB[^1]\n[^1]: Two\f", "pdf") == ["A[^1]\n[^1]: One", "B[^1]\n[^1]: Two"]


def test_a_long_footnote_follows_under_the_heading_of_its_clause() -> None:
    passages = split("# Bikes\nCovered.[^1]\n# Hotline\nCall us.\n\n[^1]: " + "Not at night. " * 100, "word")

    assert sum(each.text.count("night") for each in passages if each.headings == ("Bikes",)) == 100


def test_a_raised_digit_does_not_hide_its_word_from_a_search() -> None:
    assert format_searched_text("a", TextPassage("theft¹² 19⁹⁹ km²", None, ())) == "a\ntheft ¹² 19 ⁹⁹ km²"


def test_a_file_of_the_first_reader_keeps_its_cuts() -> None:
    text = "# Ops\n~~~\n# remove\n    rm  x\n~~~\n" + "| no. 1 | a |\n" * 70

    passages = split(text, reader_version=1)

    assert [(each.headings, len(each.text)) for each in passages] == [
        (("Ops",), 3),
        (("remove",), 686),
        (("remove",), 301),
    ]
    assert passages[1].text.startswith("rm x\n")


@given(
    st.lists(WORDS | MARKUP | TABLES, max_size=30).map("".join),
    st.sampled_from(["text", "markdown", "word"]),
    st.sampled_from([1, 2]),
)
def test_passages_are_short_and_lose_no_word(text: str, file_format: str, reader_version: int) -> None:
    passages = split(text, file_format, "a.csv", reader_version)

    bytes_max = PASSAGE_BYTES * (2 if "[^1]:" in text else 1)
    assert all(0 < len(each.text.encode()) <= bytes_max and each.text == each.text.rstrip() for each in passages)
    kept = "".join(part for each in passages for part in (*each.headings, each.text))
    assert all(kept.count(letter) >= text.count(letter) for letter in "acÜ猫D")


def test_a_wide_table_keeps_the_names_of_its_empty_columns() -> None:
    table = format_table([list("ABCDEFGHIJKL"), [*"0123456789", "", ""]])

    assert split_texts(table, "excel")[0].endswith("J: 9\nEmpty columns; K; L")


def test_the_rows_after_a_total_are_in_no_group() -> None:
    table = format_table([ROWS[0], ["Metal"], ROWS[1], ["All metal", "1", "2"], *ROWS[2:]])

    assert "Metal" not in split_texts(table, "word")[-1]


def test_a_search_has_only_the_headings_of_the_same_page() -> None:
    passages = split("# Report\nOne\f## Dose\nTwo\f", "pdf")

    assert [format_searched_text("a", each) for each in passages] == ["a\nReport\nOne", "a\nDose\nTwo"]


def test_rows_have_the_notes_below_their_table_that_concern_them() -> None:
    table = format_table([ROWS[0], ["Hinge ^(a)", "(2)", "1"], *ROWS[1:100], ["Nail (1)", "", "1"], *ROWS[100:]])
    notes = "(a) Brass.\n(1) Sold by\nthe kilo.\n(2) Unused.\nNote: Net prices.\nOther text."

    tails = [text.rpartition("|\n")[2] for text in split_texts(f"{table}\n\n{notes}", "pdf")]

    assert tails[:2] == ["(a) Brass.\nNote: Net prices.", "Note: Net prices."]
    assert tails.count("(1) Sold by\nthe kilo.\nNote: Net prices.") == 1


def test_the_start_of_a_long_caption_stands_above_all_rows() -> None:
    texts = split_texts("Table 3. Prices " + "of parts " * 40 + "\n\n" + format_table(ROWS), "word")

    assert all(text.startswith("Table 3. Prices of parts") for text in texts)


def test_the_caption_of_a_table_does_not_end_the_table_before_it() -> None:
    text = f"In 2025\n\n{format_table(ROWS[:25])}\n\nIn 2024\n\n{format_table(ROWS[:25])}"

    assert [(each.split("\n")[0], each.count("In 20")) for each in split_texts(text, "excel")] == [
        ("In 2025", 1),
        ("In 2024", 1),
    ]


def find_start(rows: list[list[str]], text: str) -> list[str]:
    """Return the lines of the passage that begins with the row that has `text`, which is made too long to join another."""
    padded = [[*row[:-1], row[-1] and "9" * 500] for row in rows]
    table = format_table([["Name", "Kind", "Value"], *padded])
    return next(each for each in split_texts(table) if text in each).split("\n")[1:-1]


@pytest.mark.parametrize(
    ("rows", "lines"),
    [
        ([["Area", "", ""], ["• Land", "", "1"], ["GDP", "2018", "1"], ["• Last", "", "1"]], ["| GDP |"]),
        ([["Area", "", ""], ["• Land", "", "1"], ["Last", "", "1"]], []),
        ([["Travel", "Bus", "1"], ["", "Tram", "1"], ["", "Last", "1"]], ["| Travel |"]),
        ([["Travel", "", ""], ["", "Tram", "1"], ["", "Last", "1"]], ["| Travel |"]),
        ([["Travel", "Bus", "1"], ["", "Total Last", "1"]], []),
        ([["Travel", "", ""], ["Bus", "", "1"], ["Subtotal Last", "", "1"]], ["| Travel |"]),
        ([["Travel", "", ""], ["Bus", "", "1"], ["Sub-total", "", "1"], ["Last", "", "1"]], []),
        ([["Travel", "", ""], ["Rooms " * 25, "", ""], ["Hotel", "", "1"], ["Last", "", "1"]], []),
    ],
)
def test_a_passage_names_the_group_of_its_first_row_and_no_earlier_one(rows: list[list[str]], lines: list[str]) -> None:
    assert find_start(rows, "Last") == lines


def test_each_part_of_a_long_row_has_the_cells_that_name_it() -> None:
    table = format_table([["Area", "Year", *(f"Crime {n}" for n in range(90))], ["North", "2015", *["1,234"] * 90]])

    assert {text[:23] for text in split_texts(table)} == {"Area: North; Year: 2015"}


def test_the_end_of_a_long_sentence_that_leads_to_a_table_is_its_caption() -> None:
    texts = split_texts(f"{'Words and more. ' * 20}The stock was (in thousands):\n\n{format_table(ROWS)}")

    assert all("(in thousands):" in text for text in texts)


def test_dots_that_lead_to_a_value_are_left_out() -> None:
    assert split_texts(format_table([["Month", "Units"], ["May . . . . . .", "7"]])) == [
        "| Month | Units |\n| May | 7 |"
    ]


def test_numbered_notes_may_have_a_title_and_a_labelled_caption_begins_with_its_label() -> None:
    table = format_table([ROWS[0], ["Hinge⁽¹⁾", "2", "1"], *ROWS[1:]])

    texts = split_texts(f"Your reasons:\nPart 3: Parts\n\n{table}\n\nExplanations:\n1. Brass.", "html")

    assert texts[1].startswith("Part 3: Parts\n| Article")
    assert [text.endswith("|\n1. Brass.") for text in texts if "Hinge" in text] == [True]
    assert "Brass" not in split_texts(f"{table}\n\n1. Brass.", "html")[0]
