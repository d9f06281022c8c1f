"""Reads the characters of a page as a person sees them, each at the index that PDFium has for it."""

import ctypes
import re
from collections.abc import Collection, Mapping, Sequence
from functools import cache
from itertools import repeat
from math import hypot
from typing import Final

from pypdfium2 import raw

from engram.file_formats.parsers.pdf import native
from engram.file_formats.parsers.pdf.layout import LINE_BREAK_HYPHEN, MINUS, UNKNOWN, Box, Segment
from engram.file_formats.parsers.symbol_fonts import SIGNS_BY_FONT

_DIRECTION_SAMPLE_COUNT: Final = 9
_FONT_NAME_BYTES: Final = 128
_FONT_NAME_LENGTH: Final = ctypes.c_ulong(_FONT_NAME_BYTES)
_INK_HEIGHT_MIN: Final = 0.01
_DASH_HEIGHT_MAX: Final = 0.125
_DASH_BOTTOM_MIN: Final = 0.12
_DASH_BOTTOM_MAX: Final = 0.42
_DASHES: Final = "\xad\u2010\u2011\u2012\u2013\u2014\u2212~"
_BOLD_NAME: Final = re.compile(r"bold|black|heavy|demi|-medi\b|medital|cmbx|sfbx|[-.]bd?\b", re.IGNORECASE)

