"""Carries through anydoc what its tree has no place for, as characters of the last private use plane.

A rewriter puts the mark of a `Look` before a text, and it holds until the next one. `resolve_marks` turns it into what a person sees.
"""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import groupby, product
from operator import itemgetter
from typing import Final, Literal, NamedTuple

from engram.file_formats import markup
from engram.file_formats.parsers.symbol_fonts import SIGNS_BY_FONT, SYMBOL_BASE
from engram.file_formats.unread import UnreadKind

Unread = Counter[UnreadKind]
Script = Literal["", "super", "sub"]

TAB: Final = "\U0010ff80"
PAGE_NUMBER: Final = "\U0010ff81"
SLIDE: Final = "\U0010ff82"
"""With the slide's number, the first paragraph of a slide."""
MARGIN: Final = "\U0010ff83"
"""Begins a note that is really a page's header or footer."""
TEXT_BOX: Final = "\U0010ff84"
"""Stands before and after the text of a box, within the paragraph that it is anchored in. It can also begin a note."""

CELL: Final = "\U0010ff86"
"""Begins each cell of a table that is written as the lines of a paragraph."""
LABEL: Final = "\U0010ff85"
"""Begins the number of a list's item, as the file has saved it. It replaces the one that anydoc has counted."""


def _build_font(signs: Mapping[int, str]) -> dict[int, str]:
    """Return a table for `str.translate`. A character without a meaning gets its private code."""
    table = {code: chr(SYMBOL_BASE + code) for code in range(0x21, 0x100)} | {0x20: " ", **signs}
    return table | {SYMBOL_BASE + code: sign for code, sign in table.items()} | {ord("-"): "-"}  # a non-breaking hyphen


_FONTS: Final = {font: _build_font(signs) for font, signs in SIGNS_BY_FONT.items()}


class Source(NamedTuple):
    """A file in which anydoc finds what a person sees, and the texts that anydoc would leave out."""

    data: bytes
    margins: Sequence[str] = ()
    """The headers and footers of pages, with marks."""
    sheet_name: str = ""
    """That of a lone sheet."""
    is_long: bool = False
    """Whether it is a workbook for `long_sheets`."""


class Look(NamedTuple):
    """What changes the meaning of a run of text. `is_bold` only helps to find the headers of sheets."""

    script: Script = ""
    font: str = ""
    """As from `find_symbol_font`."""
    is_struck: bool = False
    is_bold: bool = False

    @property
    def mark(self) -> str:
        return _MARKS[self]

    def apply(self, text: str) -> str:
        """Return `text` with its marks, if it needs any."""
        return text if self == PLAIN or not text else _MARKS[self] + text + _MARKS[PLAIN]


PLAIN: Final = Look()
_SCRIPTS: Final[tuple[Script, ...]] = ("", "super", "sub")
_MARKS: Final = {
    Look(*values): chr(0x10FF00 + index)
    for index, values in enumerate(product(_SCRIPTS, ["", *_FONTS], (False, True), (False, True)))
}
_LOOKS: Final = {mark: look._replace(is_bold=False) for look, mark in _MARKS.items()}
BOLD_MARKS: Final = frozenset(mark for look, mark in _MARKS.items() if look.is_bold)

_LOOK_MARK: Final = re.compile(f"([{min(_LOOKS)}-{max(_LOOKS)}])")
_PRIVATE: Final = re.compile("[\ue000-\uf8ff]")
_ANY_MARK: Final = re.compile("[\ue000-\uf8ff\U0010ff00-\U0010ffff]")
_PAGE_COUNTER: Final = re.compile(
    rf"(?:\b(?:page|seite|p[aá]gina) ?|- ?)?{PAGE_NUMBER}(?: ?(?:\w{{1,3}}|/) ?{PAGE_NUMBER}| ?-)?", re.IGNORECASE
)


def find_symbol_font(name: str | None) -> str:
    """Return the name of a font that draws signs in place of letters; empty for other fonts."""
    key = (name or "").strip("'\" ").lower()
    return key if key in _FONTS else ""


def format_symbol(font: str | None, code: int, script: Script = "") -> str:
    """Return a character that was inserted by its code in a font."""
    character = chr(code) if code < 0xD800 or 0xE000 <= code <= 0xFFFF else chr(SYMBOL_BASE)  # noqa: PLR2004 - no surrogates
    return Look(script, find_symbol_font(font)).apply(character)


def resolve_marks(text: str, unread: Unread) -> str:
    """Return `text` without the marks of looks, tabs and page numbers. A symbol that is not known becomes U+FFFD, and is counted."""
    if text.isascii() or not _ANY_MARK.search(text):
        return text
    pieces = _LOOK_MARK.split(PLAIN.mark + text.replace(TAB, "\t"))
    runs = [(_LOOKS[mark], piece) for mark, piece in zip(pieces[1::2], pieces[2::2], strict=True) if piece]
    signs = [((look.script, look.is_struck), piece.translate(_FONTS.get(look.font, {}))) for look, piece in runs]
    text = ""
    for (script, is_struck), run in groupby(signs, itemgetter(0)):
        piece = _format_script(script, "".join(map(itemgetter(1), run)), text[-1:])
        text += markup.format_struck(piece) if is_struck else piece
    text, count = _PRIVATE.subn("\ufffd", _PAGE_COUNTER.sub("", text) if PAGE_NUMBER in text else text)
    unread["unknown_symbols"] += count
    return text


def _format_script(script: Script, text: str, before: str) -> str:
    if script != "super":
        return markup.format_subscript(text) if script else text
    return markup.format_superscript(text, before)


def format_box(*, is_checked: bool) -> str:
    """Return a box of a form, set off from the words around it."""
    return f" {markup.format_checkbox(is_checked=is_checked)} "
