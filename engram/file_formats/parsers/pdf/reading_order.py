"""Tells columns of prose from other text, and brings values that were printed onto a template to their labels."""

from collections import defaultdict
from collections.abc import Sequence
from itertools import chain, groupby, pairwise
from typing import Final

from engram.file_formats.parsers.pdf.layout import LINE_BREAK_HYPHEN, Box, Segment, group_lines, remove_segments

_PROSE_LINES_MIN: Final = 4
_PROSE_CHARACTERS_MIN: Final = 22
_LABEL_CHARACTERS_MAX: Final = 60
_BOX_SEGMENTS_MAX: Final = 5


def is_one_column(segments: Sequence[Segment]) -> bool:
    """Return whether each segment stands below the one before, so that there is nothing to arrange."""
    return all(upper.baseline - lower.baseline > 0.5 * lower.size for upper, lower in pairwise(segments))


def is_prose(lines: Sequence[Segment]) -> bool:
    """Return whether lines, from top to bottom, are running text: most are long, and many begin within a sentence."""
    if len(lines) < _PROSE_LINES_MIN:
        return False
    long = [each for each in lines if len(each.text) >= _PROSE_CHARACTERS_MIN]
    within = sum(each.text[0].isalpha() and not each.text[0].isupper() for each in long)
    return len(long) >= 0.7 * len(lines) and within >= 0.4 * len(lines)


def split_zones(segments: Sequence[Segment]) -> list[list[Segment]]:
    """Return the parts of the page that no table crosses: each column that has prose, and all the rest."""
    flows: list[list[Segment]] = [[]]
    for segment in segments:
        if flows[-1] and segment.baseline - flows[-1][-1].baseline > 12 * segment.size:
            flows.append([])
        flows[-1].append(segment)

    width = max([each.right for each in segments], default=0) - min([each.left for each in segments], default=0)
    zones: list[list[Segment]] = [[]]
    for flow in flows:
        if paragraphs := [
            lines for lines in _find_paragraphs(flow) if _measure(lines).right - _measure(lines).left < 0.6 * width
        ]:
            zones += _split_at_gutter(flow, list(map(_measure, paragraphs)), width)
        else:
            zones[0] += flow
    return zones


def _measure(lines: Sequence[Segment]) -> Box:
    return Box(
        min(each.left for each in lines), lines[-1].baseline, max(each.right for each in lines), lines[0].baseline
    )


def _split_at_gutter(flow: list[Segment], paragraphs: Sequence[Box], width: float) -> list[list[Segment]]:
    """Return the two columns apart if the page draws their paragraphs in turns."""
    wide = [each for each in paragraphs if each.right - each.left > 0.38 * width]
    gutter = max((each.left for each in wide), default=0) - 0.02 * width
    if not any(each.right < gutter for each in wide):
        return [flow]
    return [[each for each in flow if each.left < gutter], [each for each in flow if each.left >= gutter]]


def separate_columns(segments: list[Segment]) -> list[Segment]:
    """Return the segments with columns of prose one after the other, if the page draws them line by line."""
    lines: list[list[Segment]] = []
    for segment in segments:
        if lines and abs(lines[-1][-1].baseline - segment.baseline) < 0.4 * segment.size:
            lines[-1].append(segment)
        else:
            lines.append([segment])
    result: list[Segment] = []
    for count, group in groupby(lines, len):
        block = list(group)
        columns = list(zip(*block, strict=True))
        if (
            count > 1
            and all(map(is_prose, columns))
            and all(
                max(each.right for each in left) < min(each.left for each in right) for left, right in pairwise(columns)
            )
        ):
            block = [[each] for column in columns for each in column]
            for (segment,) in block:
                segment.ending = segment.ending if segment.ends_line else "\n"
        result += chain.from_iterable(block)
    return result


def move_values_to_labels(segments: Sequence[Segment], boxes: Sequence[list[Segment]]) -> list[Segment]:
    """Return the segments, with each short text that was drawn apart from its label after that label."""
    fixed = {each for lines in [*_find_paragraphs(segments), *boxes] if len(lines) > 1 for each in lines}
    order = {segment: index for index, segment in enumerate(segments)}
    labels = {
        value: label
        for line in group_lines(segments, tolerance=0.6)
        for label, value in pairwise(line)
        if order[value] != order[label] + 1 and value not in fixed and label not in fixed and value.start >= 0
    }
    tail = _find_overlay(segments)
    is_overlay = len(tail) > 1 and sum(each in labels and labels[each] not in tail for each in tail) >= 0.7 * len(tail)
    values: dict[Segment, list[Segment]] = defaultdict(list)
    for value, label in labels.items():
        is_late = (
            is_overlay and value in tail and order[value] > order[label] and len(label.text) <= _LABEL_CHARACTERS_MAX
        )
        if (awaits_value(label) or is_late) and not value.text.endswith(":"):
            values[label].append(value)
    return insert_after(remove_segments(segments, {each for moved in values.values() for each in moved}), values)


def awaits_value(label: Segment) -> bool:
    """Return whether a colon, dots or a line to write on follow the words."""
    return label.text.endswith(":") or "___" in label.ending or ".." in label.ending.replace(" ", "")


def gather_boxes(segments: Sequence[Segment], boxes: Sequence[list[Segment]]) -> list[Segment]:
    """Return the segments, with the few in each box of a form on one line, from top to bottom."""
    followers = {box[0]: box[1:] for box in boxes if 1 < len(box) <= _BOX_SEGMENTS_MAX}
    kept = remove_segments(segments, {each for rest in followers.values() for each in rest})
    for first in followers:
        first.ending = "\n"
    return insert_after(kept, followers)


def insert_after(segments: Sequence[Segment], followers: dict[Segment, list[Segment]]) -> list[Segment]:
    """Return the segments, each with its followers, and theirs, on its line."""
    result, waiting = [], list(reversed(segments))
    while waiting:
        result.append(segment := waiting.pop())
        if added := followers.pop(segment, None):
            ending = "\n" if segment.ends_line else " "
            for each in (segment, *added):
                each.ending = LINE_BREAK_HYPHEN if LINE_BREAK_HYPHEN in each.ending else " "
            added[-1].ending = ending
            waiting += reversed(added)
    return result


def _find_overlay(segments: Sequence[Segment]) -> set[Segment]:
    """Return what is drawn after the last step back up the page."""
    for index in range(len(segments) - 1, 0, -1):
        if segments[index].baseline - segments[index - 1].baseline > 0.6 * segments[index].size:
            return set(segments[index:])
    return set()


def _find_paragraphs(segments: Sequence[Segment]) -> list[list[Segment]]:
    runs: list[list[Segment]] = [[]]
    for upper, lower in pairwise(segments):
        runs[-1].append(upper)
        if not (
            0 < upper.baseline - lower.baseline < 2.2 * lower.size and abs(upper.left - lower.left) < 3 * lower.size
        ):
            runs.append([])
    runs[-1] += segments[-1:]
    return list(filter(is_prose, runs))
