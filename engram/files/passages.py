"""Cuts the text of a file into passages that can be understood alone. None crosses a page or a heading.

A passage's id and its stored vectors go by its number. So the cuts of a stored file must never change: new ones need a new
`READER_VERSION`, and the earlier ones stay, as those of version 1 do in `legacy_passages`.
"""

import re
from collections import ChainMap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import starmap
from math import ceil
from typing import Final, NamedTuple

from engram.file_formats.detection import parse_suffix
from engram.file_formats.markup import format_footnote
from engram.files import blocks, legacy_passages
from engram.files.blocks import Block, Footnote, Heading, Table, Text
from engram.files.names import normalize_name
from engram.files.records import FileContent, FileHead, split_pages
from engram.files.table_notes import find_notes, select_notes
from engram.files.table_passages import find_caption, split_table
from engram.inference.chunking import split_text

PASSAGE_BYTES: Final = 800
"""Shorter ones lose their subject, and of longer ones too few fit a context. Footnotes may add as much again."""

HEADING_CHARACTERS_MAX: Final = 100
"""A longer line is text, too, whatever it begins with."""

SHORT_LINE_CHARACTERS: Final = 200
"""A line of at most this length is not cut: it may be a row, a field of a form, or a statement of a program."""

_NOT_WORD: Final = re.compile(r"[\W_]+")
_RAISED_DIGITS: Final = re.compile(r"(?=[⁰¹²³⁴-⁹])(?:(?<=[^\W\d⁰¹²³⁴-⁹]{3})|(?<=[0-9]))")
"""A search reads them as plain digits, which would join the word or number before them. Units such as km² are spared."""
_REFERENCE: Final = re.compile(r"(?:(?<=[^\n])|(?!\[\^[^\]\s]{1,64}\]:))\[\^([^\]\s]{1,64})\]")
"""With a colon, and at the start of a line, it is the footnote itself."""


class TextPassage(NamedTuple):
    """A passage, and where it is in its file."""

    text: str
    page: int | None
    headings: tuple[str, ...]
    """Those above it, the outermost first."""
    inherited_count: int = 0
    """How many of those are from earlier pages."""


def split_passages(name: str, text: str, file: FileHead | FileContent) -> Iterator[TextPassage]:
    """Yield the passages of the file `name` in order, without blank lines, and in Markdown without the targets of links."""
    if file.reader_version == 1:
        yield from starmap(TextPassage, legacy_passages.split_passages(text, file.format))
        return
    pages: Sequence[tuple[int | None, str]] = list(enumerate(split_pages(text), start=1)) or [(None, text)]
    outline, all_notes = _Outline(), _Footnotes(text, file.format)
    for number, page in pages:
        notes = all_notes if number is None else _Footnotes(page, file.format, all_notes)
        for headings, section in outline.split_sections(map(notes.resolve, _read_blocks(name, page, file.format))):
            for body in _split_section(section):
                yield from (TextPassage(each, number, headings, outline.inherited_count) for each in notes.attach(body))


def format_searched_text(file_name: str, passage: TextPassage) -> str:
    """Return what is indexed and embedded of a passage: the words of its file's name, its headings, and its text.

    The headings of earlier pages are left out: a title would be in every passage, and put each scrap of a page among the best.
    """
    stem = normalize_name(file_name.rpartition(".")[0] or file_name)
    text = passage.text if passage.text.isascii() else _RAISED_DIGITS.sub(" ", passage.text)
    text = text.replace("| ", "").replace(" |", "")  # the bars of a table would outweigh its words in a vector
    return "\n".join([_NOT_WORD.sub(" ", stem), *passage.headings[passage.inherited_count :], text])


class _Outline:
    """The headings above the place that is being read. They go on across pages."""

    def __init__(self) -> None:
        self._path: list[Heading] = []
        self._has_content = True
        self.inherited_count = 0

    def split_sections(self, page: Iterable[Block]) -> Iterator[tuple[tuple[str, ...], list[Block]]]:
        """Yield the headings above each section, and its blocks. A heading that has nothing below it is its own text."""
        section: list[Block] = []
        self.inherited_count = len(self._path)
        for block in page:
            if not isinstance(block, Heading):
                section.append(block)
            elif title := " ".join(block.title.split()):
                yield self._end_section(section, block.level)
                self._path = [each for each in self._path if each.level < block.level]
                self.inherited_count = min(self.inherited_count, len(self._path))
                self._path.append(Heading(block.level, title[:HEADING_CHARACTERS_MAX]))
                self._has_content = False
                section = [Text(title)] if len(title) > HEADING_CHARACTERS_MAX or _REFERENCE.search(title) else []
        yield self._end_section(section, 0)

    def _end_section(self, section: list[Block], next_level: int) -> tuple[tuple[str, ...], list[Block]]:
        self._has_content |= any(not isinstance(block, Text) or block.text.strip() for block in section)
        if not self._has_content and next_level <= self._path[-1].level:
            section, self._has_content = [Text(self._path[-1].title)], True
        return tuple([heading.title for heading in self._path]), section


