"""The rows of a CSV file, in the encodings and with the separators that spreadsheets and databases write.

Commas, semicolons, tabs, pipes and Excel's `sep=` line are detected.
"""

import codecs
import csv
import io
import json
import re
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import accumulate, chain, islice
from typing import Any, Final, NamedTuple

from engram.errors import CorruptionError
from engram.import_export.importers.csv_encoding import ENCODING_ADVICE, WESTERN_ENCODING, choose_encoding
from engram.util.wording import format_count

HEADER_LINES_MAX: Final = 50
"""The header is among this many first lines."""

HEADER_END_MAX: Final = 64 * 1024
"""The header ends within this many first bytes or characters."""

FIELD_CHARACTERS_MAX: Final = 16 * 1024 * 1024
"""Also the limit of a line. It is far above that of a message, so that one long message does not stop an import."""

_SEPARATORS: Final = ",;\t|"
_SEPARATOR_LINE: Final = re.compile(r'"?sep=(.)"?[,;\s]*', re.IGNORECASE)
"""Excel's way to name the separator, in the first line."""

_UNDECODED_BYTES: Final = re.compile("[\udc80-\udcff]")

_SAMPLE_CHARACTERS: Final = 1024 * 1024
"""A legacy encoding is guessed from this much text, beginning with the first line that is not UTF-8."""


class Header(NamedTuple):
    """The row that names the columns."""

    line: int
    """Counted from 1, like all lines here."""
    names: Sequence[str]
    separator: str
    is_padded: bool
    """Whether a space follows each separator."""


class Row(NamedTuple):
    """A row with at least as many cells as the header, and the line at which it begins."""

    line: int
    cells: Sequence[str]


class LineDecoder:
    """Reads the lines of one file, each with a line feed at its end. Without a named encoding, it detects one."""

    def __init__(self, chunks: Iterable[bytes], encoding: str | None) -> None:
        self._chunks = iter(chunks)
        self._named_encoding = encoding
        self.guessed_encoding: str | None = None
        """The legacy encoding that the file was taken for, once a line was not UTF-8."""

    def __iter__(self) -> Iterator[str]:
        """Yield the lines; raises CorruptionError if one is too long, or the encoding is wrong, mixed or unknown."""
        first = next(self._chunks, b"")
        encoding = self._named_encoding or json.detect_encoding(first)
        lines = _read_lines(chain([first], self._chunks), encoding)
        utf8_number = 0
        for number, line in lines:
            if not _UNDECODED_BYTES.search(line):
                utf8_number = utf8_number or (0 if line.isascii() else number)
                yield line.removeprefix("\ufeff")
            elif self._named_encoding or encoding != "utf-8":
                raise CorruptionError(f"line {number} is not in {encoding}: {ENCODING_ADVICE}")
            elif utf8_number:
                raise _mixed_encodings_error(utf8_number, number)
            else:
                yield from self._decode_legacy(chain([(number, line)], lines))

    def misread(self, text: str) -> str:
        """Return a text of the file as versions up to 0.8.0 read it without `--encoding`; unchanged if they refused it."""
        encoding = codecs.lookup(self._named_encoding or self.guessed_encoding or "utf-8").name
        if text.isascii() or encoding.startswith("utf"):
            return text
        try:
            return text.encode(encoding).decode(WESTERN_ENCODING)
        except UnicodeError:
            return text

    def _decode_legacy(self, lines: Iterator[tuple[int, str]]) -> Iterator[str]:
        """Yield the rest of a file, from its first line that is not UTF-8."""
        sample: list[tuple[int, str]] = []
        length = 0
        while length < _SAMPLE_CHARACTERS and (numbered := next(lines, None)):
            sample.append(numbered)
            length += len(numbered[1])
        first_number = sample[0][0]
        encoding = self.guessed_encoding = choose_encoding([(number, _to_bytes(line)) for number, line in sample])
        for number, line in chain(sample, lines):
            if not line.isascii() and not _UNDECODED_BYTES.search(line):
                raise _mixed_encodings_error(number, first_number)
            try:
                yield _to_bytes(line).decode(encoding)
            except UnicodeDecodeError:
                raise CorruptionError(f"line {number} is neither UTF-8 nor {encoding}: {ENCODING_ADVICE}") from None


