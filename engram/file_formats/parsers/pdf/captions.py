"""Repeats the caption of a table, which often has its unit, above the part in the next column or page."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from engram.file_formats.parsers.pdf.layout import Segment, group_lines, join_text
from engram.file_formats.parsers.pdf.tables import Table

CONTINUED: Final = re.compile(
    r"[-\u2013—,: (\[]{1,4}(?:continued|concluded|cont(?:['\u2019]?d)?\.?)[)\]]?$", re.IGNORECASE
)

_TABLES_MAX: Final = 30
"""On one page. Each looks at all its segments."""
_CHARACTERS_MAX: Final = 120
_LINES_MAX: Final = 3
_NUMBER_END_MAX: Final = 10
"""As in "Table 12. Prices."."""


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
    return len(line) <= _CHARACTERS_MAX and not line[0].islower() and not is_sentence
