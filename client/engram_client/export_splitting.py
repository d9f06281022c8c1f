"""Splits an export into parts that are valid exports themselves, each small enough to be retried. Pure.

    {"format":"engram-export","version":1, ...}
    {"index":42,"events":[...]}
    {"end":true,"index":42,"entries":1,"events":1,"sha256":"..."}

The last line has the SHA-256 of all lines before it. Empty lines are ignored, except in line numbers.
"""

import hashlib
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple, TypeVar

import msgspec

from engram_client.errors import InvalidError
from engram_client.http.call import encode_json

T = TypeVar("T")

PART_LINES: Final = 512
PART_BYTES: Final = 1024 * 1024
"""A part ends after so many lines or bytes, whichever comes first."""

HEADER_PREFIX: Final = b'{"format":"engram-export"'


class ExportPart(NamedTuple):
    """Some of the lines, with a header line and an end line of their own."""

    first_line: int
    data: bytes


class _HeaderLine(msgspec.Struct):
    after: int


class _EntryLine(msgspec.Struct):
    """An entry, or the end."""

    index: int
    events: msgspec.Raw
    end: bool = False
    sha256: str = ""


_decode_header = msgspec.json.Decoder(_HeaderLine).decode
_decode_entry = msgspec.json.Decoder(_EntryLine).decode
_decode_events = msgspec.json.Decoder(list[msgspec.Raw]).decode


class ExportSplitter:
    """Consumes an export in chunks of any size, and produces parts."""

    def __init__(self) -> None:
        self._partial_line = b""
        self._header = b""
        self._line_number = self._index = 0
        self._export_sha256 = hashlib.sha256()
        self._has_ended = False
        self._start_part(2)

    def feed(self, data: bytes) -> Iterator[ExportPart]:
        """Yield the parts that are complete with `data`.

        Raises:
            InvalidError: This is not an export, or it is damaged.
        """
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        for line in lines:
            self._add_line(line.rstrip(b"\r"))
            if self._entry_count >= PART_LINES or len(self._part_data) >= PART_BYTES:
                yield self._finish_part()

    def finish(self) -> ExportPart:
        """Return the last part, when all bytes were fed.

        Raises:
            InvalidError: The end of the export is missing.
        """
        if self._partial_line:
            self._add_line(self._partial_line)
        if not self._has_ended:
            raise InvalidError(f"the export ends too early, after line {self._line_number}: it was cut off")
        return self._finish_part()

    def _start_part(self, first_line: int) -> None:
        self._first_line = first_line
        self._part_data = bytearray(self._header)
        self._part_sha256 = hashlib.sha256(self._header)
        self._entry_count = self._event_count = 0

    def _add_line(self, line: bytes) -> None:
        self._line_number += 1
        if not self._header:
            if not line.startswith(HEADER_PREFIX):
                raise InvalidError(f"this is no export of engram: it begins with {line[:40]!r}")
            self._header = line + b"\n"
            self._index = self._decode_line(_decode_header, line).after
            self._export_sha256.update(self._header)
            self._start_part(2)
        elif not line:
            self._part_data += b"\n"
        else:
            self._add_entry(line)

    def _add_entry(self, line: bytes) -> None:
        entry = self._decode_line(_decode_entry, line)
        if entry.end:
            if entry.sha256 != self._export_sha256.hexdigest():
                raise InvalidError(
                    f"line {self._line_number} of the export has another SHA-256 than the lines before it"
                )
            self._has_ended = True
            return
        self._index = entry.index
        self._export_sha256.update(line + b"\n")
        self._part_sha256.update(line + b"\n")
        self._part_data += line + b"\n"
        self._entry_count += 1
        self._event_count += len(self._decode_line(_decode_events, entry.events))

    def _decode_line(self, decode: Callable[[bytes | msgspec.Raw], T], data: bytes | msgspec.Raw) -> T:
        try:
            return decode(data)
        except msgspec.MsgspecError as error:
            raise InvalidError(f"line {self._line_number} of the export cannot be read: {error}") from None

    def _finish_part(self) -> ExportPart:
        end = {
            "end": True, "index": self._index, "entries": self._entry_count, "events": self._event_count,
            "sha256": self._part_sha256.hexdigest(),
        }  # fmt: skip
        part = ExportPart(self._first_line, bytes(self._part_data) + encode_json(end) + b"\n")
        self._start_part(self._line_number + 1)
        return part
