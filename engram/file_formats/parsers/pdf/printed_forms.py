"""Reads a form whose questions lead with dots to ruled boxes. Its rules form no table, so it is read line by line."""

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Sequence
from itertools import takewhile
from math import inf
from typing import Final

from engram.file_formats.parsers.pdf.layout import Line, Rule, Rules, Segment, group_lines, join_text
from engram.file_formats.parsers.pdf.reading_order import unwrap_labels
from engram.file_formats.parsers.pdf.tables import Cell, IsBold, Table, is_amount, is_value

_NAME: Final = re.compile(r"[\d( ]*[^\W\d]|(?:19|20)\d\d$")
_LINE_NUMBER: Final = re.compile(r"\d{1,3}[a-z]?\.?")
_LEADERS_MIN: Final = 3
_NAME_CHARACTERS_MAX: Final = 60
_RULES_MAX: Final = 100
"""So many on the left of a text are tried."""


def is_printed_form(segments: Sequence[Segment], grids: Sequence[Table]) -> bool:
    """Return whether the page has lines with dots, and among them checkboxes or rules that enclose no rectangles."""
    has_checkboxes = not {"☐", "☒"}.isdisjoint([each.text[0] for each in segments])
    if not has_checkboxes and all(each.is_regular for each in grids):
        return False
    in_tables = {each for table in grids if table.is_regular and not has_checkboxes for each in table.segments}
    return sum(_has_leader(each) for each in segments if each not in in_tables) >= _LEADERS_MIN


def is_table_of_form(table: Table) -> bool:
    """Return whether a grid is a table of its own, and not merely the boxes for the answers."""
    return (
        table.is_regular
        and bool(table.header_count and all(table.rows[0]))
        and not any(map(_has_leader, table.segments))
    )


def has_amounts(table: Table) -> bool:
    """Return whether several rows have an amount below a name. Other lines of a form are often aligned by chance."""
    counts = [sum(map(is_amount, row[1:])) for row in table.rows]
    return not counts[0] and sum(map(bool, counts)) > 1


def read_by_line(
    segments: Sequence[Segment], verticals: Rules, is_bold: IsBold, boxes: Sequence[Cell]
) -> list[Segment]:
    """Return the segments as they are seen, each answer after the name of its column, as in "No: X"."""
    lines = group_lines(segments, tolerance=0.6)
    labelled = {each for box in boxes for each in box[1:]}
    labels = {line[0] for line in lines if len(line) > 1 and _is_answer(line[-1].text, "")}
    ends = {line[-1] for line in lines if line[0] in labels or any(map(_has_leader, line))}
    for rule, column in _collect_columns(lines, verticals).items():
        _name_answers(rule, [each for each in column if each not in labelled], lines, is_bold)
    for line in lines:
        for segment in line:
            segment.ending = " ... " if _has_leader(segment) else " "
        line[-1].ending = "\n"
    ordered = [each for line in lines for each in line]
    unwrap_labels(ordered, labels, ends)
    return ordered


def _collect_columns(lines: Sequence[Line], verticals: Rules) -> dict[Rule, list[Segment]]:
    """Return the texts that stand just right of each rule, from top to bottom."""
    columns: dict[Rule, list[Segment]] = defaultdict(list)
    for line in lines:
        for low, segment in zip([-inf, *(each.right - 1 for each in line)], line, strict=False):
            end = bisect_left(verticals.positions, segment.left + 2)
            rules = verticals.all[max(end - _RULES_MAX, bisect_left(verticals.positions, low)) : end]
            rule = next((each for each in reversed(rules) if each.start < segment.middle < each.end), None)
            if rule and (segment is not line[0] or not is_value(segment.text)):
                columns[rule].append(segment)
    return columns


def _name_answers(rule: Rule, column: Sequence[Segment], lines: Sequence[Line], is_bold: IsBold) -> None:
    """Put the words at the top of a column before its values, down to the next other words."""
    top = list(takewhile(lambda each: rule.end - each.baseline < 4 * each.size and not is_value(each.text), column))
    name = join_text(top or _find_name_above(rule, column, lines))
    if len(name) <= _NAME_CHARACTERS_MAX and _NAME.match(name) and not is_value(name):
        for segment in takewhile(lambda each: _is_answer(each.text, name), column[len(top) :]):
            is_line_number = _LINE_NUMBER.fullmatch(segment.text) and segment.left - rule.position < 1.5 * segment.size
            if segment.text != name and not (is_line_number and is_bold(segment)):
                segment.text = f"{name}: {segment.text}"


def _is_answer(text: str, name: str) -> bool:
    """Return whether a column goes on. An amount may look like a year, but below a year that is the next name."""
    return is_value(text) or text == name or (text.isdigit() and not name.isdigit())


def _find_name_above(rule: Rule, column: Sequence[Segment], lines: Sequence[Line]) -> list[Segment]:
    """Return the text just above the first value and the end of the rule, if it does not begin far left of them."""
    index = bisect_left(lines, -rule.end, key=lambda line: -line[0].baseline)
    return [
        each
        for first in column[:1]
        for line in lines[max(0, index - 1) : index]
        for each in line
        if each.baseline - rule.end < each.size
        and rule.position - 3 * each.size < each.left < first.right
        and first.left < each.right
    ]


def _has_leader(segment: Segment) -> bool:
    return "..." in segment.ending.replace(" ", "")
