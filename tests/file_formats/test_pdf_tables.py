"""A value of a PDF stays in its column, and what is no table stays in its lines."""

import re
from collections import Counter

import pypdfium2
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.file_formats.pdf_samples import (
    PROSE,
    aligned,
    at,
    build_pages,
    grid,
    lines,
    read,
    read_pages,
    read_rows,
    rule,
    table,
    text_field,
)

BANK = [
    ["Date", "Payee", "Paid out", "Paid in"],
    ["1 May", "Baker Ltd", "80.00", ""],
    ["2 May", "Salary", "", "1900.00"],
    ["3 May", "Miller Ltd", "", "250.00"],
    ["4 May", "Grocer", "1231.20", ""],
]
XS = (50, 200, 300, 400)


@pytest.mark.parametrize("alignment", "<^>")
def test_a_value_beside_an_empty_cell_stays_in_its_column(alignment: str) -> None:
    assert read_rows(read(table(BANK, alignment=alignment))) == BANK


def test_a_column_without_values_keeps_its_name() -> None:
    rows = [[*row[:2], row[2] if index == 0 else "", row[3] or "5.00"] for index, row in enumerate(BANK)]

    assert read_rows(read(table(rows))) == rows


def test_a_table_that_is_drawn_column_by_column_is_read_by_rows() -> None:
    content = "".join(
        at(XS[column], 700 - 14 * index, row[column]) for column in range(4) for index, row in enumerate(BANK)
    )

    assert read_rows(read(content)) == BANK


def test_columns_that_are_made_of_spaces_are_found() -> None:
    content = "".join(
        at(50, 700 - 12 * index, "".join(f"{cell:14}" for cell in row), "M") for index, row in enumerate(BANK)
    )

    assert read_rows(read(content)) == BANK


@pytest.mark.parametrize(
    ("matrix", "degrees"),
    [("0 1 -1 0 800 0", 90), ("-1 0 0 -1 595 842", 180), ("0 -1 1 0 -200 842", 270), ("0 1 -1 0 800 0", 0)],
)
@pytest.mark.parametrize("rules", ["", grid([45, 195, 295, 395, 495], range(711, 640, -14))])
def test_a_turned_page_has_the_same_table(matrix: str, degrees: int, rules: str) -> None:
    pages = read_pages(build_pages(f"{matrix} cm {rules}{table(BANK)}", page=f"/Rotate {degrees}"))

    assert read_rows(pages[0]) == BANK


def test_a_currency_sign_joins_the_number_after_it_and_not_the_one_before() -> None:
    rows = [["", "2025", "2024"], ["Sales", "1,200", "900"], ["Costs", "800", "70"], ["Profit", "400", "830"]]
    signs = "".join(at(x, y, "$") for x in (140, 204) for y in (686, 658))

    text = read(table(rows, alignment=">") + signs)

    assert read_rows(text)[1:] == [["Sales", "$ 1,200", "$ 900"], rows[2], ["Profit", "$ 400", "$ 830"]]


def test_wrapped_labels_and_cells_join_their_row_but_the_name_of_a_group_does_not() -> None:
    rows = [
        ["Item", "Note", "Price"],
        ["Tools:", "", ""],
        ["Hammer with a handle", "", ""],
        ["of ash", "Sold out", "12.00"],
        ["Saw", "Back in", "30.00"],
        ["", "June", ""],
        ["Drill", "New", "99.00"],
    ]

    assert read_rows(read(table(rows)))[1:] == [
        ["Tools:", "", ""],
        ["Hammer with a handle of ash", "Sold out", "12.00"],
        ["Saw", "Back in June", "30.00"],
        ["Drill", "New", "99.00"],
    ]


def test_a_header_of_several_lines_and_names_above_several_columns_name_each_column() -> None:
    rows = [
        ["", "Net", "Tax", "Net", "Tax"],
        ["Region", "sales", "paid", "sales", "paid"],
        ["North", "10", "2", "30", "6"],
        ["South", "20", "4", "40", "8"],
    ]

    text = read(at(250, 714, "2024") + at(450, 714, "2025") + table(rows))

    assert read_rows(text)[0] == ["Region", "2024 Net sales", "2024 Tax paid", "2025 Net sales", "2025 Tax paid"]


