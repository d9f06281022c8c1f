"""Cuts a table into texts that can be understood alone: whole rows, below the caption, the header and the label of their group."""

import re
from collections.abc import Iterator, Sequence
from itertools import chain, repeat, takewhile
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
KEYS_MAX: Final = 3
"""So many cells, such as a state, an area and a year, may name a row."""

_LABELLED: Final = re.compile(r"[^\W\d]+\.? [A-Z]?\d[\d.]*[.:]? [A-Z]")
"""The start of a caption, such as "Table 3. Doses of …"."""
_LEADER: Final = re.compile(r"(?<=[^ .…])(?> ?[.…]){4,}+$")
_SUBTOTAL: Final = re.compile(r"sub[- ]?total", re.IGNORECASE)
_BULLETS: Final = ("•", "·", "- ", "\N{EN DASH} ")
_YEAR: Final = re.compile(r"(?:19|20)\d\d\b(?![.,])")


def find_caption(lines_above: Sequence[str]) -> str:
    """Return the short lines at the end of the text above a table, which often name its subject and its unit."""
    lines: list[str] = []
    for line in reversed(lines_above[-CAPTION_LINES_MAX:]):
        if len("\n".join([line, *lines]).encode()) > CAPTION_BYTES_MAX or line.startswith(("```", "~~~", "[picture: ")):
            break
        lines.insert(0, line)
        if _LABELLED.match(line):  # what is above it belongs to something else
            break
    if not lines and lines_above and _LABELLED.match(lines_above[-1]):
        return lines_above[-1].encode()[: CAPTION_BYTES_MAX - len("…".encode())].decode(errors="ignore") + "…"
    if not lines and lines_above and lines_above[-1].endswith(":"):  # as in "… were as follows (in millions):"
        end = lines_above[-1].encode()[len("…".encode()) - CAPTION_BYTES_MAX :].decode(errors="ignore")
        return "…" + (end.partition(" ")[2] or end)
    return "\n".join(lines) if any(map(str.isalnum, "".join(lines))) else ""


def split_table(table: Table, caption: str, bytes_max: int) -> Iterator[str]:
    """Yield texts of at most `bytes_max`, each of which begins with `caption`. Only a row that is too long alone is cut."""
    cutter = _TableCutter(table.header, [caption] if caption else [], bytes_max)
    for row in table.rows:
        yield from cutter.add([_LEADER.sub("", row[0]), *row[1:]] if row[0].endswith((".", "…")) else row)
    yield from cutter.finish()


class _Groups:
    """Follows the labels that stand above rows. A wrong one is worse than none, so each doubt ends a group."""

    def __init__(self) -> None:
        self._label = ""
        """The last row with only one text."""
        self._parent = ""
        """The last row that is not set in, by a bullet or by an empty first cell."""
        self._was_inner = False

    def add(self, row: Sequence[str]) -> list[str]:
        """Return the lines that a passage needs if it begins with this row."""
        first = next(filter(None, row[:2]), "")
        is_inner = row[0].startswith(_BULLETS) or (not row[0] and _is_name(first))
        is_label = len(row) > 1 and not any(row[1:])
        if is_label or (self._was_inner and not is_inner) or _ends_group(first if is_inner else row[0], self._label):
            self._label = ""
        has_parent = is_inner and (row[0] or not first.lower().startswith("total"))
        lines = [
            format_row([name]) for name in dict.fromkeys([self._label, self._parent if has_parent else ""]) if name
        ]
        name = row[0] if _count_bytes(row[0]) <= LABEL_BYTES_MAX else ""
        if is_label or _SUBTOTAL.match(first):
            self._label = name if is_label else ""
        if not is_inner:
            self._parent = name if _is_name(name) and not name.lower().startswith("total") else ""
        self._was_inner = is_inner and self._parent == self._label
        return lines


class _TableCutter:
    def __init__(self, header: Sequence[str], caption: Sequence[str], bytes_max: int) -> None:
        self._header = header
        self._caption = caption
        self._bytes_max = bytes_max
        line = format_row(header)
        self._is_wide = any(header) and (len(header) > COLUMNS_MAX or _count_bytes(line) > HEADER_BYTES_MAX)
        self._header_lines = [line] if any(header) and not self._is_wide else []
        self._unshown_columns = {column for column, name in enumerate(header) if name}
        self._groups = _Groups()
        self._lines: list[str] = []
        self._size_bytes = 0

    def add(self, row: Sequence[str]) -> Iterator[str]:
        """Yield the texts that are complete with this row."""
        line = "; ".join(_name_values(self._header, row)) if self._is_wide else format_row(row)
        line_bytes = _count_bytes(line)
        group = self._groups.add(row)
        if self._lines and self._size_bytes + line_bytes > self._bytes_max:
            yield "\n".join(self._lines)
            self._lines = []
        if not self._lines:
            self._lines = [*self._caption, *self._header_lines, *group]
            self._size_bytes = sum(map(_count_bytes, self._lines))
        if self._size_bytes + line_bytes > self._bytes_max:
            yield from _split_row(self._header, row, [*self._caption, *group], self._bytes_max)
            self._lines = []
        else:
            self._lines.append(line)
            self._size_bytes += line_bytes
        self._mark_shown(row)

    def finish(self) -> Iterator[str]:
        """Yield the last rows, and the names of the columns that no text had, as those of a blank form."""
        if self._lines:
            yield "\n".join(self._lines)
        if names := [self._header[column] for column in sorted(self._unshown_columns)]:
            yield from _split_row((), ["Empty columns", *names], self._caption, self._bytes_max)

    def _mark_shown(self, row: Sequence[str]) -> None:
        if self._header_lines and self._lines:
            self._unshown_columns.clear()
        elif self._unshown_columns:
            self._unshown_columns -= {column for column, value in enumerate(row) if value}


def _split_row(header: Sequence[str], row: Sequence[str], top: Sequence[str], bytes_max: int) -> Iterator[str]:
    """Yield the parts of a long row. Each begins with its first values, which mostly say what the row is about."""
    values = _name_values(header, row)
    keys = takewhile(lambda cell: _is_name(cell) or _YEAR.match(cell), list(filter(None, row))[1:-1][: KEYS_MAX - 1])
    count = 1 + len(list(keys)) if any(header) else 1
    while count > 1 and len("; ".join(values[:count]).encode()) > LABEL_BYTES_MAX:
        count -= 1
    values[:count] = ["; ".join(values[:count])]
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


def _ends_group(label: str, group: str) -> bool:
    """Return whether a row is a sum, as "Total", "Net assets" and one without a label are below "Assets", or is in capitals too."""
    is_total = not label or label.lower().startswith("total") or label.lower().endswith(group.strip(": ").lower())
    return is_total or (label.isupper() and group.isupper())


def _is_name(cell: str) -> bool:
    return cell[:2].isalpha()


def _name_values(header: Sequence[str], row: Sequence[str]) -> list[str]:
    return [
        f"{name}: {value}" if name else value
        for name, value in zip(chain(header, repeat("")), row, strict=False)
        if value
    ]


def _shorten(text: str) -> str:
    start = text.encode()[:LABEL_BYTES_MAX].decode(errors="ignore")
    return text if start == text else f"{start}…"


def _count_bytes(line: str) -> int:
    """With its line break."""
    return len(line.encode()) + 1
