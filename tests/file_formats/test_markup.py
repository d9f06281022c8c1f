"""What parsers write is read back as it was meant."""

from hypothesis import given
from hypothesis import strategies as st

from engram.file_formats.markup import format_code, format_table, format_text
from engram.files.blocks import Table, Text, read_converted

TEXTS = st.lists(st.sampled_from(["# ", "| ", "|", "---", "```", "[^1]:", "\\", "\n", " ", "a"]), max_size=20).map(
    "".join
)


@given(TEXTS)
def test_text_is_never_taken_for_markup(text: str) -> None:
    assert list(read_converted(format_text(text))) == [Text(text)]


@given(TEXTS)
def test_code_is_never_taken_for_markup(code: str) -> None:
    assert "".join(block.text for block in read_converted(format_code(code))) == format_code(code)


@given(TEXTS)
def test_a_cell_stays_in_its_column(cell: str) -> None:
    text = format_table([["A", "B", "C"], ["1", cell, "3"]], 1)

    [table] = [block for block in read_converted(text) if isinstance(block, Table)]
    assert list(table.rows) == [["1", " ".join(cell.split()), "3"]]


def test_titles_stand_above_the_header_whose_rows_are_joined() -> None:
    rows = [
        ["Sales", "", ""],
        ["", "", ""],
        ["", "2025", "2025"],
        ["Shop", "May", "June"],
        ["A", "1", "2"],
        ["B", "3", ""],
    ]

    assert format_table(rows, 3).split("\n") == [
        "Sales", "", "| Shop | 2025 May | 2025 June |", "| --- | --- | --- |", "| A | 1 | 2 |", "| B | 3 |  |",
    ]  # fmt: skip


def test_equal_values_stay_in_their_columns_but_a_merged_label_stands_once() -> None:
    table = format_table([["A", "B"], ["Wood"] * 2, "yes,yes".split(",")])  # noqa: SIM905 - two objects

    assert table.split("\n")[2:] == ["| Wood |  |", "| yes | yes |"]
