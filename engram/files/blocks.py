"""Reads the text of a file as headings, runs of lines, tables and footnotes.

Parsers write the Markdown of `file_formats.markup`, in which only the start of a line has a meaning. People's Markdown needs a real parser.
"""

import csv
import io
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from importlib import import_module
from itertools import chain, islice
from typing import TYPE_CHECKING, Final, NamedTuple

from engram.file_formats.markup import format_row

if TYPE_CHECKING:
    from markdown_it import MarkdownIt
    from markdown_it.token import Token

DELIMITERS: Final = {"csv": ",;\t|", "tsv": "\t,;", "tab": "\t", "psv": "|"}
"""What may separate the values of a text file, by its suffix."""

SAMPLE_ROWS: Final = 50
"""So many rows tell the delimiter and the header."""

WINDOW_LINES: Final = 1_000
"""Lines of Markdown that are parsed at once, so that the first passages of a long file come quickly."""

FOOTNOTE: Final = re.compile(r"^\[\^([^\]\s]{1,64})\]: ?(.*(?:\n(?: {4}|\t).*)*)", re.MULTILINE)
_RULE: Final = r"[ \t]*+\|?+(?>[ \t]*+:?-++:?[ \t]*+\|)++(?:[ \t]*+:?-++:?)?[ \t]*+$"
_MARKDOWN_TABLE: Final = re.compile(rf"^(?=[^|\n]*+\|)(.++)\n{_RULE}((?>\n(?=[^|\n]*+\|).++)*+)", re.MULTILINE)
_CELL_END: Final = re.compile(r"(?<!\\)\|")

_CONVERTED_BLOCK: Final = re.compile(
    r"^(?:(?P<marks>#{1,6}) (?P<title>.*)|(?P<fence>`{3,}+)\n(?s:.*?)(?:^(?P=fence)$|\Z)"
    r"|(?P<header>\| .*)\n\| ---.*(?P<rows>(?>\n\| .*)*+)|\[\^(?P<label>[^\]\s]{1,64})\]: ?(?P<note>.*))",
    re.MULTILINE,
)
_CONVERTED_ESCAPE: Final = re.compile(r"^\\(?=\\*+(?:#{1,6} |\| |```|\[\^[^\]\s]+\]:))", re.MULTILINE)

_INLINE_MARKUP: Final = re.compile(
    r"""(?<=\])\([^()\s]{0,500}\)|<a(?:\s+[\w-]+=(?:"[^"<>]{0,500}"|'[^'<>]{0,500}'|[^\s"'<>]{1,500})){1,8}\s*/?>|</a>"""
    r"|<!--[^<>]{0,500}?-->|\\([!-/:-@\[-`{-~])|(`[^`]{1,200}`)"
)
"""The target of a link, an anchor, a comment, an escaped character, and code, which is matched only to be kept as it is."""
_FRONT_MATTER: Final = re.compile(r"---\n(?:[\w\"'#-].*\n|[ \t].*\n){1,200}?---\n")


class Heading(NamedTuple):
    """It ends the sections of its own level and below."""

    level: int
    title: str


class Text(NamedTuple):
    """Lines of prose, lists or code."""

    text: str


class Table(NamedTuple):
    """It has rows, and none is empty. Cells have no line breaks. A row may be shorter or longer than the header."""

    header: Sequence[str]
    rows: Iterable[Sequence[str]]


class Footnote(NamedTuple):
    """`[^label]` refers to it."""

    label: str
    text: str


type Block = Heading | Text | Table | Footnote


def read_converted(text: str) -> Iterator[Block]:
    """Yield the blocks of what a parser wrote."""
    end = 0
    for match in _CONVERTED_BLOCK.finditer(text):
        yield Text(_CONVERTED_ESCAPE.sub("", text[end : match.start()]))
        end = match.end()
        if match["marks"]:
            yield Heading(len(match["marks"]), match["title"])
        elif match["header"]:
            yield _build_table(_split_cells(match["header"]), map(_split_cells, match["rows"].split("\n")[1:]))
        else:
            yield Footnote(match["label"], match["note"]) if match["label"] else Text(match[0])
    yield Text(_CONVERTED_ESCAPE.sub("", text[end:]))


def read_markdown(text: str) -> Iterator[Block]:
    """Yield the blocks of CommonMark with GitHub's tables and footnotes, without comments and the targets of links."""
    if front_matter := _FRONT_MATTER.match(text):  # its end would underline a heading
        yield Text(front_matter[0])
        text = text[front_matter.end() :]
    lines, start, size = text.split("\n"), 0, WINDOW_LINES
    while start < len(lines):
        window = lines[start : start + size]
        tokens = _parse_markdown("\n".join(window))
        if start + size < len(lines):
            window = window[: _find_open_block(tokens)]
        yield from _read_window(window, tokens)
        start, size = start + len(window), WINDOW_LINES if window else 4 * size


