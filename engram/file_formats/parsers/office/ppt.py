"""Rewrites what anydoc misreads or skips in a .ppt file ([MS-PPT])."""

import struct
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from enum import IntEnum
from typing import Final, NamedTuple

from engram.file_formats.parsers.office import marks, ole
from engram.file_formats.parsers.office.marks import Look, Script, Source, Unread
from engram.file_formats.parsers.office.ole import read_number
from engram.file_formats.parsers.symbol_fonts import SYMBOL_BASE

_STREAM: Final = "PowerPoint Document"
_HEAD: Final = struct.Struct("<HHI")
_ENCRYPTED: Final = 0xF3D1C4DF
_CONTAINER: Final = 0xF
_PICTURE_FRAME: Final = 75
_TABLE_PROPERTY: Final = b"\x9f\x03"
_OTHER_TEXT: Final = struct.pack("<I", 4)
TABLE_POSITIONS_MAX: Final = 75 * 75
_TAB_STOPS: Final = 1 << 20
_FONT: Final = 1 << 16
_SYMBOL_FONT: Final = 1 << 23
_POSITION: Final = 1 << 19

# The masks of the optional fields of TextPFException and TextCFException, in their order, with their sizes.
_PARAGRAPH_FIELDS: Final = (
    *((0xF, 2), (0x80, 2), (0x10, 2), (0x40, 2), (0x20, 4), (0x800, 2), (0x1000, 2), (0x2000, 2), (0x4000, 2)),
    *((0x100, 2), (0x400, 2), (0x8000, 2), (_TAB_STOPS, 2), (0x10000, 2), (0xE0000, 2), (0x200000, 2)),
)
_CHARACTER_FIELDS: Final = (
    *((0xFFFF, 2), (_FONT, 2), (1 << 21, 2), (1 << 22, 2), (_SYMBOL_FONT, 2)),
    *((1 << 17, 2), (1 << 18, 4), (_POSITION, 2)),
)


class _Kind(IntEnum):
    """The types of records."""

    SLIDE_START = 0x03F3
    SHOW_SETTINGS = 0x03F9
    OBJECT = 0x0BC1
    TEXT_START = 0x0F9F
    WIDE_TEXT = 0x0FA0
    TEXT_STYLE = 0x0FA1
    NARROW_TEXT = 0x0FA8
    FONT = 0x0FB7
    SLIDE_LIST = 0x0FF0
    GROUP = 0xF003
    SHAPE = 0xF00A
    PLACE_IN_GROUP = 0xF00F
    MORE_PROPERTIES = 0xF122


class _Record(NamedTuple):
    """`options` has the version in its four low bits, and the instance above them."""

    options: int
    kind: int
    body: bytes

    def to_bytes(self) -> bytes:
        return _HEAD.pack(self.options, self.kind, len(self.body)) + self.body


def rewrite(data: bytes, unread: Unread) -> Source:
    """Return the presentation with a mark at the start of each slide, without its hidden slides, and with its signs."""
    streams = ole.read_streams(data, _STREAM, "Current User")
    if read_number(streams["Current User"], 12) == _ENCRYPTED:
        return Source(data)
    streams[_STREAM] = _Rewriter(streams[_STREAM], read_number(streams["Current User"], 16), unread).run()
    return Source(ole.write_streams(streams))


def _read_records(content: bytes, offset: int = 0) -> Iterator[_Record]:
    while offset + _HEAD.size <= len(content):
        options, kind, size_bytes = _HEAD.unpack_from(content, offset)
        offset += _HEAD.size + size_bytes
        yield _Record(options, kind, content[offset - size_bytes : offset])


def _find_all(container: _Record, kind: int) -> Iterator[_Record]:
    for record in _read_records(container.body):
        if record.kind == kind:
            yield record
        elif record.options & 0xF == _CONTAINER:
            yield from _find_all(record, kind)


