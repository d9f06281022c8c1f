"""Writes the value of each field into the text of its label."""

import re
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Sequence
from itertools import islice, takewhile
from math import inf
from typing import Final

from engram.file_formats.parsers.pdf.fields import Field
from engram.file_formats.parsers.pdf.layout import Box, Segment, join_text, remove_segments
from engram.file_formats.parsers.pdf.reading_order import awaits_value, insert_after, unwrap_labels

_REACH: Final = 16.0
"""How far a label may be above or below its field, or beside its box, in points."""
_TOLERANCE: Final = 3.0
_NEIGHBOURS_MAX: Final = 200
_NAME_LINES_MAX: Final = 4
_ANSWER_CHARACTERS_MAX: Final = 4
_WORD: Final = re.compile(r"[^\W\d]{3}|[^\0-\u2e7f\ufffd]|^[^\W\d]{2}\W?$|\b(?:19|20)\d\d\b")
"""A label has one, or a year, unlike the "2a" or "$" between it and its field."""
_PRINTED_BOX: Final = re.compile("^[☐□❏❐❑❒○◯\ufffd] *")


def fill_labels(segments: Sequence[Segment], fields: Sequence[Field]) -> tuple[list[Segment], set[Segment]]:
    """Return the segments with the values, and those of them that have one. A value without a label has a line of its own."""
    form = _Form(segments, fields)
    for field in form.fields:
        if field.text and field.is_checkbox:
            form.place_checkbox(field)
        elif field.text:
            form.place_text(field)
    for label, box in form.boxes.items():
        label.text = f"{box} {_PRINTED_BOX.sub('', label.text)}".rstrip()
    for label, values in form.values.items():
        label.text += (" " if label.text.endswith((":", "?")) else ": ") + "; ".join(values)
        label.ending = "\n"
    answers = {each for moved in form.answers.values() for each in moved}
    result: list[Segment] = []
    for segment in insert_after(remove_segments(segments, answers), form.answers):
        if result and result[-1] in form.boxes and segment in form.values:
            result[-1].ending = "\n"
        result += [segment, *(lines := form.lines.pop(segment, []))]
        segment.ending = "\n" if lines else segment.ending
    result[:0] = form.lines.pop(None, [])
    unwrap_labels(result, form.values, form.row_labels)
    return result, {*form.boxes, *form.values, *(each for each in result if each.start < 0)}


