"""No sign of a PDF vanishes, however it is encoded or drawn."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.file_formats.pdf_samples import at, build_pages, count_unread, flow, read, rule

MINUS = "\N{MINUS SIGN}"


@pytest.mark.parametrize("code", ["\0", "\x03", "\t", "\n", "\r", "\x1f", "\x7f", "2", "K", "À"])
def test_a_glyph_with_the_shape_of_a_minus_is_one(code: str) -> None:
    content = flow(700, "It fell to ", (code, "D"), "0.93 volts")

    assert read(content) == f"It fell to {MINUS}0.93 volts"
    assert count_unread(build_pages(content)) == {}


def test_a_painted_soft_hyphen_before_a_number_stays() -> None:
    assert read(flow(700, "It fell to ", ("\xad", "D"), "4 degrees")) == "It fell to -4 degrees"


@pytest.mark.parametrize("code", ["\x01", "\x02", "\x0c", "\x7f", "K"])
def test_an_unknown_sign_is_visible_and_counted_once(code: str) -> None:
    content = flow(700, "It is 12 ", (code, "U"), " 3 grams")

    assert read(content) == "It is 12 \ufffd 3 grams"
    assert count_unread(build_pages(content)) == {"unknown_symbols": 1}


@pytest.mark.parametrize(
    ("content", "text"),
    [
        (flow(700, "n ", ("¼", "A"), " 12"), "n = 12"),
        (flow(700, "take 50 ", ("m", "P"), "g"), "take 50 µg"),
        (flow(700, "at 37", ("8", "P"), "C"), "at 37\ufffdC"),
        (flow(700, "p ", (",", "P"), " 0.05"), "p \ufffd 0.05"),
        (flow(700, "add ¼ 12 times at 378C, ", ("2", "B"), "0 g"), "add ¼ 12 times at 378C, 20 g"),
    ],
)
def test_the_codes_of_a_font_for_mathematics_are_not_read_as_letters_or_digits(content: str, text: str) -> None:
    assert read(content) == text


@pytest.mark.parametrize(
    ("drawing", "sign"),
    [
        (rule(94, 703, 99, 703), MINUS),
        ("94 702.6 5 0.6 re f\n", MINUS),
        (rule(94, 699, 99, 699), ""),
        (rule(88, 703, 93, 703), ""),
        (rule(94, 703, 99, 703) + rule(94, 600, 94, 750), ""),
        (rule(86, 703, 91, 703) + rule(94, 703, 99, 703), ""),
    ],
)
def test_a_short_rule_before_a_number_is_a_minus_unless_it_belongs_to_a_scale_or_a_line(
    drawing: str, sign: str
) -> None:
    assert read(at(50, 700, "Change") + drawing + at(100, 700, "4.5")) == f"Change {sign}4.5"


@pytest.mark.slow
@settings(max_examples=60, deadline=None)
@given(
    st.lists(st.tuples(st.text("12 .m8C-\x01\r\n\xad¼", min_size=1, max_size=4), st.sampled_from("RDUAP")), max_size=6)
)
def test_any_mix_of_fonts_and_codes_is_read(runs: list[tuple[str, str]]) -> None:
    assert "Total" in read(flow(700, "Total ", *runs))


def test_a_painted_soft_hyphen_between_letters_stays() -> None:
    assert read(flow(700, "A high", ("\xad", "D"), "impact plan")) == "A high-impact plan"


@pytest.mark.parametrize(("code", "sign"), [("q", "[ ]"), ("\xd8", "►"), ("\xe8", "→"), ("\xfc", "✓")])
def test_a_sign_of_wingdings_reads_as_in_office_files(code: str, sign: str) -> None:
    assert read(flow(700, "Pets ", (code, "W"), " allowed")) == f"Pets {sign} allowed"
