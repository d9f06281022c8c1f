"""The export file: the events of a log as JSON, one line for each entry, for other programs and other versions.

    {"format":"engram-export","version":1,"engram":"0.1.0","store_id":"...","after":0,"session_id":null, ...}
    {"index":42,"events":[{"type":"MessageAppended","session_id":"s1","at_ms":1764000000000, ...}]}
    {"end":true,"index":42,"entries":1,"events":1,"sha256":"..."}

Events are complete: with their times, and bytes in Base64. The last line has the SHA-256 of all lines before it, which
shows when a file was cut off. It is computed from the lines as they were written: a file that was saved again in another encoding,
or with other line ends, is still valid.
"""

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, Literal

import msgspec

from engram.errors import CorruptionError
from engram.events import ERASING_EVENTS, Event, KeyRevoked, MessageEdited, OwnerChanged, TenantDeleted
from engram.import_export.line_reader import LineReader, describe_file_type

FORMAT: Literal["engram-export"] = "engram-export"
FOREIGN_STORE_ID: Final = "foreign"
"""The store id of an export that was converted from another program's files. The conversion changes with the versions of engram, so
there a message with a known id counts as the same, whatever its text is."""

VERSION = 1
"""The version of the format: raised with every change that a reader must know."""

REVOCATION_EVENTS: Final = (KeyRevoked, TenantDeleted)
"""Events that end the access of keys."""


def filter_deletions_and_revocations(events: Iterable[Event]) -> list[Event]:
    """Return those of `events` that a restore must not undo, and that a list of deletions therefore has.

    A change loses the version that it expects: a restore gives the changes before it other log indexes.
    """
    return [
        msgspec.structs.replace(event, expected_index=None)
        if isinstance(event, MessageEdited | OwnerChanged)
        else event
        for event in events
        if isinstance(event, (ERASING_EVENTS, REVOCATION_EVENTS))
    ]


class ExportHeader(msgspec.Struct, frozen=True, kw_only=True):
    """The first line: where the events come from, and which they are."""

    format: Literal["engram-export"] = FORMAT
    version: int = VERSION
    engram: str
    """The version that wrote it."""
    created_at_ms: int
    store_id: str
    cluster_id: str
    after: int
    """Entries after this log index."""
    session_id: str | None
    """Those of one session; None: all."""
    user_id: str | None = None
    """Those of the sessions that a user had then; None: all."""
    all_tenants: bool | msgspec.UnsetType = msgspec.UNSET
    """Set in the list of deletions that goes with a backup. Other exports have one tenant."""


