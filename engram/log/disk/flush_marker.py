"""A small file beside the log that records up to which position the log was durable; it stays correct after any crash.

Only the last transaction in SQLite's write-ahead log needs it: the log itself proves that earlier ones were durable
(`engram.log.disk.wal`). The marker is written after each commit is durable, and is not synced itself, so it is never ahead of the
durable log. After a killed process it is up to date; after a power cut it may be outdated or missing.

Everything here runs in the database's thread.
"""

import struct
from pathlib import Path
from typing import Final, NamedTuple, Self

import google_crc32c

from engram.disk import files as disk
from engram.disk.database import wal_of
from engram.disk.files import PlainFile
from engram.errors import StorageError
from engram.log.disk.wal import FRAME_HEADER_BYTES, HEADER_BYTES, Sum, WalPlace

_MAGIC = b"engM"
_VERSION = 1
_MARK = struct.Struct(">4sHxxIIIIIQ")
_CRC = struct.Struct(">I")
MARK_BYTES: Final = _MARK.size + _CRC.size
"""Far smaller than a disk sector: writes are atomic as a rule, and a checksum detects torn ones."""

_WAL_HEADER = struct.Struct(">8xI4xII8x")
_FRAME_HEADER = struct.Struct(">4xIIIII")
_LOOK_FRAMES = 4
"""Frames that are read at once: enough for a commit of a few entries, whose end is then found with one read."""


class Mark(NamedTuple):
    """A position in the write-ahead log up to which everything was durable, and the last log index at that time."""

    place: WalPlace
    last_index: int

    def encoded(self) -> bytes:
        """Return the contents of the marker file."""
        place = self.place
        data = _MARK.pack(_MAGIC, _VERSION, *place.salts, place.frames, *place.total, self.last_index)
        return data + _CRC.pack(google_crc32c.value(data))


def mark_of(path: Path) -> Path:
    """Return the path of the flush marker of the log at `path`."""
    return path.with_name(path.name + "-mark")


def read_mark(path: Path) -> Mark | None:
    """Return the flush marker of the log at `path`; None if it is missing or invalid.

    Raises:
        StorageError: The disk failed.
    """
    file = disk.opened(mark_of(path))
    if file is None:
        return None
    try:
        return _decoded(file.read(MARK_BYTES, 0))
    finally:
        file.close()


def _decoded(data: bytes) -> Mark | None:
    body, crc = data[: _MARK.size], data[_MARK.size :]
    if len(data) != MARK_BYTES or _CRC.unpack(crc) != (google_crc32c.value(body),):
        return None
    magic, version, salt, other_salt, frames, total, other_total, last_index = _MARK.unpack(body)
    if (magic, version) != (_MAGIC, _VERSION):
        return None
    return Mark(WalPlace((salt, other_salt), frames, (total, other_total)), last_index)


class Marker:
    """Writes the flush marker of one open log.

    It reads the headers of the frames that SQLite appends. It begins with the WAL generation after the one that existed when the log
    was opened: that one may end in frames of a transaction that a crash cut short.
    """

    def __init__(self, path: Path, mark: PlainFile, wal: PlainFile, found: Sum | None) -> None:
        self._path = path
        self._mark = mark
        self._wal = wal
        self._found = found
        self._salts: Sum | None = None
        self._frames = self._frame_bytes = 0

    @property
    def frames(self) -> int:
        """How long the write-ahead log is, in pages."""
        return self._frames

    @classmethod
    def open(cls, path: Path, found: Sum | None) -> Self:
        """Open the marker and the write-ahead log of the open log at `path`; `salts_at_open` identify the WAL generation found then.

        Raises:
            StorageError: The disk failed.
        """
        wal = disk.opened(wal_of(path))
        mark = disk.opened(mark_of(path), create=True)
        if wal is None or mark is None:
            raise StorageError(f"{path}: its write-ahead log or its flush marker is missing")
        return cls(path, mark, wal, found)

    def note(self, last_index: int) -> None:
        """Record that all commits so far are durable, up to the log entry `last_index`.

        Raises:
            StorageError: The disk failed.
        """
        place = self._last_commit()
        if place is None:
            self._begin_generation()
            place = self._last_commit()
        if place is not None:
            self._frames = place.frames
            self._mark.write(Mark(place, last_index).encoded(), 0)

    def close(self) -> None:
        """Close the files."""
        self._mark.close()
        self._wal.close()

    def _begin_generation(self) -> None:
        """Start at the first frame, if SQLite has restarted the write-ahead log."""
        header = self._wal.read(HEADER_BYTES, 0)
        if len(header) < HEADER_BYTES:
            return
        page_bytes, salt, other_salt = _WAL_HEADER.unpack(header)
        if (salt, other_salt) not in {self._salts, self._found}:
            self._salts, self._frames, self._frame_bytes = (salt, other_salt), 0, FRAME_HEADER_BYTES + page_bytes

    def _last_commit(self) -> WalPlace | None:
        """Return the end of the newest commit, if any was added to this generation since the last mark; else None."""
        if self._salts is None:
            return None
        place = None
        number, size = self._frames, self._frame_bytes
        while True:
            data = self._wal.read(_LOOK_FRAMES * size, HEADER_BYTES + number * size)
            for start in range(0, len(data) - FRAME_HEADER_BYTES + 1, size):
                pages, salt, other_salt, total, other_total = _FRAME_HEADER.unpack_from(data, start)
                if (salt, other_salt) != self._salts:
                    return place
                number += 1
                if pages:
                    place = WalPlace(self._salts, number, (total, other_total))
            if len(data) < _LOOK_FRAMES * size:
                return place