def _read_lines(chunks: Iterator[bytes], encoding: str) -> Iterator[tuple[int, str]]:
    """Yield each line with its number. Bytes that do not fit the encoding become surrogates."""
    stream = io.TextIOWrapper(io.BufferedReader(_ChunkStream(chunks)), encoding, "surrogateescape")
    try:
        for number, line in enumerate(iter(partial(stream.readline, FIELD_CHARACTERS_MAX + 1), ""), 1):
            if len(line) > FIELD_CHARACTERS_MAX:
                raise CorruptionError(f"line {number} has more than {FIELD_CHARACTERS_MAX} characters")
            yield number, line
    except UnicodeError:
        raise CorruptionError(f"it was cut off, or is not all in {encoding}: {ENCODING_ADVICE}") from None


def _to_bytes(line: str) -> bytes:
    return line.encode(errors="surrogateescape")


def _mixed_encodings_error(utf8_number: int, other_number: int) -> CorruptionError:
    return CorruptionError(f"line {utf8_number} is in UTF-8, and line {other_number} is not: {ENCODING_ADVICE}")


class _ChunkStream(io.RawIOBase):
    """Chunks of bytes as a file."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = chunks
        self._current = io.BytesIO()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not (size := self._current.readinto(buffer)) and (chunk := next(self._chunks, None)) is not None:
            self._current = io.BytesIO(chunk)
        return size


def decode_first_lines(first_bytes: bytes) -> list[str]:
    """Return the lines among which the header is, well enough to find it, whatever the encoding."""
    text = first_bytes[:HEADER_END_MAX].decode(json.detect_encoding(first_bytes), "replace")
    return [*islice(io.StringIO(text, newline=None), HEADER_LINES_MAX)]


def iter_possible_headers(first_lines: Sequence[str]) -> Iterator[Header]:
    """Yield each of the first lines as a header, once for every separator that it has."""
    first_lines = first_lines[: bisect_right([*accumulate(map(len, first_lines))], HEADER_END_MAX)]
    named = _SEPARATOR_LINE.fullmatch(first_lines[0]) if first_lines else None
    for index in range(bool(named), len(first_lines)):
        for separator in named[1] if named else _SEPARATORS:
            if separator in first_lines[index] and separator != '"':
                with suppress(csv.Error):  # a title may have any quotes
                    names = next(
                        csv.reader(first_lines[index:], delimiter=separator, skipinitialspace=True, strict=True)
                    )
                    yield Header(index + 1, names, separator, f"{separator} " in first_lines[index])


def read_rows(lines: Iterable[str], header: Header) -> Iterator[Row]:
    """Yield the rows after the header, except blank ones. `lines` are all lines of the file.

    Raises:
        CorruptionError: A row has wrong quotes or too many cells, or a cell is too long.
    """
    csv.field_size_limit(FIELD_CHARACTERS_MAX)  # the module has one limit for the whole process
    reader = csv.reader(
        islice(lines, header.line - 1, None), delimiter=header.separator, skipinitialspace=header.is_padded, strict=True
    )
    line, width, width_max = header.line, len(header.names), 0
    try:
        for cells in reader:
            if line > header.line and any(map(str.strip, cells)):
                # Some programs end every row with a separator. If only some rows are longer, their cells have shifted.
                width_max = width_max or max(width, len(cells))
                if len(cells) > width_max or any(map(str.strip, cells[width:])):
                    raise CorruptionError(
                        f"line {line} has {format_count(len(cells), 'cell')}, and the header has {width}: "
                        f"put texts that contain {header.separator!r} in double quotes"
                    )
                yield Row(line, cells[:width] + [""] * (width - len(cells)))
            line = header.line + reader.line_num
    except csv.Error as error:
        raise CorruptionError(f"the row at line {line} {_describe_csv_error(str(error))}") from None


def _describe_csv_error(message: str) -> str:
    if "field limit" in message:
        return f"has a cell of more than {FIELD_CHARACTERS_MAX} characters, or a quote that is never closed"
    if "end of data" in message:
        return "has a quote that is never closed, or the file was cut off"
    return 'has text after a closing quote: a quote within a quoted text is written "", not " or \\"'
