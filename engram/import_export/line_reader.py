"""The lines of a file in any Unicode encoding, with line ends of Windows, empty lines, or no last line end.

It also detects what a file is that is neither a backup nor an export: people mix up files, and curl saves error responses as files.
"""

import codecs
import json
from collections.abc import Iterator
from typing import Final

import msgspec

from engram.errors import CorruptionError

LINE_BYTES_MAX: Final = 64 * 1024 * 1024
"""An entry has at most 4 MiB, and far less than this as JSON with Base64. A longer line is an error."""

_ENCODING_SNIFF_BYTES: Final = 4
"""Bytes that are enough to detect the encoding of JSON, with or without a byte-order mark."""


class LineReader:
    """Splits a stream of bytes into lines of UTF-8. Empty lines are counted and left out."""

    def __init__(self) -> None:
        self.line_number = 0
        """Number of the line that was yielded last."""
        self._decoder: codecs.IncrementalDecoder | None = None
        """None: the text is UTF-8 already."""
        self._is_encoding_detected = False
        self._pending = bytearray()

    def feed(self, data: bytes) -> Iterator[bytes]:
        """Take the next bytes, and yield the lines that are complete by then, without line ends.

        Raises:
            CorruptionError: They are not text, or a line is too long.
        """
        searched = len(self._pending)
        if not self._is_encoding_detected:
            data, searched = bytes(self._pending) + data, 0
            self._pending.clear()
            if len(data) < _ENCODING_SNIFF_BYTES:
                self._pending += data
                return
            data = self._detect_encoding(data)
        self._pending += self._to_utf8(data, final=False)
        yield from self._pop_complete_lines(searched)
        if len(self._pending) > LINE_BYTES_MAX:
            raise CorruptionError(f"line {self.line_number + 1} is longer than {LINE_BYTES_MAX} bytes")

    def finish(self) -> Iterator[bytes]:
        """Yield the last line if it has no line end; raises like `feed`."""
        rest = b""
        if not self._is_encoding_detected:
            rest = self._detect_encoding(bytes(self._pending))
            self._pending.clear()
        self._pending += self._to_utf8(rest, final=True)
        if self._pending:
            self._pending += b"\n"
            yield from self._pop_complete_lines(0)

    def _detect_encoding(self, data: bytes) -> bytes:
        """Detect the encoding of `data`, and return it without a byte-order mark of UTF-8."""
        self._is_encoding_detected = True
        encoding = json.detect_encoding(data)
        if encoding.startswith("utf-8"):
            return data.removeprefix(codecs.BOM_UTF8)
        self._decoder = codecs.getincrementaldecoder(encoding)()
        return data

    def _to_utf8(self, data: bytes, *, final: bool) -> bytes:
        if self._decoder is None:
            return data
        try:
            return self._decoder.decode(data, final).encode()
        except UnicodeDecodeError as error:
            reason = (
                "ends within a character: it was cut off"
                if final
                else f"is not all in {error.encoding}, as its beginning is"
            )
            raise CorruptionError(f"line {self.line_number + 1} {reason}") from None

    def _pop_complete_lines(self, searched: int) -> Iterator[bytes]:
        """Yield the complete lines of the pending bytes; the first `searched` bytes have no line end."""
        start = 0
        while (stop := self._pending.find(b"\n", max(start, searched))) >= 0:
            line = bytes(self._pending[start:stop]).strip()
            start = stop + 1
            self.line_number += 1
            if line:
                yield line
        del self._pending[:start]


PREVIEW_CHARACTERS: Final = 40
"""Characters that are shown of the beginning of an unknown file."""

_FILE_SIGNATURES: Final = (
    (b"engram backup", "a backup: `engram restore` takes it"),
    (b'{"format":"engram-export"', "an export: `engram import` takes it"),
    (b"age-encryption.org/", "encrypted: `engram restore` opens a backup with --decrypt-with"),
    (b"-----BEGIN AGE ENCRYPTED FILE", "encrypted, and written as text: unpack it first, with `age -d`"),
    (b"SQLite format 3\0", "a SQLite database, as in a data folder: ENGRAM_DATA_DIR names that"),
    (b"\x1f\x8b", "compressed with gzip: unpack it first"),
    (b"BZh", "compressed with bzip2: unpack it first"),
    (b"\xfd7zXZ\0", "compressed with xz: unpack it first"),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd: unpack it first, with `zstd -d`"),
    (b"PK\x03\x04", "a ZIP archive: unpack it first"),
    (b"<", "a web page: check where it was downloaded from"),
)

_TAR_MAGIC_SLICE: Final = slice(257, 262)
"""Position of `ustar` in the header of a tar archive."""


class _ProblemResponse(msgspec.Struct):
    """An error response of a node."""

    type: str
    detail: str = ""


def describe_preamble(first_bytes: bytes) -> str | None:
    """Return what to remove from a file that begins with a code fence or a comment; None if it has neither."""
    text = first_bytes.decode(json.detect_encoding(first_bytes), errors="replace").lstrip()
    line = text.partition("\n")[0].rstrip()[:PREVIEW_CHARACTERS]
    if text.startswith(("```", "~~~")):
        return f"it begins with the code fence {line!r}: remove that line, and the fence at its end"
    if text.startswith(("//", "/*", "#")):
        return f"it begins with the comment {line!r}, which JSON does not allow: remove all comments"
    return None


def describe_file_type(first_bytes: bytes) -> str:
    """Return what a file is that begins like this, and what to do with it."""
    if not first_bytes:
        return "it is empty"
    if first_bytes[_TAR_MAGIC_SLICE] == b"ustar":
        return "it is a tar archive: unpack it first"
    for magic, description in _FILE_SIGNATURES:
        if first_bytes.startswith(magic):
            return f"it is {description}"
    try:
        problem = msgspec.json.decode(first_bytes, type=_ProblemResponse)
    except msgspec.MsgspecError, UnicodeDecodeError:
        pass
    else:
        if problem.type.startswith("urn:engram:problem:"):
            return f"it is an error response of a node: {problem.detail}"
    return f"it begins with {first_bytes.decode(errors='replace')[:PREVIEW_CHARACTERS]!r}"
