"""The backup file: the rows of a log, unchanged, with checksums that locate damage.

    magic, then frames: length (4 bytes), CRC32C of what follows (4 bytes), msgpack
    Head, Rows, Rows, ..., Tail

The tail has the SHA-256 of everything before it, which shows when a file was cut off or joined from two. It is written
and read in order, a frame at a time: neither end holds more in memory.
"""

import hashlib
import struct
from collections.abc import Iterator, Sequence

import google_crc32c
import msgspec

from engram.errors import CorruptionError
from engram.import_export.line_reader import describe_file_type
from engram.log.consensus.types import Entry, EntryKind
from engram.projections.entries import LogEntry

MAGIC = b"engram backup 1\n"
"""The version of the format: raised with every change that a reader must know."""

FRAME_BYTES = 512 * 1024
"""Size of a frame; one row may be larger."""

FRAME_BYTES_MAX = 16 * 1024 * 1024
"""An entry has at most 4 MiB: a greater length is damaged, and the reader must not wait for so many bytes."""

ROW_OVERHEAD_BYTES = 32
"""Size of a row without its payload, about."""

SNIFF_BYTES = 1024
"""Bytes that are enough to detect what a file is that is no backup."""

_FRAME_PREFIX = struct.Struct(">II")


class BackupHeader(msgspec.Struct, frozen=True, kw_only=True, tag="head"):
    """The first frame of a backup: its origin."""

    engram: str
    """The version that wrote it."""
    created_at_ms: int
    store_id: str
    cluster_id: str
    node_id: int


class RowsFrame(msgspec.Struct, frozen=True, kw_only=True, tag="rows"):
    """Rows of the log, in order: index, term, kind, payload."""

    rows: Sequence[tuple[int, int, int, bytes]]

    def to_entries(self) -> list[Entry]:
        """Return them as entries.

        Raises:
            CorruptionError: A row has an unknown kind.
        """
        try:
            return [
                Entry(term=term, index=index, kind=EntryKind(kind), data=data) for index, term, kind, data in self.rows
            ]
        except ValueError as error:
            raise CorruptionError(f"a row of the backup is not a valid log entry: {error}") from None


class BackupTrailer(msgspec.Struct, frozen=True, kw_only=True, tag="tail"):
    """The last frame of a complete backup."""

    index: int
    """Index of the last row: the backup is the log up to there."""
    term: int
    """Term of that row."""
    rows: int
    sha256: bytes
    """SHA-256 of all bytes before this frame."""


_encoder = msgspec.msgpack.Encoder()
Frame = BackupHeader | RowsFrame | BackupTrailer

_decoder: msgspec.msgpack.Decoder[Frame] = msgspec.msgpack.Decoder(Frame)


class BackupWriter:
    """Encodes a backup, frame by frame."""

    def __init__(self) -> None:
        self._sha256 = hashlib.sha256()
        self._row_count = 0
        self._last_index_and_term = (0, 0)

    def encode_header(self, head: BackupHeader) -> bytes:
        """Return the first bytes."""
        return self._add_to_checksum(MAGIC + _encode_frame(head))

    def encode_entries(self, entries: Sequence[LogEntry]) -> Iterator[bytes]:
        """Yield the bytes of `entries`, which continue the previous ones."""
        for part in _split_into_frames(entries):
            assert part[0].index > self._last_index_and_term[0], "rows are added in order"
            self._row_count += len(part)
            self._last_index_and_term = (part[-1].index, part[-1].term)
            yield self._add_to_checksum(
                _encode_frame(RowsFrame(rows=[(row.index, row.term, int(row.kind), row.data) for row in part]))
            )

    def encode_trailer(self) -> bytes:
        """Return the last bytes."""
        index, term = self._last_index_and_term
        return _encode_frame(BackupTrailer(index=index, term=term, rows=self._row_count, sha256=self._sha256.digest()))

    def _add_to_checksum(self, data: bytes) -> bytes:
        self._sha256.update(data)
        return data


