"""Finds the tables whose cells are enclosed by rules."""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise, product, takewhile
from typing import Final, NamedTuple

from engram.file_formats.parsers.pdf.layout import RULE_TOLERANCE, Line, Rule, Rules, Segment, group_lines, join_text
from engram.file_formats.parsers.pdf.tables import (
    PAIR,
    Cell,
    IsBold,
    Row,
    Table,
    has_labels,
    has_values,
    is_amount,
    is_bold_row,
    is_running_text,
    join_wrapped,
)

_RULES_MAX: Final = 600
_CELLS_MAX: Final = 20_000
_HEADER_ROWS_MAX: Final = 5
_UNRULED_ROWS_MIN: Final = 4
"""Fewer lines of a merged cell may be one label that happens to have a line for each row."""
_SAMPLE_COUNT: Final = 60
_OUTER_HEADER_HEIGHT_MAX: Final = 70
_REPEATED_CHARACTERS_MAX: Final = 200
"""A longer text of a merged cell stands only in its first position."""


class _Area(NamedTuple):
    """The positions that a cell covers."""

    top: int
    left: int
    bottom: int
    right: int


def find_grids(
    segments: Sequence[Segment], horizontals: Rules, verticals: Rules, is_bold: IsBold
) -> tuple[list[Table], list[Cell]]:
    """Return the tables, and the boxes of forms, which no header names. No segment is in two of them."""
    tables: list[Table] = []
    boxes: list[Cell] = []
    if not verticals.all or len(horizontals.all) + len(verticals.all) > _RULES_MAX:
        return tables, boxes
    ordered = sorted(segments, key=lambda each: each.middle)
    middles, taken = [each.middle for each in ordered], set[Segment]()

    def select(grid: _Grid, bottom: float, top: float) -> list[Segment]:
        near = ordered[bisect_left(middles, bottom) : bisect_left(middles, top)]
        return [each for each in near if grid.xs[0] < each.center < grid.xs[-1] and each not in taken]

    for grid in sorted(_connect(horizontals, verticals), key=lambda each: each.ys[0] - each.ys[-1]):
        top = grid.ys[0]
        cells = grid.read_cells(inside := select(grid, grid.ys[-1], top))
        if cells and _is_form(cells):
            boxes += cells.values()
            taken.update(inside)
        elif not is_running_text(group_lines(inside[:_SAMPLE_COUNT])) and (table := grid.build_table(cells, is_bold)):
            _add_outer_header(table, select(grid, top, top + _OUTER_HEADER_HEIGHT_MAX), top)
            tables.append(table)
            taken.update(table.segments)
    return tables, boxes


def _add_outer_header(table: Table, above: Sequence[Segment], top: float) -> None:
    """Give a table without a header the names that stand above its columns, outside the rules."""
    if table.is_header_certain:
        return
    lefts = [left for left, _ in table.columns]
    names: Row = [[] for _ in lefts]
    for line in reversed(group_lines(above)):
        columns = [bisect_left(lefts, each.center) - 1 for each in line]
        fits = all(
            table.columns[column][0] - each.size < each.left and each.right < table.columns[column][1] + each.size
            for each, column in zip(line, columns, strict=True)
        )
        reach = (1.5 if any(names) else 2.5) * line[0].size
        if (
            not fits
            or line[0].baseline - top > reach
            or has_labels([[each] for each in line])
            or has_values([[each] for each in line])
        ):
            break
        for segment, column in zip(line, columns, strict=True):
            names[column].insert(0, segment)
        top = line[0].baseline
    if sum(map(bool, names)) >= max(2, 0.7 * len(names)):
        table.segments += [each for name in names for each in name]
        table.rows.insert(0, list(map(join_text, names)))
        table.header_count, table.is_header_certain = 1, True


