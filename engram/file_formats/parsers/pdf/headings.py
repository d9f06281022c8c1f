"""Finds headings, by their size or by the bookmarks. In doubt a line is none: each heading ends a passage."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from math import inf
from typing import Final, NamedTuple

from engram.file_formats.markup import format_heading
from engram.file_formats.parsers.pdf.captions import CONTINUED
from engram.file_formats.parsers.pdf.layout import Box, Segment, join_text
from engram.file_formats.parsers.pdf.tables import IsBold

_CHARACTERS_MAX: Final = 120
_LINES_MAX: Final = 3
_PER_PAGE_MAX: Final = 6
_LETTERS_MIN: Final = 3
_TITLE_LOOKAHEAD: Final = 5
_TITLE_CHARACTERS_MAX: Final = 80
_BOLD_DEPTH: Final = 6
"""Below all numbered headings."""
_CAPTION: Final = re.compile(r"(?:Tab|Fig|Abb|Chart|Exhibit)\w*\.? ?[A-Z]?\d")
_PROSE_CHARACTERS_MIN: Final = 40
_CAPITALS: Final = re.compile(r"[A-ZÀ-ÞА-Я][^a-z]{3,}(?:$|[Cc]ont)")
_NUMBER: Final = re.compile(
    r"(?:§ ?|(?:Article|Section|Chapter|Item|Part|Note)\s)?(\d{1,2}(?:\.\d{1,2}){0,3})[A-Z]?\.?(?!\w)", re.IGNORECASE
)
_NUMBERED: Final = re.compile(rf"{_NUMBER.pattern}[\s:—-]+[^\W\d]", re.IGNORECASE)
_CHAPTER: Final = re.compile(r"(?!Page|Seite)\w+ \d+", re.IGNORECASE)
_NO_LETTERS: Final = re.compile(r"[\W\d_]+")


_Found = tuple[list[Segment], str, tuple[float, int]]
"""The lines of a heading, its text and its rank."""


class Heading(NamedTuple):
    """A heading, and the segments that it takes from the running text."""

    segments: list[Segment]
    markdown: str


class Outline:
    """Follows the headings of a document from page to page."""

    def __init__(self, bookmarks: Iterable[tuple[int, int, str]]) -> None:
        """`bookmarks` have the index of their page, their depth and their title."""
        self.body_size = self._page_size = 0.0
        self._characters_by_size: Counter[float] = Counter()
        self._bookmarks: dict[int, dict[str, int]] = defaultdict(dict)
        for page_index, depth, title in bookmarks:
            self._bookmarks[page_index][_to_letters(title)] = depth
        self._ranks: list[tuple[float, int]] = []
        """Of the open headings: the size, and for headings of one size the negative depth."""
        self._last_pages: dict[tuple[str, int], int] = {}

    def measure(self, segments: Iterable[Segment]) -> None:
        """Learn the size of ordinary text from one more page."""
        sizes: dict[float, int] = defaultdict(int)
        for segment in segments:
            if ".." not in segment.ending:  # the labels of a long table would outweigh the prose
                sizes[segment.size] += len(segment.text)
        for size, count in sizes.items():
            self._characters_by_size[round(size * 2) / 2] += count
        self.body_size = max(self._characters_by_size, key=self._characters_by_size.__getitem__, default=0)
        self._page_size = max(sizes, key=sizes.__getitem__, default=0)

    def find_headings(self, segments: Sequence[Segment], page_index: int, page: Box, is_bold: IsBold) -> list[Heading]:
        """Return the headings among the segments, in which a blank one stands for each table."""
        bookmarks = self._bookmarks.get(page_index, {})
        size_min = 1.14 * max(self.body_size, min(self._page_size, 1.3 * self.body_size))
        bottom = min([each.baseline for each in segments], default=0)
        found, end = [], 0
        for index, segment in enumerate(segments):
            is_plain = (
                segment.size < size_min and not bookmarks and not (_NUMBER.match(segment.text) and is_bold(segment))
            )
            if index < end or (is_plain and not _may_be_title(segments, index, is_bold)):
                continue
            lines = _read_lines(segments, index, is_bold)
            end = index + len(lines)
            text = join_text(lines)
            if not _can_be_heading(segments, index, end, text):
                continue
            depth = self._find_depth(lines, text, bookmarks, size_min, is_bold)
            if depth is None and segment.size > 0.85 * self.body_size and _may_be_title(segments, index, is_bold):
                depth = _find_title_depth(segments, index, end, is_bold)
            is_footer = lines[-1].baseline <= bottom < page.bottom + 0.15 * (
                page.top - page.bottom
            ) and not _NUMBERED.match(text)
            if depth is not None and not self._is_running(segment, text, page_index, page) and not is_footer:
                found.append((lines, text, (round(segment.size * 2) / 2, -depth)))
        return [
            Heading(lines, format_heading(self._open(rank), CONTINUED.sub("", text)))
            for lines, text, rank in _thin_out(found, segments)
        ]

    def _find_depth(
        self, lines: Sequence[Segment], text: str, bookmarks: dict[str, int], size_min: float, is_bold: IsBold
    ) -> int | None:
        """Return how deep the heading is among those of its size; None if it is no heading."""
        number = _NUMBERED.match(text)
        stands_out = lines[0].size >= size_min or (
            _is_all_bold(lines, is_bold) if text[0].isdigit() else is_bold(lines[0])
        )
        depth = bookmarks.get(_to_letters(text))
        if depth is not None and (stands_out or lines[0].size > 1.03 * self.body_size):
            return depth + 1
        if (
            number
            and number[0][-1].isupper()
            and stands_out
            and lines[0].size >= 0.95 * self.body_size
            and not text.endswith((",", ";"))
        ):
            return number[1].count(".") + text[0].isdigit()  # "1." is below "Part 1"
        return 1 if lines[0].size >= size_min and not text.endswith((".", ",", ";")) and not text[0].islower() else None

    def _is_running(self, segment: Segment, text: str, page_index: int, page: Box) -> bool:
        """Return whether the line is in the margin, or stood at the same height on one of the last two pages."""
        is_numbered = bool(_NUMBERED.match(text))
        key = (text if is_numbered else _to_letters(text), round(segment.baseline / 4))
        is_repeated = self._last_pages.get(key, -inf) >= page_index - 2 and not _CHAPTER.fullmatch(text)
        self._last_pages[key] = page_index
        margin = 0.06 * (page.top - page.bottom)
        is_in_margin = not page.bottom + margin < segment.baseline < page.top - margin
        return is_repeated or (is_in_margin and not is_numbered and segment.size < 1.35 * self.body_size)

    def _open(self, rank: tuple[float, int]) -> int:
        while self._ranks and self._ranks[-1] <= rank:
            self._ranks.pop()
        self._ranks.append(rank)
        return len(self._ranks)


def _thin_out(found: list[_Found], segments: Sequence[Segment]) -> list[_Found]:
    """Return only the largest and the numbered ones of too many headings, as the values of a form in a larger font would be."""
    if len(found) <= _PER_PAGE_MAX:
        return found
    largest = max(rank for _, _, rank in found)
    kept = [each for each in found if each[2] == largest or _NUMBERED.match(each[1])]
    has_text = 4 * sum(len(text) for _, text, _ in kept) < sum(len(each.text) for each in segments)
    return kept if has_text or len(kept) == 1 else []


def _read_lines(segments: Sequence[Segment], index: int, is_bold: IsBold) -> list[Segment]:
    """Return the segment and those after it that go on in its style."""
    lines = [segments[index]]
    for position in range(index + 1, len(segments)):
        segment, previous = segments[position], lines[-1]
        drop = previous.baseline - segment.baseline
        is_beside = abs(drop) < 0.3 * segment.size and 0 < segment.left - previous.right < 4 * segment.size
        is_below = 0 < drop < 1.5 * segment.size and segment.left < previous.right and not _NUMBERED.match(segment.text)
        if (
            abs(segment.size - previous.size) > 0.03 * segment.size
            or not (is_beside or is_below)
            or is_bold(segment) != is_bold(previous)
        ):
            break
        lines.append(segment)
    return lines


def _can_be_heading(segments: Sequence[Segment], start: int, end: int, text: str) -> bool:
    first, last = segments[start], segments[end - 1]
    if (
        len(text) > _CHARACTERS_MAX
        or first.baseline - last.baseline > _LINES_MAX * 1.2 * first.size
        or not first.is_upright
    ):
        return False
    letter_count = sum(map(str.isalpha, text))
    goes_on = last.ending == " " and text[:1].isdigit()  # the wrapped label of a numbered row
    if goes_on or (start and not segments[start - 1].ends_line):
        return False
    shares_line = any(
        abs(other.baseline - own.baseline) < 0.5 * own.size
        for own, others in ((first, segments[max(0, start - 1) : start]), (last, segments[end : end + 1]))
        for other in others
    )
    return letter_count >= max(_LETTERS_MIN, len(text) / 2.5) and not shares_line and first.start >= 0


def _may_be_title(segments: Sequence[Segment], index: int, is_bold: IsBold) -> bool:
    """Return whether a line of ordinary size has space above it, and is bold or in capitals, as small capitals are too."""
    segment = segments[index]
    if index and -1 < segments[index - 1].baseline - segment.baseline < 1.45 * segment.size:
        return False
    return (
        len(segment.text) <= _TITLE_CHARACTERS_MAX
        and segment.text[0].isupper()
        and (bool(_CAPITALS.match(segment.text)) or is_bold(segment))
    )


def _find_title_depth(segments: Sequence[Segment], start: int, end: int, is_bold: IsBold) -> int | None:
    """Return the depth of lines that stand above the middle of a text or table, or are bold above a paragraph; else None."""
    first, last, text = segments[start], segments[end - 1], CONTINUED.sub("", join_text(segments[start:end]))
    if text.endswith((".", ",", ";", ":")):
        return None
    below = [each for each in segments[end : end + _TITLE_LOOKAHEAD] if each.baseline < last.baseline]
    has_body = any(not each.size or len(each.text) > _PROSE_CHARACTERS_MIN for each in below)
    if not has_body or last.baseline - below[0].baseline > 5 * last.size:
        return None
    left, right = min(each.left for each in below), max(each.right for each in below)
    stands_out = last.left - left > 2 * last.size or all(each.size < 0.92 * last.size for each in below)
    is_centered = stands_out and abs((left + right) / 2 - last.center) < last.size
    if is_centered and text.isupper():
        return 1 if is_bold(first) else 2
    is_all_bold = not last.marks and _is_all_bold(segments[start:end], is_bold)
    is_above_text = len(below[0].text) > _PROSE_CHARACTERS_MIN and not is_bold(below[0])
    if not (is_all_bold and is_above_text) or _CAPTION.match(text) or len(text) > _TITLE_CHARACTERS_MAX:
        return None
    return _BOLD_DEPTH - text.isupper() if is_centered or last.left < below[0].left + 1 else None


def _is_all_bold(lines: Sequence[Segment], is_bold: IsBold) -> bool:
    """Return whether the end is bold too. A row of a form or a clause often has only its number and first words in bold."""
    last = lines[-1]
    end = last.start + len(CONTINUED.sub("", last.text)) - 1
    return is_bold(lines[0]) and (bool(last.marks) or is_bold(replace(last, start=max(last.start, end))))


def _to_letters(text: str) -> str:
    return _NO_LETTERS.sub("", text).casefold()