class _Footnotes:
    """The footnotes of a page or a file. Those that a passage refers to move there."""

    def __init__(self, text: str, file_format: str, outer: _Footnotes | None = None) -> None:
        own = {} if file_format == "text" else blocks.find_footnotes(text)
        self._is_markdown = file_format == "markdown"
        self.texts: ChainMap[str, str] = ChainMap(own) if outer is None else outer.texts.new_child(own)
        self._referenced = set(_REFERENCE.findall(blocks.FOOTNOTE.sub("", text))) if own else set()
        self._shown_apart: set[str] = set()

    def resolve(self, block: Block) -> Block:
        """Return a footnote as the text that stays in its place: none if it has moved."""
        if not isinstance(block, Footnote):
            return block
        has_moved = block.label in self._referenced and self.texts.get(block.label) == block.text
        self._referenced.discard(block.label)  # a second footnote with this label stays
        return Text("" if has_moved else self._format(block.label, block.text))

    def attach(self, body: str) -> list[str]:
        """Return a passage with its footnotes, and then as passages of their own those that do not fit."""
        if not self.texts:
            return [body]
        lines, rest, room_bytes = [body], [], min(PASSAGE_BYTES, 2 * PASSAGE_BYTES - len(body.encode()))
        for label in dict.fromkeys(filter(self.texts.__contains__, _REFERENCE.findall(body))):
            note = self._format(label, self.texts[label][: PASSAGE_BYTES + 1])
            if len(self.texts[label]) <= PASSAGE_BYTES and len(note.encode()) < room_bytes:
                lines.append(note)
                room_bytes -= len(note.encode()) + 1
            elif label not in self._shown_apart:
                self._shown_apart.add(label)
                rest.append(self._format(label, self.texts[label]))
        return ["\n".join(lines), *_split_lines("\n".join(rest))]

    def _format(self, label: str, text: str) -> str:
        return format_footnote(label, blocks.strip_inline_markup(text) if self._is_markdown else text).rstrip()


def _read_blocks(name: str, page: str, file_format: str) -> Iterator[Block]:
    page = page.replace("\N{NO-BREAK SPACE}", " ")
    if file_format == "text":
        return blocks.read_plain(page, parse_suffix(name))
    return blocks.read_markdown(page) if file_format == "markdown" else blocks.read_converted(page)


class _Part(NamedTuple):
    """Lines that are, or are in, one passage."""

    text: str
    caption: str = ""
    """What a part of a table begins with, and the text above it ends with."""
    notes: Mapping[str, str] = {}
    """Those below its table."""


def _split_section(section: Sequence[Block]) -> Iterator[str]:
    """Yield the passages of a section. A table joins the text around it where both fit."""
    pending = _Part("")
    for part in _list_parts(section):
        start = pending.text.removesuffix(part.caption).removesuffix("\n")
        if start and len(start.encode()) + len(part.text.encode()) >= PASSAGE_BYTES:
            yield _add_table_notes(pending)
            pending = part
        else:
            pending = _Part(f"{start}\n{part.text}" if start else part.text, notes={**part.notes, **pending.notes})
    if pending.text:
        yield _add_table_notes(pending)


def _list_parts(section: Sequence[Block]) -> Iterator[_Part]:
    tables: list[Table] = []
    texts: list[list[str]] = [[]]
    """The lines before, between and after the tables."""
    for block in section:
        if isinstance(block, Table):
            tables.append(block)
            texts.append([])
        elif isinstance(block, Text):
            texts[-1] += filter(None, map(str.rstrip, block.text.split("\n")))
    notes: list[dict[str, str]] = []
    for lines in reversed(texts[1:]):
        notes.append(find_notes(lines) or (notes[-1] if notes else {}))  # tables may share them
    for table, lines, table_notes in zip(tables, texts, reversed(notes), strict=False):
        caption, above = find_caption(lines), "\n".join(lines)
        yield from map(_Part, _split_lines("" if above == caption else above))  # alone it would end the table before
        yield from (_Part(text, caption, table_notes) for text in split_table(table, caption, PASSAGE_BYTES))
    yield from map(_Part, _split_lines("\n".join(texts[-1])))


def _add_table_notes(part: _Part) -> str:
    text = part.text
    for note in select_notes(text, part.notes) if part.notes else ():
        if len(text.encode()) + len(note.encode()) < 2 * PASSAGE_BYTES:
            text += f"\n{note}"
    return text


def _split_lines(text: str) -> Iterator[str]:
    """Yield parts of about one length, with no tiny rest. Each line keeps its indentation."""
    size_bytes = len(text.encode())
    part_bytes = min(PASSAGE_BYTES, size_bytes // max(1, ceil(size_bytes / PASSAGE_BYTES)) + PASSAGE_BYTES // 4)
    start = 0
    while start < len(text):
        end = start + split_text(text[start : start + part_bytes + 1], part_bytes)[0].end
        line_start = text.rfind("\n", start, end) + 1
        if start < line_start < end < len(text) and _is_cut_at_line_start(text, line_start, end):
            end = line_start
        if part := text[start:end].rstrip().lstrip("\n"):
            yield part if text[start - 1 : start] in {"", "\n"} or text[start] == "\n" else part.lstrip()
        start = end


def _is_cut_at_line_start(text: str, line_start: int, end: int) -> bool:
    line = text[line_start : line_start + SHORT_LINE_CHARACTERS + 1]
    return "\n" in line or len(line) <= SHORT_LINE_CHARACTERS or text[line_start:end].isspace()