class _Grid:
    """Rules that touch each other. Its outer rules may be missing."""

    def __init__(self, horizontals: Sequence[Rule], verticals: Sequence[Rule]) -> None:
        self._horizontals, self._verticals = Rules(horizontals), Rules(verticals)
        self.xs = _find_edges(verticals, horizontals)
        self.ys = _find_edges(horizontals, verticals)[::-1]
        self._depths = [-y for y in self.ys]
        self._areas: dict[tuple[int, int], _Area] = {}

    def read_cells(self, segments: Sequence[Segment]) -> dict[_Area, Cell]:
        """Return the cells with text; none if the rules do not separate the values."""
        if not 1 < (len(self.xs) - 1) * (len(self.ys) - 1) <= _CELLS_MAX:
            return {}
        cells: dict[_Area, Cell] = defaultdict(list)
        for segment in segments:
            cells[self._find_area(*self._locate(segment))].append(segment)
        lines: dict[_Area, list[Line]] = defaultdict(list)
        for whole, content in cells.items():
            if len(content) == 1:
                lines[whole].append(content)
                continue
            for area, cell in self._divide(whole, content).items():
                lines[area] += group_lines(cell)
        crowded = sum([is_amount(each.text) for cell in lines.values() for line in cell for each in line[1:]])
        return {area: _order_cell(cell) for area, cell in lines.items()} if crowded <= max(1, 0.1 * len(lines)) else {}

    def build_table(self, cells: dict[_Area, Cell], is_bold: IsBold) -> Table | None:
        """Return None for a single row or column, and for the scattered labels of a chart."""
        tops, lefts = sorted({area.top for area in cells}), sorted({area.left for area in cells})
        if min(len(tops), len(lefts)) <= 1 or len(cells) < max(4, 0.2 * len(tops) * len(lefts)):
            return None
        rows = _spread(cells, tops, lefts)
        header_count, is_certain = _count_header(rows, is_bold)
        body = rows[header_count:]
        rows[header_count:] = [each for row in body for each in _split_row(row, is_bold, is_only=len(body) == 1)]
        columns = list(pairwise([*(self.xs[left] for left in lefts), self.xs[-1]]))
        texts = [list(map(join_text, row)) for row in rows]
        segments = [each for cell in cells.values() for each in cell]
        return Table(segments, columns, texts, header_count, is_certain, is_regular=not _has_overlaps(cells))

    def _locate(self, segment: Segment) -> tuple[int, int]:
        """Return the row and column. A text that runs over its cell's edge belongs where it begins."""
        x = min(segment.center, segment.left + 2 * segment.size)
        row, column = bisect_left(self._depths, -segment.middle) - 1, bisect_left(self.xs, x) - 1
        return min(max(row, 0), len(self.ys) - 2), min(max(column, 0), len(self.xs) - 2)

    def _find_area(self, row: int, column: int) -> _Area:
        if area := self._areas.get((row, column)):
            return area
        xs, ys = self.xs, self.ys
        x, y = (xs[column] + xs[column + 1]) / 2, (ys[row] + ys[row + 1]) / 2
        left = next((each for each in range(column, 0, -1) if _is_drawn(self._verticals, xs[each], y)), 0)
        right = next(
            (each for each in range(column + 1, len(xs)) if _is_drawn(self._verticals, xs[each], y)), len(xs) - 1
        )
        top = next((each for each in range(row, 0, -1) if _is_drawn(self._horizontals, ys[each], x)), 0)
        bottom = next(
            (each for each in range(row + 1, len(ys)) if _is_drawn(self._horizontals, ys[each], x)), len(ys) - 1
        )
        area = self._areas[row, column] = _Area(top, left, bottom - 1, right - 1)
        return area

    def _share_columns(self, area: _Area, names: Sequence[Segment]) -> dict[_Area, Cell]:
        """Return the cells of names that stand side by side without rules between them. Each column has the nearest."""
        middles = [(self.xs[column] + self.xs[column + 1]) / 2 for column in range(area.left, area.right + 1)]
        starts = [0, *(bisect_left(middles, (left.center + right.center) / 2) for left, right in pairwise(names))]
        if len({*starts, len(middles)}) <= len(names):
            return {area: list(names)}
        return {
            area._replace(left=area.left + start, right=area.left + end - 1): [name]
            for name, (start, end) in zip(names, pairwise([*starts, len(middles)]), strict=True)
        }

    def _divide(self, area: _Area, segments: list[Segment]) -> dict[_Area, Cell]:
        """Return the cells of an area, which is no merged cell if it has values of its own in several rows or columns."""
        if area[:2] == area[2:]:
            return {area: segments}
        if area.top == 0 and len(line := group_lines(segments)) == 1 and not has_labels([[each] for each in line[0]]):
            return self._share_columns(area, line[0])
        places = [self._locate(each) for each in segments]
        are_amounts = [is_amount(each.text) for each in segments]
        row_count = len({row for row, _ in places})
        by_row = sum(are_amounts) > 1 or row_count == len(segments) == area.bottom - area.top + 1 >= _UNRULED_ROWS_MIN
        by_column = (
            any(are_amounts)
            and len(group_lines(segments)) < len(segments)
            and all(
                each.right < self.xs[column + 1] + each.size for each, (_, column) in zip(segments, places, strict=True)
            )
        )
        cells: dict[_Area, Cell] = defaultdict(list)
        for segment, (row, column) in zip(segments, places, strict=True):
            top, bottom = (row, row) if by_row else (area.top, area.bottom)
            left, right = (column, column) if by_column else (area.left, area.right)
            cells[_Area(top, left, bottom, right)].append(segment)
        return cells


