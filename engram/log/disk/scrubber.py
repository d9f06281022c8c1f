"""Zeroes the old copies of entries that SQLite leaves in the gaps of pages when it moves rows (`engram.disk.page_gaps`).

Appending moves no row. A truncation may, and so may a payload that takes more room in its page than the one that it replaces. Such a
transaction sets `LogState.scrub_due`, and its pages are then looked up in the write-ahead log. They are remembered only in memory: if
the flag is set when the log is opened, the whole file is read once to find them.

The gaps are zeroed in the file itself, since no SQL reaches them. That needs no disk space, and changes no byte that SQLite uses, so
it may be cut off anywhere. It is safe only because the log's one connection has the file locked, and is idle meanwhile.

Everything here runs in the database's thread.
"""

import errno
import struct
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from engram.disk import files as disk
from engram.disk.database import Connection, get_wal_path, read_page_bytes, release_cache, truncate_wal
from engram.disk.page_gaps import find_stale_gap, is_gap_unused
from engram.errors import CorruptionError, NoRoomError, StorageError
from engram.log.disk.wal import FRAME_HEADER_BYTES, HEADER_BYTES

READ_BYTES: Final = 2 * 1024 * 1024
"""Read at a time, in about a millisecond if the system has it cached; an append waits for one step of a scan at most."""

STEP_PAGES_MAX: Final = 64
"""Pages that are zeroed with one flush."""

_LOCK_PAGE_OFFSET: Final = 1024**3
"""SQLite keeps no data in this page, and locks its bytes, so that Windows refuses to read them. A multiple of READ_BYTES."""

_COPY_SUFFIXES: Final = (".vacuum-journal", ".vacuum")
"""Of a copy of the whole log, which version 0.8 leaves if it is killed during an erasure."""

_WAL_SALTS: Final = struct.Struct(">16x8s8x")
_FRAME_HEADER: Final = struct.Struct(">I4x8s8x")


class PageScrubber:
    """Finds and zeroes the stale gaps of one open log. Its methods raise StorageError if the disk fails."""

    def __init__(self, connection: Connection, path: Path, *, needs_scan: bool) -> None:
        """With `needs_scan`, any page may have a stale gap."""
        self._path = path
        self._page_bytes = read_page_bytes(connection)
        self._stale_pages: set[int] = set()
        self._scan_offset = 0 if needs_scan else None
        file = disk.open_file(path, create=True)
        assert file is not None
        self._file: disk.RandomAccessFile = file
        self._is_closed = False

    @property
    def needs_scan(self) -> bool:
        """Whether a part of the file has yet to be searched."""
        return self._scan_offset is not None

    @property
    def is_clean(self) -> bool:
        """Whether no page has a stale gap."""
        return not self.needs_scan and not self._stale_pages

    def note_written_pages(self) -> None:
        """Remember the pages with stale gaps in the write-ahead log. Call it after a commit that may have moved rows, before the next."""
        wal = disk.open_file(get_wal_path(self._path))
        if wal is None:
            return
        with closing(wal):
            header = wal.read(HEADER_BYTES, 0)
            if len(header) == HEADER_BYTES:
                self._note_frames(wal, _WAL_SALTS.unpack(header)[0])

    def run_step(self, connection: Connection) -> None:
        """Search the next part of the file, or, once that is done, zero some gaps durably.

        Raises:
            NoRoomError: The write-ahead log does not fit into the file; the step can be repeated.
            CorruptionError: A page is damaged; it is left as it is.
        """
        if self._scan_offset is not None:
            self._scan_from(self._scan_offset)
        elif self._stale_pages:
            self._zero_next_pages(connection)

    def close(self) -> None:
        """Close it after SQLite has: closing any descriptor of a file drops the locks that SQLite has on it."""
        if not self._is_closed:
            self._is_closed = True
            self._file.close()

    def _note_frames(self, wal: disk.RandomAccessFile, salts: bytes) -> None:
        frame_bytes = FRAME_HEADER_BYTES + self._page_bytes
        read_bytes = READ_BYTES // self._page_bytes * frame_bytes
        offset = HEADER_BYTES
        while data := wal.read(read_bytes, offset):
            for start in range(0, len(data) - frame_bytes + 1, frame_bytes):
                page_number, frame_salts = _FRAME_HEADER.unpack_from(data, start)
                if frame_salts != salts:  # the rest is from before SQLite restarted the file
                    return
                if find_stale_gap(data[start + FRAME_HEADER_BYTES : start + frame_bytes]) is not None:
                    self._stale_pages.add(page_number)
            offset += len(data)

    def _scan_from(self, offset: int) -> None:
        if offset == 0:
            self._begin_scan()
        end = offset + READ_BYTES
        if offset == _LOCK_PAGE_OFFSET:
            offset += self._page_bytes
        data = self._file.read(end - offset, offset)
        for start in range(0, len(data) - self._page_bytes + 1, self._page_bytes):
            if find_stale_gap(data[start : start + self._page_bytes]) is not None:
                self._stale_pages.add((offset + start) // self._page_bytes + 1)
        self._scan_offset = end if data else None

    def _begin_scan(self) -> None:
        for suffix in _COPY_SUFFIXES:
            if (copy := self._path.with_name(self._path.name + suffix)).exists():
                disk.remove(copy)
                disk.sync(copy.parent)
        self._file.sync()  # a process that was killed may have left zeros that are not on the disk yet
        self.note_written_pages()

    def _zero_next_pages(self, connection: Connection) -> None:
        # Else the write-ahead log, or SQLite's cache, would write the old bytes again.
        if not truncate_wal(connection, self._path):
            raise StorageError(f"{self._path}: the write-ahead log could not be emptied for an erasure")
        release_cache(connection)
        page_numbers = sorted(self._stale_pages)[:STEP_PAGES_MAX]
        gaps = [gap for page_number in page_numbers if (gap := self._read_stale_gap(page_number)) is not None]
        self._zero_durably(dict(gaps))
        self._stale_pages.difference_update(page_numbers)

    def _read_stale_gap(self, page_number: int) -> tuple[int, bytes] | None:
        """Return the gap's offset in the file, and its bytes; None if the page has lost them meanwhile."""
        offset = (page_number - 1) * self._page_bytes
        page = self._file.read(self._page_bytes, offset)
        if len(page) < self._page_bytes or (gap := find_stale_gap(page)) is None:
            return None
        if not is_gap_unused(page, gap):
            raise CorruptionError(f"{self._path}: page {page_number} is damaged: its rows do not fit its header")
        return offset + gap.start, page[gap.start : gap.stop]

    def _zero_durably(self, gaps: dict[int, bytes]) -> None:
        try:
            for offset, stale in gaps.items():
                self._file.write(bytes(len(stale)), offset)
            self._file.sync()
        except StorageError as error:
            # After a failed flush, reads return zeros that may never reach the disk: the next scan must find the gaps again.
            with suppress(StorageError):
                for offset, stale in gaps.items():
                    self._file.write(stale, offset)
            if type(error) is StorageError and getattr(error.__cause__, "errno", None) == errno.ENOSPC:
                raise NoRoomError(str(error)) from error  # a file system that copies on write
            raise
