"""A small file beside the log that records up to which position the log was durable; it stays correct after any crash.

It shows that the last transaction in SQLite's write-ahead log is damaged (`wal`), and that a whole file is missing or older
(`completeness`). The marker is written after each commit is durable, and is synced only at a start and before the log gets
shorter, so it is never ahead of the durable log. After a killed process it is up to date; after a power cut it may be outdated or missing.

Everything here runs in the database's thread.
"""

import struct
from pathlib import Path
from typing import Final, NamedTuple, Self

import google_crc32c

from engram.disk import files as disk
from engram.disk.database import get_wal_path
from engram.disk.files import RandomAccessFile
from engram.errors import StorageError
from engram.log.disk.wal import FRAME_HEADER_BYTES, HEADER_BYTES, WalPosition, WordPair

_MAGIC = b"engM"
_VERSION = 2
_MARKER_LAYOUT = struct.Struct(">4sHxxIIIIIQQ")
_LAYOUTS: Final = {1: struct.Struct(">4sHxxIIIIIQ"), _VERSION: _MARKER_LAYOUT}
"""By version. Version 1 has no term."""
_CRC = struct.Struct(">I")
MARKER_BYTES: Final = _MARKER_LAYOUT.size + _CRC.size
"""Far smaller than a disk sector: writes are atomic as a rule, and a checksum detects torn ones."""

_WAL_HEADER = struct.Struct(">8xI4xII8x")
_FRAME_HEADER = struct.Struct(">4xIIIII")
_NO_POSITION: Final = WalPosition((0, 0), 0, (0, 0))
_FRAMES_PER_READ = 4
"""Frames that are read at once: enough for a commit of a few entries, whose end is then found with one read."""


class FlushMarker(NamedTuple):
    """A position in the write-ahead log up to which everything was durable, and the log's last index and term at that time."""

    position: WalPosition
    last_index: int
    term: int = 0

    def encode(self) -> bytes:
        """Return the contents of the marker file."""
        position = self.position
        data = _MARKER_LAYOUT.pack(
            _MAGIC, _VERSION, *position.salts, position.frames, *position.checksum, self.last_index, self.term
        )
        return data + _CRC.pack(google_crc32c.value(data))


def get_marker_path(path: Path) -> Path:
    """Return the path of the flush marker of the log at `path`."""
    return path.with_name(path.name + "-mark")


def read_marker(path: Path) -> FlushMarker | None:
    """Return the flush marker of the log at `path`; None if it is missing or invalid.

    Raises:
        StorageError: The disk failed.
    """
    file = disk.open_file(get_marker_path(path))
    if file is None:
        return None
    try:
        return _decode_marker(file.read(MARKER_BYTES, 0))
    finally:
        file.close()


def create_marker(path: Path, last_index: int, term: int) -> None:
    """Give the closed log at `path` its flush marker; that of a removed log is replaced.

    Raises:
        StorageError: The disk failed.
    """
    disk.write_durably(get_marker_path(path), FlushMarker(_NO_POSITION, last_index, term).encode())


def _decode_marker(data: bytes) -> FlushMarker | None:
    layout = _LAYOUTS.get(int.from_bytes(data[len(_MAGIC) : len(_MAGIC) + 2]))
    if layout is None or not data.startswith(_MAGIC):
        return None
    body, crc = data[: layout.size], data[layout.size : layout.size + _CRC.size]
    if crc != _CRC.pack(google_crc32c.value(body)):
        return None
    _, _, salt, other_salt, frames, checksum, other_checksum, *log_end = layout.unpack(body)
    return FlushMarker(WalPosition((salt, other_salt), frames, (checksum, other_checksum)), *log_end)


class FlushMarkerWriter:
    """Writes the flush marker of one open log.

    It reads the headers of the frames that SQLite appends. It begins with the WAL generation after the one that existed when the log
    was opened: that one may end in frames of a transaction that a crash cut short.
    """

    def __init__(
        self, path: Path, marker_file: RandomAccessFile, wal: RandomAccessFile, salts_at_open: WordPair | None
    ) -> None:
        self._path = path
        self._marker_file = marker_file
        self._wal = wal
        self._salts_at_open = salts_at_open
        self._salts: WordPair | None = None
        self._frames = self._frame_bytes = 0

    @property
    def frames(self) -> int:
        """How long the write-ahead log is, in pages."""
        return self._frames

    @classmethod
    def open(cls, path: Path, salts_at_open: WordPair | None) -> Self:
        """Open the marker and the write-ahead log of the open log at `path`; `salts_at_open` identify the WAL generation found then.

        Raises:
            StorageError: The disk failed.
        """
        wal = disk.open_file(get_wal_path(path))
        marker_file = disk.open_file(get_marker_path(path), create=True)
        if wal is None or marker_file is None:
            raise StorageError(f"{path}: its write-ahead log or its flush marker is missing")
        return cls(path, marker_file, wal, salts_at_open)

    def reset(self, last_index: int, term: int) -> None:
        """Durably replace what the marker says, which may be more, by `last_index` and `term`. The log must have reached both.

        Raises:
            StorageError: The disk failed.
        """
        self._marker_file.write(FlushMarker(_NO_POSITION, last_index, term).encode(), 0)
        self._marker_file.sync()

    def record_durable(self, last_index: int, term: int) -> None:
        """Record that all commits so far are durable, up to the log entry `last_index`, in `term`.

        Raises:
            StorageError: The disk failed.
        """
        position = self._find_last_commit()
        if position is None:
            self._detect_wal_restart()
            position = self._find_last_commit()
        if position is not None:
            self._frames = position.frames
            self._marker_file.write(FlushMarker(position, last_index, term).encode(), 0)

    def close(self) -> None:
        """Close the files."""
        self._marker_file.close()
        self._wal.close()

    def _detect_wal_restart(self) -> None:
        """Start at the first frame, if SQLite has restarted the write-ahead log."""
        header = self._wal.read(HEADER_BYTES, 0)
        if len(header) < HEADER_BYTES:
            return
        page_bytes, salt, other_salt = _WAL_HEADER.unpack(header)
        if (salt, other_salt) not in {self._salts, self._salts_at_open}:
            self._salts, self._frames, self._frame_bytes = (salt, other_salt), 0, FRAME_HEADER_BYTES + page_bytes

    def _find_last_commit(self) -> WalPosition | None:
        """Return the end of the newest commit, if any was added to this generation since the last mark; else None."""
        if self._salts is None:
            return None
        position = None
        number, size = self._frames, self._frame_bytes
        while True:
            data = self._wal.read(_FRAMES_PER_READ * size, HEADER_BYTES + number * size)
            for start in range(0, len(data) - FRAME_HEADER_BYTES + 1, size):
                pages, salt, other_salt, checksum, other_checksum = _FRAME_HEADER.unpack_from(data, start)
                if (salt, other_salt) != self._salts:
                    return position
                number += 1
                if pages:
                    position = WalPosition(self._salts, number, (checksum, other_checksum))
            if len(data) < _FRAMES_PER_READ * size:
                return position
