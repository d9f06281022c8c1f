"""Tables are found in a grid of texts as people lay them out."""

import pytest

from engram.file_formats.parsers.grids import build_cell, format_grid


def bold(*texts: str) -> list[str]:
    return [build_cell(text, is_bold=True) for text in texts]


def merged(text: str, count: int) -> list[str]:
    return [build_cell(text, is_bold=False, is_merged=True)] * count


def read(rows: list[list[str]]) -> list[str]:
    return [line for block in format_grid(rows) for line in block.split("\n") if line and "---" not in line]


def test_a_sign_in_a_cell_of_its_own_joins_its_number() -> None:
    year, cash = (build_cell(text, is_bold=False, is_merged=True) for text in ("Amount", "70"))

    lines = read([["Item", year, year, year], ["Rent", "$", "(900", ")"], ["Cash", cash, cash, ""]])

    assert lines == ["| Item | Amount |", "| Rent | $(900) |", "| Cash | 70 |"]


def test_the_unit_and_the_period_above_a_header_are_its_caption() -> None:
    header, blank = ["Zone", "Sales", "Costs", "Tax", "Profit"], [""] * 5
    rows = [
        *(["In euros", "", "", "", "First half"], blank, header, ["North", "9", "4", "1", "4"], blank),
        *(["In euros", "", "", "", "Second half"], blank, header, ["North", "8", "4", "1", "3"]),
    ]

    assert read(rows)[::3] == ["In euros | First half", "In euros | Second half"]


def test_a_column_of_currency_signs_is_one_with_its_numbers() -> None:
    rows = [
        ["Item", *merged("Amount", 2)],
        ["Rent", "$", "900"],
        ["Gas", "", "70"],
        ["Oil", "", "8"],
        ["Tax", "$", "-"],
    ]

    assert read(rows) == ["| Item | Amount |", "| Rent | $900 |", "| Gas | 70 |", "| Oil | 8 |", "| Tax | $- |"]


def test_values_that_span_columns_are_no_header() -> None:
    header = ["Item", *merged("Gain", 3), *merged("Loss", 3)]
    rows = [header, ["Plan A", *[""] * 6], *([name, "$", "(2", ")", "$", "(5", ")"] for name in ("Cloud", "Tools"))]

    assert read(rows) == [
        "| Item | Gain | Loss |",
        "| Plan A |  |  |",
        "| Cloud | $(2) | $(5) |",
        "| Tools | $(2) | $(5) |",
    ]


def test_columns_without_labels_are_not_cut_off_as_a_table() -> None:
    rows = [
        ["Item", "Year", "", "", "", ""],
        ["Base", "6", "", "", "", ""],
        ["", "", "", "June", "July", "May"],
        *([name, "7", "", "8", "9", "5"] for name in ("Sales", "Costs")),
    ]

    assert read(rows)[-1] == "| Costs | 7 | 8 | 9 | 5 |"


@pytest.mark.parametrize("unit", ["'000", "$'000", "(000s)"])
def test_thousands_are_a_unit_in_the_header(unit: str) -> None:
    rows = [["", "Staff", "Wages"], ["", unit, "$m"], ["Mining", "485", "5,000"], ["Retail", "493", "6,039"]]

    assert read(rows)[0] == f"|  | Staff {unit} | Wages $m |"


def test_the_bold_label_of_the_first_group_is_not_in_the_header() -> None:
    row = ["", "Cash", "1.5", "2.5", "3.5"]

    lines = read([["", "Fare", "Bus", "Tram", "Train"], bold("Who", "Adults", "", "", ""), row, row])

    assert lines[0] == "|  | Fare | Bus | Tram | Train |"


def test_remarks_on_the_first_group_are_not_in_the_header() -> None:
    row = ["Cash", "1.5", "2.5", "3.5", "4.5"]

    lines = read([["Fare", "Bus", "Tram", "Train", "Ship"], ["Adults", "on request", "sold out", "", ""], row, row])

    assert lines[0] == "| Fare | Bus | Tram | Train | Ship |"


def test_a_row_that_names_only_some_columns_leaves_the_header_in_place() -> None:
    header, row = bold("Model", "Screen", "Battery", "Glass", "Port", "Board"), ["One", "$9", "$8", "$7", "$6", ""]

    lines = list(format_grid([header, row, [""] * 6, ["Tablets", "LCD", "Used", "", "", "On request"], row, row]))

    assert len(lines) == 1


def test_a_name_above_values_is_no_label_of_its_row() -> None:
    rows = [
        bold("", "June", "May", "All", "Rest"),
        bold("", "Gross", "Net", "", ""),
        ["Sales", "70", "80", "150", "2.5"],
        ["Tax", "5", "6", "11", "1.5"],
    ]

    assert read(rows)[0] == "|  | June Gross | May Net | All | Rest |"


@pytest.mark.slow
def test_a_very_wide_header_is_read_in_time() -> None:
    assert len(read([bold(*["Gross", "Net"] * 20_000), ["1.5"] * 40_000])) == 2


def test_notes_right_below_a_table_are_not_its_rows() -> None:
    rows = [["Item", "Cost", "Tax"], ["Rent¹", "900", "90"], ["Gas", "70", "7"], ["¹ Per month.", "", ""]]

    assert read(rows)[-1] == "¹ Per month."


def test_a_row_with_a_tick_does_not_join_the_header() -> None:
    rows = [["", "Director", "", "Owner"], ["X", "Officer", "", "Other"], ["", "Engineer", "", ""]]

    assert "| X | Officer | Other |" in read(rows)


@pytest.mark.parametrize(
    "rows",
    [
        [["Item", "Currency", "Quantity", "Price"], ["Shelf", "$", "3", "1249.5"], ["Hinge", "€", "120", "4.2"]],
        [["Item", "Currency", "2024", "2025"], ["Shelf", "£", "3", "4"], ["Hinge", "£", "-", "5"]],
        [["Name", "Class", "Stars"], ["Luigi", "$", "4"], ["Maxim", "$$$", "5"]],
        [["Test", "Visits", "Unit"], ["Fat", "12", "%"], ["Salt", "3", "g"]],
        [["Item", "Price", "", "Quantity"], ["Shelf", "900", "€", "3"], ["Hinge", "4", "€", "120"]],
    ],
)
def test_a_sign_does_not_join_the_number_of_another_column(rows: list[list[str]]) -> None:
    assert read(rows) == [f"| {' | '.join(row)} |" for row in rows]