class ExportEntry(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An entry of the log that has events."""

    index: int
    events: Sequence[Event]
    formerly: str = ""
    """In a foreign export: the session that earlier versions imported this into. What exists there is not imported again."""


class ExportTrailer(msgspec.Struct, frozen=True, kw_only=True):
    """The last line."""

    end: Literal[True] = True
    index: int
    """The log was exported up to here; later entries can be had with `after`."""
    entries: int
    events: int
    sha256: str
    """SHA-256 of all bytes before this line."""


class _TrailerProbe(msgspec.Struct, frozen=True, kw_only=True):
    """Any line, to detect the last one: only that has `end`."""

    end: bool = False


_HEADER_PREFIX = b'{"format":"engram-export"'

_encoder = msgspec.json.Encoder()
_head_decoder = msgspec.json.Decoder(ExportHeader)
_entry_decoder = msgspec.json.Decoder(ExportEntry)
_end_decoder = msgspec.json.Decoder(ExportTrailer)
_line_decoder = msgspec.json.Decoder(_TrailerProbe)


class ExportWriter:
    """Makes the bytes of an export, line by line."""

    def __init__(self) -> None:
        self._sha256 = hashlib.sha256()
        self._entries = 0
        self._events = 0

    def encode_header(self, head: ExportHeader) -> bytes:
        """Return the first line."""
        return self._encode_line(head)

    def encode_entry(self, index: int, events: Sequence[Event], formerly: str = "") -> bytes:
        """Return the line of an entry."""
        self._entries += 1
        self._events += len(events)
        return self._encode_line(ExportEntry(index=index, events=events, formerly=formerly))

    def encode_trailer(self, index: int) -> bytes:
        """Return the last line of an export that goes up to `index`."""
        digest = self._sha256.hexdigest()
        return self._encode_line(ExportTrailer(index=index, entries=self._entries, events=self._events, sha256=digest))

    def _encode_line(self, content: ExportHeader | ExportEntry | ExportTrailer) -> bytes:
        line = _encoder.encode(content) + b"\n"
        self._sha256.update(line)
        return line


class ExportReader:
    """Reads an export from a stream of bytes, and checks all of it; errors name the line."""

    def __init__(self, *, first_line: int = 2) -> None:
        """`first_line`: number of the line after the head; more than 2 where the lines are part of a longer export."""
        self.head: ExportHeader | None = None
        self.end: ExportTrailer | None = None
        self._lines = LineReader()
        self._skipped = first_line - 2
        self._sha256 = hashlib.sha256()
        self._index = 0
        self._entries = 0
        self._events = 0

    @property
    def next_line_number(self) -> int:
        """Number of the line that is read next; that of an entry which was just yielded is one less."""
        return self._last_line_number + 1

    @property
    def _last_line_number(self) -> int:
        """Number of the line that was read last."""
        return self._lines.line_number + (self._skipped if self.head is not None else 0)

    def feed(self, data: bytes) -> Iterator[ExportEntry]:
        """Take the next bytes, and yield the entries that are complete by then.

        Raises:
            CorruptionError: They are not those of an export.
        """
        for line in self._lines.feed(data):
            entry = self._process_line(line)
            if entry is not None:
                yield entry

    def finish(self) -> ExportTrailer:
        """Return the last line, once every byte was fed.

        Raises:
            CorruptionError: It is missing.
        """
        for line in self._lines.finish():  # a last line without a line end
            if self.head is not None and not line.endswith(b"}"):
                raise self._corruption_error("ends too early: it was cut off")
            self._process_line(line)
        if self.head is None:
            raise CorruptionError(f"this is not an engram export: {describe_file_type(b'')}")
        if self.end is None:
            raise CorruptionError(f"the export ends too early, after line {self._last_line_number}: it was cut off")
        return self.end

    def _process_line(self, line: bytes) -> ExportEntry | None:
        if self.end is not None:
            raise self._corruption_error("follows the end of the export")
        try:
            entry = self._decode_line(line)
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
            if self.head is None and not line.startswith(_HEADER_PREFIX):
                raise CorruptionError(f"this is not an engram export: {describe_file_type(line)}") from None
            raise self._corruption_error(f"cannot be read: {_describe_decode_error(line, error)}") from None
        self._sha256.update(line)
        self._sha256.update(b"\n")
        return entry

    def _decode_line(self, line: bytes) -> ExportEntry | None:
        if self.head is None:
            self.head = _head_decoder.decode(line)
            if self.head.version != VERSION:
                raise CorruptionError(
                    f"the export is of version {self.head.version}; this engram reads version {VERSION}: a newer one wrote it"
                )
            self._index = self.head.after
            return None
        if _line_decoder.decode(line).end:
            self.end = self._check_trailer(_end_decoder.decode(line))
            return None
        entry = _entry_decoder.decode(line)
        self._check_entry(entry)
        return entry

    def _check_entry(self, entry: ExportEntry) -> None:
        if entry.index <= self._index:
            raise self._corruption_error(f"has entry {entry.index}, after entry {self._index}")
        if len({(event.tenant, event.session_id) for event in entry.events}) != 1:
            raise self._corruption_error("does not have exactly one session: all events of an entry belong to the same")
        if len({event.at_ms for event in entry.events}) != 1:
            raise self._corruption_error(
                "does not have exactly one time: the events of an entry were recorded together"
            )
        self._index = entry.index
        self._entries += 1
        self._events += len(entry.events)

    def _check_trailer(self, end: ExportTrailer) -> ExportTrailer:
        if end.sha256 != self._sha256.hexdigest():
            raise self._corruption_error(
                "has a SHA-256 that does not match the lines before it: one of them was changed"
            )
        if (end.entries, end.events) != (self._entries, self._events) or end.index < self._index:
            raise self._corruption_error(
                f"says {end.entries} entries and {end.events} events; there are {self._entries} and {self._events}"
            )
        return end

    def _corruption_error(self, reason: str) -> CorruptionError:
        return CorruptionError(f"line {self._last_line_number} of the export {reason}")


def _describe_decode_error(line: bytes, error: Exception) -> str:
    try:
        line.decode()
    except UnicodeDecodeError as unicode_error:
        return f"byte {unicode_error.start + 1} of it is not UTF-8, as the file was saved in an older encoding"
    return str(error)
