"""What tables with and without rules have in common: values, wrapped rows, headers, and going on over pages."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cached_property, lru_cache
from itertools import pairwise
from math import inf
from typing import Final

from engram.file_formats.markup import format_table
from engram.file_formats.parsers.pdf.layout import LINE_BREAK_HYPHEN, Box, Line, Segment

type IsBold = Callable[[Segment], bool]
Cell = list[Segment]
Row = list[Cell]

PAIR: Final = 2
"""So many columns may be only labels and their values, without a header."""

_WRAP_GAP_MAX: Final = 1.7
"""Between the baselines of a wrapped cell, in font sizes."""
_OVERLAP_GAP_MAX: Final = 0.8
"""A line that is so near is beside the other, as a value beside the middle of its label."""
_GAP_TOLERANCE: Final = 0.15
_SAMPLE_COUNT: Final = 50

_AMOUNT: Final = re.compile(
    r"(?:[A-Z]{3} |[A-Z]{1,2}\$|(?:Rs|[kK]r|Fr)\.? ?)?[-\u2212\u2013+±~≈<>≤≥($€£¥₹* ]{0,5}[.,]?\d"
    r"[-\u2212\u2013\u2019+±\d.,:/' ()%$€£*†‡⁰¹²³⁴-⁹⁽⁾]{0,40}+"
    r"(?:[A-Za-zµ]{1,3}\.?|\[\^\S{1,5}\]|\^\(\S{1,9}\))?"
)
_YEAR: Final = re.compile(r"(?:FY ?)?(?:19|20)\d\d(?:[-–/]\d{2,4})?(?![\d.,])")  # noqa: RUF001
_NO_VALUE: Final = re.compile(
    r"[$€£ ]{0,2}(?:[-\u2212\u2013—.*†‡#]{1,5}|n[./]?[am]\.?|\(x\)|[✓✔✗✘x☐☑☒])[ %]{0,2}", re.IGNORECASE
)


@dataclass
class Table:
    """A table, and the segments that it has taken from the running text."""

    segments: list[Segment]
    columns: list[tuple[float, float]]
    """The left and right edge of each. """
    rows: list[list[str]]
    header_count: int
    is_header_certain: bool = False
    """Whether the header looks like one, and is not merely the first row."""
    is_regular: bool = True
    """Whether its cells are rectangles."""

    @cached_property
    def box(self) -> Box:
        """From its first to its last baseline."""
        baselines = [each.baseline for each in self.segments]
        return Box(self.columns[0][0], min(baselines), self.columns[-1][1], max(baselines))

    def format(self) -> str:
        return format_table(self.rows, self.header_count)

    def continue_from(self, previous: Table) -> None:
        """Take the header of the table before it, if this one has none and the same columns."""
        header = previous.rows[: previous.header_count]
        if self.is_header_certain or not header or self.rows[0] in header:
            return
        places = [
            [
                index
                for index, (left, right) in enumerate(previous.columns)
                if left < own_right - 1 and own_left + 1 < right
            ]
            for own_left, own_right in self.columns
        ]
        if len(places) == len(previous.columns):  # they may be wider than before, but no column may have moved
            places = [[index] if index in place else [] for index, place in enumerate(places)]
        indexes = [place[0] for place in places if len(place) == 1]
        if len(set(indexes)) < len(places) or 2 * len(places) <= len(previous.columns):
            return
        if self.header_count and len(places) < len(previous.columns):
            return
        by_column = [dict(zip(indexes, row, strict=True)) for row in self.rows]
        self.rows = [*header, *([row.get(index, "") for index in range(len(previous.columns))] for row in by_column)]
        self.columns, self.header_count = previous.columns, len(header)


@lru_cache(maxsize=4096)
def is_amount(text: str) -> bool:
    """Return whether the text is a number or a date, but not a year, which often names a column."""
    return bool(_AMOUNT.fullmatch(text)) and not _YEAR.match(text)


@lru_cache(maxsize=4096)
def is_value(text: str) -> bool:
    """Return whether the text is an amount, a tick, or a sign that stands for a missing value."""
    return is_amount(text) or bool(_NO_VALUE.fullmatch(text))


def has_values(row: Row) -> bool:
    """Return whether the row has a value after its label."""
    return any(len(cell) == 1 and is_value(cell[0].text) for cell in row[1:])


def is_bold_row(row: Row, is_bold: IsBold) -> bool:
    """Return whether all cells of the row are bold."""
    return all(is_bold(cell[0]) for cell in row if cell)


def has_labels(row: Row) -> bool:
    """Return whether the row has labels with their values, such as "Name:" and "Ann", and so is no header."""
    cells = [cell for cell in row if cell]
    return any(label[-1].text.endswith(":") and not value[-1].text.endswith(":") for label, value in pairwise(cells))


def is_running_text(lines: Sequence[Line]) -> bool:
    """Return whether the gaps in these lines are only wide spaces between words."""
    pairs = [pair for line in lines for pair in pairwise(line)][:_SAMPLE_COUNT]
    narrow = sum(right.left - left.right < 1.2 * right.size and not is_value(right.text) for left, right in pairs)
    return narrow > 0.6 * len(pairs)


def spread_labels(rows: list[Row], column: int) -> None:
    """Give each label that stands at the middle of several rows to all of them."""
    if all(row[column] for row in rows):
        return
    heights = [next((cell[0].baseline for cell in reversed(row) if cell), 0) for row in rows]
    start = 0
    for index, row in enumerate(rows):
        label = row[column]
        if not label or index < start:
            continue
        lowest = label[0].baseline + label[-1].baseline - heights[start]
        end = index + 1
        while end < len(rows) and not rows[end][column] and heights[end] > lowest - 0.6 * label[0].size:
            end += 1
        if abs(heights[end - 1] - lowest) < 0.6 * label[0].size and not is_amount(label[0].text):
            for each in rows[start:end]:
                each[column] = label
        start = end


def join_wrapped(lines: Sequence[Row], is_bold: IsBold) -> list[Row]:
    """Return the rows of a table's body, which has no rules between them."""
    valued = list(map(has_values, lines))
    if len(lines) == 1 or (all(valued) and all(line[0] for line in lines)):
        return list(lines)
    body = _Body(lines, is_bold)
    is_numeric = 4 * sum(valued) >= max(1, sum(bool(line[0]) for line in lines))
    rows: list[Row] = []
    is_open = False
    for index, line in enumerate(lines):
        if not body.is_near(index):
            goes_on = False
        elif not is_numeric:
            goes_on = body.continues_text(rows[-1], index)
        else:
            goes_on = body.completes_label(rows[-1], index) if is_open else body.continues_values(rows[-1], index)
        if goes_on:
            rows[-1] = [upper + lower for upper, lower in zip(rows[-1], line, strict=True)]
        else:
            rows.append(line)
        is_open = not valued[index] and (is_open or not goes_on)
    return rows


