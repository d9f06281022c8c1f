"""Turns the pages of a document into Markdown, one after the other."""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import pairwise, takewhile
from typing import Final

from pypdfium2 import raw

from engram.file_formats.markup import format_checkbox, format_text
from engram.file_formats.parsers.pdf.captions import Captions, attach_captions
from engram.file_formats.parsers.pdf.characters import Characters
from engram.file_formats.parsers.pdf.checkboxes import insert_checkboxes, read_checkboxes
from engram.file_formats.parsers.pdf.columns import find_aligned_tables
from engram.file_formats.parsers.pdf.fields import read_fields
from engram.file_formats.parsers.pdf.footnotes import extract_footnotes
from engram.file_formats.parsers.pdf.forms import fill_labels
from engram.file_formats.parsers.pdf.graphics import Graphics, read_graphics
from engram.file_formats.parsers.pdf.grids import find_grids
from engram.file_formats.parsers.pdf.headings import Outline
from engram.file_formats.parsers.pdf.layout import LINE_BREAK_HYPHEN, Box, Segment, remove_segments
from engram.file_formats.parsers.pdf.picture_boxes import read_picture_boxes
from engram.file_formats.parsers.pdf.printed_forms import has_amounts, is_printed_form, is_table_of_form, read_by_line
from engram.file_formats.parsers.pdf.reading_order import (
    gather_boxes,
    is_one_column,
    move_values_to_labels,
    separate_columns,
    split_zones,
)
from engram.file_formats.parsers.pdf.segments import has_right_to_left, read_segments
from engram.file_formats.parsers.pdf.tables import Table
from engram.file_formats.unread import UnreadKind

_SCAN_SHARE_MIN: Final = 0.7
_PICTURE_SHARE_MIN: Final = 0.02
"""Of the page. Smaller ones are logos and icons."""
_STAMP_CHARACTERS_MAX: Final = 100
_MARGIN_LINES_MAX: Final = 4
"""So many lines of running headers and footers may stand between the two parts of a table."""

_BOXES: Final = {"☐": format_checkbox(is_checked=False), **dict.fromkeys("☑☒", format_checkbox(is_checked=True))}
_SURROGATE: Final = re.compile("[\ud800-\udbff]")
_BREAK_AFTER_NUMBER: Final = re.compile(r"-(?<=\d-) ?\r?\n(?=[^\W_])")


