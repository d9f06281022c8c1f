"""Places the cells of an HTML table in a grid."""

import re
from collections.abc import Callable, Iterator, Sequence
from itertools import takewhile
from typing import Final

from engram.errors import UnreadableFileError
from engram.file_formats.parsers import check_text_size
from engram.file_formats.parsers.grids import build_cell, format_grid
from engram.file_formats.parsers.html.tree import Element

CELL_TAGS: Final = ("td", "th")

COLUMN_SPAN_MAX: Final = 1_000
"""As in browsers."""

GRID_CELLS_MAX: Final = 2_000_000

_BOLD: Final = re.compile(r"font-weight\s*+:\s*+(?:bold|[6-9]00)", re.IGNORECASE)


def is_layout(table: Element, rows: Sequence[Element]) -> bool:
    """Return whether a table only arranges parts of a page."""
    if table.attributes.get("role") == "presentation" or len(rows) <= 1:
        return True
    return table.has_sections and not any(cell.tag == "th" for row in rows for cell in row.find(CELL_TAGS))


def format_rows(rows: Sequence[Element], read_cell: Callable[[Element], str]) -> Iterator[str]:
    """Yield the blocks of a table, in which a merged cell has its text in every position that it covers."""
    grid: list[list[str]] = []
    spanning: dict[int, tuple[int, str]] = {}
    """By column: the last row that a cell from above covers, and its text."""
    width = size = 0
    for number, row in enumerate(rows):
        texts = {column: text for column, (last, text) in spanning.items() if last >= number}
        column = 0
        for cell in row.find(CELL_TAGS):
            while column in texts:
                column += 1
            row_span = parse_number(cell, "rowspan", 1) or len(rows)
            column_span = min(max(parse_number(cell, "colspan", 1), 1), COLUMN_SPAN_MAX)
            text = build_cell(read_cell(cell), is_bold=_has_bold(cell), is_merged=row_span * column_span > 1)
            for _ in range(column_span):
                texts[column] = text
                if row_span > 1:
                    spanning[column] = (number + row_span - 1, text)
                column += 1
            _check_size(max(width, column) * len(rows), size)
        grid.append([texts.get(column, "") for column in range(max(texts, default=-1) + 1)])
        width, size = max(width, len(grid[-1])), size + sum(map(len, set(grid[-1])))
    # An empty row only makes room, and does not end a table as it does in a sheet.
    filled = [(row, texts + [""] * (width - len(texts))) for row, texts in zip(rows, grid, strict=True) if any(texts)]
    header_count = len(list(takewhile(_is_header, (row for row, _ in filled))))
    return format_grid([texts for _, texts in filled], header_count if header_count < len(filled) else 0)


def parse_number(element: Element, attribute: str, default: int) -> int:
    """Return the value of an attribute if it is a small natural number."""
    value = element.attributes.get(attribute, "").strip()
    return int(value) if value.isdecimal() and len(value) < 10 else default  # noqa: PLR2004


def _check_size(cell_count: int, text_size: int) -> None:
    check_text_size(text_size)
    if cell_count > GRID_CELLS_MAX:
        raise UnreadableFileError(f"a table of the file has at least {cell_count} cells; the limit is {GRID_CELLS_MAX}")


def _has_bold(element: Element) -> bool:
    if element.tag in {"th", "b", "strong"} or _BOLD.search(element.attributes.get("style", "")):
        return True
    return any(_has_bold(each) for each in element.children if isinstance(each, Element) and each.tag != "table")


def _is_header(row: Element) -> bool:
    is_in_head = row.parent is not None and row.parent.tag == "thead"
    cells = list(row.find(CELL_TAGS))
    return is_in_head or all(cell.tag == "th" for cell in cells[len(cells) > 1 :])  # the corner is often a plain cell
