"""The signs, footnotes and headings of a PDF read as a person sees them, and what was not read is counted."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from engram.errors import TooLargeError
from engram.file_formats.parsers.pdf import TEXT_BYTES_MAX, parse
from engram.limits import FILE_TEXT_BYTES_MAX
from tests.file_formats.pdf_samples import PROSE, at, build_pages, count_unread, flow, lines, picture, read, read_pages

BODY = lines(50, 600, PROSE)
LONG = "the sample that was taken from the river had more than "


def find_headings(*contents: str, catalog: str = "") -> list[str]:
    text = "\n".join(read_pages(build_pages(*contents, catalog=catalog)))
    return [line for line in text.splitlines() if line.startswith("#")]


@pytest.mark.parametrize(
    ("content", "text"),
    [
        (flow(700, "about 10", ("5", 4), " cells"), "about 10⁵ cells"),
        (flow(700, "(10", ("-3", 4), ")"), "(10⁻³)"),
        (flow(700, "only $19", ("99", 3)), "only $19⁹⁹"),
        (flow(700, "H", ("2", -2), "O"), "H₂O"),
        (flow(700, "the 1", ("st", 4), " of May"), "the 1st of May"),
        (flow(700, "50 ", ("m", "S"), "g at ", ("-", "S"), "20"), "50 µg at \N{MINUS SIGN}20"),
        (at(50, 700, "Total 120") + at(50, 686, "Next line") + at(92.5, 704, "3", size=6), "Total 120³\nNext line"),
    ],
)
def test_raised_and_lowered_digits_and_symbols_keep_their_meaning(content: str, text: str) -> None:
    assert read(content).replace("\N{GREEK SMALL LETTER MU}", "µ") == text


def test_a_raised_digit_is_found_within_a_paragraph() -> None:
    content = flow(712, LONG + "was feared") + flow(700, LONG + "10", ("5", 4), " cells") + flow(688, LONG + "before")

    assert "10⁵ cells" in read(content)


@pytest.mark.parametrize(
    ("first", "second", "text"),
    [
        ("part XK-", "4471 fits", "part XK-4471 fits"),
        ("takes 10-", "20 days", "takes 10-20 days"),
        ("a non-", "GAAP figure", "a non-GAAP figure"),
        ("in writ-", "ten form", "in written form"),
        ("re-sign or re-", "sign", "re-sign or re-sign"),
    ],
)
def test_a_hyphen_at_the_end_of_a_line_goes_only_if_it_divides_a_word(first: str, second: str, text: str) -> None:
    assert read(lines(50, 700, [first, second])) == text


def test_text_that_looks_like_markup_is_escaped() -> None:
    assert read(at(50, 700, "# of bedrooms")) == "\\# of bedrooms"


@pytest.mark.parametrize("style", ["3 Tr", "1 g"])
def test_invisible_text_on_blank_paper_is_left_out_and_counted(style: str) -> None:
    content = f"{at(50, 700, 'Rent is 900')}q {style} {at(50, 680, 'Rent is 1')}Q"

    assert (read(content), count_unread(build_pages(content))) == ("Rent is 900", {"hidden_parts": 1})


@pytest.mark.parametrize("background", [f"{picture(595, 842)} 3 Tr", "40 670 200 25 re f 1 g"])
def test_the_ocr_layer_of_a_scan_and_white_text_on_a_shape_are_kept(background: str) -> None:
    assert read(f"{at(50, 700, 'Copy')}{background} {at(50, 680, 'Rent is 900')}") == "Copy\nRent is 900"


def test_a_note_at_the_foot_becomes_the_footnote_of_its_mark_but_not_of_a_power() -> None:
    marks = flow(700, "Theft is covered up to 500", ("2", 4)) + flow(688, "in flats of 80 m", ("2", 4))

    text = read(marks + BODY + lines(50, 80, ["2 Not at night, and not", "abroad."], size=8))

    assert text.startswith("Theft is covered up to 500[^2]\nin flats of 80 m²\n")
    assert text.endswith(f"{PROSE[-1]}\n\n[^2]: Not at night, and not abroad.")


def test_two_notes_with_one_number_belong_to_the_marks_above_each() -> None:
    content = "".join(
        flow(y, name, ("1", 4)) + flow(y - 30, ("1", 4), f" About {name}")
        for y, name in [(700, "Sales"), (500, "Costs")]
    )

    assert read(content).split("\n") == ["Sales[^1]", "Costs[^1-2]", "", "[^1]: About Sales", "", "[^1-2]: About Costs"]


def test_the_levels_of_headings_follow_their_sizes_across_pages() -> None:
    first = at(50, 750, "Alpha", size=20) + at(50, 700, "Adults", size=14) + BODY

    headings = find_headings(first, at(50, 700, "Children", size=14) + BODY, at(50, 700, "Beta", size=20) + BODY)

    assert headings == ["# Alpha", "## Adults", "## Children", "# Beta"]


def test_a_bold_line_is_a_heading_only_with_a_number_or_a_bookmark() -> None:
    content = "".join(
        at(50, y, text, "B") for y, text in [(760, "2 Rent"), (730, "2.1 Deposit"), (700, "Take care"), (670, "Pets")]
    )
    catalog = "/Outlines<</First<</Title(Pets)/Dest[3 0 R/Fit]>>>>"

    assert find_headings(content + BODY, catalog=catalog) == ["# 2 Rent", "## 2.1 Deposit", "# Pets"]


def test_running_headers_and_footers_are_no_headings() -> None:
    pages = [
        at(50, 810, "Acme handbook", size=13) + BODY + at(50, 60, f"Edition of May, page {page}", size=13)
        for page in (1, 2)
    ]

    assert find_headings(*pages) == []


@pytest.mark.parametrize(
    ("content", "unread"),
    [
        (picture(595, 842) + at(400, 20, "Scanned with PocketScan"), {"stamped_scans": 1}),
        (picture(595, 842) + "3 Tr " + BODY, {}),
        (picture(595, 842), {}),
        (picture(200, 200) + at(50, 700, "Our house"), {"pictures": 1}),
        (picture(30, 30) + at(50, 700, "Our logo"), {}),
        (at(50, 700, "The gate code is 7719."), {}),
        (flow(700, "Dose ", ("\x05\x06", "S"), " daily"), {"unknown_symbols": 2}),
    ],
)
def test_scans_pictures_and_unknown_symbols_are_counted(content: str, unread: dict[str, int]) -> None:
    assert count_unread(build_pages(content)) == unread


@pytest.mark.slow
def test_too_much_text_is_refused_before_most_pages_are_laid_out() -> None:
    pages = iter(parse(build_pages(*[lines(9, 800, [LONG * 4] * 200, size=3)] * 80), ".pdf").parts)

    with pytest.raises(TooLargeError):
        [next(pages) for _ in range(5)]

    assert TEXT_BYTES_MAX == FILE_TEXT_BYTES_MAX


@pytest.mark.slow
@settings(max_examples=200, deadline=None)
@given(
    st.lists(
        st.tuples(
            st.text("ab1 2-.$_(*:m", max_size=12),
            st.sampled_from("RBSZW"),
            st.sampled_from([0, 0.01, 6, 10, 10, -10, 900]),
            st.sampled_from(["1 0 0 1", "1 0 0 1", "0 1 -1 0", "0 0 0 0", "1 1 1 1", "-1 0 0 1"]),
            st.integers(40, 120),
            st.integers(680, 720),
        ),
        max_size=14,
    )
)
def test_odd_text_in_odd_places_is_read_without_an_error(runs: list[tuple[str, str, float, str, int, int]]) -> None:
    content = "".join(
        f"q {matrix} {x} {y} cm {at(0, 0, text, font, size)}Q\n" for text, font, size, matrix, x, y in runs
    )

    assert "\ufffe" not in next(iter(parse(build_pages(content), ".pdf").parts))


def test_pictures_and_hidden_text_are_found_on_a_page_that_draws_each_letter_apart() -> None:
    def spell(y: int, text: str) -> str:
        return "".join(at(50 + 6 * index, y, letter, "M") for index, letter in enumerate(text))

    visible = "".join(spell(700 - 12 * index, "abcdefghij" * 7) for index in range(12))

    data = build_pages(f"{picture(200, 200)}{visible} 3 Tr {spell(400, 'unseenwords')}")

    assert count_unread(data) == {"hidden_parts": 1, "pictures": 1}


def test_a_title_that_each_page_repeats_is_a_heading_only_once() -> None:
    assert find_headings(*[at(50, 740, "Acme handbook", size=16) + BODY] * 3) == ["# Acme handbook"]


@pytest.mark.parametrize(
    ("x", "title", "headings"),
    [
        (127, "COURT FEES", ["# COURT FEES"]),
        (100, "COURT FEES (continued)", ["# COURT FEES"]),
        (190, "COURT FEES", []),
        (133, "Court fees", []),
    ],
)
def test_capitals_above_the_middle_of_a_text_are_a_heading(x: float, title: str, headings: list[str]) -> None:
    assert find_headings(at(x, 620, title) + lines(38, 600, [LONG] * 5)) == headings


@pytest.mark.parametrize(
    ("line", "headings"),
    [
        (flow(620, ("Water quality", "B")), ["# Water quality"]),
        (flow(620, ("Water", "B"), " quality"), []),
        (flow(620, ("Table 2 Water quality", "B")), []),
        (flow(620, ("Do not drink it.", "B")), []),
        (at(50, 632, LONG) + flow(620, ("Water quality", "B")), []),
    ],
)
def test_a_bold_line_of_its_own_above_a_paragraph_is_a_heading(line: str, headings: list[str]) -> None:
    assert find_headings(line + lines(50, 600, [LONG] * 5)) == headings


def test_a_numbered_line_that_only_begins_in_bold_is_no_heading() -> None:
    row = flow(700, ("8 Public support. ", "B"), "(Subtract line 7 from")

    assert "#" not in read(row + lines(50, 688, PROSE))


def test_a_small_denominator_on_the_baseline_is_lowered() -> None:
    assert read(flow(700, "more than 33", ("1", 3), ("/3", 0), "% of it")) == "more than 33¹/₃% of it"
