"""Rewrites what anydoc misreads or skips in an .xls file ([MS-XLS])."""

import struct
from collections.abc import Iterator, Mapping, Sequence
from enum import IntEnum
from itertools import pairwise
from typing import Final

from engram.file_formats.parsers.office import long_sheets, marks, ole
from engram.file_formats.parsers.office.marks import Look, Script, Source, Unread
from engram.file_formats.parsers.office.number_formats import read_margin, rewrite_format
from engram.file_formats.parsers.office.ole import read_number
from engram.file_formats.unread import UnreadKind


class _Kind(IntEnum):
    """The types of records."""

    END = 0x0A
    HEADER = 0x14
    FOOTER = 0x15
    PASSWORD = 0x2F
    FONT = 0x31
    CONTINUE = 0x3C
    OBJECT = 0x5D
    COLUMNS = 0x7D
    SHEET = 0x85
    FILTER_MODE = 0x9B
    STYLE = 0xE0
    MERGES = 0xE5
    STRINGS = 0xFC
    SIZE = 0x200
    ROW = 0x208
    FORMAT = 0x41E
    BEGIN = 0x809


_Record = tuple[int, int, bytes]
"""Its type, the offset of its body, and its body."""

_HEAD: Final = struct.Struct("<HH")
_KINDS: Final = frozenset(map(int, _Kind))
_CELL_BYTES_MIN: Final = 6
_BIFF8: Final = b"\x00\x06"
_ROW_HIDDEN: Final = 0x20
_SCRIPTS: Final[Mapping[int, Script]] = {1: "super", 2: "sub"}
_OBJECTS: Final[Mapping[int, UnreadKind]] = {5: "charts", 6: "text_boxes", 8: "pictures", 25: "unsupported_parts"}
_BOLD_WEIGHT: Final = 700


