"""Cuts a table into texts that can be understood alone: whole rows, below the caption, the header and the label of their group."""

from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import Final

from engram.file_formats.markup import format_row
from engram.files.blocks import Table
from engram.inference.chunking import split_text

CAPTION_BYTES_MAX: Final = 200
CAPTION_LINES_MAX: Final = 3

HEADER_BYTES_MAX: Final = 300
COLUMNS_MAX: Final = 10
"""In a wider table each value follows the name of its column: few rows would fit below the header, and readers miscount empty cells."""

LABEL_BYTES_MAX: Final = 120


def find_caption(lines_above: Sequence[str]) -> str:
    """Return the short lines at the end of the text above a table, which often name its subject and its unit."""
    lines: list[str] = []
    for line in reversed(lines_above[-CAPTION_LINES_MAX:]):
        if len("\n".join([line, *lines]).encode()) > CAPTION_BYTES_MAX or line.startswith(("```", "~~~")):
            break
        lines.insert(0, line)
    return "\n".join(lines)


def split_table(table: Table, caption: str, bytes_max: int) -> Iterator[str]:
    """Yield texts of at most `bytes_max`, each of which begins with `caption`. Only a row that is too long alone is cut."""
    header = format_row(table.header) if any(table.header) else ""
    is_wide = bool(header) and (len(table.header) > COLUMNS_MAX or _count_bytes(header) > HEADER_BYTES_MAX)
    top = [line for line in (caption, "" if is_wide else header) if line]
    lines: list[str] = []
    size_bytes, group, has_rows = 0, list[str](), False
    for row in filter(any, table.rows):
        line = "; ".join(_name_values(table.header, row)) if is_wide else format_row(row)
        is_label = len(row) > 1 and not any(row[1:]) and _count_bytes(row[0]) <= LABEL_BYTES_MAX
        line_bytes, has_rows = _count_bytes(line), True
        if lines and size_bytes + line_bytes > bytes_max:
            yield "\n".join(lines)
            lines = []
        if not lines:
            lines = [*top, *(() if is_label else group)]
            size_bytes = sum(map(_count_bytes, lines))
        if size_bytes + line_bytes > bytes_max:
            yield from _split_row(table.header, row, [*filter(None, [caption]), *group], bytes_max)
            lines = []
        else:
            lines.append(line)
            size_bytes += line_bytes
        group = [format_row(row[:1])] if is_label else group
    if lines:
        yield "\n".join(lines)
    if not has_rows and header:
        yield from _split_row((), table.header, [*filter(None, [caption])], bytes_max)


def _split_row(header: Sequence[str], row: Sequence[str], top: Sequence[str], bytes_max: int) -> Iterator[str]:
    """Yield the parts of a long row. Each begins with its first value, which mostly says what the row is about."""
    values = _name_values(header, row)
    subject = _shorten(values[0])
    prefix = "".join(f"{line}\n" for line in top) + (f"{subject}; " if len(values) > 1 else "")
    room_bytes = bytes_max - len(prefix.encode())
    part: list[str] = []
    size_bytes = 0
    for value in values[len(values) > 1 and subject == values[0] :]:
        if part and size_bytes + len(value.encode()) > room_bytes:
            yield prefix + "; ".join(part)
            part, size_bytes = [], 0
        if len(value.encode()) > room_bytes:
            name = f"{_shorten(value.partition(': ')[0])}: " if any(header) else ""
            spans = split_text(value, room_bytes - len(name.encode()))
            yield from (prefix + (name if start else "") + value[start:end].strip() for start, end in spans)
        else:
            part.append(value)
            size_bytes += len(value.encode()) + len("; ")
    if part:
        yield prefix + "; ".join(part)


def _name_values(header: Sequence[str], row: Sequence[str]) -> list[str]:
    return [f"{name}: {value}" if name else value for name, value in zip_longest(header, row, fillvalue="") if value]


def _shorten(text: str) -> str:
    start = text.encode()[:LABEL_BYTES_MAX].decode(errors="ignore")
    return text if start == text else f"{start}…"


def _count_bytes(line: str) -> int:
    """With its line break."""
    return len(line.encode()) + 1