def _connect(horizontals: Rules, verticals: Rules) -> Iterator[_Grid]:
    crossings: dict[tuple[bool, Rule], list[tuple[bool, Rule]]] = defaultdict(list)
    for vertical in verticals.all:
        for horizontal in horizontals.find_between(vertical.start - RULE_TOLERANCE, vertical.end + RULE_TOLERANCE):
            if horizontal.start - RULE_TOLERANCE <= vertical.position <= horizontal.end + RULE_TOLERANCE:
                crossings[True, vertical].append((False, horizontal))
                crossings[False, horizontal].append((True, vertical))
    while crossings:
        waiting, rules = [next(iter(crossings))], (list[Rule](), list[Rule]())
        while waiting:
            if others := crossings.pop(node := waiting.pop(), None):
                rules[node[0]].append(node[1])
                waiting += others
        yield _Grid(*rules)


def _find_edges(rules: Sequence[Rule], crossing: Sequence[Rule]) -> list[float]:
    edges = sorted({rule.position for rule in rules})
    start, end = min(rule.start for rule in crossing), max(rule.end for rule in crossing)
    return [start] * (start < edges[0] - 2 * RULE_TOLERANCE) + edges + [end] * (end > edges[-1] + 2 * RULE_TOLERANCE)


def _has_overlaps(areas: Iterable[_Area]) -> bool:
    """Return whether a merged cell reaches into another cell, because the rules around them form no rectangles."""
    covered: set[tuple[int, int]] = set()
    for area in areas:
        positions = list(product(range(area.top, area.bottom + 1), range(area.left, area.right + 1)))
        if not covered.isdisjoint(positions):
            return True
        covered.update(positions)
    return False


def _is_drawn(rules: Rules, position: float, at: float) -> bool:
    return rules.separate(position, position, at)


def _order_cell(lines: Sequence[Line]) -> list[Segment]:
    cell = [each for line in lines for each in line]
    return cell if cell[0].is_upright else sorted(cell, key=lambda each: each.start)


