"""Tables are found in a grid of texts as people lay them out."""

from engram.file_formats.parsers.grids import build_cell, format_grid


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
