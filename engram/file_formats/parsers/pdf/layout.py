"""Where things stand on a page. Positions are in points, on the page turned so that most of its text is upright; y grows upwards."""

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from math import inf
from operator import attrgetter, itemgetter, neg
from typing import Final, NamedTuple

LINE_BREAK_HYPHEN: Final = "\ufffe"
"""What PDFium puts for a hyphen after a letter and the line break after it."""

MINUS: Final = "\N{MINUS SIGN}"
UNKNOWN: Final = "\N{REPLACEMENT CHARACTER}"

RULE_TOLERANCE: Final = 2.5
"""Lines that are this close look like one, or seem to touch."""


class Box(NamedTuple):
    """A rectangle."""

    left: float
    bottom: float
    right: float
    top: float

    @property
    def area(self) -> float:
        return max(0, self.right - self.left) * max(0, self.top - self.bottom)

    @property
    def center(self) -> tuple[float, float]:
        return (self.left + self.right) / 2, (self.bottom + self.top) / 2

    def contains(self, x: float, y: float, margin: float = 0) -> bool:
        """Return whether the point is inside, and more than `margin` from the edges."""
        return self.left + margin < x < self.right - margin and self.bottom + margin < y < self.top - margin

    def intersect(self, other: Box) -> Box:
        return Box(*map(max, self[:2], other[:2], strict=True), *map(min, self[2:], other[2:], strict=True))

    def turn(self, turns: int) -> Box:
        left, bottom, right, top = turn_boxes([[side] for side in self], turns)
        return Box(left[0], bottom[0], right[0], top[0])


@dataclass(slots=True, eq=False)
class Segment:
    """Words on one line without a wide gap between them: a line of a paragraph or of a cell, a label, a value."""

    text: str
    left: float
    right: float
    baseline: float
    size: float
    """Of its font."""
    start: int = -1
    """The index of its first character in the page; -1 if the page does not draw it."""
    ending: str = "\n"
    """What follows it in the running text: white space, a line to write on, a hyphen or nothing."""
    marks: tuple[str, ...] = ()
    """Its raised parts, which may refer to footnotes."""
    is_upright: bool = True
    parts: Sequence[Segment] = ()
    """Its words between gaps that are wider than a space, which the columns of a table may divide."""

    @property
    def center(self) -> float:
        return (self.left + self.right) / 2

    @property
    def middle(self) -> float:
        return self.baseline + 0.3 * self.size

    @property
    def ends_line(self) -> bool:
        return "\n" in self.ending or LINE_BREAK_HYPHEN in self.ending


Line = list[Segment]
"""Segments at the same height, from left to right."""


class Rule(NamedTuple):
    """A horizontal or vertical line that is drawn."""

    position: float
    start: float
    end: float


type RulePiece = tuple[float, float, float]
"""The fields of a `Rule`, which takes longer to make."""


class Rules:
    """The rules of one direction, by position. Pieces that touch are one rule."""

    def __init__(self, pieces: Iterable[RulePiece] = ()) -> None:
        self.all: list[Rule] = []
        group: list[RulePiece] = []
        for piece in sorted(pieces):
            if group and piece[0] - group[0][0] > RULE_TOLERANCE:
                self._add_joined(group)
                group = []
            group.append(piece)
        self._add_joined(group)
        self.positions = [rule.position for rule in self.all]

    def find_between(self, low: float, high: float) -> list[Rule]:
        return self.all[bisect_left(self.positions, low) : bisect_right(self.positions, high)]

    def separate(self, low: float, high: float, at: float) -> bool:
        """Return whether a rule between the positions `low` and `high` passes `at`."""
        return any(rule.start <= at <= rule.end for rule in self.find_between(low, high))

    def _add_joined(self, pieces: Sequence[RulePiece]) -> None:
        first = last = -inf
        for _, start, end in [*sorted(pieces, key=itemgetter(1)), (0, inf, inf)]:
            if start > last + RULE_TOLERANCE:
                if last - first > 2 * RULE_TOLERANCE:
                    self.all.append(Rule(pieces[0][0], first, last))
                first, last = start, end
            elif end > last:
                last = end


def turn_boxes(sides: Sequence[list[float]], turns: int) -> Sequence[list[float]]:
    """Return the lefts, bottoms, rights and tops of boxes after so many quarter turns clockwise."""
    for _ in range(turns):
        lefts, bottoms, rights, tops = sides
        sides = [bottoms, list(map(neg, rights)), tops, list(map(neg, lefts))]
    return sides


def group_lines(segments: Iterable[Segment], tolerance: float = 0.4) -> list[Line]:
    """Return the lines from top to bottom. Their baselines may differ by `tolerance` times the font size."""
    lines: list[Line] = []
    first = None
    for segment in sorted(segments, key=attrgetter("baseline"), reverse=True):
        if first and first.baseline - segment.baseline < tolerance * min(first.size, segment.size):
            lines[-1].append(segment)
        else:
            lines.append([first := segment])
    for line in lines:
        line.sort(key=attrgetter("left"))
    return lines


def join_text(segments: Sequence[Segment]) -> str:
    """Return the text of a cell, a heading or a note."""
    if len(segments) == 1 and LINE_BREAK_HYPHEN not in segments[0].ending:
        return segments[0].text
    return "".join([each.text + _find_joint(each) for each in segments]).rstrip()


def _find_joint(segment: Segment) -> str:
    if LINE_BREAK_HYPHEN in segment.ending:
        return LINE_BREAK_HYPHEN
    return "" if segment.text.endswith("-") and segment.text[-2:-1].isalnum() else " "


def remove_segments(segments: Iterable[Segment], removed: Collection[Segment]) -> list[Segment]:
    """Return the other segments, with the line breaks that the removed ones had."""
    kept: list[Segment] = []
    for segment in segments:
        if segment not in removed:
            kept.append(segment)
        elif kept and not kept[-1].ends_line:
            kept[-1].ending = "\n" if segment.ends_line else kept[-1].ending or " "
    return kept
