"""Puts the caption of a table, which often has its unit, above it, and above its part in the next column or page."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import inf
from typing import Final

from engram.file_formats.parsers.pdf.layout import Segment, group_lines, join_text, remove_segments
from engram.file_formats.parsers.pdf.tables import Table

CONTINUED: Final = re.compile(
    r"[-\u2013—,: (\[]{1,4}(?:continued|concluded|cont(?:['\u2019]?d)?\.?)[)\]]?$", re.IGNORECASE
)

_LABEL: Final = re.compile(
    r"(?i:Tab(?:le|elle|leau|ella|ela|el|la|\.)) ?[A-Z]?[\dIVX][\d.IVX-]{0,6}(?:[.:]|$| ?[|—\u2013-]| [A-Z])"
)
"""Unlike "Table 2 shows"."""
_WRAPPED_SEGMENTS_MAX: Final = 30
_TABLES_MAX: Final = 30
"""On one page. Each looks at all its segments."""
_CHARACTERS_MAX: Final = 120
_LINES_MAX: Final = 3
_NUMBER_END_MAX: Final = 10
"""As in "Table 12. Prices."."""


def attach_captions(segments: list[Segment], tables: Mapping[Segment, Table]) -> list[Segment]:
    """Return the segments with each numbered caption as one, and above its table even if it is printed below."""
    if not 0 < len(tables) <= _TABLES_MAX:
        return segments
    captions: dict[Segment, list[Segment]] = {}
    for index in [index for index, each in enumerate(segments) if _LABEL.match(each.text)]:
        lines = _read_paragraph(segments[index : index + _WRAPPED_SEGMENTS_MAX])
        gaps = {place: _measure_gap(lines, table) for place, table in tables.items()}
        place = min(gaps, key=gaps.__getitem__)
        if gaps[place] < 4 * lines[0].size and (place not in captions or lines[0].baseline > place.baseline):
            captions[place] = lines
    before: dict[Segment, Segment] = {}
    for place, lines in captions.items():
        text = " ".join("".join([each.text + each.ending for each in lines]).split())
        caption = replace(lines[0], text=text, right=max(each.right for each in lines), ending="\n")
        caption.baseline = max(lines[-1].baseline, place.baseline + caption.size)
        before[lines[0] if lines[0].baseline > place.baseline else place] = caption
    result: list[Segment] = []
    for segment in segments:
        if segment in before and result and "\n" not in result[-1].ending:
            result[-1].ending += "\n"
        result += [before[segment], segment] if segment in before else [segment]
    return remove_segments(result, {each for lines in captions.values() for each in lines})


def _read_paragraph(segments: Sequence[Segment]) -> list[Segment]:
    """Return the first segments that go on in one size. A unit in brackets keeps its line, as a long caption may be cut."""
    lines = [segments[0]]
    for segment in segments[1:]:
        drop, size = lines[-1].baseline - segment.baseline, lines[0].size
        is_beside = abs(drop) < 0.5 * size and abs(segment.left - lines[-1].right) < 3 * size
        is_below = 0.5 * size < drop < 1.5 * size and segment.left < lines[-1].right
        is_below = is_below and abs(segment.size - size) < 0.05 * size
        is_unit = segment.text[0] in "([" and segment.text[-1] in ")]"
        if not (is_beside or is_below) or is_unit or _LABEL.match(segment.text):
            break
        lines.append(segment)
    return lines


def _measure_gap(lines: Sequence[Segment], table: Table) -> float:
    left, bottom, right, top = table.box
    gap = max(lines[-1].baseline - top, bottom - lines[0].baseline)
    return gap if gap > 0 and any(left < each.right and each.left < right for each in lines) else inf


class Captions:
    """Remembers the last table."""

    def __init__(self) -> None:
        self._lines: list[str] = []
        self._header: list[list[str]] = []
        self._page_index = -1
        self._last_page: Sequence[Segment] = ()

    def find_missing(
        self, segments: Sequence[Segment], tables: Mapping[Segment, Table], page_index: int
    ) -> dict[Segment, str]:
        """Return what the tables lack of their captions. Each is among the segments as the blank one that is its key."""
        missing: dict[Segment, str] = {}
        last_page, self._last_page = self._last_page, segments
        if not 0 < len(tables) <= _TABLES_MAX:
            return missing
        for index, place in enumerate(segments):
            if not (table := tables.get(place)):
                continue
            lines = _read_caption(segments, table)
            header = table.rows[: table.header_count]
            is_next = page_index == self._page_index + 1 or (
                page_index == self._page_index and index and segments[index - 1] in tables
            )
            stems = [stem for line in lines if (stem := CONTINUED.sub("", line)) != line]
            says_so = any(old.casefold().startswith(stem.casefold()) for stem in stems for old in self._lines)
            if says_so or (is_next and header and header == self._header and not lines):
                missing[place] = "\n".join(
                    each for each in self._lines if each not in stems + lines and _is_title(each)
                )
            else:  # the first part may have been too short for a table
                firsts = [each.text for stem in stems for each in last_page if each.text.startswith(f"{stem} (")][-1:]
                self._lines, missing[place] = firsts or lines, "".join(firsts)
            self._header, self._page_index = header, page_index
        return missing


def _read_caption(segments: Sequence[Segment], table: Table) -> list[str]:
    """Return the last lines above the table."""
    lines: list[str] = []
    left, _, right, top = table.box
    near = [
        each for each in segments if 0 < each.baseline - top < 8 * each.size and left < each.right and each.left < right
    ]
    for line in group_lines(near)[::-1][:_LINES_MAX]:
        if line[0].baseline - top > (2 if lines else 4) * line[0].size:
            break
        lines.insert(0, join_text(line))
        top = line[0].baseline
    return lines


def _is_title(line: str) -> bool:
    """Return whether the line is no part of a paragraph."""
    is_sentence = line.endswith((".", "。")) and not any(map(str.isdigit, line[:_NUMBER_END_MAX]))
    return bool(_LABEL.match(line)) or (len(line) <= _CHARACTERS_MAX and not line[0].islower() and not is_sentence)
