"""A large Office file is refused by a named limit, and no input makes a rewriter lose a value or fail in its own way."""

from collections import Counter
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.errors import TooLargeError, UnreadableFileError, UnsupportedFormatError
from engram.file_formats.extractor import TextExtractor
from engram.file_formats.parsers import TEXT_BYTES_MAX, grids, office
from engram.file_formats.parsers.office import ole
from engram.limits import FILE_TEXT_BYTES_MAX
from tests.file_formats.office_samples import (
    SHEET,
    build_doc,
    build_odf,
    build_ppt,
    build_word,
    build_workbook,
    build_xls,
    paragraph,
    read,
    record,
    sheet,
)

pytestmark = pytest.mark.slow

LONG = "rent " * 200
BINARY_FILES = [
    build_doc([("10", b""), ("5", b"\x48\x2a\x01"), ("\2\r", b"")], footnote="Note\r"),
    build_xls(b""),
    build_ppt(record(0xFA8, b"Tea") + record(0xFA1, bytes(18))),
]
RTF_TOKENS = [
    *rb"{ } \v \super \f1 \u-3987 \'e9 \* \field \fldrslt \ffl \bin9 \header \footnote \shptxt \listtext \par \\ x".split(),
    b" ",
]


def test_the_parser_knows_the_limit_on_text() -> None:
    assert TEXT_BYTES_MAX == FILE_TEXT_BYTES_MAX


@pytest.mark.parametrize("kind", ["docx", "odt", "rtf", "xlsx"])
def test_too_much_text_is_refused_before_a_tree_is_built(kind: str) -> None:
    strings = f"<sst {SHEET}><si><t>{LONG}</t></si></sst>"
    rows = '<row><c t="s"><v>0</v></c></row>' * 300_000
    data = {
        "docx": lambda: build_word(paragraph(LONG) * 4000),
        "odt": lambda: build_odf("text", f"<text:p>{LONG}</text:p>" * 4000),
        "rtf": lambda: b"{\\rtf1 %s}" % (f"{LONG}\\par ".encode() * 4000),
        "xlsx": lambda: build_workbook(
            {"A": sheet().replace("<sheetData>", f"<sheetData>{rows}")}, sharedStrings=strings
        ),
    }[kind]()

    with pytest.raises(TooLargeError):
        office.parse(data, kind)


async def test_too_many_elements_are_refused_with_their_limit() -> None:
    with pytest.raises(UnreadableFileError, match="XML elements; the limit is 1000000"):
        await TextExtractor().extract("empty.docx", build_word("<w:p/>" * 1_100_000))


def test_a_merged_cell_cannot_multiply_its_text_beyond_the_limit() -> None:
    rows = [["Name", "Note", "Sum"], ["a", "x" * 30_000, 1], *[["b", "", 2]] * 400]

    with pytest.raises(TooLargeError):
        read(build_workbook({"A": sheet(*rows, after='<mergeCells><mergeCell ref="B2:B402"/></mergeCells>')}))


@given(
    st.dictionaries(st.sampled_from(["A", "Data", "1Table"]), st.tuples(st.binary(), st.integers(0, 200)), min_size=1)
)
def test_the_streams_of_a_compound_file_come_back(contents: dict[str, tuple[bytes, int]]) -> None:
    streams = {name: content * count for name, (content, count) in contents.items()}

    found = ole.read_streams(ole.write_streams(streams), *streams)

    assert found == {name: content.ljust(4096, b"\0") for name, content in streams.items()}


@given(st.sampled_from(BINARY_FILES), st.data())
def test_a_damaged_binary_file_is_read_or_refused(file: bytes, data: st.DataObject) -> None:
    damaged = bytearray(file)
    offsets = [offset for offset, byte in enumerate(file) if byte not in {0, 0xFF}]
    for offset, byte in data.draw(st.lists(st.tuples(st.sampled_from(offsets), st.integers(0, 255)), max_size=4)):
        damaged[offset] = byte

    with suppress(UnreadableFileError, UnsupportedFormatError):
        read(bytes(damaged))


@given(st.lists(st.sampled_from(RTF_TOKENS)))
def test_no_mark_is_left_in_the_text_of_any_rtf(tokens: list[bytes]) -> None:
    text, unread = read(rb"{\rtf1{\fonttbl{\f1 Symbol;}}" + b"".join(tokens) + b"}")

    assert max(text, default="") < "\U0010ff00"
    assert "unsupported_parts" not in unread


@given(st.lists(st.sampled_from([*'0#.,;"\\_*[]()-% €@', "[Red]", "General"]), max_size=12))
def test_any_number_format_can_be_rewritten(tokens: list[str]) -> None:
    text, unread = read(build_workbook({"A": sheet([-4])}, code="".join(tokens), font="<b/>"))

    assert max(text, default="") < "\U0010ff00"
    assert not unread


@given(st.lists(st.lists(st.sampled_from(["", "", "Name", "2024", "7", "n/a"]), min_size=6, max_size=6), max_size=12))
def test_no_cell_of_a_grid_is_lost(kinds: list[list[str]]) -> None:
    def build_text(kind: str, index: int) -> str:
        return {"Name": f"Name{index}x", "7": f"{index}.5", "2024": str(1900 + index), "n/a": f"Day{index}:"}.get(
            kind, ""
        )

    rows = [[build_text(kind, 6 * y + x) for x, kind in enumerate(row)] for y, row in enumerate(kinds)]

    words = Counter(" ".join(grids.format_grid(rows)).split())

    assert all(words[cell] == 1 for row in rows for cell in row if cell)
