"""The values and ticks of a PDF form stand beside their labels."""

import pytest

from tests.file_formats.pdf_samples import (
    at,
    build_pages,
    checkbox,
    count_unread,
    flow,
    lines,
    read,
    read_pages,
    text_field,
)

LABELS = lines(50, 700, ["Monthly rent:", "", "Deposit:", "", "Signed in Leeds"])


@pytest.mark.parametrize("form", ["", None])
def test_values_stand_beside_their_labels_also_if_no_form_lists_the_fields(form: str | None) -> None:
    fields = [text_field(130, 676, "2550"), text_field(130, 700, "1275 euros")]

    pages = read_pages(build_pages(LABELS, annotations=fields, form=form))

    assert pages == ["Monthly rent: 1275 euros\nDeposit: 2550\nSigned in Leeds"]


@pytest.mark.parametrize(
    ("annotation", "line"),
    [
        ("/Subtype/FreeText/Contents(1275)/Rect[130 697 200 710]", "Monthly rent: 1275"),
        (
            "/Subtype/Widget/FT/Ch/Ff 131072/T(a)/Opt[[(l)(Low)][(h)(High)]]/V(h)/Rect[130 697 200 710]",
            "Monthly rent: High",
        ),
        (text_field(130, 700, "1275", "/F 2"), "Monthly rent:"),
        (text_field(130, 700, "1275", "/F 32"), "Monthly rent:"),
        (text_field(130, 700, "secret", "/Ff 8192"), "Monthly rent:"),
    ],
)
def test_a_field_reads_as_it_is_shown(annotation: str, line: str) -> None:
    assert read(LABELS, annotation).splitlines()[0] == line


@pytest.mark.parametrize("offset", [13, -11])
def test_a_label_above_or_below_its_field_gets_the_value_of_that_field(offset: int) -> None:
    labels = (
        at(50, 700 + offset, "Surname", size=7)
        + at(200, 700 + offset, "Town", size=7)
        + at(50, 670 + offset, "Trade", size=7)
    )

    text = read(labels, text_field(50, 700, "Miller"), text_field(200, 700, "Leeds"), text_field(50, 670, "Baker"))

    assert text.splitlines() == ["Surname: Miller", "Town: Leeds", "Trade: Baker"]


@pytest.mark.parametrize("kind", ["", "/Ff 32768"])
def test_boxes_and_radio_buttons_stand_before_their_answers(kind: str) -> None:
    labels = at(50, 700, "Are pets allowed?") + at(215, 700, "Yes") + at(255, 700, "No")

    text = read(labels, checkbox(200, 700, "Off", kind), checkbox(240, 700, "On", kind))

    assert text == "Are pets allowed? [ ] Yes [x] No"


def test_a_box_after_its_label_is_not_given_to_the_next_label() -> None:
    labels = at(50, 700, "Cats") + at(100, 700, "Dogs")

    assert read(labels, checkbox(73, 700, "On"), checkbox(126, 700, "Off")) == "Cats: [x]\nDogs: [ ]"


def test_a_field_in_a_table_has_the_names_of_its_row_and_column() -> None:
    labels = at(150, 716, "Adults") + at(260, 716, "Children") + at(50, 700, "Monday") + at(50, 686, "Tuesday")
    fields = [text_field(150, 700, "4"), text_field(260, 700, "2"), text_field(150, 686, ""), text_field(260, 686, "7")]

    assert read(labels, *fields).splitlines()[1:] == ["Monday: Adults: 4; Children: 2", "Tuesday: Children: 7"]


def test_a_field_without_a_label_has_its_tooltip() -> None:
    text = read(LABELS, text_field(300, 400, "7719", "/TU(Gate code)"))

    assert text.splitlines()[-1] == "Gate code: 7719"


@pytest.mark.parametrize("ending", [":", " __________________", ""])
def test_values_that_were_printed_onto_a_template_stand_beside_their_labels(ending: str) -> None:
    template = lines(50, 700, [f"Tenant{ending}", "", f"Town{ending}", "", "Please sign below."])

    text = read(template + at(110, 701, "Ann") + at(110, 677, "Leeds"))

    assert text.replace(":", "").splitlines() == ["Tenant Ann", "Town Leeds", "Please sign below."]


@pytest.mark.parametrize(
    ("code", "font", "tick"), [("4", "Z", "✔"), ("þ", "W", "[x]"), ("¨", "W", "[ ]"), ("ü", "W", "✓"), ("þ", "R", "þ")]
)
def test_a_tick_of_a_symbol_font_reads_as_a_tick(code: str, font: str, tick: str) -> None:
    assert read(flow(700, (code, font), " Pets are allowed")) == f"{tick} Pets are allowed"


def test_a_form_that_exists_only_as_xfa_and_attachments_are_counted() -> None:
    catalog = "/NeedsRendering true/Names<</EmbeddedFiles<</Names[(a.txt)<</F(a.txt)>>]>>>>"
    attached = "/Subtype/FileAttachment/Rect[0 0 9 9]"

    data = build_pages(LABELS, annotations=[attached], catalog=catalog, form="/XFA[]")

    assert count_unread(data) == {"attachments": 2, "unsupported_parts": 1}


def test_boxes_that_are_drawn_after_their_line_stand_in_its_gaps() -> None:
    words = "BT /R 10 Tf 50 700 Td [(Allowed:) -2000 (Pets) -2000 (Smoking)] TJ ET\n"

    assert read(words + at(94, 700, "þ", "W") + at(134, 700, "¨", "W")) == "Allowed: [x] Pets [ ] Smoking"


def test_fields_in_high_rows_keep_their_whole_label_and_their_year() -> None:
    wrapped = ["2 Receipts from admissions and", "from goods that were sold or", "from services that were", "performed"]
    page = at(320, 700, "2024") + at(420, 700, "2025") + lines(50, 686, ["1 Gifts", *wrapped])
    fields = [
        text_field(x, y, value) for x, y, value in [(300, 686, ""), (400, 686, ""), (300, 638, ""), (400, 638, "58")]
    ]

    assert read(page, *fields).endswith(f"\n1 Gifts\n{' '.join(wrapped)}: 2025: 58")
