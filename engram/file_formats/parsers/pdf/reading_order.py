"""Tells columns of prose from other text, and brings values that were printed onto a template to their labels."""

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Sequence
from itertools import groupby, pairwise
from typing import Final

from engram.file_formats.parsers.pdf.layout import LINE_BREAK_HYPHEN, Rules, Segment, group_lines, remove_segments

_PROSE_LINES_MIN: Final = 4
_PROSE_CHARACTERS_MIN: Final = 22
_LABEL_CHARACTERS_MAX: Final = 60
_BOX_SEGMENTS_MAX: Final = 5
_ITEM: Final = re.compile(r"\(?(?:\d{1,2}[a-z]?|[a-z])[.)]?(?:$| +[A-Z])|[☐☒\[]")
"""The number or the box with which a line of a form begins."""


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

    if len(flows) == 1:
        return flows
    width = max([each.right for each in segments]) - min([each.left for each in segments])
    zones: list[list[Segment]] = [[]]
    for flow in flows:
        if any(max([each.right - each.left for each in lines]) < 0.6 * width for lines in _find_paragraphs(flow)):
            zones.append(flow)
        else:
            zones[0] += flow
    return zones


def separate_columns(segments: list[Segment]) -> list[Segment]:
    """Return the segments with two or three columns of prose one after the other, if the page draws their lines in turns."""
    long = [each for each in segments if len(each.text) >= _PROSE_CHARACTERS_MIN]
    turn_count = sum([upper.right < lower.left or lower.right < upper.left for upper, lower in pairwise(long)])
    if turn_count < max(_PROSE_LINES_MIN, len(long) / 2):
        return segments
    left, right = min(each.left for each in long), max(each.right for each in long)
    for count in (3, 2):
        gutters = [left + (right - left) * index / count for index in range(1, count)]
        places = {each: bisect_left(gutters, each.left + 2 * each.size) for each in segments}
        spanning = {each for each in segments if bisect_left(gutters, each.right - 2 * each.size) > places[each]}
        columns = [
            [each for each in segments if places[each] == index and each not in spanning] for index in range(count)
        ]
        if all(3 * sum(map(len, _find_paragraphs(column))) > len(column) for column in columns):
            blocks = groupby(segments, spanning.__contains__)
            return _reorder(segments, [each for _, block in blocks for each in sorted(block, key=places.__getitem__)])
    return segments


def _reorder(old: Sequence[Segment], new: list[Segment]) -> list[Segment]:
    successors = dict(pairwise(old))
    for segment, following in pairwise(new):
        if successors.get(segment) is not following and not segment.ends_line:
            segment.ending = "\n"
    return new


def move_values_to_labels(
    segments: Sequence[Segment], boxes: Sequence[list[Segment]], horizontals: Rules
) -> list[Segment]:
    """Return the segments, with each short text that was drawn apart from its label after that label."""
    order = {segment: index for index, segment in enumerate(segments)}
    labels = {
        value: label
        for line in group_lines(segments, tolerance=0.6)
        for label, value in pairwise(line)
        if order[value] != order[label] + 1 and value.start >= 0 and label.size
    }
    if not labels:
        return list(segments)
    gathered = [box for box in boxes if 1 < len(box) <= _BOX_SEGMENTS_MAX]
    fixed = {each for lines in [*_find_paragraphs(segments), *gathered] for each in lines}
    labels = {value: label for value, label in labels.items() if value not in fixed and label not in fixed}
    tail = _find_overlay(segments)
    is_overlay = len(tail) > 1 and sum(each in labels and labels[each] not in tail for each in tail) >= 0.7 * len(tail)
    values: dict[Segment, list[Segment]] = defaultdict(list)
    for value, label in labels.items():
        is_late = (
            is_overlay and value in tail and order[value] > order[label] and len(label.text) <= _LABEL_CHARACTERS_MAX
        )
        if (
            awaits_value(label) or is_late or _is_written_on_line(label, value, horizontals)
        ) and not value.text.endswith(":"):
            values[label].append(value)
    return insert_after(remove_segments(segments, {each for moved in values.values() for each in moved}), values)


def _is_written_on_line(label: Segment, value: Segment, horizontals: Rules) -> bool:
    """Return whether a rule that begins just after the label runs below the value, and is longer than an underline."""
    return any(
        -label.size < rule.start - label.right < 3 * label.size
        and rule.start < value.left + 1
        and rule.end - rule.start > value.right - value.left + value.size
        and rule.end > value.right - 1
        for rule in horizontals.find_between(value.baseline - 0.6 * value.size, value.baseline + 1)
    )


def awaits_value(label: Segment) -> bool:
    """Return whether a colon, dots or a line to write on follow the words."""
    return label.text.endswith(":") or "___" in label.ending or ".." in label.ending.replace(" ", "")


def unwrap_labels(segments: Sequence[Segment], labels: Collection[Segment], others: Collection[Segment]) -> None:
    """Put the lines of each label on one, so that its values stay with its start. It has none of `others`."""
    lower = None
    for segment in reversed(segments):
        if segment in labels:
            lower = segment
        elif lower and segment not in others and _wraps(segment, lower):
            segment.ending = LINE_BREAK_HYPHEN if LINE_BREAK_HYPHEN in segment.ending else " "
            lower = segment
        else:
            lower = None


def _wraps(upper: Segment, lower: Segment) -> bool:
    drop, indent = upper.baseline - lower.baseline, lower.left - upper.left
    if abs(drop) < 0.3 * lower.size:
        return indent > 0
    is_short = upper.right < lower.right or len(upper.text) < _PROSE_CHARACTERS_MIN
    is_item = _ITEM.match(lower.text) or (lower.text[0].isupper() and is_short)
    return 0 < drop < 1.5 * lower.size and -1 < indent < 3 * lower.size and not is_item and not awaits_value(upper)


def gather_boxes(segments: Sequence[Segment], boxes: Sequence[list[Segment]]) -> list[Segment]:
    """Return the segments, with the few in each box of a form on one line, from top to bottom."""
    followers = {box[0]: box[1:] for box in boxes if 1 < len(box) <= _BOX_SEGMENTS_MAX}
    if not followers:
        return list(segments)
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