class _Rewriter:
    """Appends new copies of the document and of its slides to the stream, and points its directory to them."""

    def __init__(self, stream: bytes, edit_offset: int, unread: Unread) -> None:
        self._original, self._stream, self._unread = stream, bytearray(stream), unread
        self._document_id = read_number(stream, edit_offset + 24)
        self._entries: dict[int, int] = {}
        """Where the directory has the offset of each object. Newer edits come first."""
        while edit_offset:
            offset = read_number(stream, edit_offset + 20) + _HEAD.size
            end = min(offset + read_number(stream, offset - 4), len(stream))
            while offset < end:
                count, first_id = divmod(read_number(stream, offset), 2**20)
                for index in range(count):
                    self._entries.setdefault(first_id + index, offset + 4 + 4 * index)
                offset += 4 + 4 * count
            older = read_number(stream, edit_offset + 16)
            edit_offset = older if older < edit_offset else 0
        self._document = self._take(self._document_id)
        self._fonts = {
            font.options >> 4: marks.find_symbol_font(font.body[:64].decode("utf-16-le", "replace").partition("\0")[0])
            for font in _find_all(self._document, _Kind.FONT)
        }

    def run(self) -> bytes:
        self._put(self._document_id, self._rewrite(self._document))
        return bytes(self._stream)

    def _take(self, object_id: int) -> _Record:
        return next(_read_records(self._original, read_number(self._original, self._entries[object_id])))

    def _put(self, object_id: int, record: _Record) -> None:
        struct.pack_into("<I", self._stream, self._entries.pop(object_id), len(self._stream))
        self._stream += record.to_bytes()

    def _rewrite(self, container: _Record) -> _Record:
        records = list(_read_records(container.body))
        if container.kind == _Kind.SLIDE_LIST and container.options >> 4 == 0:
            records = list(self._rewrite_slides(records))
        for index, record in enumerate(records):
            if record.options & 0xF == _CONTAINER:
                records[index] = self._rewrite(record)
            elif record.kind == _Kind.TEXT_STYLE and records[index - 1].kind in {_Kind.WIDE_TEXT, _Kind.NARROW_TEXT}:
                records[index - 1 : index + 1] = self._mark_text(records[index - 1], record)
        if container.kind == _Kind.GROUP and (table := _read_table(records)):
            records = [
                _Record(0, _Kind.TEXT_START, _OTHER_TEXT),
                _Record(0, _Kind.WIDE_TEXT, table.encode("utf-16-le")),
            ]
        return container._replace(body=b"".join(record.to_bytes() for record in records))

    def _rewrite_slides(self, records: Sequence[_Record]) -> Iterator[_Record]:
        number, is_hidden = 0, False
        for record in records:
            if record.kind != _Kind.SLIDE_START:
                yield from [] if is_hidden else [record]
                continue
            number, slide = number + 1, self._take(read_number(record.body, 0))
            is_hidden = any(read_number(each.body, 10, 2) & 4 for each in _find_all(slide, _Kind.SHOW_SETTINGS))
            self._unread["hidden_parts"] += is_hidden
            if not is_hidden:
                objects = len(list(_find_all(slide, _Kind.OBJECT)))
                frames = sum(shape.options >> 4 == _PICTURE_FRAME for shape in _find_all(slide, _Kind.SHAPE))
                self._unread.update({"embedded_objects": objects, "pictures": max(frames - objects, 0)})
                self._put(read_number(record.body, 0), self._rewrite(slide))
                yield from (record, _Record(0, _Kind.TEXT_START, bytes(4)))
                yield _Record(0, _Kind.WIDE_TEXT, f"{marks.SLIDE}{number}".encode("utf-16-le"))

    def _mark_text(self, text: _Record, style: _Record) -> list[_Record]:
        """Return a text with marks, and a style that has the new length of each paragraph."""
        units = text.body if text.kind == _Kind.WIDE_TEXT else text.body.decode("latin-1").encode("utf-16-le")
        paragraphs, offset = _read_runs(style.body, 0, len(units) // 2, _PARAGRAPH_FIELDS)
        pieces, start = [], 0
        for count, values, _ in _read_runs(style.body, offset, len(units) // 2, _CHARACTER_FIELDS)[0]:
            run = units[2 * start : 2 * (start + count)].decode("utf-16-le", "replace")
            pieces.append(self._mark_run(run, values))
            start += count
        marked = "".join(pieces) + units[2 * start :].decode("utf-16-le", "replace")
        if len(marked.encode("utf-16-le")) == len(units):
            return [text, style]
        formats, start, ends = b"", 0, iter(paragraphs)
        end, fields = 0, bytes(6)
        for old, new in zip(units.decode("utf-16-le", "replace").split("\r"), marked.split("\r"), strict=True):
            while end <= start:
                count, _, fields = next(ends, (2**32, {}, fields))
                end += count
            formats += struct.pack("<I", len(new.encode("utf-16-le")) // 2 + 1) + fields
            start += len(old.encode("utf-16-le")) // 2 + 1
        return [_Record(0, _Kind.WIDE_TEXT, marked.encode("utf-16-le")), style._replace(body=formats)]

    def _mark_run(self, run: str, values: dict[int, int]) -> str:
        position = values.get(_POSITION, 0)
        script: Script = "sub" if position & 0x8000 else "super" if position else ""
        looks = [Look(script, self._fonts.get(values.get(field, -1), "")) for field in (_FONT, _SYMBOL_FONT)]
        if looks == [marks.PLAIN] * 2:
            return run
        return "".join(
            each if each < " " else looks[ord(each) >= SYMBOL_BASE and bool(looks[1].font)].apply(each) for each in run
        )


def _read_table(shapes: Sequence[_Record]) -> str:
    """Return the rows of a group of shapes that is a table; nothing for another group."""
    properties = (each for shape in shapes[:1] for each in _find_all(shape, _Kind.MORE_PROPERTIES))
    if not any(
        each.body[6 * n : 6 * n + 2] == _TABLE_PROPERTY for each in properties for n in range(each.options >> 4)
    ):
        return ""
    cells: list[tuple[int, int, int, int, str]] = []
    for shape in shapes[1:]:
        texts = [each.body.decode("utf-16-le", "replace") for each in _find_all(shape, _Kind.WIDE_TEXT)]
        texts += [each.body.decode("latin-1") for each in _find_all(shape, _Kind.NARROW_TEXT)]
        places = _find_all(shape, _Kind.PLACE_IN_GROUP) if texts else ()
        for place in places:
            left, top, right, bottom = struct.unpack("<4i", place.body)
            cells.append((left, top, right, bottom, " ".join(" ".join(texts).split())))
    lefts, tops = sorted({cell[0] for cell in cells}), sorted({cell[1] for cell in cells})
    if len(lefts) * len(tops) > TABLE_POSITIONS_MAX:
        return ""
    grid = [[""] * len(lefts) for _ in tops]
    for left, top, right, bottom, text in sorted(cells):
        for row in grid[bisect_left(tops, top) : bisect_left(tops, bottom - 1)]:
            start, end = bisect_left(lefts, left), bisect_left(lefts, right - 1)
            row[start:end] = [text] * (end - start)
    return "\v".join("".join(marks.CELL + text for text in row) for row in grid)


def _read_runs(
    style: bytes, offset: int, length: int, fields: Sequence[tuple[int, int]]
) -> tuple[list[tuple[int, dict[int, int], bytes]], int]:
    """Return the length, the values and the bytes of each run of paragraphs or of characters, and the offset after them."""
    runs = []
    while length >= 0 and offset + 8 <= len(style):
        count, start = read_number(style, offset), offset + 4
        offset += 10 if fields is _PARAGRAPH_FIELDS else 8  # a paragraph has its depth before the masks
        masks, values = read_number(style, offset - 4), {}
        for mask, size_bytes in fields:
            if masks & mask:
                values[mask] = read_number(style, offset, size_bytes)
                offset += size_bytes + (4 * values[mask] if mask == _TAB_STOPS else 0)
        runs.append((count, values, style[start:offset]))
        length -= count
    return runs, offset