def _spread(cells: dict[_Area, Cell], tops: Sequence[int], lefts: Sequence[int]) -> list[Row]:
    """Return the rows, with a merged cell in each position that it covers, unless another begins there."""
    rows: list[Row] = [[[] for _ in lefts] for _ in tops]
    corners = {area: (bisect_left(tops, area.top), bisect_left(lefts, area.left)) for area in cells}
    for area, (top, left) in corners.items():
        rows[top][left] = rows[top][left] + cells[area]
    for area, (top, left) in corners.items():
        cell = rows[top][left]
        if area[:2] != area[2:] and sum(len(each.text) for each in cell) <= _REPEATED_CHARACTERS_MAX:
            end = bisect_right(lefts, area.right)
            for row in rows[top : bisect_right(tops, area.bottom)]:
                row[left:end] = [each or cell for each in row[left:end]]
    return rows


def _is_form(cells: dict[_Area, Cell]) -> bool:
    """Return whether many boxes have a label above their value, or widths of their own."""
    labelled = sum(
        len(cell) > 1 and (cell[0].size < 0.9 * cell[-1].size or cell[0].text.endswith(":")) for cell in cells.values()
    )
    widths = {(area.left, area.right) for area in cells}
    if labelled > 0.4 * len(cells) or len(widths) > _RULES_MAX:
        return True
    overlaps = sum(left < other[0] <= right < other[1] for left, right in widths if left < right for other in widths)
    return overlaps > 0.25 * len(widths)


def _count_header(rows: Sequence[Row], is_bold: IsBold) -> tuple[int, bool]:
    """Return how many rows are titles or name the columns, and whether they look like that."""
    titles = len(list(takewhile(lambda row: len({id(cell) for cell in row if cell}) == 1 and row[0], rows[:-1])))
    first, count = rows[titles], titles + 1
    while count < min(len(rows) - 1, titles + _HEADER_ROWS_MAX) and _is_subheader(rows[count - 1], rows[count]):
        count += 1
    body = rows[count:]
    if not body or has_labels(first):
        return 0, False
    is_styled = is_bold_row(first, is_bold) and not all(is_bold_row(row, is_bold) for row in body[:_HEADER_ROWS_MAX])
    if is_styled or (count > titles + 1 and (rows[count - 1][0] is first[0] or not has_values(rows[count - 1]))):
        return count, True
    if any(
        has_values([[], cell]) and has_values([[], below]) for cell, below in zip(first[1:], body[-1][1:], strict=True)
    ):
        return 0, False
    is_certain = not has_values(first) and 2 * sum(map(has_values, body)) > len(body)
    is_text = not has_values(first) and len(first) > PAIR and not _has_bold_labels(first, is_bold)
    return (count, is_certain) if is_certain or is_text else (0, False)


def _has_bold_labels(row: Row, is_bold: IsBold) -> bool:
    return [bool(cell) and is_bold(cell[0]) for cell in row[:4]] == [True, False, True, False]


def _is_subheader(upper: Row, row: Row) -> bool:
    """Return whether the row divides a cell of the header row above it."""
    divides = any(
        left and left is right and below is not beside and below and beside
        for (left, right), (below, beside) in zip(pairwise(upper), pairwise(row), strict=True)
    )
    return bool(row[0] and row[0] is upper[0]) or (divides and (not row[0] or not has_values(row)))


def _split_row(row: Row, is_bold: IsBold, *, is_only: bool) -> list[Row]:
    """Return the rows between two rules: several if cells have a value on each of several lines, or if the body has no other rules."""
    is_stacked = any(
        len(cell) > 1 and sum(is_amount(each.text) for each in cell) > max(1, len(cell) / 2) for cell in row
    )
    if not is_stacked and not is_only:
        return [row]
    columns = {each: index for index, cell in reversed(list(enumerate(row))) for each in cell}
    lines: list[Row] = []
    for line in group_lines(columns):
        lines.append([[] for _ in row])
        for segment in line:
            lines[-1][columns[segment]].append(segment)
    if sum(sum(map(bool, line)) > 1 for line in lines) <= (1 if is_stacked else 2):
        return [row]
    rows = join_wrapped(lines, is_bold)
    if len(row[0]) == 1 and not is_amount(row[0][0].text):
        return [[row[0], *each[1:]] for each in rows if any(each[1:])]
    return rows