def rewrite(data: bytes, unread: Unread) -> Source:
    """Return the workbook with its filtered rows shown, and with the signs of its numbers and the looks of its cells."""
    original = ole.read_streams(data, "Workbook").get("Workbook", b"")
    records = list(_read_records(original, 0))
    if original[4:6] != _BIFF8 or any(kind == _Kind.PASSWORD for kind, _, _ in records):
        return Source(data)
    stream = bytearray(original)
    looks = [_read_look(body) for kind, _, body in records if kind == _Kind.FONT]
    looks.insert(4, marks.PLAIN)  # there is no font 4
    added = _rewrite_styles(stream, records, looks) + _rewrite_strings(stream, records, looks)
    sheets = [(offset, body) for kind, offset, body in records if kind == _Kind.SHEET]
    shown = {read_number(body, 0): _read_string(body, 6, 1) for _, body in sheets if not body[4] & 3}
    unread["hidden_parts"] += len(sheets) - len(shown)
    unread["charts"] += sum(body[4:6] == b"\0\2" for _, body in sheets)
    margins, cell_count, merge_count = [], 0, 0
    for start, end in pairwise([*sorted(shown), len(original)]):
        sheet = list(_read_records(original[start:end], start))
        size = next((body for kind, _, body in sheet if kind == _Kind.SIZE), b"")
        cell_count += min(read_number(size, 4) * read_number(size, 10, 2), (end - start) // _CELL_BYTES_MIN)
        merge_count += sum(read_number(body, 0, 2) for kind, _, body in sheet if kind == _Kind.MERGES)
        margins += _rewrite_sheet(stream, sheet, unread)
    for offset, body in sheets:
        struct.pack_into("<I", stream, offset, read_number(body, 0) + len(added))
    end = records[-1][1] - _HEAD.size
    stream[end:end] = added
    names = [_read_string(body, 6, 1) for _, body in sheets if body[4:6] == b"\0\0"]
    is_long = long_sheets.is_long(cell_count, merge_count, unread)
    return Source(ole.write_streams({"Workbook": bytes(stream)}), margins, names[0] if len(names) == 1 else "", is_long)


def _read_records(stream: bytes, base: int) -> Iterator[_Record]:
    """Yield the known records of the first substream, without those of the charts in it. `base` is its offset."""
    offset = depth = 0
    while offset + _HEAD.size <= len(stream):
        kind, size = _HEAD.unpack_from(stream, offset)
        offset += _HEAD.size + size
        if kind in _KINDS:
            depth += kind == _Kind.BEGIN
            if depth == 1:
                yield kind, base + offset - size, stream[offset - size : offset]
            depth -= kind == _Kind.END
            if depth <= 0:
                return


def _build_record(kind: int, body: bytes) -> bytes:
    return _HEAD.pack(kind, len(body)) + body


def _read_string(body: bytes, offset: int, count_bytes: int) -> str:
    count, start = read_number(body, offset, count_bytes), offset + count_bytes + 1
    if read_number(body, start - 1, 1) & 1:
        return body[start : start + 2 * count].decode("utf-16-le", "replace")
    return body[start : start + count].decode("latin-1")


def _build_string(text: str) -> bytes:
    units = text.encode("utf-16-le", "surrogatepass")
    return struct.pack("<HB", len(units) // 2, 1) + units


def _read_look(font: bytes) -> Look:
    script, name = _SCRIPTS.get(read_number(font, 8, 2), ""), marks.find_symbol_font(_read_string(font, 14, 1))
    return Look(script, name, is_struck=bool(font[2] & 8), is_bold=read_number(font, 6, 2) >= _BOLD_WEIGHT)


def _get_look(looks: Sequence[Look], index: int) -> Look:
    return looks[index] if index < len(looks) else marks.PLAIN


def _rewrite_styles(stream: bytearray, records: Sequence[_Record], looks: Sequence[Look]) -> bytes:
    """Give each style a new format, and return their records."""
    custom = {read_number(body, 0, 2): _read_string(body, 2, 2) for kind, _, body in records if kind == _Kind.FORMAT}
    ids: dict[tuple[int, Look], int] = {}
    for kind, offset, body in records:
        if kind == _Kind.STYLE:
            key = (read_number(body, 2, 2), _get_look(looks, read_number(body, 0, 2)))
            struct.pack_into("<H", stream, offset + 2, ids.setdefault(key, 1000 + len(ids)))
    return b"".join(
        _build_record(_Kind.FORMAT, struct.pack("<H", new_id) + _build_string(rewrite_format(old_id, custom, look)))
        for (old_id, look), new_id in ids.items()
    )


def _rewrite_strings(stream: bytearray, records: Sequence[_Record], looks: Sequence[Look]) -> bytes:
    """Turn off the table of strings and return a new one with marks, if a font calls for that."""
    first = next((index for index, (kind, _, _) in enumerate(records) if kind == _Kind.STRINGS), None)
    if first is None or all(look._replace(is_bold=False) == marks.PLAIN for look in looks):
        return b""
    _, offset, head = records[first]
    bodies, end = [head[8:]], offset + len(head)
    for kind, start, body in records[first + 1 :]:
        if kind == _Kind.CONTINUE and start == end + _HEAD.size:
            bodies.append(body)
            end = start + len(body)
    reader = _StringReader(bodies)
    strings = [_build_record(_Kind.CONTINUE, _build_string(text)) for text in reader.read_all(looks)]
    struct.pack_into("<H", stream, offset - _HEAD.size, _Kind.CONTINUE)
    return b"".join([_build_record(_Kind.STRINGS, head[:8]), *strings])


class _StringReader:
    """Reads the table of strings. Where a text goes on in the next record, that begins with its width again."""

    def __init__(self, bodies: Sequence[bytes]) -> None:
        self._data = b"".join(bodies)
        self._ends = [0]
        for body in bodies:
            self._ends.append(self._ends[-1] + len(body))
        self._ends.reverse()
        self._offset = 0

    def read_all(self, looks: Sequence[Look]) -> Iterator[str]:
        while self._offset < len(self._data):
            count, flags = self._read(2), self._read(1)
            run_count, phonetic_bytes = self._read(2 * bool(flags & 8)), self._read(4 * bool(flags & 4))
            units = self._read_units(count, flags)
            runs = [(0, ""), *((self._read(2), _get_look(looks, self._read(2)).mark) for _ in range(run_count))]
            self._offset += phonetic_bytes
            yield "".join(
                mark + units[2 * start : 2 * end].decode("utf-16-le", "replace")
                for (start, mark), (end, _) in pairwise([*sorted(runs), (count, "")])
            )

    def _read(self, size_bytes: int) -> int:
        self._offset += size_bytes
        return read_number(self._data, self._offset - size_bytes, size_bytes)

    def _read_units(self, count: int, flags: int) -> bytes:
        units = b""
        while True:
            while self._ends[-1] < self._offset:
                self._ends.pop()
            end = min(self._ends[-1], self._offset + (count - len(units) // 2) * (2 if flags & 1 else 1))
            piece, self._offset = self._data[self._offset : end], end
            units += piece if flags & 1 else piece.decode("latin-1").encode("utf-16-le")
            if len(units) >= 2 * count:
                return units
            flags = self._read(1)


def _rewrite_sheet(stream: bytearray, records: Sequence[_Record], unread: Unread) -> list[str]:
    """Show the filtered rows, count what is not read, and return the header and the footer."""
    is_filtered = any(kind == _Kind.FILTER_MODE for kind, _, _ in records)
    for kind, offset, body in records:
        if kind == _Kind.ROW and body[12] & _ROW_HIDDEN:
            stream[offset + 12] ^= _ROW_HIDDEN * is_filtered
            unread["hidden_parts"] += not is_filtered
        elif kind == _Kind.COLUMNS and body[8] & 1:
            last = read_number(body, 2, 2)
            unread["hidden_parts"] += 1 if last >= 0xFF else last - read_number(body, 0, 2) + 1  # noqa: PLR2004 - the unused rest
        elif kind == _Kind.OBJECT and (name := _OBJECTS.get(read_number(body, 4, 2))):
            unread[name] += 1
    return [read_margin(_read_string(body, 0, 2)) for kind, _, body in records if kind in {_Kind.HEADER, _Kind.FOOTER}]
