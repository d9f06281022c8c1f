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

from engram_client.call import encode
from engram_client.errors import InvalidError

T = TypeVar("T")

PART_LINES: Final = 512
PART_BYTES: Final = 1024 * 1024
"""A part ends after so many lines or bytes, whichever comes first."""

BEGINNING: Final = b'{"format":"engram-export"'


class Part(NamedTuple):
    """Some of the lines, with a header line and an end line of their own."""

    first_line: int
    data: bytes


class _Head(msgspec.Struct):
    after: int


class _Line(msgspec.Struct):
    """An entry, or the end."""

    index: int
    events: msgspec.Raw
    end: bool = False
    sha256: str = ""


_decode_head = msgspec.json.Decoder(_Head).decode
_decode = msgspec.json.Decoder(_Line).decode
_decode_events = msgspec.json.Decoder(list[msgspec.Raw]).decode


class Cutter:
    """Consumes an export in chunks of any size, and produces parts."""

    def __init__(self) -> None:
        self._rest = b""
        self._head = b""
        self._number = self._index = 0
        self._whole = hashlib.sha256()
        self._has_ended = False
        self._begin(2)

    def feed(self, data: bytes) -> Iterator[Part]:
        """Yield the parts that are complete with `data`.

        Raises:
            InvalidError: This is not an export, or it is damaged.
        """
        *lines, self._rest = (self._rest + data).split(b"\n")
        for line in lines:
            self._take(line.rstrip(b"\r"))
            if self._entries >= PART_LINES or len(self._data) >= PART_BYTES:
                yield self._cut()

    def finish(self) -> Part:
        """Return the last part, when all bytes were fed.

        Raises:
            InvalidError: The end of the export is missing.
        """
        if self._rest:
            self._take(self._rest)
        if not self._has_ended:
            raise InvalidError(f"the export ends too early, after line {self._number}: it was cut off")
        return self._cut()

    def _begin(self, first_line: int) -> None:
        self._first_line = first_line
        self._data = bytearray(self._head)
        self._sha256 = hashlib.sha256(self._head)
        self._entries = self._events = 0

    def _take(self, line: bytes) -> None:
        self._number += 1
        if not self._head:
            if not line.startswith(BEGINNING):
                raise InvalidError(f"this is no export of engram: it begins with {line[:40]!r}")
            self._head = line + b"\n"
            self._index = self._read(_decode_head, line).after
            self._whole.update(self._head)
            self._begin(2)
        elif not line:
            self._data += b"\n"
        else:
            self._take_entry(line)

    def _take_entry(self, line: bytes) -> None:
        said = self._read(_decode, line)
        if said.end:
            if said.sha256 != self._whole.hexdigest():
                raise InvalidError(f"line {self._number} of the export has another SHA-256 than the lines before it")
            self._has_ended = True
            return
        self._index = said.index
        self._whole.update(line + b"\n")
        self._sha256.update(line + b"\n")
        self._data += line + b"\n"
        self._entries += 1
        self._events += len(self._read(_decode_events, said.events))

    def _read(self, decode: Callable[[bytes | msgspec.Raw], T], data: bytes | msgspec.Raw) -> T:
        try:
            return decode(data)
        except msgspec.MsgspecError as error:
            raise InvalidError(f"line {self._number} of the export cannot be read: {error}") from None

    def _cut(self) -> Part:
        end = {
            "end": True, "index": self._index, "entries": self._entries, "events": self._events,
            "sha256": self._sha256.hexdigest(),
        }  # fmt: skip
        part = Part(self._first_line, bytes(self._data) + encode(end) + b"\n")
        self._begin(self._number + 1)
        return part
