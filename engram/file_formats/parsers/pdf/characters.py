"""Reads the characters of a page as a person sees them, each at the index that PDFium has for it."""

import ctypes
import re
from collections.abc import Collection, Mapping, Sequence
from functools import cache
from itertools import repeat
from typing import Final

from pypdfium2 import raw

from engram.file_formats.parsers.pdf import native
from engram.file_formats.parsers.pdf.layout import LINE_BREAK_HYPHEN, Segment
from engram.file_formats.parsers.symbol_fonts import SYMBOL_CHARACTERS

_DIRECTION_SAMPLE_COUNT: Final = 9
_FONT_NAME_BYTES: Final = 128
_BOLD_NAME: Final = re.compile(r"bold|black|heavy|demi|-medi\b|medital|cmbx|sfbx|[-.]bd?\b", re.IGNORECASE)

_ODD_CHARACTER: Final = re.compile("[\0-\b\x0e-\x1f\ue000-\uf8ff\ufffd\ufffe]")
# A symbol without Unicode mapping comes as the letter of its code: alone, or as the "m" of "50 µg".
_POSSIBLE_SYMBOL: Final = re.compile(
    r"[\uf020-\uf0ff\xa3\xa8\xb1\xb3\xb4\xfb-\xfem3-8oxnqPRST]"
    r"(?:(?<![m3-8oxnqPRST])|(?<!\S.)(?!\S)|(?<=m)(?<![A-Za-z]m)(?=(?:[glLmsFAVWM]|mol)\b))"
)
_LONE_CHARACTER: Final = re.compile(r"\n.(?:\r|\Z)")
_SYMBOLS_BY_FONT: Final = {
    "wingdings2": dict(zip(b"OPQRST\xa3\x97", "✗✓☒☑☒☒☐•", strict=True)),
    "wingdings3": {},
    "wingdings": dict(zip(b"lnopqrx\x9f\xa1\xa7\xa8\xd8\xe0\xe8v\xfb\xfc\xfd\xfe", "●■☐☐❑❒☒•○▪☐➢→➔❖✗✓☒☑", strict=True)),
    "dingbats": dict(zip(b"345678lnopqr", "✓✔✕✖✗✘●■❏❐❑❒", strict=True)),
    "symbol": SYMBOL_CHARACTERS,
    "opensymbol": {ord("m"): "µ"},  # LibreOffice's stand-in for all of these fonts
}
_SYMBOL_FONT: Final = re.compile(r"wingdings[23]?|dingbats|(?<![a-z])(?:open)?symbol")


class Characters:
    """The text of a page, and its fonts."""

    def __init__(self, text_page: object) -> None:
        self.text_page = text_page
        self.text = _read_text(text_page)
        self.unknown_count = 0
        line_count = self.text.count("\n") + self.text.count(LINE_BREAK_HYPHEN) + 1
        self.object_count = raw.FPDFText_CountRects(text_page, 0, -1)
        self.is_plain = self.object_count <= line_count
        """Whether there is one text object for each line, so that no line changes its font or its height."""
        self._name_buffer = ctypes.create_string_buffer(_FONT_NAME_BYTES)

    def count_turns(self) -> int:
        """Return how many quarter turns clockwise make most of the text upright."""
        indexes = range(0, len(self.text), 1 + len(self.text) // _DIRECTION_SAMPLE_COUNT)
        turns = [
            find_direction(*native.read_placement(self.text_page, each)[3][:2])
            for each in indexes
            if self.text[each] > " "
        ]
        return max(range(4), key=turns.count)

    def hide(self, addresses: Collection[int | None]) -> bool:
        """Blank the characters of these text objects, unless the page has no others. Return whether any text went."""
        objects = map(native.get_text_object, repeat(self.text_page), range(len(self.text)))
        text = "".join(" " if each.value in addresses else old for each, old in zip(objects, self.text, strict=True))
        if not text.strip() or text == self.text:
            return False
        self.text = text
        return True

    def map_symbols(self) -> None:
        """Replace the codes of symbol fonts by what they show, and count the characters that stay unknown."""
        if not self.is_plain or not self.text.isascii() or _LONE_CHARACTER.search(self.text):
            self.text = _POSSIBLE_SYMBOL.sub(self._replace_symbol, self.text)
        self.text = _ODD_CHARACTER.sub(self._replace_odd, self.text)

    def count_unmapped(self, starts: Sequence[int], ends: Sequence[int]) -> None:
        """Count the characters without Unicode mapping in those ranges that begin with one."""
        for start, end, has_error in zip(
            starts, ends, map(native.has_no_unicode, repeat(self.text_page), starts), strict=True
        ):
            if has_error:
                self.unknown_count += sum(
                    " " < self.text[index] <= "\xff" and native.has_no_unicode(self.text_page, index)
                    for index in range(start, end)
                )

    def is_bold(self, segment: Segment) -> bool:
        """Return whether the segment begins in a bold font. The weight that PDFium reports is often only a guess."""
        return segment.start >= 0 and _is_bold_font(self.read_font_name(segment.start))

    def read_font_name(self, index: int) -> str:
        size = raw.FPDFText_GetFontInfo(self.text_page, index, self._name_buffer, _FONT_NAME_BYTES, None)
        return self._name_buffer.value.decode("latin-1") if 0 < size <= _FONT_NAME_BYTES else ""

    def _replace_symbol(self, match: re.Match[str]) -> str:
        return _find_symbols(self.read_font_name(match.start())).get(ord(match[0]) & 0xFF, match[0])

    def _replace_odd(self, match: re.Match[str]) -> str:
        if raw.FPDFText_IsHyphen(self.text_page, match.start()) == 1:
            return LINE_BREAK_HYPHEN
        self.unknown_count += 1
        return "\0" if match[0] == LINE_BREAK_HYPHEN else match[0]


def find_direction(a: float, b: float) -> int:
    """Return how many quarter turns clockwise make text with this matrix upright."""
    if abs(a) >= abs(b):
        return 0 if a >= 0 else 2
    return 1 if b > 0 else 3


@cache
def _find_symbols(font_name: str) -> Mapping[int, str]:
    font = _SYMBOL_FONT.search(font_name.lower().replace(" ", "").replace("-", ""))
    return _SYMBOLS_BY_FONT[font[0]] if font else {}


@cache
def _is_bold_font(name: str) -> bool:
    return bool(_BOLD_NAME.search(name))


def _read_text(text_page: object) -> str:
    count = max(0, raw.FPDFText_CountChars(text_page))
    buffer = (ctypes.c_ushort * (2 * count + 1))()
    unit_count = raw.FPDFText_GetText(text_page, 0, count, buffer) - 1 if count else 0
    text = bytes(buffer)[: 2 * max(0, unit_count)].decode("utf-16-le", "surrogatepass")
    if len(text) == unit_count == count:
        return text
    # PDFium's text lacks its control characters, and Python's has one character for a pair of surrogates.
    code_points = map(native.get_code_point, repeat(text_page), range(count))
    return "".join([chr(each) if 0 <= each <= 0x10FFFF else "\ufffd" for each in code_points])  # noqa: PLR2004
