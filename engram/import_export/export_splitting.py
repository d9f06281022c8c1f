"""An export in parts that are exports themselves: each is acknowledged before the next is sent, and can be sent again."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from engram.import_export.export_format import ExportEntry, ExportHead, ExportReader, ExportWriter
from engram.import_export.import_plan import TimestampCorrector

PART_LINES: Final = 512
PART_BYTES: Final = 1024 * 1024
"""Limits of a part, which has at least one line: no more of an export is held in memory."""


class ExportPart(NamedTuple):
    """Some lines of an export, as an export of their own."""

    first_line: int
    last_line: int
    data: bytes


class ExportSplitter:
    """Makes parts of an export that is read in pieces of any size."""

    def __init__(self, reader: ExportReader, now_ms: int, from_line: int = 2) -> None:
        """`from_line`: the first line to send. Times after `now_ms` are corrected here, since that needs the entries before a part."""
        self._reader = reader
        self._now_ms = now_ms
        self._dating = TimestampCorrector()
        self._from_line = from_line
        self._writer = ExportWriter()
        self._data = bytearray()
        self._lines = 0
        self._last_line = from_line - 1
        self._index = 0

    def feed(self, data: bytes) -> Iterator[ExportPart]:
        """Take the next bytes, and yield the parts that are complete by then.

        Raises:
            CorruptionError: They are not those of an export. `rest` returns the lines before the error.
        """
        for entry in self._reader.feed(data):
            events = self._dating.corrected(entry.events, self._now_ms)
            number = self._reader.line - 1
            if number >= self._from_line:
                self._add(number, ExportEntry(index=entry.index, events=events, formerly=entry.formerly))
            if self._lines >= PART_LINES or len(self._data) >= PART_BYTES:
                yield self.rest()

    def rest(self) -> ExportPart:
        """Return a part with the lines that are in no part yet; it may have none."""
        assert self._reader.head is not None, "entries come after a head"
        if not self._data:
            self._begin(self._reader.head)
        data = bytes(self._data) + self._writer.end(max(self._index, self._reader.head.after))
        part = ExportPart(self._from_line, self._last_line, data)
        self._from_line, self._lines = self._last_line + 1, 0
        self._data.clear()
        return part

    def _add(self, number: int, entry: ExportEntry) -> None:
        assert self._reader.head is not None, "entries come after a head"
        if not self._data:
            self._begin(self._reader.head)
        self._data += b"\n" * (number - self._last_line - 1)  # keeps empty lines, so that errors name the right line
        self._data += self._writer.add(entry.index, entry.events, entry.formerly)
        self._last_line, self._index = number, entry.index
        self._lines += 1

    def _begin(self, head: ExportHead) -> None:
        self._writer = ExportWriter()
        self._data += self._writer.begin(head)
