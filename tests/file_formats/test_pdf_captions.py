"""A table of a paper has its caption above it, and each column the name of its group."""

import pytest

from tests.file_formats.pdf_samples import aligned, at, lines, read, read_rows, rule, table

ROWS = [["Model", "Dev", "Test"], ["Small", "59.1", "66.9"], ["Large", "78.4", "79.4"]]


@pytest.mark.parametrize("offset", [34, -48])
def test_each_caption_is_one_line_above_its_own_table(offset: int) -> None:
    page = ""
    for number, top in enumerate([700, 600], 1):
        parts = [
            lines(50, top + offset, [f"Table {number}: Accuracy of the", "models in percent."]),
            table(ROWS, top=top),
        ]
        page += "".join(parts if offset > 0 else reversed(parts))

    blocks = read(page).split("\n\n")

    assert blocks[::2] == [f"Table {number}: Accuracy of the models in percent." for number in (1, 2)]
    assert [read_rows(each) for each in blocks[1::2]] == [ROWS, ROWS]


def test_a_sentence_about_a_table_stays_below_it() -> None:
    assert read(table(ROWS) + at(50, 650, "Table 2 shows the costs.")).endswith("|\n\nTable 2 shows the costs.")


@pytest.mark.parametrize(
    ("names", "rules"), [("ABCABC", ""), ("ABCDEF", rule(175, 725, 175, 665) + rule(325, 725, 325, 665))]
)
def test_a_name_above_the_middle_column_of_a_group_belongs_to_all(names: str, rules: str) -> None:
    upper = at(50, 714, "Set") + at(110, 714, "Model") + aligned(250, 714, "Dev", "^") + aligned(400, 714, "Test", "^")
    rows = [["", "", *names], ["One", "Small", *["59.1"] * 6], ["Two", "Large", *["78.4"] * 6]]

    header = read_rows(read(upper + table(rows, [50, 123, *range(200, 451, 50)], alignment="^") + rules))[0]

    assert header[2:] == [f"{group} {name}" for group, name in zip(["Dev"] * 3 + ["Test"] * 3, names, strict=True)]
