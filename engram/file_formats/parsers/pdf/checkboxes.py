"""Reads the boxes and ticks of a form that has no fields, as after it was printed to a PDF."""

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf
from typing import Final

from engram.file_formats.parsers.pdf import native
from engram.file_formats.parsers.pdf.characters import Characters
from engram.file_formats.parsers.pdf.fields import Field
from engram.file_formats.parsers.pdf.graphics import SMALL_SIDE_MAX, Graphics, SmallPath
from engram.file_formats.parsers.pdf.layout import RULE_TOLERANCE, Box, Rule, Segment, turn_boxes
from engram.file_formats.parsers.pdf.reading_order import insert_after
from engram.file_formats.parsers.pdf.tables import PAIR

TICKS: Final = "Xx\N{MULTIPLICATION SIGN}✓✔✕✖✗✘√"

_MARKS: Final = f"{TICKS}●•■◼◆★\N{REPLACEMENT CHARACTER}"
_INK: Final = re.compile(r"[^\s._]")
_SIDE_MIN: Final = 5.5
_SQUARES_MAX: Final = 500
_NEIGHBOURS_MAX: Final = 400
_RECTANGLE_POINTS: Final = 5
_PALE_MIN: Final = 215


def read_checkboxes(graphics: Graphics, characters: Characters, turns: int, fields: Sequence[Field]) -> dict[Box, bool]:
    """Return whether each drawn box is ticked, and take the ticks out of the text. Boxes under a field are left to the field."""
    squares = list(dict.fromkeys(_find_squares(graphics)))
    if not 0 < len(squares) <= _SQUARES_MAX:
        return {}
    indexes = [each.start() for each in _INK.finditer(characters.text)]
    lefts, tops, rights, bottoms = native.read_character_boxes(characters.text_page, indexes)
    boxes = map(Box, *turn_boxes([lefts, bottoms, rights, tops], turns), strict=True)
    letters = _Places(list(zip(boxes, indexes, strict=True)))
    paths = _Places([(each.box, each) for each in graphics.small_paths])
    covers = _Places([(each, each) for each in [*graphics.pictures, *(field.box for field in fields)]])
    text, states = list(characters.text), {}
    for square in squares:
        inside = letters.find(square)
        if covers.find(square) or any(characters.text[each] not in _MARKS for each in inside):
            continue
        state = bool(inside) or _is_ticked(square, paths.find(square), graphics)
        if state is not None:
            states[square] = state
            for index in inside:
                text[index] = " "
    characters.text = "".join(text)
    return states


def insert_checkboxes(segments: Sequence[Segment], states: dict[Box, bool]) -> list[Segment]:
    """Return the segments with each box where it is seen: at the start of its label, or after the text on its left."""
    places = _Places([(Box(each.left, each.middle, each.right, each.middle), each) for each in segments])
    followers: dict[Segment, list[Segment]] = defaultdict(list)
    for box, is_ticked in sorted(states.items()):
        sign, (x, _) = "☒" if is_ticked else "☐", box.center
        row = places.find(Box(-inf, box.bottom - 1, inf, box.top + 1))
        left = max((each for each in row if each.left < x), key=lambda each: each.right, default=None)
        right = min(
            (each for each in row if each.left >= x), key=lambda each: (each.left // 4, -each.middle), default=None
        )
        is_taken = not left or left.text[0] in "☐☒" or left.text.endswith((":", "?"))
        reach = (
            inf
            if not left
            else 2 * left.size
            if is_taken
            else min(2 * left.size, box.left - left.right + RULE_TOLERANCE)
        )
        if right and right.left - box.right < reach:
            right.text, right.left, right.parts = f"{sign} {right.text}", box.left, ()
        elif left:
            followers[left].append(replace(left, text=sign, left=box.left, right=box.right, marks=(), parts=()))
    return insert_after(segments, followers)


class _Places[Item]:
    """Finds things by where their centre is."""

    def __init__(self, items: Sequence[tuple[Box, Item]]) -> None:
        self._items = sorted([(*box.center, item) for box, item in items], key=lambda each: each[1])
        self._heights = [each[1] for each in self._items]

    def find(self, box: Box) -> list[Item]:
        start = bisect_left(self._heights, box.bottom)
        end = min(bisect_left(self._heights, box.top), start + _NEIGHBOURS_MAX)
        return [item for x, _, item in self._items[start:end] if box.left < x < box.right]


def _find_squares(graphics: Graphics) -> Iterator[Box]:
    """Yield the small frames. Unlike a cell of a table, each has a top or bottom that ends at its corners."""
    for rule in graphics.horizontals.all:
        if _SIDE_MIN <= (width := rule.end - rule.start) < SMALL_SIDE_MAX:
            for direction in (1, -1):
                low, high = sorted(rule.position + direction * share * width for share in (0.65, 1.6))
                others = graphics.horizontals.find_between(low, high)[::direction][:_NEIGHBOURS_MAX]
                if square := next(filter(None, (_close(rule, each, graphics) for each in others)), None):
                    yield square


def _close(rule: Rule, other: Rule, graphics: Graphics) -> Box | None:
    """Return the frame that two horizontal rules have with vertical ones at the ends of the first."""
    if other.start > rule.start + 1 or other.end < rule.end - 1:
        return None
    bottom, top = sorted((rule.position, other.position))
    sides = [
        each
        for each in graphics.verticals.find_between(rule.start - RULE_TOLERANCE - 1, rule.end + RULE_TOLERANCE)
        if each.start < bottom + RULE_TOLERANCE and each.end > top - RULE_TOLERANCE
    ]
    if len(sides) != PAIR or abs(sides[1].position - sides[0].position - rule.end + rule.start) > RULE_TOLERANCE:
        return None
    box = Box(sides[0].position, bottom, sides[1].position, top)
    is_bar = other.end - other.start > SMALL_SIDE_MAX and all(each.end - each.start > SMALL_SIDE_MAX for each in sides)
    is_divided = graphics.horizontals.separate(bottom + 1, top - 1, box.center[0])
    return None if is_bar or is_divided or top - bottom < _SIDE_MIN else box


def _is_ticked(square: Box, paths: Sequence[SmallPath], graphics: Graphics) -> bool | None:
    """Return None for a square that is filled with a colour, as in the legend of a chart."""
    margin = 0.2 * min(square.right - square.left, square.top - square.bottom)
    for path in paths:
        if any(square.contains(*each.center, margin) for each in graphics.read_slants(path)):
            return True
        is_dark = (
            native.read_draw_modes([path.handle])[0][0]
            and min(native.read_fill_colors([path.handle])[:3])[0] < _PALE_MIN
        )
        if is_dark and path.box.area < 0.7 * square.area:
            return True
        if is_dark and native.count_path_points(path.handle) <= _RECTANGLE_POINTS:
            return None
    return False
