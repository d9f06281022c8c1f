"""A form without fields, as after printing to a PDF, keeps its ticks and values beside their labels."""

import pytest

from tests.file_formats.pdf_samples import at, checkbox, grid, lines, read, read_rows, rule, square, table

OPTIONS = at(50, 700, "Method:") + square(100, 700) + at(113, 700, "Cash") + square(150, 700) + at(163, 700, "Accrual")


@pytest.mark.parametrize(
    "tick",
    [
        at(151.5, 700.5, "X", size=9),
        at(151, 700.5, "4", "Z", 8),
        rule(150, 699, 159, 708) + rule(150, 708, 159, 699),
        "151 703 m 154 700 l 158 707 l S\n",
        "152 701 5 5 re f\n",
    ],
)
def test_a_drawn_box_is_ticked_by_a_letter_a_symbol_or_strokes(tick: str) -> None:
    assert " ".join(read(OPTIONS + tick).split()) == "Method: [ ] Cash [x] Accrual"


def test_a_box_of_four_rules_after_its_label_stays_after_it() -> None:
    boxes = grid([70, 79], [708, 699]) + grid([130, 139], [708, 699])

    assert read(at(50, 700, "Yes") + at(114, 700, "No") + boxes + at(71.5, 700.5, "X", size=9)) == "Yes [x] No [ ]"


@pytest.mark.parametrize(
    "drawing",
    [
        "1 0 0 rg 100 699 9 9 re B 0 g\n",
        grid([82, 91, 100, 109], [708, 699]),
        "100 701 3 3 re S\n",
        "80 699 29 9 re S\n",
    ],
)
def test_a_legend_a_row_of_cells_and_a_bullet_are_no_checkboxes(drawing: str) -> None:
    assert read(drawing + at(113, 700, "Sales")) == "Sales"


def test_a_box_around_a_digit_is_no_checkbox() -> None:
    assert read(square(100, 700) + at(102, 700.5, "7", size=8) + at(113, 700, "Sales")) == "7 Sales"


def test_a_box_below_a_field_is_read_once() -> None:
    assert read(at(70, 700, "Cash") + square(100, 700), checkbox(100, 700, "Yes")) == "Cash: [x]"


def test_a_value_on_a_line_follows_its_label() -> None:
    template = at(50, 700, "State of filing") + rule(115, 698, 300, 698) + at(50, 650, "Sign below")

    assert read(template + at(130, 700, "CA", "M")) == "State of filing CA\nSign below"


def test_answers_in_ruled_columns_have_their_question_and_the_name_of_their_column() -> None:
    questions = "".join(
        at(50, 686 - 14 * index, f"Any {each}? ......") for index, each in enumerate(["pets", "cars", "debts"])
    )
    columns = grid([400, 425, 450], [710, 696, 682, 668, 654]) + at(403, 700, "Yes") + at(430, 700, "No")
    ticks = at(435, 686, "X") + at(410, 672, "X") + at(435, 658, "X")
    people = table([["Name", "Hours", "Pay"], ["Ann", "40", "620"], ["Bob", "2", "31"]], top=500)

    text = read(square(50, 750) + at(63, 750, "Amended") + questions + columns + people + ticks)

    assert "Any pets? ... No: X\nAny cars? ... Yes: X\nAny debts? ... No: X" in text
    assert read_rows(text) == [["Name", "Hours", "Pay"], ["Ann", "40", "620"], ["Bob", "2", "31"]]


def test_amounts_of_a_form_keep_their_whole_label_and_their_year() -> None:
    labels = ["1 Gifts and grants that were", "received ......", "2 Fees ......", "3 Other ......"]
    page = square(50, 750) + at(63, 750, "Amended") + lines(50, 686, labels)
    page += grid([300, 380, 460], [710, 696, 670, 658, 646]) + at(320, 700, "2024") + at(400, 700, "Total")

    text = read(page + at(350, 674, "21", "B") + at(430, 674, "7", "B") + at(430, 662, "2000", "B"))

    assert "\n1 Gifts and grants that were received ... 2024: 21 Total: 7\n2 Fees ... Total: 2000\n" in text


def framed_picture(y: float, *, has_mark: bool) -> str:
    pixels = "".join(
        "00" if {row, column} & {0, 11} or (has_mark and row == column) else "ff"
        for row in range(12)
        for column in range(12)
    )
    return f"q 10 0 0 10 50 {y - 1} cm BI /W 12 /H 12 /CS /G /BPC 8 /F /AHx ID {pixels}> EI Q\n"


def test_boxes_that_are_pictures_are_read_but_a_lone_icon_is_none() -> None:
    cats, dogs = (
        framed_picture(700, has_mark=True) + at(65, 700, "Cats"),
        framed_picture(680, has_mark=False) + at(65, 680, "Dogs"),
    )

    assert (read(cats + dogs), read(cats)) == ("[x] Cats\n[ ] Dogs", "Cats")
