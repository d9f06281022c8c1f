"""Finds the tables whose columns are separated by white space.

A table grows from its fullest line, down and up, while lines fit its columns. The lines above that name the columns are its header.
"""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import pairwise, takewhile
from typing import Final

from engram.file_formats.parsers.pdf.graphics import Graphics
from engram.file_formats.parsers.pdf.headers import name_columns
from engram.file_formats.parsers.pdf.layout import Line, Segment, group_lines, join_text
from engram.file_formats.parsers.pdf.reading_order import is_prose
from engram.file_formats.parsers.pdf.tables import (
    PAIR,
    IsBold,
    Row,
    Table,
    has_labels,
    has_values,
    is_amount,
    is_bold_row,
    is_running_text,
    is_value,
    join_wrapped,
    spread_labels,
)

_PREFIX: Final = re.compile(r"[$€£¥₹•●○■▪◦‣·➢►❖❑]|\(?\$")
_SUFFIX: Final = re.compile(r"[%)]{1,2}|\*{1,3}")
_LIST_MARK: Final = re.compile(r"[(\[]?(?:\d{1,3}(?:\.\d{1,2}){0,4}|[A-Za-z]|[ivxIVX]{1,5})[.)\]]{0,2}|\W|\[[x ]\]")
_CAPTION: Final = re.compile(r"(?:Tab(?:le|elle|leau|la)?|Fig(?:ure)?|Exhibit)\.? ?[A-Z]?[-.]?[\dIVX]", re.IGNORECASE)
_HEADER_LINES_MAX: Final = 8
_FULL_HEADER_LINES_MAX: Final = 3
"""More lines with a text in most columns are rows."""
_LONE_LINES_MAX: Final = 8
"""So many lines with one cell may stand between two rows."""
_ROWS_MIN: Final = 3
"""Fewer lines may be aligned by chance."""
_COLUMNS_MAX: Final = 100
_ROWS_MAX: Final = 100
_RETRIED_LINES_MAX: Final = 40
"""More lines that were no table are not tried again as a part of another, so that the time stays linear."""
_FILLED_SHARE_MIN: Final = 0.3


def find_aligned_tables(segments: Sequence[Segment], graphics: Graphics, is_bold: IsBold) -> list[Table]:
    """Return the tables. No segment is in two."""
    originals = group_lines(segments)
    if sum(len(line) > 1 for line in originals) <= 1:
        return []
    lines = [_attach_signs(originals, index) if len(line) > 1 else line for index, line in enumerate(originals)]
    seeds = [index for index, line in enumerate(lines) if 1 < len(line) <= _COLUMNS_MAX]
    seeds.sort(key=lambda index: _rate_seed(lines, index), reverse=True)
    tables, taken, tried = [], set[int](), set[int]()
    for seed in seeds:
        if seed in tried or seed in taken:
            continue
        candidate = _Candidate(lines, seed, taken, graphics, is_bold)
        tried.update(range(candidate.first, candidate.last + 1))
        if table := candidate.build_table():
            indexes = range(candidate.first, candidate.last + 1)
            table.segments = [each for index in indexes for each in originals[index]]
            taken.update(indexes)
            tables.append(table)
        elif candidate.last - candidate.first > _RETRIED_LINES_MAX:
            taken.update(range(candidate.first, candidate.last + 1))
    return tables


def _rate_seed(lines: Sequence[Line], index: int) -> int:
    """Return how well a line shows the columns: by its amounts, and by its cells as far as a line nearby has as many."""
    nearby = map(len, [*lines[max(0, index - 3) : index], *lines[index + 1 : index + 4]])
    return min(len(lines[index]), max(nearby)) + 2 * sum([is_amount(each.text) for each in lines[index][1:]])


def _attach_signs(lines: Sequence[Line], index: int) -> Line:
    """Return a line with each lone currency sign, bullet or percent sign as a part of its neighbour."""
    cells = lines[index][:1]
    for segment in lines[index][1:]:
        previous = cells[-1]
        if (
            _PREFIX.fullmatch(previous.text)
            and not _PREFIX.fullmatch(segment.text)
            and (segment.left - previous.right < 3 * segment.size or is_value(segment.text))
            and not (is_value(segment.text) and _are_named_apart(previous, segment, lines[:index][-_ROWS_MAX:]))
        ):
            cells[-1] = _rename(segment, f"{previous.text} {segment.text}")
        elif (
            _SUFFIX.fullmatch(segment.text)
            and segment.left - previous.right < 1.5 * segment.size
            and is_value(previous.text)
        ):
            cells[-1] = _rename(previous, f"{previous.text} {segment.text}")
        else:
            cells.append(segment)
    return cells