class _Form:
    """Finds the labels of fields. Empty fields count: no label reaches across one."""

    def __init__(self, segments: Sequence[Segment], fields: Sequence[Field]) -> None:
        self.fields = sorted(fields, key=lambda each: (-round(each.box.top / 4), each.box.left))
        self.boxes: dict[Segment, str] = {}
        self.values: dict[Segment, list[str]] = defaultdict(list)
        self.answers: dict[Segment, list[Segment]] = defaultdict(list)
        """By question: its "Yes" and "No"."""
        self.lines: dict[Segment | None, list[Segment]] = defaultdict(list)
        """By the segment that they follow."""
        self._segments = sorted(segments, key=lambda each: each.middle)
        self._middles = [each.middle for each in self._segments]
        self._boxes = sorted((each.box for each in fields), key=lambda each: each.bottom)
        self._bottoms = [each.bottom for each in self._boxes]
        self._column_tops: dict[Box, Box] = {}
        for field in self.fields:
            if upper := self._find_upper_field(field.box):
                self._column_tops[field.box] = self._column_tops.setdefault(upper, upper)
        self.row_labels = {label for each in fields if (label := self._find_left(each.box))}
        """Also those of empty fields."""
        gaps = [
            (self._find_above(each.box)[1], self._find_below(each.box)[1]) for each in fields if not each.is_checkbox
        ]
        self._prefers_below = (
            sum((below < above - _TOLERANCE) - (above < below - _TOLERANCE) for above, below in gaps) > 0
        )

    def place_checkbox(self, field: Field) -> None:
        box = field.box
        row = self._find_row(box)
        after = (each for each in row if each.left > box.left - _REACH / 2 and each.right > box.right + 1)
        right = min(after, key=lambda each: (round(each.left / 4), -each.middle), default=None)
        left = self._find_left(box)
        left_gap = box.left - left.right if left and left not in self.boxes and not awaits_value(left) else inf
        if not right or right.left - box.right > min(1.5 * _REACH, left_gap + _TOLERANCE) or right in self.boxes:
            self._place_in_row(field)
            return
        self.boxes[right] = field.text
        questions = [each for each in row if each.right < box.left and len(each.text) > _ANSWER_CHARACTERS_MAX]
        if questions and len(right.text) <= _ANSWER_CHARACTERS_MAX:
            self.answers[max(questions, key=lambda each: each.right)].append(right)

    def place_text(self, field: Field) -> None:
        left = self._find_left(field.box)
        is_beside = (
            left
            and (awaits_value(left) or field.box.left - left.right < _REACH)
            and not self._is_behind_field(left, field.box)
        )
        (above, above_gap), (below, below_gap) = self._find_above(field.box), self._find_below(field.box)
        is_below = below_gap < above_gap + (_TOLERANCE if self._prefers_below else -_TOLERANCE) and (
            self._prefers_below or not left
        )
        label = below if is_below else above
        if label and not is_beside and field.box not in self._column_tops:
            self.values[label].append(field.text)
        else:
            self._place_in_row(field)

    def _place_in_row(self, field: Field) -> None:
        """Add the value to the label on its left, with the name of its column if it is one of a column of fields."""
        box, left = field.box, self._find_left(field.box)
        names = self._find_column_name(self._column_tops[box]) if box in self._column_tops else []
        name = join_text(names) or (field.tooltip if not left or self._is_behind_field(left, box) else "")
        text = f"{name.rstrip(':.')}: {field.text}" if name else field.text
        if left:
            self.values[left].append(text)
            return
        above = self._find_between(box.top - _TOLERANCE, inf)
        lines = self.lines[above[0] if above else None]
        if lines and abs(lines[-1].baseline - box.bottom) < _TOLERANCE:
            lines[-1].text += f"; {text}"
        else:
            lines.append(Segment(text, box.left, box.right, box.bottom, 1, is_upright=False))

    def _find_between(self, bottom: float, top: float) -> list[Segment]:
        start = bisect_left(self._middles, bottom)
        return self._segments[start : min(start + _NEIGHBOURS_MAX, bisect_right(self._middles, top))]

    def _find_boxes(self, bottom: float, top: float) -> list[Box]:
        """Return the fields whose lower edge is in this range."""
        start = bisect_left(self._bottoms, bottom)
        return self._boxes[start : min(start + _NEIGHBOURS_MAX, bisect_right(self._bottoms, top))]

    def _find_row(self, box: Box) -> list[Segment]:
        return self._find_between(box.bottom - 1, box.top + 1)

    def _find_left(self, box: Box) -> Segment | None:
        before = [
            each
            for each in self._find_row(box)
            if each.left < box.left - 1 and each.right < box.right + 1 and _WORD.search(each.text)
        ]
        nearest = max(before, key=lambda each: each.right, default=None)
        # Of a label on several lines, the last.
        return nearest and min(
            (each for each in before if each.right > nearest.left),
            key=lambda each: (round(each.middle / 4), -each.right),
        )

    def _is_behind_field(self, label: Segment, box: Box) -> bool:
        row = self._find_boxes(box.bottom - _TOLERANCE, box.top - _TOLERANCE)
        return any(label.right - _TOLERANCE < each.left < box.left - _TOLERANCE for each in row)

    def _find_row_height(self, box: Box) -> float:
        """Return how far the row above may be. Fields side by side are a row of a table, which is as high as its label."""
        row = self._find_boxes(box.bottom - 1, box.bottom + 1)
        gaps = [max(each.left - box.right, box.left - each.right) for each in row if each != box]
        return _REACH * (6 if min(gaps, default=inf) < _REACH else 1)

    def _find_upper_field(self, box: Box) -> Box | None:
        """Return the field directly above in the same column, if no text stands between them."""
        for upper in self._find_boxes(box.top - _TOLERANCE, box.top + self._find_row_height(box)):
            if abs(upper.left - box.left) + abs(upper.right - box.right) < 2 * _TOLERANCE and upper.top > box.top:
                return (
                    None
                    if _select_overlapping(self._find_between(box.top - _TOLERANCE, upper.bottom + 1), box)
                    else upper
                )
        return None

    def _find_column_name(self, top: Box) -> list[Segment]:
        above = _select_overlapping(self._find_between(top.top - 1, top.top + 4 * _REACH), top)
        margin = _REACH if top.right - top.left > _REACH else 3 * _REACH
        names = list(
            islice(
                takewhile(lambda each: top.left - margin < each.left and each.right < top.right + margin, above),
                _NAME_LINES_MAX,
            )
        )
        count = next(
            (
                index
                for index in range(1, len(names))
                if names[index].baseline - names[index - 1].baseline > 1.4 * names[index].size
            ),
            len(names),
        )
        return (
            names[:count][::-1]
            if names and names[0].baseline < top.top + _REACH / 2 + self._find_row_height(top)
            else []
        )

    def _find_above(self, box: Box) -> tuple[Segment | None, float]:
        """Return the label above the field or in its upper corner, and the gap to it."""
        above = _select_overlapping(
            self._find_between(max(box.top - _REACH / 2, (box.top + box.bottom) / 2), box.top + 1.5 * _REACH), box
        )
        label = min(
            (each for each in above if each.middle < above[0].middle + _TOLERANCE),
            key=lambda each: each.left,
            default=None,
        )
        if (
            not label
            or label.left < box.left - _REACH
            or (label.left > box.left + _REACH and label.right > box.right + _REACH)
            or any(
                _overlaps(label, each) for each in self._find_boxes(box.top - _TOLERANCE, label.baseline) if each != box
            )
        ):
            return None, inf
        return label, max(0, label.baseline - box.top)

    def _find_below(self, box: Box) -> tuple[Segment | None, float]:
        below = _select_overlapping(self._find_between(box.bottom - 0.7 * _REACH, box.bottom), box)
        label = min(
            (each for each in below if each.middle > below[-1].middle - _TOLERANCE),
            key=lambda each: each.left,
            default=None,
        )
        if not label or label.left < box.left - _REACH or label.right > box.right + _REACH or label.text.endswith(":"):
            return None, inf
        return label, max(0, box.bottom - label.baseline - 0.7 * label.size)


def _overlaps(segment: Segment, box: Box) -> bool:
    return segment.left < box.right - 1 and box.left + 1 < segment.right


def _select_overlapping(segments: Sequence[Segment], box: Box) -> list[Segment]:
    return [each for each in segments if _overlaps(each, box) and _WORD.search(each.text)]