_ODD_CHARACTER: Final = re.compile(r"[\0-\x1f\x7f-\x9f\xad\ue000-\uf8ff\ufffd\ufffe](?<!\r\n)(?!(?<=\r)\n)")
# Fonts for mathematics give their signs the codes of other characters: -0.5 comes as "20.5", and "n = 5" as "n ¼ 5".
_POSSIBLE_SIGN: Final = re.compile(
    r"[^\s$(\-a-df-z](?=[ .]?\d)(?:(?<!\S.)(?= )|(?<![\w.,].)(?<=[12])(?! )|(?<=[^\d.,])(?! ))"
)
_SIGN_FONT: Final = re.compile(r"Math(?:ematical)?Pi|AdvP(?:S?7DA6|4C4E74)")
"""Their digits and punctuation marks are other signs, and their "m" is a µ."""
# A symbol without Unicode mapping comes as the letter of its code: alone, or as the "m" of "50 µg".
_POSSIBLE_SYMBOL: Final = re.compile(
    r"[\uf020-\uf0ff\xbc\xde\xf0\xa3\xa8\xb1\xb3\xb4\xfb-\xfem3-8oxnqPRST\xd8\xe0\xe8]"
    r"(?:(?<![m3-8oxnqPRST\xd8\xe0\xe8])|(?<!\S.)(?!\S)|(?<=m)(?<![A-Za-z]m)(?=(?:[glLmsFAVWM]|mol)\b)|(?<=\d8)(?=[CF]\b))"
)
_LONE_CHARACTER: Final = re.compile(r"\n.(?:\r|\Z)")
_SYMBOLS_BY_FONT: Final = {
    **{font.replace(" ", ""): signs for font, signs in SIGNS_BY_FONT.items()},
    "dingbats": dict(zip(b"345678lnopqr", "✓✔✕✖✗✘●■❏❐❑❒", strict=True)),
    "opensymbol": {ord("m"): "µ"},  # LibreOffice's stand-in for all of these fonts
    "advmath": dict(zip(b"\xbc\xfe\xf0\xde", "=+()", strict=True)),
}
_SYMBOL_FONT: Final = re.compile(
    r"wingdings[23]?|webdings|dingbats|(?<![a-z])(?:open)?symbol|(advp4c4e74|advm\w{0,20}thsy|advmt_sy)"
)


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
        matrices = native.read_text_matrices(self.text_page, [each for each in indexes if self.text[each] > " "])
        turns = list(map(find_direction, *matrices[:2], strict=True))
        return max(range(4), key=turns.count)

    def hide(self, addresses: Collection[int | None]) -> bool:
        """Blank the characters of these text objects, unless the page has no others. Return whether any text went."""
        objects = map(native.get_text_address, repeat(self.text_page), range(len(self.text)))
        text = "".join(" " if each in addresses else old for each, old in zip(objects, self.text, strict=True))
        if not text.strip() or text == self.text:
            return False
        self.text = text
        return True

    def map_symbols(self) -> None:
        """Replace codes by what they show. What cannot be told becomes U+FFFD, and is counted."""
        if not self.is_plain:
            self.text = _POSSIBLE_SIGN.sub(self._replace_sign, self.text)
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
        size = native.get_font_info(self.text_page, index, self._name_buffer, _FONT_NAME_LENGTH, None)
        return self._name_buffer.value.decode("latin-1") if 0 < size <= _FONT_NAME_BYTES else ""

    def _replace_symbol(self, match: re.Match[str]) -> str:
        font = self.read_font_name(match.start())
        if match[0] in "m345678" and _SIGN_FONT.search(font):
            return "µ" if match[0] == "m" else UNKNOWN
        return _find_symbols(font).get(ord(match[0]) & 0xFF, match[0])

    def _replace_sign(self, match: re.Match[str]) -> str:
        page, index, old = self.text_page, match.start(), match[0]
        digit = index + 1 + (self.text[index + 1] in " .")
        if native.get_text_address(page, index) == native.get_text_address(page, digit) or old in _DASHES:
            return old
        font = self.read_font_name(index)
        if font == self.read_font_name(digit) or ord(old) & 0xFF in _find_symbols(font):
            return old
        if _is_dash(self._measure_ink(index)):
            return MINUS
        is_unmapped = native.has_no_unicode(page, index) and not native.has_no_unicode(page, digit)
        return UNKNOWN if is_unmapped or (old in "123456,.#$" and _SIGN_FONT.search(font)) else old

    def _replace_odd(self, match: re.Match[str]) -> str:
        index, old = match.start(), match[0]
        if old.isspace() and not native.has_no_unicode(self.text_page, index):
            return old
        if raw.FPDFText_IsHyphen(self.text_page, index) == 1:
            return LINE_BREAK_HYPHEN
        ink = self._measure_ink(index)
        is_in_word = self.text[index - 1 : index].isalpha() and self.text[index + 1 : index + 2].isalpha()
        if old == "\xad":  # only a soft hyphen that is not painted may go
            return "-" if _is_dash(ink) else old
        if _is_dash(ink):
            return "-" if is_in_word else MINUS
        if (
            old.isspace() or old == "\x03"
        ) and ink.top - ink.bottom < _INK_HEIGHT_MIN:  # 3 is the space of a TrueType font
            return " "
        self.unknown_count += 1
        return UNKNOWN

    def _measure_ink(self, index: int) -> Box:
        """Return what a character paints, in font sizes from the point at which it begins on its baseline."""
        x, y, font_size, (a, b, c, d, _, _) = native.read_placement(self.text_page, index)
        left, bottom, right, top = native.read_ink_box(self.text_page, index)
        size = abs(font_size) * hypot(c, d) or 1
        ink = Box((left - x) / size, (bottom - y) / size, (right - x) / size, (top - y) / size)
        return ink.turn(find_direction(a * font_size, b * font_size))


def _is_dash(ink: Box) -> bool:
    """Return whether the ink is a thin stroke at the height of a minus. "=" and "~" are higher, "_" is lower."""
    height, width = ink.top - ink.bottom, ink.right - ink.left
    return (
        _INK_HEIGHT_MIN < height < min(width / 2.5, _DASH_HEIGHT_MAX)
        and _DASH_BOTTOM_MIN < ink.bottom < _DASH_BOTTOM_MAX
    )


def find_direction(a: float, b: float) -> int:
    """Return how many quarter turns clockwise make text with this matrix upright."""
    if abs(a) >= abs(b):
        return 0 if a >= 0 else 2
    return 1 if b > 0 else 3


@cache
def _find_symbols(font_name: str) -> Mapping[int, str]:
    font = _SYMBOL_FONT.search(font_name.lower().replace(" ", "").replace("-", ""))
    return _SYMBOLS_BY_FONT["advmath" if font[1] else font[0]] if font else {}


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