def read_plain(text: str, suffix: str) -> Iterator[Block]:
    """Yield a text without markup: as a table if it has separated values, and otherwise as it is."""
    rows = _parse_separated_values(text, suffix)
    widths = [sum(map(bool, row)) for row in rows[:SAMPLE_ROWS]]
    header_position = next((position for position, width in enumerate(widths) if width > max(widths) // 2), None)
    if header_position is None:
        yield Text(text)
        return
    titles = rows[:header_position]  # one with several cells names groups of columns
    yield Text("\n".join(format_row(row) if sum(map(bool, row)) > 1 else "".join(row) for row in titles))
    yield _build_table(rows[header_position], rows[header_position + 1 :])


def find_footnotes(text: str) -> dict[str, str]:
    """Return what looks like the footnotes of a Markdown text, by label, without parsing the rest."""
    notes = FOOTNOTE.findall(text) if "]:" in text else []
    return {label: " ".join(note.split()) for label, note in reversed(notes)}


def strip_inline_markup(markdown: str) -> str:
    """Return prose without escapes, comments, anchors and the targets of links."""
    return _INLINE_MARKUP.sub(r"\1\2", markdown)


@cache
def _load_markdown_parser() -> MarkdownIt:
    parser: MarkdownIt = import_module("markdown_it").MarkdownIt()  # on first use: it would delay each start by 30 ms
    return parser.disable("reference")  # which would swallow short footnotes


def _parse_markdown(text: str) -> list[Token]:
    parser = _load_markdown_parser()
    return parser.block.parse(text, parser, {}, []) or []


def _find_open_block(tokens: Sequence[Token]) -> int | None:
    """Return the first line of the last block or item, which may go on after the window; None if nothing is lost by cutting it."""
    blocks = [token for token in tokens if token.map and token.level == (token.type == "list_item_open")]
    if not blocks or blocks[-1].map is None:
        return None
    is_container = blocks[-1].type in {"list_item_open", "blockquote_open"}
    return None if is_container and blocks[-1].map[0] == 0 else blocks[-1].map[0]


def _read_window(lines: Sequence[str], tokens: Sequence[Token]) -> Iterator[Block]:
    end = 0
    for position, token in enumerate(tokens):
        if token.map is None or token.map[0] >= len(lines):
            continue
        source = lines[token.map[0] : token.map[1]] if token.type in {"fence", "code_block"} else ()
        block: Block
        if token.type == "heading_open" and token.level == 0:
            block = Heading(int(token.tag[1]), strip_inline_markup(tokens[position + 1].content))
        elif token.type == "html_block" and token.content.startswith("<!--") and "-->" in token.content:
            block = Text(token.content.partition("-->")[2])
        elif source:
            block = Text("\n".join(source))
        else:
            continue
        yield from _read_prose("\n".join(lines[end : token.map[0]]))
        yield block
        end = token.map[1]
    yield from _read_prose("\n".join(lines[end:]))


def _read_prose(markdown: str) -> Iterator[Block]:
    parts = _MARKDOWN_TABLE.split(markdown) if "|" in markdown else [markdown]
    for position in range(0, len(parts), 3):
        text, *notes = FOOTNOTE.split(parts[position])
        yield Text(strip_inline_markup(text))
        for label, note, rest in zip(notes[::3], notes[1::3], notes[2::3], strict=True):
            yield Footnote(label, " ".join(note.split()))
            yield Text(strip_inline_markup(rest))
        if position + 1 < len(parts):
            lines = chain([parts[position + 1]], parts[position + 2].split("\n")[1:])
            rows = (list(map(strip_inline_markup, _split_cells(line))) for line in lines)
            yield _build_table(next(rows), rows)


def _build_table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> Table | Text:
    filled = filter(any, rows)
    if first := next(filled, None):
        return Table(header, chain([first], filled))
    return Text(format_row(header) if any(header) else "")


def _split_cells(line: str) -> list[str]:
    line = line.strip().removeprefix("|")
    cells = [cell.replace("\\|", "|") for cell in _CELL_END.split(line)] if "\\" in line else line.split("|")
    return [cell.strip() for cell in (cells if cells[-1] else cells[:-1])]


def _parse_separated_values(text: str, suffix: str) -> list[list[str]]:
    """Return the rows that are not empty; none if the text is no table."""
    delimiters = DELIMITERS.get(suffix, "\t" if suffix == "txt" else "")
    if delimiters and re.match(r"sep=[,;\t|]\n", text):  # a hint for Excel
        delimiters, text = text[4], text[6:]
    start = text[:65_536]
    delimiter = max(delimiters, key=lambda each: _measure_regularity(start, each), default=None)
    if delimiter is None or _measure_regularity(start, delimiter)[0] < (0.5 if suffix in DELIMITERS else 1.0):
        return []
    for quote in ('"', None) if delimiter == "\t" else ('"',):  # many tools quote nothing in TSV
        try:
            rows = list(csv.reader(io.StringIO(text), delimiter=delimiter, quotechar=quote, strict=True))
        except csv.Error:
            continue
        return [cells for row in rows if any(cells := [" ".join(cell.split()) for cell in row])]
    return []


def _measure_regularity(start: str, delimiter: str) -> tuple[float, int]:
    """Return the share of the first rows that have the most common number of cells, and that number; zeros for one column."""
    rows = list(islice(filter(None, csv.reader(io.StringIO(start), delimiter=delimiter)), SAMPLE_ROWS))
    counts = Counter(len(row) for row in rows if len(row) > 1)
    if len(rows) <= 1 or not counts or not any(row[0] for row in rows):  # indented prose is no table
        return 0.0, 0
    [(width, count)] = counts.most_common(1)
    return count / len(rows), width
