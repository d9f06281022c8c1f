"""Cuts the text of a file into passages. None crosses a page or a heading.

The read models have vectors by the number of their passage: raise their `schema.VERSION` with any change to the cuts.
"""

import re
from collections.abc import Iterator, Sequence
from math import ceil
from typing import Final, NamedTuple

from engram.files.names import normalize_name
from engram.files.records import FileContent, FileHead, split_pages
from engram.inference.chunking import split_text

PASSAGE_BYTES: Final = 800
"""Shorter ones lose their subject, and of longer ones too few fit a context."""

HEADING_CHARACTERS_MAX: Final = 100
"""A longer line is text, too, whatever it begins with."""

PLAIN_FORMAT: Final = "text"
"""It has no markup: a line of source code that begins with `#` is no heading."""

_NOT_WORD: Final = re.compile(r"[\W_]+")
_HEADING: Final = re.compile(r"(#{1,6}) +(\S.*)")
_MARKUP: Final = re.compile(r"(?<=\])\([^()\s]{0,500}\)|</?a\b[^<>]{0,200}>|\\([!-/:-@\[-`{-~])|(`[^`]{1,200}`)")
"""The target of a link, an anchor, an escaped character, and code, which is matched only to be kept as it is."""


class TextPassage(NamedTuple):
    """A passage, and where it is in its file."""

    text: str
    page: int | None
    headings: tuple[str, ...]
    """Those above it, the outermost first."""


def split_passages(_name: str, text: str, file: FileHead | FileContent) -> Iterator[TextPassage]:
    """Yield the passages of a file in order, without blank lines and the targets of links."""
    pages: Sequence[tuple[int | None, str]] = list(enumerate(split_pages(text), start=1)) or [(None, text)]
    is_plain = file.format in {PLAIN_FORMAT, "pdf"}
    for number, page in pages:
        for headings, lines in [((), page.split("\n"))] if is_plain else _split_sections(page):
            body = "\n".join(filter(None, (" ".join(line.split()) for line in lines)))
            for start, end in split_text(body, _choose_passage_bytes(body)):
                if passage := body[start:end].strip():
                    yield TextPassage(passage, number, headings)


def format_searched_text(file_name: str, passage: TextPassage) -> str:
    """Return what is indexed and embedded of a passage: the words of its file's name, its headings, and its text."""
    stem = normalize_name(file_name.rpartition(".")[0] or file_name)
    return "\n".join([_NOT_WORD.sub(" ", stem), *passage.headings, passage.text])


def _choose_passage_bytes(body: str) -> int:
    """Return a size that cuts a text into passages of about one length, with no tiny rest."""
    size_bytes = len(body.encode())
    return min(PASSAGE_BYTES, size_bytes // max(1, ceil(size_bytes / PASSAGE_BYTES)) + PASSAGE_BYTES // 4)


def _split_sections(markdown: str) -> Iterator[tuple[tuple[str, ...], Sequence[str]]]:
    """Yield the headings above each section, and its lines. A heading that has nothing below it is its own text."""
    path: list[tuple[int, str]] = []
    lines: list[str] = []
    is_code = False
    for raw_line in [*markdown.split("\n"), None]:
        is_code ^= raw_line is not None and raw_line.lstrip().startswith("```") and raw_line.count("```") == 1
        line = raw_line if is_code or raw_line is None else _MARKUP.sub(r"\1\2", raw_line)
        match = None if is_code or line is None else _HEADING.fullmatch(line)
        if line is not None and match is None:
            lines.append(line)
            continue
        level = 0 if match is None else len(match[1])
        if path and level <= path[-1][0] and not any(map(str.strip, lines)):
            lines = [path[-1][1]]
        yield tuple(title for _, title in path), lines
        title = "" if match is None else " ".join(match[2].split())
        path = [*(each for each in path if each[0] < level), (level, title[:HEADING_CHARACTERS_MAX])]
        lines = [title] if len(title) > HEADING_CHARACTERS_MAX else []
