"""Rewrites what anydoc misreads or skips in a .doc file ([MS-DOC]).

The text of such a file is a list of pieces, and its formatting belongs to the bytes that they point to. So a new list can leave text
out and put text in, and the rest keeps its formatting. A position counts UTF-16 units of the text, and an offset bytes of the stream.
"""

import re
import struct
from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from itertools import accumulate, pairwise
from typing import Final, NamedTuple

from engram.file_formats.parsers import check_text_size
from engram.file_formats.parsers.office import marks, ole
from engram.file_formats.parsers.office.marks import Look, Script, Source, Unread
from engram.file_formats.parsers.office.ole import read_number, read_numbers

# Where the file's header has the lengths of the stories, and the places of tables.
_STORY_LENGTHS: Final = 0x4C
_STYLES: Final = 0xA2
_FOOTNOTE_MARKS: Final = 0xAA
_FOOTNOTES: Final = 0xB2
_COMMENT_MARKS: Final = 0xBA
_RUNS: Final = 0xFA
_PARAGRAPHS: Final = 0x102
_FONTS: Final = 0x112
_PIECES: Final = 0x1A2
_SHAPES: Final = 0x1DA
_ENDNOTE_MARKS: Final = 0x20A
_ENDNOTES: Final = 0x212
_TEXT_BOXES: Final = 0x25A

# Properties of characters.
_DELETED: Final = 0x0800
_HAS_FIELD_DATA: Final = 0x0806
_IS_OBJECT: Final = 0x080A
_STRUCK: Final = 0x0837
_HIDDEN: Final = 0x083C
_SCRIPT: Final = 0x2A48
_DOUBLY_STRUCK: Final = 0x2A53
_STYLE: Final = 0x4A30
_FONT: Final = 0x4A4F
_DATA_OFFSET: Final = 0x6A03
_SYMBOL: Final = 0x6A09

_IN_TABLE: Final = b"\x16\x24\x01"
_IN_LIST: Final = re.compile(rb"\x0b\x46(?!\0\0)")
_WORD_97: Final = 0xC1
_COMPRESSED: Final = 1 << 30
_USE_DEFAULT: Final = 25
_SCRIPTS: Final[Mapping[int, Script]] = {1: "super", 2: "sub"}
_WORDS: Final = re.compile("[^\0-\x1d]+")
_CONTENT: Final = re.compile("[^\x02\x07\x0c\x13-\x15]+")
"""All but the marks of notes, cells, sections and fields."""
_TAB: Final = re.compile("\t+")
_FIELD: Final = re.compile("\x13([^\x13-\x15]*+)(?:\x14([^\x13-\x15]*+))?\x15")
_PAGE_FIELD: Final = re.compile(r"\s*(?:PAGE|NUMPAGES)\b", re.IGNORECASE)
_BREAKS: Final = str.maketrans({"\r": "\v", "\x07": "\t", "\x1e": "-", "\x13": None, "\x14": None, "\x15": None})


class _Piece(NamedTuple):
    """A stretch of text whose bytes follow each other."""

    start: int
    end: int
    offset: int
    width: int
    modifier: bytes


class _Edit(NamedTuple):
    """The text that replaces a stretch."""

    start: int
    end: int
    text: str


def rewrite(data: bytes, unread: Unread) -> Source:
    """Return the document without its deleted and hidden text, and with its signs, form fields and text boxes as text."""
    streams = ole.read_streams(data, "WordDocument", "0Table", "1Table", "Data")
    main = streams["WordDocument"]
    if read_number(main, 2, 2) < _WORD_97 or main[0x0B] & 1:  # older, or with a password
        return Source(data)
    table_name = "1Table" if main[0x0B] & 2 else "0Table"
    document = _Document(main, streams[table_name], streams.get("Data", b""))
    edits = sorted(_Editor(document, unread).find_edits())
    check_text_size(document.stories[1] - sum(edit.end - edit.start for edit in edits))
    stories = document.stories
    margins = [document.read_text(stories[index], stories[index + 1], edits) for index in (2, 7)]
    edits = sorted(edits + _place_text_boxes(document, edits, unread))
    unread["unsupported_parts"] += len(document.read_list(_COMMENT_MARKS, 30)[1])
    streams["WordDocument"], streams[table_name] = _apply_edits(document, edits)
    return Source(ole.write_streams(streams), margins)


