"""A page gives the text that a browser shows."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.errors import TooLargeError, UnreadableFileError
from engram.file_formats.extractor import TextExtractor
from engram.file_formats.parsers import html
from engram.file_formats.parsers.html.renderer import render_page
from engram.file_formats.parsers.html.tree import parse_page

pytestmark = pytest.mark.slow


async def read(data: bytes) -> str:
    return (await TextExtractor().extract("page.html", data)).text


async def test_scripts_styles_and_the_targets_of_links_are_left_out() -> None:
    page = (
        '<?xml version="1.0"?><html><head><title>Title</title><noscript>Head</noscript><style>p {}</style>'
        '<body><!-- Comment --><script>run()</script><![if x]><p>Ask <a href="/x">pet_desk</a> for con&shy;sent.'
        '<img src="data:image/png;base64,AAAA"><![endif]>'
    )

    assert await read(page.encode()) == "# Title\n\nAsk pet_desk for consent."


async def test_a_head_that_is_left_open_does_not_hide_the_page() -> None:
    assert await read(b"<head><title>Title</title><p>Cats") == "# Title\n\nCats"


async def test_end_tags_may_be_left_out() -> None:
    page = b"<ul><li>Cats<li>Dogs</li><li>Fish</ul><table><tr><th>Pet<th>Fee<tr><td>Cat<td>20</table><p>One<p>Two"

    assert await read(page) == "- Cats\n\n- Dogs\n\n- Fish\n\n| Pet | Fee |\n| --- | --- |\n| Cat | 20 |\n\nOne\n\nTwo"


async def test_words_of_neighbouring_blocks_stay_apart() -> None:
    assert await read(b"<header>Pets</header><main>Cats</main>") == "Pets\n\nCats"


@pytest.mark.parametrize(
    ("declared", "actual", "text"),
    [
        ("windows-1251", "cp1251", "я"),
        ("iso-8859-1", "cp1252", "5 €"),
        ("iso-8859-1", "utf-8", "café"),
        ("utf-8", "cp1252", "café"),
        ("unheard-of", "cp1252", "café"),
    ],
)
async def test_the_declared_encoding_is_used_unless_it_is_plainly_wrong(declared: str, actual: str, text: str) -> None:
    assert await read(f'<meta charset="{declared}"><p>{text}</p>'.encode(actual)) == text


@pytest.mark.slow
async def test_endless_nesting_is_refused() -> None:
    with pytest.raises(UnreadableFileError, match="nested too deeply"):
        await read(b"<div>" * 10_000 + b"Cats")


def render(page: str, unread: Counter | None = None) -> str:
    return render_page(parse_page(page), Counter() if unread is None else unread)


@pytest.mark.parametrize(
    ("page", "text"),
    [
        ("Dose<sup>a</sup>, 2<sup>e</sup>, <b>3</b><sup>rd</sup>", "Dose^(a), 2e, 3rd"),
        ("$19<sup>99</sup>, 10<sup>-5</sup>, H<sub>2</sub>O, 1<sup>st</sup>", "$19⁹⁹, 10⁻⁵, H₂O, 1st"),
        ("10<span style='vertical-align: super'>5</span>", "10⁵"),
        ("<style>.c{vertical-align:super}</style>10<span class='b c'>5</span>", "10⁵"),
        ("<math><msup><mn>10</mn><mn>5</mn></msup><annotation>x</annotation></math>", "10⁵"),
        ("50 <font face=Symbol>m</font>g, <span style='font-family:Symbol'>£</span>5", "50 µg, ≤5"),
        ("<del>900</del><ins>950</ins>", "~~900~~950"),
        ("# of rooms, x&lt;a and y&gt;b", "\\# of rooms, x<a and y>b"),
        ("<pre>if a:\n    b()</pre>", "```\nif a:\n    b()\n```"),
        ("<ol type=a start=3><li>x<ul><li>y</ul><li value=9>z</ol>", "c. x\n\n  - y\n\ni. z"),
        ("<ol type=I reversed start=9><li>x<li>y</ol>", "IX. x\n\nVIII. y"),
        ("<title>Shop</title><h1>Pets</h1>", "Shop\n\n# Pets"),
        ("<title>Pets</title><h1>Pets</h1>", "# Pets"),
    ],
)
def test_signs_and_structure_read_as_they_are_shown(page: str, text: str) -> None:
    assert render(page) == text


def test_hidden_text_and_pictures_are_counted() -> None:
    unread = Counter()
    page = (
        "<style>.x, .tab {display: none} .tab.open {display: block} @media print {.p {display: none}}</style>"
        "<i hidden>a</i><i style='display:none'>b</i><i class=x>c</i><i class='tab open'>Open</i> <i class=p>print</i>"
        "<img alt='A cat' src=x><svg><text>d</text></svg><iframe src=x></iframe>"
    )

    assert render(page, unread) == "Open print [picture: A cat]"
    assert unread == {"hidden_parts": 3, "pictures": 2, "embedded_objects": 1}


def test_a_form_has_its_values_and_ticks_beside_their_labels() -> None:
    page = (
        "<p><label><input type=checkbox>Pets</label><input type=radio checked>Cash<p>Rent:<input value=1275 placeholder=0>"
        "<p>Floor:<select><option>1<option selected>2</select><input type=hidden value=x><input type=password value=y>"
    )

    assert render(page) == "[ ] Pets [x] Cash\n\nRent: 1275\n\nFloor: 2"


def test_a_merged_cell_is_in_every_row_and_column_that_it_covers() -> None:
    page = (
        "<table><caption>Parcels</caption><tr><th rowspan=2>Zone<th colspan=2>Price<tr><th>Net<th>Gross"
        "<tr><td rowspan=2>North<td>2<td>5<tr><td><td>19</table>"
    )

    assert render(page).split("\n") == [
        "Parcels", "", "| Zone | Price Net | Price Gross |", "| --- | --- | --- |", "| North | 2 | 5 |", "| North |  | 19 |",
    ]  # fmt: skip


def test_a_row_with_a_merged_value_stays_under_its_header() -> None:
    page = (
        "<table><tr><th>Zone<th>Small<th>Large<tr><td>North<td>5<td>9<tr><td>South<td colspan=2>free"
        "<tr><td>West<td>1<td>2</table>"
    )

    assert render(page).split("\n")[2:] == ["| North | 5 | 9 |", "| South | free | free |", "| West | 1 | 2 |"]


def test_a_table_that_lays_out_a_page_keeps_its_headings() -> None:
    assert render("<table><tr><td>Menu<td><h2>Pets</h2>Cats<tr><td>End</table>") == "Menu\n\n## Pets\n\nCats\n\nEnd"


def test_a_raised_link_to_a_note_is_a_footnote() -> None:
    page = "<p>Covered.<sup><a id=r href=#n>1</a></sup> See <a href=#n>below</a>.<ol><li id=n>Not at night.</ol>"

    assert render(page) == "Covered.[^1] See below.\n\n[^1]: Not at night."


@pytest.mark.parametrize(
    ("page", "error", "message"),
    [
        ("<table>" + "<tr><td>Walnut shelf<td>31" * 200_000, TooLargeError, "the limit is 3145728 bytes"),
        ("<br>" * 1_000_001, UnreadableFileError, "1000001 elements; the limit is 1000000"),
        ("<table>" + "<tr><td colspan=1000>a" * 3_000, UnreadableFileError, "cells; the limit is 2000000"),
    ],
    ids=["text", "elements", "cells"],
)
async def test_a_page_over_a_limit_is_refused_with_the_limit(page: str, error: type[Exception], message: str) -> None:
    with pytest.raises(error, match=message):
        await read(page.encode())


def test_a_codec_that_is_not_for_text_is_ignored() -> None:
    assert html.find_codec("base64") is None


TAGS = st.sampled_from(
    ["p", "li", "ol", "table", "tr", "td rowspan=2", "th colspan=2", "caption", "h2", "pre", "b", "dd", "a"]
)
PIECES = TAGS.map("<{}>".format) | TAGS.map("</{}>".format) | st.sampled_from(["<![x]>", "&#x;", "< ", None])


@given(st.lists(PIECES, max_size=40))
def test_no_word_is_lost_however_the_tags_are_nested(pieces: list[str | None]) -> None:
    text = render("".join(piece or f" w{number}. " for number, piece in enumerate(pieces)))

    assert [number for number, piece in enumerate(pieces) if piece is None and f"w{number}." not in text] == []


async def test_a_header_may_be_bold_by_its_style_and_have_invisible_fillers() -> None:
    head = "".join(f'<td><span style="font-weight:700">{name}</span>' for name in ("Room", "Teacher"))
    page = f"<table><tr>{head}<td>&#8203;<tr><td>Lab<td>Ann<td>&#8203;<tr><td>Gym<td>Bob<td>&#8203;</table>"

    assert (await read(page.encode())).startswith("| Room | Teacher |\n| --- | --- |")


async def test_the_numbers_of_a_table_in_a_cell_stay_apart() -> None:
    page = "<table><tr><th>Item<th>Notes<tr><td>Land<td><table><tr><td>8,163<td>683<tr><td></table></table>"

    assert "| Land | 8,163 / 683 |" in await read(page.encode())


async def test_a_note_may_have_a_word_in_its_mark() -> None:
    page = '<p>1.6<sup><a href="#n">[note 4]</a></sup><ol><li id="n">Without lakes.</ol>'

    assert await read(page.encode()) == "1.6[^1]\n\n[^1]: Without lakes."