def test_a_rule_below_a_name_tells_which_columns_it_spans() -> None:
    rows = [["Drug", "Adults", "Children", "Price"], ["Alpha", "400", "100", "9.50"], ["Beta", "900", "300", "4.20"]]

    text = read(at(200, 716, "Dose") + rule(198, 712, 350, 712) + table(rows))

    assert read_rows(text)[0] == ["Drug", "Dose Adults", "Dose Children", "Price"]


def test_numbers_above_the_only_rule_are_the_header() -> None:
    rows = [["Days", "1", "2"], ["Car", "40", "70"], ["Van", "60", "110"], ["Bus", "90", "160"]]

    assert read_rows(read(table(rows) + rule(45, 696, 350, 696))) == rows


def test_a_label_at_the_middle_of_three_rows_names_them_all() -> None:
    rows = [
        ["Zone", "Size", "Price"],
        ["", "Small", "5"],
        ["North", "Medium", "7"],
        ["", "Large", "9"],
        ["South", "Any", "4"],
    ]

    assert [row[0] for row in read_rows(read(table(rows)))] == ["Zone", "North", "North", "North", "South"]


def test_merged_cells_between_rules_have_their_text_in_each_position() -> None:
    rules = (
        grid([45, 195, 395], [725, 697, 669])
        + rule(295, 711, 295, 669)
        + rule(195, 711, 395, 711)
        + rule(195, 683, 395, 683)
    )
    cells = at(50, 707, "Zone") + at(280, 714, "Price") + at(50, 680, "North")

    text = read(rules + cells + table([["", "Letter", "Parcel"], ["", "1", "5"], ["", "2", "9"]]))

    assert read_rows(text) == [["Zone", "Price Letter", "Price Parcel"], ["North", "1", "5"], ["North", "2", "9"]]


def test_rules_keep_the_lines_of_a_cell_together_and_close_cells_apart() -> None:
    rows = [["Part", "Count", "Use"], ["Bolt", "", "Holds the lid"], ["M8", "", "Check yearly"], ["Nut", "", "Spare"]]
    counts = aligned(297, 686, "12", ">") + aligned(297, 658, "4", ">")

    text = read(grid([45, 195, 298.5, 395], [711, 697, 669, 655]) + table(rows) + counts)

    assert read_rows(text)[1:] == [["Bolt M8", "12", "Holds the lid Check yearly"], ["Nut", "4", "Spare"]]


@pytest.mark.parametrize("rules", ["", grid([45, 195, 295, 395, 495], range(711, 668, -14))])
def test_a_table_that_goes_on_without_its_header_gets_it_on_each_page(rules: str) -> None:
    pages = read_pages(build_pages(rules + table(BANK[:3]), rules + table(BANK[2:]), rules + table(BANK[1:4])))

    assert [read_rows(page) for page in pages[1:]] == [[BANK[0], *BANK[2:]], BANK[:4]]


def test_a_table_with_other_columns_or_after_prose_does_not_get_the_header_of_the_page_before() -> None:
    moved, later = table(BANK[1:], xs=(50, 120, 250, 520)), lines(50, 790, PROSE) + table(BANK[1:])

    pages = read_pages(build_pages(table(BANK), moved, table(BANK), later))

    assert ["Paid in" in page for page in pages] == [True, False, True, False]


def test_two_tables_above_each_other_keep_their_own_headers() -> None:
    second = [["Month", "Shop", "Fees", "Interest"], ["May", "Bank", "1.00", "0.20"], ["June", "Bank", "2.00", "0.30"]]

    assert read_rows(read(table(BANK) + table(second, top=616))) == BANK + second