class PageReader:
    """Keeps what goes on from page to page: the headings, and the last table."""

    def __init__(self, form: object, outline: Outline, unread: Counter[UnreadKind]) -> None:
        self._form, self._outline, self._unread = form, outline, unread
        self._open_table: Table | None = None
        self._captions = Captions()

    def read(self, page: object, text_page: object, page_index: int) -> str:
        """Return the Markdown of the next page."""
        characters = Characters(text_page)
        turns = characters.count_turns()
        fields = read_fields(page, self._form, turns, self._unread)
        previous_table, self._open_table = self._open_table, None
        if not fields and not characters.text.strip():
            return ""
        box = _read_box(page).turn(turns)
        graphics, hidden = read_graphics(page, turns, len(characters.text))
        if hidden:
            self._unread["hidden_parts"] += characters.hide(hidden)
        characters.map_symbols()
        checkboxes = read_checkboxes(graphics, characters, turns, fields)
        checkboxes |= {} if fields else read_picture_boxes(graphics.pictures, graphics.picture_handles)
        segments = read_segments(characters, turns, graphics.verticals, graphics.find_dashes(), has_fields=bool(fields))
        segments = insert_checkboxes(segments, checkboxes) if checkboxes else segments
        self._unread["unknown_symbols"] += characters.unknown_count
        self._count_pictures(graphics.pictures, box, len(characters.text) + sum(len(each.text) for each in fields))
        self._outline.measure(segments)
        segments, notes = extract_footnotes(segments, self._outline.body_size)
        segments, filled = fill_labels(segments, fields) if fields else (segments, set())
        tables: dict[Segment, Table] = {}
        if not is_one_column(segments):
            segments, tables = self._arrange(segments, filled, characters, graphics, previous_table)
        segments = attach_captions(segments, tables)
        captions = self._captions.find_missing(segments, tables, page_index)
        blocks = {
            place: f"{format_text(captions.get(place, ''))}\n\n{table.format()}".lstrip("\n")
            for place, table in tables.items()
        }
        if headings := self._outline.find_headings(
            [each for each in segments if each not in filled], page_index, box, characters.is_bold
        ):
            blocks.update((heading.segments[0], heading.markdown) for heading in headings)
            segments = remove_segments(segments, {each for heading in headings for each in heading.segments[1:]})
        return _finish("\n\n".join([*_write_blocks(segments, blocks), *notes]))

    def _arrange(
        self,
        segments: list[Segment],
        filled: set[Segment],
        characters: Characters,
        graphics: Graphics,
        previous: Table | None,
    ) -> tuple[list[Segment], dict[Segment, Table]]:
        """Return the segments in reading order, and the tables by the blank ones in their places. Right-to-left text keeps PDFium's order."""
        can_move = not filled and not has_right_to_left(characters.text)
        segments = separate_columns(segments) if can_move else segments
        tables, boxes = find_grids(segments, graphics.horizontals, graphics.verticals, characters.is_bold)
        has_questions = bool(graphics.verticals.all) and is_printed_form(segments, tables)
        is_form = can_move and has_questions
        tables = list(filter(is_table_of_form, tables)) if is_form else tables
        taken = set[Segment]().union(*boxes, *(table.segments for table in tables))
        for zone in split_zones([each for each in segments if each not in taken]):
            aligned = find_aligned_tables(zone, graphics, characters.is_bold)
            tables += [each for each in aligned if not is_form or (is_table_of_form(each) and has_amounts(each))]
        if is_form:
            segments, places = self._take_tables(segments, tables, previous)
            return gather_boxes(read_by_line(segments, graphics.verticals, characters.is_bold, boxes), boxes), places
        if can_move:
            segments, places = self._take_tables(segments, tables, previous)
            return move_values_to_labels(gather_boxes(segments, boxes), boxes, graphics.horizontals), places
        tables = [  # the value of a field has its label, and must not get the name of a column as well
            table
            for table in tables
            if (table.is_regular or not has_questions)
            and 10 * len(filled.intersection(table.segments)) < len(table.rows)
            and not any(has_right_to_left(each.text) for each in table.segments)
        ]
        return self._take_tables(segments, tables, previous)

    def _take_tables(
        self, segments: list[Segment], tables: Sequence[Table], previous: Table | None
    ) -> tuple[list[Segment], dict[Segment, Table]]:
        """Return the segments with a blank one in the place of each table, and the tables by these."""
        places: dict[Segment, Table] = {}
        if not tables:
            return segments, places
        tables = sorted(tables, key=lambda table: -table.box.top)
        first, last = tables[0], min(tables, key=lambda table: table.box.bottom)
        if previous and _count_lines(each for each in segments if each.baseline > first.box.top) <= _MARGIN_LINES_MAX:
            first.continue_from(previous)
        for upper, lower in pairwise(tables):  # a subtotal or the name of a group has interrupted one table
            if not lower.header_count and 0 < upper.box.bottom - lower.box.top < 8 * lower.segments[0].size:
                lower.continue_from(upper)
        if _count_lines(each for each in segments if each.baseline < last.box.bottom) <= _MARGIN_LINES_MAX:
            self._open_table = last
        owners = {segment: table for table in tables for segment in table.segments}
        result, written = [], set[int]()
        for segment in segments:
            if (table := owners.get(segment)) and id(table) not in written:
                written.add(id(table))
                result.append(
                    place := Segment(" ", table.box.left, table.box.right, table.box.top, 0, is_upright=False)
                )
                places[place] = table
            result.append(segment)
        return remove_segments(result, owners), places

    def _count_pictures(self, pictures: Iterable[Box], page: Box, character_count: int) -> None:
        shares = [picture.intersect(page).area / (page.area or 1) for picture in pictures]
        if sum(shares) >= _SCAN_SHARE_MIN and character_count <= _STAMP_CHARACTERS_MAX:
            self._unread["stamped_scans"] += 1
        else:  # behind text, a picture of the whole page is a background, or a scan that OCR has read
            self._unread["pictures"] += sum(_PICTURE_SHARE_MIN <= share < 1.3 * _SCAN_SHARE_MIN for share in shares)


def _read_box(page: object) -> Box:
    rectangle = raw.FS_RECTF()
    raw.FPDF_GetPageBoundingBox(page, rectangle)
    return Box(rectangle.left, rectangle.bottom, rectangle.right, rectangle.top)


def _count_lines(segments: Iterable[Segment]) -> int:
    return len({round(each.baseline / 4) for each in segments})


def _write_blocks(segments: Iterable[Segment], blocks: dict[Segment, str]) -> list[str]:
    """Return the running text, and the blocks that stand in the place of some segments."""
    written: list[str] = []
    texts: list[str] = []
    for segment in segments:
        if segment in blocks:
            written += [_write_lines(texts), blocks[segment]]
            texts = []
        else:
            texts += (segment.text, segment.ending)
    return list(filter(None, [*written, _write_lines(texts)]))


def _write_lines(texts: Iterable[str]) -> str:
    text = "".join(texts).rstrip()
    if "-" in text:
        text = _BREAK_AFTER_NUMBER.sub("-", text)
    return format_text(text) if any(sign in text for sign in "#|`[") else text


def _finish(text: str) -> str:
    if text.isascii():
        return text
    for box, written in _BOXES.items():
        text = text.replace(box, written)
    parts = text.split(LINE_BREAK_HYPHEN)
    if len(parts) > 1:
        compounds = {word.strip(".,;:()").lower() for word in text.split() if "-" in word}
        text = parts[0] + "".join(
            [_choose_hyphen(before, after, compounds) + after for before, after in pairwise(parts)]
        )
    if not _SURROGATE.search(text):
        return text
    return text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")  # joins pairs of surrogates


def _choose_hyphen(before: str, after: str, compounds: set[str]) -> str:
    """Return nothing if a hyphen at the end of a line only divides a word, as in "writ-ten".

    "XK-4471" and "non-GAAP" keep it, and so does a word that the page also has with a hyphen within a line.
    """
    left = "".join(takewhile(str.isalnum, reversed(before)))[::-1]
    right = "".join(takewhile(str.isalnum, after))
    is_word = right.isalpha() and left.isalpha() and (right[0].islower() or (left + right).isupper())
    return "" if is_word and f"{left}-{right}".lower() not in compounds else "-"