def _are_named_apart(sign: Segment, number: Segment, above: Sequence[Line]) -> bool:
    """Return whether the nearest names above a sign and a number are one for each, as "Currency" and "Quantity" are."""
    for line in reversed(above):
        texts = [each for each in line if each.left < number.right and sign.left < each.right]
        if names := [each for each in texts if len(each.text) > 1 and not is_value(each.text)]:
            return len(names) == PAIR and names[0].left < sign.right and names[0].right < number.left < names[1].right
    return False


def _rename(segment: Segment, text: str) -> Segment:
    return Segment(text, segment.left, segment.right, segment.baseline, segment.size, segment.start, segment.ending)


class _Candidate:
    """The lines from `first` to `last`, which share their columns."""

    def __init__(self, lines: list[Line], seed: int, taken: set[int], graphics: Graphics, is_bold: IsBold) -> None:
        self._lines, self._taken, self._graphics, self._is_bold = lines, taken, graphics, is_bold
        self._horizontals = graphics.horizontals
        self._lefts: list[float] = []
        self._rights: list[float] = []
        self._add(lines[seed])
        self._amount_centers = [each.center for each in lines[seed][1:] if is_amount(each.text)]
        self.first = self.last = seed
        self.last = self._grow(seed, 1)
        self.first = self._grow(seed, -1)

    def build_table(self) -> Table | None:
        """Return the table, and extend the range to its header and its last wrapped line; None if it is no table."""
        if len(self._lefts) <= 1 or is_running_text(self._lines[self.first : self.last + 1]):
            return None
        upper = self._collect_header()
        self._extend_last_row()
        rows = [self._place(line) for line in self._lines[self.first : self.last + 1]]
        count, is_certain = self._count_header(rows, upper)
        header = [*upper, *self._lines[self.first : self.first + count]] if is_certain or count else []
        if not self._is_table(rows, has_header=bool(header), is_certain=is_certain):
            return None
        self.first -= len(upper) if header else 0
        extents = list(zip(self._lefts, self._rights, strict=True))
        columns = name_columns(list(map(self._divide, header)), extents, self._graphics)
        texts = [
            [join_text(row[each.source]) if each.source >= 0 else "" for each in columns]
            for row in self._join_rows(rows[count:])
        ]
        names = [[each.name for each in columns]] if header else []
        return Table([], [(each.left, each.right) for each in columns], names + texts, len(names), is_certain)

    def _grow(self, seed: int, step: int) -> int:
        """Add the lines that fit, in one direction. Return the last one that has cells in several columns."""
        end, index = seed, seed + step
        while self._is_free(index) and abs(index - end) <= _LONE_LINES_MAX:
            line = self._divide(self._lines[index])
            gap = abs(line[0].baseline - self._lines[index - step][0].baseline)
            if gap > 3.6 * line[0].size or self._is_new_header(index, step) or _CAPTION.match(line[0].text):
                break
            if len(line) > 1 and line[-1].left > self._rights[0]:
                if not self._fits(line):
                    break
                for each in range(end + step, index + step, step):
                    self._add(self._divide(self._lines[each]))
                end = index
            elif self._is_interruption(line[-1]):
                break
            index += step
        return end

    def _divide(self, line: Line) -> Line:
        """Return the line with the parts of those segments that are really the cells of several columns."""
        return [part for each in line for part in (self._divide_segment(each) if each.parts else (each,))]

    def _divide_segment(self, segment: Segment) -> Sequence[Segment]:
        if len(self._find_columns(segment)) <= 1:
            return [segment]
        columns = [self._find_columns(each) for each in segment.parts]
        are_cells = all(len(each) == 1 for each in columns) and len(set(columns)) == len(columns)
        return segment.parts if are_cells else [segment]

    def _is_free(self, index: int) -> bool:
        return 0 <= index < len(self._lines) and index not in self._taken

    def _find_columns(self, segment: Segment) -> range:
        return range(bisect_right(self._rights, segment.left), bisect_left(self._lefts, segment.right))

    def _is_interruption(self, segment: Segment) -> bool:
        """Return whether a lone segment runs across too much of the table to be the name of a group."""
        width = self._rights[-1] - self._lefts[0]
        columns = self._find_columns(segment)
        return len(columns) > 1 and (segment.right - segment.left > 0.7 * width or len(columns) == len(self._lefts))

    def _is_new_header(self, index: int, step: int) -> bool:
        """Return whether the line has words, where the table has numbers."""
        line = self._lines[index]
        if not self._amount_centers or any(is_value(each.text) for each in line[1:]):
            return False
        if line[0].left < self._rights[0] and all(is_amount(each.text.split()[0]) for each in line[1:] or line):
            return False  # such as "2 tablets"
        numeric = {bisect_right(self._lefts, center) - 1 for center in self._amount_centers}
        words = [
            each
            for each in line
            if not is_value(each.text)
            and each.left > self._rights[0]
            and not numeric.isdisjoint(self._find_columns(each) or self._find_neighbours(each))
        ]
        if not words or step < 0:
            return bool(words) and (len(words) > 1 or len(numeric) > 1 or not self._has_amount_above(index))
        gap = self._lines[index - 1][0].baseline - line[0].baseline
        is_set_off = gap > 2.2 * line[0].size or len(self._lines[index - 1]) == 1 or self._is_bold(words[0])
        return is_set_off and (len(words) > 1 or self._is_bold(words[0]))

    def _has_amount_above(self, index: int) -> bool:
        return index > 0 and any(is_amount(each.text) for each in self._lines[index - 1][1:])

    def _find_neighbours(self, segment: Segment) -> range:
        """Return the columns that a segment in the gap between them is near enough to name."""
        reach = 3 * segment.size
        return range(bisect_right(self._rights, segment.left - reach), bisect_left(self._lefts, segment.right + reach))

    def _fits(self, line: Line) -> bool:
        aligned = misfits = 0
        previous = None
        for segment in line:
            columns = self._find_columns(segment)
            if len(columns) > 1:
                misfits += 1 if segment is line[0] and is_value(line[-1].text) else 2
            elif columns and columns == previous:
                misfits += 2 if is_amount(segment.text) else 1
            elif columns:
                aligned += self._is_aligned(segment, columns[0])
            previous = columns
        return aligned >= max(misfits, len(line) / 2)

    def _is_aligned(self, segment: Segment, column: int) -> bool:
        left, right = segment.left - self._lefts[column], self._rights[column] - segment.right
        tolerance = 0.6 * segment.size
        if min(abs(left), abs(right), abs(left - right) / 2) < tolerance or is_value(segment.text):
            return True
        return min(left, right) > -tolerance and (not column or max(left, right) < 4 * segment.size)

    def _add(self, line: Line) -> None:
        for segment in line:
            columns = self._find_columns(segment)
            if len(columns) == 1:
                index = columns[0]
                self._lefts[index] = min(self._lefts[index], segment.left)
                self._rights[index] = max(self._rights[index], segment.right)
            elif not columns and len(line) > 1 and len(self._lefts) < _COLUMNS_MAX:
                self._lefts.insert(columns.start, segment.left)
                self._rights.insert(columns.start, max(segment.left, segment.right))

    def _place(self, line: Line) -> Row:
        row: Row = [[] for _ in self._lefts]
        for segment in self._divide(line):
            columns = self._find_columns(segment)
            index = columns.start if columns else max(0, columns.start - 1)
            if len(columns) > 1 and is_amount(segment.text):
                index = min(columns, key=lambda each: abs(self._rights[each] - segment.right))
            row[index].append(segment)
        return row

    def _collect_header(self) -> list[Line]:
        """Return the lines above that can name columns. Names of groups between them and the first row join the body."""
        index = self._skip_groups()
        end = index + 1
        while (
            self._is_close(index, self._find_reach(index) if index == end - 1 else 2.2)
            and end - index <= _HEADER_LINES_MAX
            and self._can_name(index, is_lowest=index + 1 == end)
        ):
            index -= 1
        header = list(self._lines[index + 1 : end])
        while header and self._is_label(header[0]):
            del header[0]
        full_count = sum(line[0].left < self._rights[0] and len(line) > 0.7 * len(self._lefts) for line in header)
        if not header or full_count > _FULL_HEADER_LINES_MAX or (full_count and self._is_row(index)):
            return []
        self.first = end
        return header

    def _is_row(self, index: int) -> bool:
        """Return whether the line above a header looks like its lines, which are then rows as well."""
        if index < 0 or len(self._lines[index]) <= PAIR:
            return False
        upper, lower = self._lines[index][0], self._lines[index + 1][0]
        return (
            upper.baseline - lower.baseline < 1.5 * lower.size
            and upper.size < 1.05 * lower.size
            and not _CAPTION.match(upper.text)
        )

    def _skip_groups(self) -> int:
        """Return the lowest line that can be the header's: above the names of groups, which are labels or stand below its rule."""
        lone = takewhile(
            lambda index: self._is_close(index, self._find_reach(index)) and len(self._lines[index]) == 1,
            range(self.first - 1, self.first - 4, -1),
        )
        lowest = self.first - 1
        for index in lone:
            is_below_header = (
                self._is_free(index - 1)
                and self._is_ruled_off(index - 1)
                and any(len(line) > 1 for line in self._lines[max(0, index - 3) : index])
            )
            if is_below_header:
                return index - 1
            lowest -= index == lowest and self._is_label(self._lines[index])
        return lowest

    def _find_reach(self, index: int) -> float:
        """Return how many font sizes may be between a header and the body."""
        return 5.5 if self._is_free(index) and self._is_ruled_off(index) else 3.6

    def _is_close(self, index: int, sizes: float) -> bool:
        if not self._is_free(index) or index + 1 == len(self._lines):
            return False
        upper, lower = self._lines[index][0], self._lines[index + 1][0]
        return (
            upper.baseline - lower.baseline
            < sizes * max(lower.size, min(upper.size, 1.2 * lower.size)) + (not upper.is_upright) * 5 * lower.size
        )

    def _is_label(self, line: Line) -> bool:
        return len(line) == 1 and line[0].left < self._rights[0] and line[0].right < self._lefts[1]

    def _can_name(self, index: int, *, is_lowest: bool) -> bool:
        line = self._divide(self._lines[index])
        first = line[0]
        if (
            len(line) > _COLUMNS_MAX
            or has_labels([[each] for each in line])
            or _CAPTION.match(first.text)
            or first.size > 1.3 * self._lines[self.first][0].size
        ):
            return False
        if sum(is_amount(each.text) for each in line[1:]) > min(1, len(line) / 3) and first.left < self._rights[0]:
            return False
        if first.left < self._rights[0] and first.right > self._lefts[1]:
            return len(line) > 1 and first.right < self._rights[1]
        is_title = len(line) == 1 and (first.text.endswith(":") or (not is_lowest and self._is_ruled_off(index)))
        return not is_title and line[-1].left < self._rights[-1] + 15 * first.size

    def _is_ruled_off(self, index: int) -> bool:
        """Return whether a rule across the table follows the line."""
        rules = self._horizontals.find_between(self._lines[index + 1][0].middle, self._lines[index][0].baseline)
        return any(rule.start < self._rights[0] for rule in rules) and any(rule.end > self._lefts[-1] for rule in rules)

    def _extend_last_row(self) -> None:
        while (
            self._is_free(self.last + 1)
            and self._is_close(self.last, 1.45)
            and len(line := self._lines[self.last + 1]) == 1
        ):
            columns = self._find_columns(line[0])
            is_wrapped = columns != range(1) or line[0].text[0].islower() or self._is_close(self.last, 0.8)
            if len(columns) != 1 or not is_wrapped or self._is_ruled_off(self.last):
                return
            self.last += 1

    def _count_header(self, rows: Sequence[Row], upper: Sequence[Line]) -> tuple[int, bool]:
        """Return how many of the first lines name the columns, beside the `upper` ones, and whether they look like that."""
        if has_labels(rows[0]):
            return 0, False
        ruled = self._count_ruled_header(rows, has_upper=bool(upper))
        named = {column for line in upper for each in line for column in self._find_columns(each)} - {0}
        if upper and (has_values(rows[0]) or not any(rows[0][1:]) or len(named) + 1 == len(self._lefts)):
            return ruled, True
        if count := ruled or self._count_bold_header(rows):
            return count, True
        if has_values(rows[0]) or len(rows) == 1:
            is_corner_blank = not rows[0][0] and all(rows[0][1:]) and len(rows) > 1 and all(row[0] for row in rows[1:])
            return int(is_corner_blank), False
        is_certain = 2 * sum(map(has_values, rows[1:])) >= len(rows)
        return int(is_certain or (len(rows[0]) > PAIR and all(rows[0][1:]))), is_certain

    def _count_ruled_header(self, rows: Sequence[Row], *, has_upper: bool) -> int:
        """Return how many lines stand above the rule below the header, which is not one of the rules between all rows."""
        if has_upper and self._is_ruled_off(self.first - 1):
            return 0
        count = next((each for each in range(1, min(4, len(rows) - 1)) if self._is_ruled_off(self.first + each - 1)), 0)
        if not count or sum(bool(row[0]) and has_values(row) for row in rows[:count]) > 1:
            return 0
        is_only_rule = not self._is_ruled_off(self.first + count)
        return count if is_only_rule or (not any(map(has_values, rows[:count])) and len(rows[0]) > PAIR) else 0

    def _count_bold_header(self, rows: Sequence[Row]) -> int:
        limit = min(_HEADER_LINES_MAX, len(rows) - 1)
        bold = len(list(takewhile(lambda row: is_bold_row(row, self._is_bold), rows[: limit + 1])))
        if not 0 < bold <= limit or (has_values(rows[0]) and rows[0][0]):
            return 0
        return max(1, len(list(takewhile(lambda row: any(row[1:]) and not has_values(row), rows[:bold]))))

    def _is_table(self, rows: Sequence[Row], *, has_header: bool, is_certain: bool) -> bool:
        full = [row for row in rows if sum(map(bool, row)) > 1]
        columns = [[each for cell in column for each in cell] for column in zip(*rows, strict=True)]
        if (
            len(full) + (has_header and is_certain and has_values(rows[0])) <= 1
            or sum(map(is_prose, columns)) > len(columns) / 2
        ):
            return False
        if _is_chart(rows, full, has_header=has_header):
            return False
        is_list = all(_LIST_MARK.fullmatch(each.text) for each in columns[0])
        if has_header and is_certain:
            return len(columns) > PAIR or not is_list or any(map(has_values, full))
        if 2 * sum(map(has_values, full)) > len(full):
            return len(full) >= _ROWS_MIN or len(columns) > PAIR
        is_drawn_by_row = all(
            upper[-1].start <= lower[0].start
            for upper, lower in pairwise(
                [sorted((cell[0] for cell in row if cell), key=lambda each: each.start) for row in full if row[0]]
            )
        )
        return has_header and len(full) >= _ROWS_MIN and (is_drawn_by_row or len(full) == len(rows))

    def _join_rows(self, lines: Sequence[Row]) -> list[Row]:
        """Return the rows of the body. Rules between them tell where each ends."""
        offset = self.last + 1 - len(lines)
        ends = [
            index + 1 for index in range(len(lines) - 1) if self._horizontals.all and self._is_ruled_off(offset + index)
        ]
        bands = [lines[start:end] for start, end in pairwise([0, *ends, len(lines)])]
        are_rows = [sum(map(has_values, band)) <= 1 and len(band) <= _LONE_LINES_MAX for band in bands]
        if len(bands) >= _ROWS_MIN and all(are_rows):
            return [
                [[each for cell in column for each in cell] for column in zip(*band, strict=True)] for band in bands
            ]
        rows = []
        for band in bands:
            joined = join_wrapped(band, self._is_bold)
            for column in range(min(2, len(self._lefts) - 2)):
                spread_labels(joined, column)
            labels = [row[0] for row in joined if row[0]]
            if (
                ends
                and len(labels) == 1
                and all(any(row[1:]) and row[1] and not is_amount(row[1][0].text) for row in joined)
            ):
                joined = [[labels[0], *row[1:]] for row in joined]
            rows += joined
        return rows


def _is_chart(rows: Sequence[Row], full: Sequence[Row], *, has_header: bool) -> bool:
    """Return whether the numbers are too scattered for a table, or are only the scales of axes."""
    lone_count = sum(map(has_values, rows)) - sum(map(has_values, full))
    cells = [cell[0].text for row in full for cell in row if cell]
    share = len(cells) / (len(full) * len(rows[0]))
    has_names = has_header or len(rows[0]) > PAIR + 1 or 4 * sum(map(is_amount, cells)) < 3 * len(cells)
    return (
        lone_count > len(full)
        or share < (_FILLED_SHARE_MIN if has_header else 1.5 * _FILLED_SHARE_MIN)
        or not has_names
    )