class _Document:
    """The streams of a document, and its text."""

    def __init__(self, main: bytes, table: bytes, data: bytes) -> None:
        self.main, self.table, self.data = main, table, data
        self.stories = [0, *accumulate(read_numbers(main, _STORY_LENGTHS, 8))]
        """Where they begin: body, footnotes, margins, nothing, comments, endnotes, text boxes, those in margins, and the end."""
        pieces, offset = self.read_table(_PIECES), 0
        while pieces[offset] == 1:
            offset += 3 + read_number(pieces, offset + 1, 2)
        self.modifiers = pieces[:offset]
        positions, items = _split_list(pieces[offset + 5 :], 8)
        self.pieces = [
            _read_piece(start, end, item) for (start, end), item in zip(pairwise(positions), items, strict=True)
        ]
        if sum(piece.end - piece.start for piece in self.pieces) > len(main) or list(positions) != sorted(positions):
            raise ValueError("the pieces overlap")
        self.text = "".join(map(self._decode, self.pieces))

    def read_table(self, field: int) -> bytes:
        offset, size_bytes = read_numbers(self.main, field, 2)
        return self.table[offset : offset + size_bytes]

    def read_list(self, field: int, item_bytes: int) -> tuple[Sequence[int], list[bytes]]:
        return _split_list(self.read_table(field), item_bytes)

    def read_text(self, start: int, end: int, edits: Sequence[_Edit]) -> str:
        """Return a stretch as it is shown, with a vertical tab after each line."""
        pieces = []
        for edit in edits[bisect_right(edits, (start,)) : bisect_right(edits, (end,))]:
            pieces += [self.text[start : edit.start], edit.text]
            start = edit.end
        text = "".join([*pieces, self.text[start:end]]).encode("utf-16", "surrogatepass").decode("utf-16", "replace")
        for _ in range(3):  # fields within fields
            text = _FIELD.sub(lambda field: marks.PAGE_NUMBER if _PAGE_FIELD.match(field[1]) else field[2] or "", text)
        return re.sub("[\0-\b\f-\x1f]", "", text.replace("\x07\x07", "\r").translate(_BREAKS))

    def _decode(self, piece: _Piece) -> str:
        content = self.main[piece.offset : piece.offset + (piece.end - piece.start) * piece.width]
        if piece.width == 1:
            return content.decode("cp1252", "replace")
        return "".join(map(chr, struct.unpack(f"<{piece.end - piece.start}H", content)))  # surrogates stay apart


def _split_list(content: bytes, item_bytes: int) -> tuple[Sequence[int], list[bytes]]:
    """Return the boundaries and the items of a PLC."""
    count = max(len(content) - 4, 0) // (4 + item_bytes)
    items = content[4 * (count + 1) :]
    positions = read_numbers(content, 0, count + 1) if count else ()
    return positions, [items[index * item_bytes : (index + 1) * item_bytes] for index in range(count)]


