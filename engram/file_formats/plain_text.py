"""Decodes text in any common encoding, and cleans it, so that the way in which a file was saved makes no difference."""

import codecs
import re
import unicodedata
from collections.abc import Iterable
from itertools import chain
from typing import Final

from engram.errors import TooLargeError, UnreadableFileError
from engram.file_formats.legacy_encodings import guess_legacy_encoding

START_BYTES: Final = 8192

_BYTE_ORDER_MARKS: Final = {
    codecs.BOM_UTF32_LE: "utf-32-le",  # before UTF-16, whose mark it begins with
    codecs.BOM_UTF32_BE: "utf-32-be",
    codecs.BOM_UTF16_LE: "utf-16-le",
    codecs.BOM_UTF16_BE: "utf-16-be",
}

_BINARY_BYTES: Final = bytes(set(range(32)) - set(b"\a\b\t\n\v\f\r\x1a\x1b"))
"""The control characters that neither editors nor terminals write."""

_LINE_END: Final = re.compile("[\r\v\f\x85\u2028\u2029]")
_INVISIBLE: Final = re.compile("\x1b\\[[0-9;]{0,32}[mK]|[\0-\b\x0e-\x1f\x7f-\x9f\ufeff\ufffe\uffff]")
"""A terminal's colour codes, control characters and byte order marks."""
_SURROGATE: Final = re.compile("[\ud800-\udfff]")

# Cleaning holds the interpreter's lock, and normalizing takes quadratic time for a run of accents, so both are done in pieces.
# Where it can, a piece ends before a space or a Chinese character, which combine with nothing before them.
_PIECE: Final = re.compile(r".{1,512}[^\s\u3000-\u3002\u4e00-\u9fff]{0,512}", re.DOTALL)


class TextTooLargeError(TooLargeError):
    """Reading stopped at the limit, so the full size of the text is unknown."""

    def __init__(self, size_bytes: int, limit_bytes: int) -> None:
        super().__init__("the text of the file", size_bytes=size_bytes, limit_bytes=limit_bytes)
        self.args = (f"the text of the file has at least {size_bytes} bytes; the limit is {limit_bytes} bytes",)


def decode_start(data: bytes) -> str | None:
    """Return the first few kilobytes of a text, in which only ASCII is sure to be right; None for binary data."""
    start = data[:START_BYTES]
    if encoding := _detect_wide_encoding(start):
        return start.decode(encoding, "replace")
    return start.decode("utf-8", "replace") if _is_narrow_text(start) else None


def decode_text(data: bytes, declared_encoding: str | None = None) -> str:
    """Return the text of a file, with U+FFFD for each damaged character. A declared encoding counts only if it is not Unicode.

    Raises:
        UnreadableFileError: No known encoding fits.
    """
    if encoding := _detect_wide_encoding(data[:START_BYTES]):
        return data.decode(encoding, "replace")
    if data.isascii() and b"\x1b$B" in data:
        return data.decode("iso2022_jp", "replace")
    if data.startswith(codecs.BOM_UTF8) or _is_mostly_utf8(data):
        return data.decode("utf-8", "replace")
    encoding = declared_encoding or guess_legacy_encoding(data)
    if encoding is None:
        raise UnreadableFileError("the file is damaged, or its encoding is unknown: save it as UTF-8")
    return data.decode(encoding, "replace")


def clean_text(parts: Iterable[str], bytes_max: int, *, part_end: str = "") -> str:
    """Join `parts` in NFC, each followed by `part_end`, and with no control characters in them but line feeds and tabs.

    Raises:
        TextTooLargeError: The text has more than `bytes_max` in UTF-8. The remaining parts are not read.
    """
    pieces, size_bytes = [], 0
    for part in parts:
        for piece in chain(map(_clean_piece, _PIECE.finditer(part.replace("\r\n", "\n"))), [part_end]):
            pieces.append(piece)
            size_bytes += len(piece.encode())
            if size_bytes > bytes_max:
                raise TextTooLargeError(size_bytes, bytes_max)
    return "".join(pieces)


def _clean_piece(piece: re.Match[str]) -> str:
    visible = _INVISIBLE.sub("", _LINE_END.sub("\n", piece[0]))
    return unicodedata.normalize("NFC", _SURROGATE.sub("\ufffd", visible))


def _is_mostly_utf8(data: bytes) -> bool:
    """Return whether intact characters beyond ASCII are at least as many as damaged ones; in other encodings few are."""
    intact = data.decode("utf-8", "ignore")
    damaged_count = len(data.decode("utf-8", "replace")) - len(intact)
    return damaged_count <= len(intact) - len(intact.encode("ascii", "ignore"))


def _is_narrow_text(start: bytes) -> bool:
    """Return whether `start` can be text in UTF-8 or a legacy encoding. In random data one byte in eleven is binary."""
    start = start.rstrip(b"\0") or start
    binary_count = len(start) - len(start.translate(None, _BINARY_BYTES))
    if _is_mostly_utf8(start):
        return binary_count <= len(start) * 0.1
    return binary_count <= len(start) * 0.005 and b"\xff" * 4 not in start  # what binary files are padded with


def _detect_wide_encoding(start: bytes) -> str | None:
    """Return the kind of UTF-16 or UTF-32 that `start` is in, if it is in one."""
    for mark, encoding in _BYTE_ORDER_MARKS.items():
        if start.startswith(mark):
            return encoding
    if _is_narrow_text(start):
        return None
    ascii_counts = {}
    for encoding in _BYTE_ORDER_MARKS.values():
        try:
            text = codecs.getincrementaldecoder(encoding)().decode(start)
        except UnicodeDecodeError:
            continue
        odd_count = sum(unicodedata.category(each) in {"Cc", "Cn", "Co"} and not each.isspace() for each in text)
        if odd_count < len(text) * 0.02:
            ascii_counts[encoding] = len(text.encode("ascii", "ignore"))
    # With the wrong byte order, Latin letters and spaces become Chinese characters.
    return max(ascii_counts, key=ascii_counts.__getitem__, default=None)
