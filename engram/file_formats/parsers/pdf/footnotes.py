"""Finds the notes at the foot of a page or a table that raised marks refer to."""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from operator import attrgetter
from typing import Final

from engram.file_formats.markup import format_footnote, format_footnote_reference, format_superscript
from engram.file_formats.parsers.pdf.layout import Segment, join_text, remove_segments

_LABEL: Final = re.compile(r"\(?(\d{1,3}|[a-z]|[*†‡§]{1,3})\)?")
_NOTE_START: Final = re.compile(r"\(?(\d{1,3}|[a-z]|[*†‡§]{1,3})[.)]?(?: +|$|(?<=[*†‡§)]))")
_POWER_BASE: Final = re.compile(r"(?:(?<![\d.,])10|(?<![^\W\d])(?:[kcdm]?m|ft|in|[a-zA-Z]))$")
_NOTE_SEGMENTS_MAX: Final = 80


def extract_footnotes(segments: list[Segment], body_size: float) -> tuple[list[Segment], list[str]]:
    """Return the segments without the notes and with references in place of the marks, and the notes.

    A note belongs to the marks above it that no earlier note has: two tables may each have a note 1. The second is labelled "1-2".
    """
    marks = _collect_marks(segments)
    if not marks:
        return segments, []
    starts = {index: start for index in range(len(segments)) if (start := _read_start(segments, index, body_size))}
    if raised := {index: start for index, start in starts.items() if segments[index].text[0] not in f"({start[0]}"}:
        # Then a line that begins with an ordinary number only goes on with a note.
        starts = {index: start for index, start in starts.items() if index in raised or not start[0].isalnum()}
    notes, removed, counts = [], set[Segment](), Counter[str]()
    for index, (label, length) in starts.items():
        lines = _read_note(segments, index, starts.keys()) if marks.get(label) else []
        text = join_text(lines)[length:]
        above = []
        while (
            sum(map(str.isalpha, text[:50])) > 1 and marks[label] and marks[label][-1][0].baseline > lines[0].baseline
        ):
            above.append(marks[label].pop())
        if above := [each for each in above if each[0] not in removed]:
            counts[label] += 1
            unique_label = label if counts[label] == 1 else f"{label}-{counts[label]}"
            for segment, mark in above:
                _replace_mark(segment, mark, unique_label)
            notes.append(format_footnote(unique_label, text))
            removed.update(lines)
    return remove_segments(segments, removed), notes


def _collect_marks(segments: Sequence[Segment]) -> dict[str, list[tuple[Segment, str]]]:
    """Return the marks by their label, from the bottom of the page."""
    marks: dict[str, list[tuple[Segment, str]]] = defaultdict(list)
    for segment in sorted(filter(attrgetter("marks"), segments), key=attrgetter("baseline")):
        for mark in segment.marks:
            if (label := _LABEL.fullmatch(mark)) and _find_mark(segment, mark) > 0:
                marks[label[1]].append((segment, mark))
    return marks


def _replace_mark(segment: Segment, mark: str, label: str) -> None:
    if (start := _find_mark(segment, mark)) > 0:
        end = start + len(_format_mark(segment, mark))
        segment.parts = ()
        segment.text = segment.text[:start] + format_footnote_reference(label) + segment.text[end:]


def _format_mark(segment: Segment, mark: str) -> str:
    """Return a mark as the text has it: after a digit, a letter may have been taken for the end of an ordinal."""
    raised = format_superscript(mark)
    return raised if raised in segment.text else format_superscript(mark, "0")


def _find_mark(segment: Segment, mark: str) -> int:
    """Return where the mark is in the text; 0 or less if it begins a note, or is a power as in 10² and m²."""
    position = segment.text.rfind(_format_mark(segment, mark))
    return (
        -1 if mark.isdigit() and _POWER_BASE.search(segment.text[max(0, position - 4) : max(0, position)]) else position
    )


def _read_start(segments: Sequence[Segment], index: int, body_size: float) -> tuple[str, int] | None:
    """Return the label with which a note begins here, and its length in the text."""
    segment = segments[index]
    if index and abs(segments[index - 1].baseline - segment.baseline) < 0.5 * segment.size:
        return None
    if segment.marks and segment.text.startswith(raised := format_superscript(segment.marks[0])):
        return (label[1], len(raised)) if (label := _LABEL.fullmatch(segment.marks[0])) else None
    start = _NOTE_START.match(segment.text)
    if not start or (start[1].isalpha() and ")" not in start[0] and start.end() < len(segment.text)):
        return None
    return (start[1], start.end()) if segment.size < 0.93 * body_size or segment.text[0] in "(*†‡" else None


def _read_note(segments: Sequence[Segment], index: int, starts: Collection[int]) -> list[Segment]:
    """Return the label and the lines of a note; nothing if it is a row of a table."""
    lines = [segments[index]]
    for position in range(index + 1, min(len(segments), index + _NOTE_SEGMENTS_MAX)):
        segment, previous = segments[position], lines[-1]
        drop = previous.baseline - segment.baseline
        if abs(drop) < 0.6 * segment.size:
            if (
                segment.left - previous.right
                > (5 if len(lines) == 1 and " " not in previous.text else 1.5) * segment.size
            ):
                return []
        elif (
            position in starts
            or not 0 < drop < 1.5 * segment.size
            or abs(segment.size - previous.size) > 0.05 * segment.size
            or segment.left > previous.right
        ):
            break
        lines.append(segment)
    return lines
