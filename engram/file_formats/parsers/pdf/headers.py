"""Gives the columns of a table without vertical rules their names, from header lines in which a name may stand above several columns."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from itertools import takewhile
from typing import Final

from engram.file_formats.parsers.pdf.graphics import Graphics
from engram.file_formats.parsers.pdf.layout import Line, Rules, Segment, join_text
from engram.file_formats.parsers.pdf.tables import PAIR

_UNIT_NOTE: Final = re.compile(r"\((?:[\w$€£]+ )?in [^()]+\)", re.IGNORECASE)
"""As "(in thousands)": it is about the whole table."""


@dataclass(eq=False)
class Column:
    """A column of the finished table."""

    left: float
    right: float
    source: int = -1
    """The column of the body that it shows; -1 if it has no values."""
    names: list[Segment] = field(default_factory=list)
    """From top to bottom."""

    @property
    def name(self) -> str:
        return join_text(self.names)


def name_columns(header: Sequence[Line], extents: Sequence[tuple[float, float]], graphics: Graphics) -> list[Column]:
    """Return the columns of the body, and one for each name that has no values."""
    columns = [Column(left, right, index) for index, (left, right) in enumerate(extents)]
    lowest = [[part for each in header[-1] for part in _divide_name(each, columns)]] if header else []
    for line in reversed([*header[:-1], *lowest]):
        groups = _find_repeated_groups(line, columns)
        for index, segment in reversed(list(enumerate(line))):
            covered = columns[:1] if len(line) == 1 and _UNIT_NOTE.fullmatch(segment.text) else groups.get(segment)
            covered = covered or _find_underlined(segment, line, columns, graphics.horizontals)
            covered = covered or _find_enclosed(segment, line, columns, graphics.verticals)
            covered = covered or _find_covered(
                segment, line[max(0, index - 1) : index] + line[index + 1 : index + 2], columns
            )
            if not covered:
                covered = [Column(segment.left, segment.right)]
                columns = sorted(columns + covered, key=lambda each: each.left)
            for column in covered:
                column.names.insert(0, segment)
            if len(covered) == 1 and len(line) > 1:
                column = covered[0]
                others = [each for each in _find_overlapped(segment, columns) if each is not column]
                if not others:
                    column.left, column.right = min(column.left, segment.left), max(column.right, segment.right)
    return columns


def _divide_name(segment: Segment, columns: Sequence[Column]) -> list[Segment]:
    """Return the two names that a segment has if they are only a space apart, and that space is between their columns."""
    overlapped = _find_overlapped(segment, columns)
    spaces = [index for index, character in enumerate(segment.text) if character == " "]
    if len(overlapped) != PAIR or not spaces or segment.marks:
        return [segment]
    first, second = overlapped
    pitch = (segment.right - segment.left) / len(segment.text)
    index = min(spaces, key=lambda each: abs(segment.left + (each + 0.5) * pitch - first.right))
    x = segment.left + (index + 0.5) * pitch
    parts = [
        replace(segment, text=segment.text[:index], right=min(x, second.left), ending=" "),
        replace(segment, text=segment.text[index + 1 :], left=max(x, first.right)),
    ]
    is_between = first.right - 1.5 * segment.size < x < second.left + segment.size
    return parts if is_between and not parts[1].text[0].islower() and parts[1].text[0].isalpha() else [segment]


def _find_overlapped(segment: Segment, columns: Sequence[Column]) -> list[Column]:
    return [each for each in columns if each.left < segment.right and segment.left < each.right]


def _find_repeated_groups(line: Line, columns: Sequence[Column]) -> dict[Segment, list[Column]]:
    """Return the columns of each name, if the same lower names repeat below each: "2024" and "2025" above "Q1 Q2 Q1 Q2"."""
    stub = [columns[0], *takewhile(lambda each: not each.names, columns[1:])]
    upper = [each for each in line if each.left > stub[-1].right]
    if len(upper) <= 1:
        return {}
    names = [column.name for column in columns]
    for width in range((len(columns) - 1) // len(upper), 1, -1):
        for start in range(1, len(columns) - width * len(upper) + 1):
            end = start + width * len(upper)
            if (
                all(names[start:end])
                and len(set(names[start : start + width])) > 1
                and names[start:end] == names[start : start + width] * len(upper)
            ):
                groups = [columns[each : each + width] for each in range(start, end, width)]
                pairs = list(zip(upper, groups, strict=True))
                if all(group[0].left - 2 * each.size < each.center < group[-1].right for each, group in pairs):
                    return {each: list(group) for each, group in pairs}
    return {}


def _find_underlined(segment: Segment, line: Line, columns: Sequence[Column], horizontals: Rules) -> list[Column]:
    """Return the columns along a rule that underlines only this name."""
    for rule in reversed(horizontals.find_between(segment.baseline - segment.size, segment.baseline)):
        if [each for each in line if rule.start < each.center < rule.end] == [segment]:
            covered = [each for each in columns if rule.start < (each.left + each.right) / 2 < rule.end]
            if covered and covered[0] is not columns[0] and (len(covered) == 1 or any(each.names for each in covered)):
                return covered
    return []


def _find_enclosed(segment: Segment, line: Line, columns: Sequence[Column], verticals: Rules) -> list[Column]:
    """Return the named columns between two vertical rules, or one and the edge, that have only this name above their middle."""
    start, end = columns[0].left, columns[-1].right
    rules = verticals.find_between(start, end)
    edges = [
        each.position for each in rules if each.start < segment.middle and segment.baseline - segment.size < each.end
    ]
    left = max([each for each in edges if each < segment.center], default=start)
    right = min([each for each in edges if each > segment.center], default=end)
    is_alone = [each for each in line if left < each.center < right] == [segment]
    if left == start or not is_alone or abs((left + right) / 2 - segment.center) > 1.5 * segment.size:
        return []
    covered = [each for each in columns if left < (each.left + each.right) / 2 < right]
    return covered if all(each.names for each in covered) else []


def _find_covered(segment: Segment, neighbours: Line, columns: Sequence[Column]) -> list[Column]:
    """Return the columns that a name stands above; none if it has a column of its own."""
    claimed = {column for each in neighbours for column in _find_overlapped(each, columns)}
    overlapped = _find_overlapped(segment, columns)
    if len(overlapped) == 1 and (
        overlapped[0] is columns[0]
        or segment.text.endswith("-")
        or not overlapped[0].names
        or _is_aligned(segment, overlapped[0])
    ):
        return overlapped
    free = [each for each in overlapped if each not in claimed]
    if len(overlapped) > 1 and not all(each.names for each in overlapped):
        return free or [max(overlapped, key=lambda each: min(each.right, segment.right) - max(each.left, segment.left))]
    if spanned := _find_centered(segment, columns, claimed):
        return spanned
    if overlapped:
        return free or overlapped
    unnamed = [each for each in columns if not each.names and each not in claimed]
    nearest = min(columns, key=lambda each: max(each.left - segment.right, segment.left - each.right))
    beside = [each for each in columns if each.right <= segment.left][-1:] + [
        each for each in columns if each.left >= segment.right
    ][:1]
    return [each for each in (nearest, *beside[::-1]) if each in unnamed][:1]


def _is_aligned(segment: Segment, column: Column) -> bool:
    left, right = segment.left - column.left, column.right - segment.right
    return min(abs(left), abs(right), abs(left - right) / 2) < 0.6 * segment.size or min(left, right) > 0


def _find_centered(segment: Segment, columns: Sequence[Column], claimed: set[Column]) -> list[Column]:
    """Return the widest run of named columns that has the name above its middle, and is nearer to it than to its neighbours."""
    best: list[Column] = []
    end = len(columns) - 1
    for start in range(1, len(columns)):
        left = columns[start].left
        while end > start and (left + columns[end].right) / 2 > segment.center + 1.5 * segment.size:
            end -= 1
        run = columns[start : end + 1]
        is_centered = len(run) > 1 and abs((left + run[-1].right) / 2 - segment.center) < 1.5 * segment.size
        if is_centered and all(each.names and each not in claimed for each in run):
            best = best or list(run)
    return best