def _read_piece(start: int, end: int, item: bytes) -> _Piece:
    offset = read_number(item, 2) % (2 * _COMPRESSED)
    is_compressed = offset >= _COMPRESSED
    return _Piece(start, end, offset % _COMPRESSED // (1 + is_compressed), 2 - is_compressed, item[6:])


def _read_properties(content: bytes, inherited: Mapping[int, int]) -> dict[int, int]:
    values, offset = dict(inherited), 0
    while offset + 2 < len(content):
        code = read_number(content, offset, 2)
        size_bytes = (1, 1, 2, 4, 2, 2, 1 + content[offset + 2], 3)[code >> 13]
        value = read_number(content, offset + 2, size_bytes)
        is_relative = code >> 13 == 0 and value & 0x80  # as the style, or its opposite
        values[code] = inherited.get(code, 0) ^ (value & 1) if is_relative else value
        offset += 2 + size_bytes
    return values


class _Editor:
    """Finds the edits that the formatting of a document calls for."""

    def __init__(self, document: _Document, unread: Unread) -> None:
        self._document = document
        self._unread = unread
        self._fonts = dict(enumerate(_read_fonts(document.read_table(_FONTS))))
        self._styles = dict(enumerate(_read_styles(document.read_table(_STYLES))))
        self._runs = self._read_pages(_RUNS, 1)
        self._paragraphs = self._read_pages(_PARAGRAPHS, 13)
        self._resolve = cache(self._resolve_properties)

    def find_edits(self) -> Iterator[_Edit]:
        offsets = sorted(self._runs.keys() | self._paragraphs.keys())
        run, style, formats = b"", 0, []
        for offset in offsets:
            run = self._runs.get(offset, run)
            style = read_number(self._paragraphs[offset], 0, 2) if offset in self._paragraphs else style
            formats.append((run, style))
        for piece in self._document.pieces:
            index, start = max(bisect_right(offsets, piece.offset) - 1, 0), piece.start
            while start < piece.end:
                is_last = index + 1 >= len(offsets)
                end = piece.end if is_last else piece.start + (offsets[index + 1] - piece.offset) // piece.width
                yield from self._edit_run(start, min(end, piece.end), *self._resolve(*formats[index]))
                index, start = index + 1, end

    def _read_pages(self, field: int, item_bytes: int) -> dict[int, bytes]:
        """Return the properties of runs or paragraphs by their first offset."""
        properties = {}
        for number in {read_number(item, 0) % 2**22 for item in self._document.read_list(field, 4)[1]}:
            page = self._document.main[512 * number : 512 * (number + 1)]
            offsets = read_numbers(page, 0, page[-1] + 1)
            for index, offset in enumerate(offsets[:-1]):
                start = 2 * page[4 * len(offsets) + index * item_bytes]
                if field == _PARAGRAPHS:
                    content = (
                        page[start + 1 + (not page[start]) :][: 2 * (page[start] or page[start + 1])] if start else b""
                    )
                    properties[offset] = content[:2]  # its style
                    # anydoc neither shows nor counts the numbers of lists in tables.
                    self._unread["unsupported_parts"] += _IN_TABLE in content and bool(_IN_LIST.search(content))
                else:
                    properties[offset] = page[start + 1 : start + 1 + page[start]] if start else b""
        return properties

    def _resolve_properties(self, run: bytes, paragraph_style: int) -> tuple[dict[int, int], Look]:
        values: dict[int, int] = {}
        for first in (paragraph_style, _read_properties(run, {}).get(_STYLE, -1)):
            chain, style = {}, first
            while style in self._styles and style not in chain:
                chain[style], style = self._styles[style][1], self._styles[style][0]
            for content in reversed(chain.values()):
                values = _read_properties(content, values)
        values = _read_properties(run, values)
        font = self._fonts.get(values.get(_FONT, -1), "")
        is_struck = bool(values.get(_STRUCK) or values.get(_DOUBLY_STRUCK))
        return values, Look(_SCRIPTS.get(values.get(_SCRIPT, 0), ""), font, is_struck)

    def _edit_run(self, start: int, end: int, values: Mapping[int, int], look: Look) -> list[_Edit]:
        text = self._document.text
        if values.get(_HAS_FIELD_DATA) and text[start:end] == "\x01":
            return [] if values.get(_DELETED) else self._edit_form_field(start, values.get(_DATA_OFFSET, 0))
        if values.get(_DELETED) or values.get(_HIDDEN):
            return [_Edit(*match.span(), "") for match in _CONTENT.finditer(text, start, end)]
        if _SYMBOL in values:
            symbol = marks.format_symbol(self._fonts.get(values[_SYMBOL] & 0xFFFF), values[_SYMBOL] >> 16, look.script)
            return [_Edit(*match.span(), symbol * len(match[0])) for match in _WORDS.finditer(text, start, end)]
        if values.get(_IS_OBJECT):
            self._unread["embedded_objects"] += text.count("\x14", start, end)
        words = () if look == marks.PLAIN else _WORDS.finditer(text, start, end)
        edits = [_Edit(*match.span(), look.apply(match[0].replace("\x1e", "-"))) for match in words]
        return edits + [_Edit(*match.span(), marks.TAB) for match in _TAB.finditer(text, start, end)]

    def _edit_form_field(self, position: int, data_offset: int) -> list[_Edit]:
        """Return the value of a check box or a drop-down list, to stand before its field."""
        text = self._document.text
        start = text.rfind("\x13", max(position - 50, 0), position)
        if start < 0 or not text[start + 1 : position].strip().startswith(("FORMCHECKBOX", "FORMDROPDOWN")):
            return []
        field = self._document.data[data_offset + 68 : data_offset + 2**14]
        result, offset = field[4] >> 2 & 31, 14 + 2 * read_number(field, 10, 2)
        result = read_number(field, offset, 2) if result == _USE_DEFAULT else result
        if field[4] & 3 == 1:
            return [_Edit(start, start, marks.format_box(is_checked=result == 1))]
        offset += 2
        for _ in range(5):  # a format, two texts of help and two macros
            offset += 4 + 2 * read_number(field, offset, 2)
        offset += 6
        for _ in range(min(result, _USE_DEFAULT)):
            offset += 2 + 2 * read_number(field, offset, 2)
        choice = field[offset + 2 : offset + 2 + 2 * read_number(field, offset, 2)]
        return [_Edit(start, start, choice.decode("utf-16-le", "replace"))]


def _read_fonts(table: bytes) -> Iterator[str]:
    offset = 4
    while offset < len(table):
        name = table[offset + 40 : offset + 1 + table[offset]].decode("utf-16-le", "replace")
        yield marks.find_symbol_font(name.partition("\0")[0])
        offset += 1 + table[offset]


def _read_styles(table: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the parent of each style, and its properties of characters."""
    offset, head_bytes = 2 + read_number(table, 0, 2), read_number(table, 4, 2)
    while offset < len(table):
        style = table[offset + 2 : offset + 2 + read_number(table, offset, 2)]
        parent, kind = divmod(read_number(style, 2, 2), 16)
        start = head_bytes + 4 + 2 * read_number(style, head_bytes, 2)
        if kind == 1:  # the properties of the paragraph come first
            start += 2 + (read_number(style, start, 2) + 1) // 2 * 2
        yield parent, style[start + 2 : start + 2 + read_number(style, start, 2)] if kind in {1, 2} else b""
        offset += 2 + len(style) + len(style) % 2


def _place_text_boxes(document: _Document, edits: Sequence[_Edit], unread: Unread) -> list[_Edit]:
    """Return the text of each box at its anchor, and count the other shapes."""
    positions, shapes = document.read_list(_SHAPES, 26)
    anchors = {shape[:4]: position for position, shape in zip(positions, shapes, strict=False)}
    positions, boxes = document.read_list(_TEXT_BOXES, 22)
    placed, base = [], document.stories[6]
    for (start, end), box in zip(pairwise(sorted(positions)), boxes[:-1], strict=False):  # the last is a spare
        text, anchor = document.read_text(base + start, base + end, edits).strip(), anchors.pop(box[14:18], None)
        if text and anchor is None:  # one of a group
            unread["text_boxes"] += 1
        elif text and anchor is not None:
            placed.append(_Edit(anchor, anchor, marks.TEXT_BOX + text + marks.TEXT_BOX))
    unread["pictures"] += len(anchors)
    return placed


def _apply_edits(document: _Document, edits: Sequence[_Edit]) -> tuple[bytes, bytes]:
    """Return the main stream and the stream of tables."""
    main, table = bytearray(document.main), bytearray(document.table)
    starts = [piece.start for piece in document.pieces]
    positions, items, done, shifts = [0], [], 0, [(-1.0, 0)]

    def add(length: int, offset: int, width: int, modifier: bytes) -> None:
        if length > 0:
            positions.append(positions[-1] + length)
            items.append(struct.pack("<2xI2s", offset if width > 1 else 2 * offset + _COMPRESSED, modifier))

    for edit in [*edits, _Edit(len(document.text), len(document.text), "")]:
        for piece in document.pieces[bisect_right(starts, done) - 1 : bisect_right(starts, edit.start)]:
            start, end = max(piece.start, done), min(piece.end, edit.start)
            add(end - start, piece.offset + (start - piece.start) * piece.width, piece.width, piece.modifier)
        units = edit.text.encode("utf-16-le", "surrogatepass")
        add(len(units) // 2, len(main), 2, b"")
        main += units
        done = max(done, edit.end)
        shifts.append((done + 0.5 * (edit.start == edit.end), positions[-1] - done))

    def move(position: int, *, is_character: bool = False) -> int:
        """Return a new position. What is inserted at it comes after a boundary, and before a character."""
        index = bisect_right(shifts, position + 0.5 * is_character, key=lambda shift: shift[0])
        return max(position + shifts[index - 1][1], 0)

    stories = document.stories
    struct.pack_into("<8I", main, _STORY_LENGTHS, *(max(move(b) - move(a), 0) for a, b in pairwise(stories)))
    lists = (_FOOTNOTE_MARKS, 2, 0), (_ENDNOTE_MARKS, 2, 0), (_FOOTNOTES, 0, stories[1]), (_ENDNOTES, 0, stories[5])
    for field, item_bytes, base in lists:
        moved = [
            max(move(base + each, is_character=item_bytes > 0) - move(base), 0)
            for each in document.read_list(field, item_bytes)[0]
        ]
        if moved:
            struct.pack_into(f"<{len(moved)}I", table, read_number(main, field), *moved)
    pieces = struct.pack(f"<{len(positions)}I", *positions) + b"".join(items)
    pieces = document.modifiers + struct.pack("<BI", 2, len(pieces)) + pieces
    struct.pack_into("<2I", main, _PIECES, len(table), len(pieces))
    return bytes(main), bytes(table + pieces)
