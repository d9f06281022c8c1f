"""The cuts of files that version 1 of the reader stored. They must not change, so that those files keep the ids of their passages."""

import re
from collections.abc import Iterator, Sequence
from math import ceil
from typing import Final

from engram.files.records import split_pages
from engram.inference.chunking import split_text

PASSAGE_BYTES: Final = 800
HEADING_CHARACTERS_MAX: Final = 100

_HEADING: Final = re.compile(r"(#{1,6}) +(\S.*)")
_MARKUP: Final = re.compile(r"(?<=\])\([^()\s]{0,500}\)|</?a\b[^<>]{0,200}>|\\([!-/:-@\[-`{-~])|(`[^`]{1,200}`)")
"""The target of a link, an anchor, an escaped character, and code, which is matched only to be kept as it is."""


def split_passages(text: str, file_format: str) -> Iterator[tuple[str, int | None, tuple[str, ...]]]:
    """Yield the text, the page and the headings of each passage."""
    pages: Sequence[tuple[int | None, str]] = list(enumerate(split_pages(text), start=1)) or [(None, text)]
    is_plain = file_format in {"text", "pdf"}
    for number, page in pages:
        for headings, lines in [((), page.split("\n"))] if is_plain else _split_sections(page):
            body = "\n".join(filter(None, (" ".join(line.split()) for line in lines)))
            for start, end in split_text(body, _choose_passage_bytes(body)):
                if passage := body[start:end].strip():
                    yield passage, number, headings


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
