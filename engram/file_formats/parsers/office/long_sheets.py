"""Reads long sheets from anydoc's Markdown. Its tree takes twice the time and the memory, and adds only the merged cells."""

import re
from collections.abc import Iterator
from typing import Final

from engram.file_formats import markup
from engram.file_formats.parsers import check_text_size, grids
from engram.file_formats.parsers.office import marks
from engram.file_formats.parsers.office.marks import Unread

LONG_CELLS_MIN: Final = 5000
TREE_CELLS_MAX: Final = 200_000
"""A cell of the tree takes 3 KB."""

_ESCAPE: Final = re.compile(r"\\(.)|(&)amp;|<br>")


def is_long(cell_count: int, merge_count: int, unread: Unread) -> bool:
    """Return whether a workbook is read here, and count the merged cells whose text then stands only in their first position."""
    if cell_count > TREE_CELLS_MAX:
        unread["unsupported_parts"] += merge_count
    return cell_count > (TREE_CELLS_MAX if merge_count else LONG_CELLS_MIN)


def render_sheets(markdown: str, unread: Unread) -> Iterator[str]:
    """Yield the blocks of a workbook."""
    check_text_size(len(markdown) - len("|  ") * markdown.count("|  ") - markdown.count("\\"))
    for block in markdown.strip().split("\n\n"):
        if block.startswith("#"):
            yield markup.format_heading(2, _ESCAPE.sub(r"\1\2", block.lstrip("#")))
        elif block:
            header, _, *lines = block.split("\n")
            yield from grids.format_grid([_read_row(line, unread) for line in [header, *lines]], 1)


def _read_row(line: str, unread: Unread) -> grids.Row:
    cells = line[2:-2].split(" | ")
    if "\\" in line or "&" in line or "<" in line:
        cells = [_ESCAPE.sub(lambda match: match[1] or match[2] or " ", cell) for cell in cells]
    if line.isascii():
        return cells
    return [
        grids.build_cell(marks.resolve_marks(cell, unread).strip(), is_bold=cell[:1] in marks.BOLD_MARKS)
        for cell in cells
    ]