class _Body:
    """Decides for the line at an index whether it belongs to the row above it."""

    def __init__(self, lines: Sequence[Row], is_bold: IsBold) -> None:
        self._lines, self._is_bold = lines, is_bold
        firsts = [next(cell[0] for cell in line if cell) for line in lines]
        gaps = [(upper.baseline - lower.baseline) / lower.size for upper, lower in pairwise(firsts)]
        self._gaps = [inf, *gaps, inf]
        """Above each line, in font sizes."""
        self._pitch = sorted(gaps)[3 * len(gaps) // 4]
        self._label_edge = min((line[1][0].left for line in lines if line[1]), default=inf)

    def is_near(self, index: int) -> bool:
        line = self._lines[index]
        return self._gaps[index] < _WRAP_GAP_MAX * (1 if line[0] or has_values(line) else 1.3)

    def continues_text(self, row: Row, index: int) -> bool:
        line = self._lines[index]
        if not line[0] or self._gaps[index] < self._pitch - _GAP_TOLERANCE:
            return True
        has_gaps = sum(map(bool, line)) < sum(map(bool, row))
        return _ends_in_sentence(row[0][-1]) if row[0] and not has_gaps else _starts_in_sentence(line[0][0].text)

    def completes_label(self, row: Row, index: int) -> bool:
        """The row has no values yet. It may be the name of a group."""
        line = self._lines[index]
        if not (row[0] and line[0]) or self._gaps[index] < _OVERLAP_GAP_MAX:
            return True
        upper, lower = row[0][-1], line[0][0]
        if upper.text.endswith(":") or self._is_bold(upper) != self._is_bold(lower):
            return False
        word_width = (lower.right - lower.left) * len(lower.text.split()[0]) / len(lower.text)
        is_full = upper.right + word_width + 2 * upper.size > self._label_edge and " " in upper.text
        if _starts_in_sentence(lower.text) or _ends_in_sentence(upper):
            return True
        has_own_value = any(
            above and cell and is_value(cell[0].text) for above, cell in zip(row[1:], line[1:], strict=True)
        )
        return (is_full or any(row[1:])) and not has_own_value  # such as "Free" in a column of prices

    def continues_values(self, row: Row, index: int) -> bool:
        line, gap, next_gap = self._lines[index], self._gaps[index], self._gaps[index + 1]
        if has_values(line):
            return gap < _OVERLAP_GAP_MAX and not any(upper and lower for upper, lower in zip(row, line, strict=True))
        if gap > next_gap + _GAP_TOLERANCE or (not line[0] and _is_group_name(line)):
            return False
        if not line[0] or not row[0] or gap < _OVERLAP_GAP_MAX:
            return True
        upper, lower = row[0][-1], line[0][0]
        if _starts_in_sentence(lower.text) or _ends_in_sentence(upper):
            return True
        if any(cell and above and is_value(above[-1].text) for above, cell in zip(row[1:], line[1:], strict=True)):
            return False
        following = self._lines[index + 1][0] if next_gap < inf else []
        is_group = lower.text.endswith(":") or bool(following and following[0].left > lower.left + 1)
        return gap < next_gap - _GAP_TOLERANCE and not is_group and self._is_bold(upper) == self._is_bold(lower)


def _is_group_name(line: Row) -> bool:
    segments = [each for cell in line for each in cell]
    return len(segments) == 1 and segments[0].text.endswith(":") and segments[0].text[0].isupper()


def _starts_in_sentence(text: str) -> bool:
    return text.lstrip("(")[:1].islower() and text[1:2] not in {")", "."}


def _ends_in_sentence(segment: Segment) -> bool:
    return LINE_BREAK_HYPHEN in segment.ending or segment.text.endswith(
        (",", " and", " of", " for", " to", " &", " the")
    )