@pytest.mark.parametrize("xs", [(50, 300), (30, 215, 400)])
@pytest.mark.parametrize("is_by_line", [False, True])
def test_columns_of_prose_are_read_one_after_the_other(xs: tuple[int, ...], *, is_by_line: bool) -> None:
    places = [(x, 700 - 12 * index, text) for x in xs for index, text in enumerate(PROSE)]

    text = read("".join(at(*each) for each in sorted(places, key=lambda each: -each[1] * is_by_line)))

    assert text.splitlines() == PROSE * len(xs)


def test_a_table_beside_a_column_of_prose_does_not_take_it_in() -> None:
    text = read(lines(30, 700, PROSE * 4) + table(BANK, xs=(300, 360, 440, 510)))

    assert read_rows(text) == BANK
    assert text.splitlines()[:20] == PROSE * 4


def test_a_numbered_list_is_no_table() -> None:
    text = read(table([["1.", "Open the lid"], ["2.", "Fill the tank"], ["3.", "Close it"]], xs=(50, 75)))

    assert text == "1. Open the lid\n2. Fill the tank\n3. Close it"


def test_boxes_with_a_label_above_each_value_are_no_table() -> None:
    labels = "".join(
        at(x, y, text, size=6)
        for x, y, text in [(50, 703, "Name"), (200, 703, "Born"), (50, 675, "Town"), (200, 675, "Code")]
    )
    values = at(50, 688, "Ann") + at(200, 688, "1990") + at(50, 660, "Leeds") + at(200, 660, "LS1")

    text = read(grid([45, 195, 345], [711, 683, 655]) + labels + values)

    assert text.splitlines() == ["Name Ann", "Born 1990", "Town Leeds", "Code LS1"]


@pytest.mark.slow
@settings(max_examples=150, deadline=None)
@given(
    st.dictionaries(
        st.tuples(st.integers(0, 6), st.integers(0, 12)),
        st.tuples(
            st.sampled_from(["{}", "{}.50", "$ {}", "Name{}:", "({})", "and {} more of them", "{} ....."]),
            st.sampled_from("RB"),
            st.sampled_from([6, 10, 10, 14]),
        ),
        min_size=1,
        max_size=60,
    ),
    st.lists(st.tuples(*[st.integers(0, 7)] * 4), max_size=6),
    st.lists(st.tuples(st.integers(0, 6), st.integers(0, 12)), max_size=3, unique=True),
)
def test_no_layout_loses_a_number(
    cells: dict[tuple[int, int], tuple[str, str, int]], boxes: list[tuple[int, ...]], places: list[tuple[int, int]]
) -> None:
    texts = [
        at(30 + 75 * x, 700 - 14 * y, text.format(5000 + 20 * x + y), font, size)
        for (x, y), (text, font, size) in cells.items()
    ]
    rules = [grid([27 + 75 * a, 27 + 75 * b], [711 - 14 * c, 711 - 14 * d]) for a, b, c, d in boxes]
    fields = [text_field(30 + 75 * x, 700 - 14 * y, str(7000 + 20 * x + y), width=60) for x, y in places]

    text = read("".join(rules + texts), *fields)

    numbers = [5000 + 20 * x + y for x, y in cells] + [7000 + 20 * x + y for x, y in places]
    assert not Counter(map(str, numbers)) - Counter(re.findall(r"[57]\d{3}", text))


def test_a_row_with_a_word_for_its_price_stays_a_row() -> None:
    rows = [
        ["Service", "Days", "Price"],
        ["Express", "1", "9.00"],
        ["Pickup", "", "Free"],
        ["Post", "3", "4.00"],
        ["Ship", "20", "2.00"],
    ]

    assert read_rows(read(table(rows))) == rows


def test_single_digits_that_are_drawn_column_by_column_do_not_become_one_number() -> None:
    rows = [["Team", "Won", "Lost"], ["Leeds", "1", "7"], ["York", "2", "8"], ["Hull", "3", "9"]]

    text = read(
        "".join(at(XS[column], 700 - 14 * index, row[column]) for column in range(3) for index, row in enumerate(rows))
    )

    assert read_rows(text) == rows