class BackupReader:
    """Reads a backup from a stream of bytes, and checks all of it.

    Every error names the byte where it was found.
    """

    def __init__(self) -> None:
        self.head: BackupHeader | None = None
        self.tail: BackupTrailer | None = None
        self._sha256 = hashlib.sha256()
        self._pending = bytearray()
        self._offset = 0
        """Position of the first pending byte in the file."""
        self._row_count = 0
        self._last_index_and_term = (0, 0)

    def feed(self, data: bytes) -> Iterator[RowsFrame]:
        """Take the next bytes, and yield the rows that are complete by then.

        Raises:
            CorruptionError: They are not those of a backup.
        """
        self._pending += data
        if self._offset == 0 and not self._consume_magic():
            return
        while (payload := self._next_frame()) is not None:
            rows = self._process_frame(payload)
            if rows is not None:
                yield rows

    def finish(self) -> BackupTrailer:
        """Return the tail, once every byte was fed.

        Raises:
            CorruptionError: It ends too early.
        """
        if self._offset + len(self._pending) == 0:
            raise CorruptionError(f"this is not an engram backup: {describe_file_type(b'')}")
        if self.tail is None:
            raise CorruptionError(
                f"the backup ends too early, at byte {self._offset + len(self._pending)}: it was cut off"
            )
        if self._pending:
            raise self._corruption_error("something follows its end")
        return self.tail

    def _consume_magic(self) -> bool:
        if len(self._pending) < len(MAGIC) and MAGIC.startswith(self._pending):
            return False
        if not self._pending.startswith(MAGIC):
            if self._pending.startswith(MAGIC.rstrip(b"1\n")):
                raise CorruptionError("this backup has an unknown format version: a newer engram wrote it")
            raise CorruptionError(
                f"this is not an engram backup: {describe_file_type(bytes(self._pending[:SNIFF_BYTES]))}"
            )
        self._consume(len(MAGIC))
        return True

    def _next_frame(self) -> bytes | None:
        """Return the payload of the next frame; None when it is not complete yet."""
        if len(self._pending) < _FRAME_PREFIX.size:
            return None
        if self.tail is not None:
            raise self._corruption_error("something follows its end")
        length, crc = _FRAME_PREFIX.unpack_from(self._pending)
        if length > FRAME_BYTES_MAX:
            raise self._corruption_error(f"a part claims to have {length} bytes; the limit is {FRAME_BYTES_MAX}")
        end = _FRAME_PREFIX.size + length
        if len(self._pending) < end:
            return None
        payload = bytes(self._pending[_FRAME_PREFIX.size : end])
        if int(google_crc32c.value(payload)) != crc:
            raise self._corruption_error("a part fails its checksum")
        return payload

    def _process_frame(self, payload: bytes) -> RowsFrame | None:
        try:
            frame: Frame = _decoder.decode(payload)
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
            raise self._corruption_error(f"a part cannot be read: {error}") from None
        if (self.head is None) is not isinstance(frame, BackupHeader):
            raise self._corruption_error("its parts are not in order")
        rows: RowsFrame | None = None
        match frame:
            case BackupHeader():
                self.head = frame
            case RowsFrame():
                self._check_order(frame)
                rows = frame
            case BackupTrailer():
                self._check_trailer(frame)
                self.tail = frame
        self._consume(_FRAME_PREFIX.size + len(payload))
        return rows

    def _check_order(self, frame: RowsFrame) -> None:
        for index, term, _, _ in frame.rows:
            if index <= self._last_index_and_term[0] or term < self._last_index_and_term[1]:
                raise self._corruption_error(
                    f"log entry {index} of term {term} comes after entry {self._last_index_and_term[0]}"
                )
            self._last_index_and_term = (index, term)
        self._row_count += len(frame.rows)

    def _check_trailer(self, tail: BackupTrailer) -> None:
        if tail.sha256 != self._sha256.digest():
            raise self._corruption_error("it fails its SHA-256")
        if (tail.index, tail.term, tail.rows) != (*self._last_index_and_term, self._row_count):
            raise self._corruption_error(f"it has {self._row_count} rows, and says {tail.rows}")

    def _consume(self, size: int) -> None:
        self._sha256.update(self._pending[:size])
        del self._pending[:size]
        self._offset += size

    def _corruption_error(self, reason: str) -> CorruptionError:
        return CorruptionError(f"the backup is damaged at byte {self._offset}: {reason}")


def _encode_frame(content: Frame) -> bytes:
    payload = _encoder.encode(content)
    return _FRAME_PREFIX.pack(len(payload), int(google_crc32c.value(payload))) + payload


def _split_into_frames(entries: Sequence[LogEntry]) -> Iterator[Sequence[LogEntry]]:
    part: list[LogEntry] = []
    size = 0
    for entry in entries:
        if part and size + len(entry.data) + ROW_OVERHEAD_BYTES > FRAME_BYTES:
            yield part
            part, size = [], 0
        part.append(entry)
        size += len(entry.data) + ROW_OVERHEAD_BYTES
    if part:
        yield part
