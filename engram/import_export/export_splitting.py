"""An export in parts that are exports themselves: each is acknowledged before the next is sent, and can be sent again."""

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from engram.events import Event
from engram.import_export.export_format import ExportEntry, ExportHeader, ExportReader, ExportWriter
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

    def __init__(
        self,
        reader: ExportReader,
        now_ms: int,
        from_line: int = 2,
        *,
        adapt: Callable[[Sequence[Event]], Sequence[Event]] = lambda events: events,
    ) -> None:
        """`from_line`: the first line to send. Times after `now_ms` are corrected here, since that needs the entries before a part.

        `adapt` returns the events to send for those of an entry.
        """
        self._adapt = adapt
        self._reader = reader
        self._now_ms = now_ms
        self._timestamp_corrector = TimestampCorrector()
        self._from_line = from_line
        self._writer = ExportWriter()
        self._data = bytearray()
        self._lines = 0
        self._last_line = from_line - 1
        self._index = 0

    def feed(self, data: bytes) -> Iterator[ExportPart]:
        """Take the next bytes, and yield the parts that are complete by then.

        Raises:
            CorruptionError: They are not those of an export. `flush` returns the lines before the error.
        """
        for entry in self._reader.feed(data):
            events = self._timestamp_corrector.correct(self._adapt(entry.events), self._now_ms)
            number = self._reader.next_line_number - 1
            if number >= self._from_line:
                self._append_entry(number, ExportEntry(index=entry.index, events=events, formerly=entry.formerly))
            if self._lines >= PART_LINES or len(self._data) >= PART_BYTES:
                yield self.flush()

    def flush(self) -> ExportPart:
        """Return a part with the lines that are in no part yet; it may have none."""
        assert self._reader.head is not None, "entries come after a head"
        if not self._data:
            self._start_part(self._reader.head)
        data = bytes(self._data) + self._writer.encode_trailer(max(self._index, self._reader.head.after))
        part = ExportPart(self._from_line, self._last_line, data)
        self._from_line, self._lines = self._last_line + 1, 0
        self._data.clear()
        return part

    def _append_entry(self, number: int, entry: ExportEntry) -> None:
        assert self._reader.head is not None, "entries come after a head"
        if not self._data:
            self._start_part(self._reader.head)
        self._data += b"\n" * (number - self._last_line - 1)  # keeps empty lines, so that errors name the right line
        self._data += self._writer.encode_entry(entry.index, entry.events, entry.formerly)
        self._last_line, self._index = number, entry.index
        self._lines += 1

    def _start_part(self, head: ExportHeader) -> None:
        self._writer = ExportWriter()
        self._data += self._writer.encode_header(head)