def test_rows_after_a_line_across_the_table_still_have_the_header() -> None:
    text = read(
        table(BANK[:3])
        + at(50, 658, "The rows below were booked after the bank had changed its terms of business")
        + table(BANK[2:], top=644)
    )

    assert read_rows(text) == [*BANK[:3], BANK[0], *BANK[2:]]


def test_names_above_the_rules_are_the_header() -> None:
    assert read_rows(read(grid([45, 195, 295, 395, 495], range(697, 640, -14)) + table(BANK))) == BANK


def test_two_names_that_are_only_a_space_apart_name_one_column_each() -> None:
    rows = [["Item", "", ""], ["Saw", "21%", "30.00"], ["Drill", "9%", "99.00"], ["Nail", "9%", "10.00"]]

    assert read_rows(read(at(200, 700, "Taxes Amount") + table(rows, xs=(50, 200, 236))))[0] == [
        "Item",
        "Taxes",
        "Amount",
    ]


def test_the_wide_spaces_of_a_justified_cell_make_no_columns() -> None:
    rows = [
        ["Name", "Post", "Age"],
        ["Ann", "Head of all sales in the north and west", "51"],
        ["Bob", "", "47"],
        ["Eve", "Clerk", "30"],
    ]

    text = read(f"{table(rows, xs=(50, 120, 400))}12 Tw {at(120, 672, 'Chief of the legal staff')}")

    assert read_rows(text)[2] == ["Bob", "Chief of the legal staff", "47"]


def test_right_to_left_text_keeps_the_order_of_pdfium() -> None:
    labels = "".join(at(50, 700 - 14 * index, "abc", "H") + at(80, 700 - 14 * index, "ab:", "H") for index in range(3))
    data = build_pages(labels + table([["", "12.00", "3.00"]] * 3))

    assert read_pages(data) == [pypdfium2.PdfDocument(data)[0].get_textpage().get_text_range().replace("\r", "")]


PRICES = [["Item", "Net", "Gross"], ["Tea", "10", "12"], ["Rice", "20", "24"], ["Salt", "30", "36"]]


@pytest.mark.parametrize(
    ("above", "is_repeated"), [("", True), ("Prices (continued)", True), ("Costs (in cents)", False)]
)
def test_a_table_that_goes_on_has_its_caption_again(above: str, *, is_repeated: bool) -> None:
    first = at(50, 120, "Prices (in euros)") + table(PRICES, top=100)

    pages = read_pages(build_pages(first, at(50, 720, above) + table(PRICES)))

    assert ("Prices (in euros)\n\n| Item" in pages[1]) == is_repeated


def test_the_name_of_a_group_is_not_added_to_the_row_above_it() -> None:
    rows = [
        ["Code", "Item", "Net"],
        ["A1", "Tea", "10"],
        ["", "Dry goods:", ""],
        ["A2", "Rice", "20"],
        ["A3", "Salt", "30"],
    ]

    assert ["A1", "Tea", "10"] in read_rows(read(table(rows)))


@pytest.mark.parametrize("alignment", "<^>")
@pytest.mark.parametrize("rules", ["", grid([45, 150, 250, 350, 450], range(711, 650, -14))])
def test_a_column_of_currencies_does_not_join_the_quantities_beside_it(alignment: str, rules: str) -> None:
    rows = [["Item", "Currency", "Quantity", "Price"], ["Shelf", "$", "3", "49.5"], *[["Glue", "£", "120", "4.2"]] * 2]

    assert read_rows(read(rules + table(rows, alignment=alignment))) == rows


def test_the_names_of_an_earlier_table_do_not_part_a_sign_from_its_number() -> None:
    rows = [["Earnings location", "2025", "2024"], ["Sales", "86", "82"], ["Costs", "80", "70"], ["Tax", "4", "3"]]

    earlier = table([["Shop", "Region", "Staff"]], xs=(50, 140, 180), top=760)
    text = read(earlier + table(rows, xs=(50, 180, 250)) + at(150, 686, "$"))

    assert ["Sales", "$ 86", "82"] in read_rows(text)
