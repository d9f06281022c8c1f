"""File operations outside SQLite: sync, rename, read and write at an offset. Every call may block; none is for the event loop.

Each of these raises a `StorageError` when the disk fails.
"""

import fcntl
import os
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from engram.errors import StorageError

_REWRITE_CHUNK_BYTES = 1024 * 1024


class RandomAccessFile:
    """An open file. Writes are not synced: they survive a crash of the process, but perhaps not one of the system."""

    def __init__(self, path: Path, descriptor: int) -> None:
        self._path = path
        self._descriptor = descriptor

    def read(self, amount_bytes: int, offset: int) -> bytes:
        """Return up to `amount_bytes` from `offset`; fewer at the end of the file."""
        try:  # without `_named`, which takes longer than the read: the log does this at each commit
            return os.pread(self._descriptor, amount_bytes, offset)
        except OSError as error:
            raise StorageError(f"{self._path}: {error.strerror}") from error

    def write(self, data: bytes, offset: int) -> None:
        """Write a few bytes with one system call."""
        try:
            written = os.pwrite(self._descriptor, data, offset)
        except OSError as error:
            raise StorageError(f"{self._path}: {error.strerror}") from error
        if written != len(data):
            raise StorageError(f"{self._path}: only {written} of {len(data)} bytes could be written")

    def close(self) -> None:
        """Close it."""
        os.close(self._descriptor)


def open_file(path: Path, *, create: bool = False) -> RandomAccessFile | None:
    """Open `path`, read-only unless `create`; return None if it does not exist."""
    flags = os.O_RDWR | os.O_CREAT if create else os.O_RDONLY
    with _translate_os_errors(path):
        try:
            return RandomAccessFile(path, os.open(path, flags | os.O_CLOEXEC, 0o644))
        except FileNotFoundError:
            return None


def sync(path: Path) -> None:
    """Make a file, or the names of the files in a folder, durable."""
    with _translate_os_errors(path):
        descriptor = os.open(path, os.O_RDONLY)
        try:
            _fsync(descriptor)
        finally:
            os.close(descriptor)


def move(path: Path, target: Path) -> None:
    """Rename a file; an existing file of that name is replaced."""
    with _translate_os_errors(target):
        path.replace(target)


def append(path: Path, data: bytes) -> None:
    """Append to a file that only this user may read; concurrent appends of several processes are not interleaved."""
    with _translate_os_errors(path):
        descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            while data:
                data = data[os.write(descriptor, data) :]
        finally:
            os.close(descriptor)


def remove(path: Path) -> None:
    """Remove a file, if it exists."""
    with _translate_os_errors(path):
        path.unlink(missing_ok=True)


def remove_all(path: Path) -> None:
    """Remove a file, or a folder recursively, ignoring errors inside the folder."""
    shutil.rmtree(path, ignore_errors=True) if path.is_dir() else remove(path)


def move_durably(path: Path, target: Path) -> None:
    """Rename a closed file atomically, and durably when this returns."""
    sync(path)
    move(path, target)
    sync(target.parent)


def write_durably(path: Path, data: bytes) -> None:
    """Replace a file's contents atomically, and durably when this returns."""
    temporary_path = path.with_name(f"{path.name}.new")
    with _translate_os_errors(temporary_path):
        temporary_path.write_bytes(data)
    move_durably(temporary_path, path)


def file_size_bytes(path: Path) -> int:
    """Return the size of a file; 0 if it does not exist."""
    with _translate_os_errors(path):
        return path.stat().st_size if path.exists() else 0


def free_bytes(folder: Path) -> int:
    """Return how many bytes this process can still write on the disk of a folder."""
    with _translate_os_errors(folder):
        stats = os.statvfs(folder)
        return stats.f_bavail * stats.f_frsize


def total_bytes(folder: Path) -> int:
    """Return the capacity of the disk that holds `folder`."""
    with _translate_os_errors(folder):
        stats = os.statvfs(folder)
        return stats.f_blocks * stats.f_frsize


def allocate(path: Path, size_bytes: int) -> None:
    """Create a file of zeros whose disk space is allocated."""
    with _translate_os_errors(path):
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            if sys.platform == "linux":
                os.posix_fallocate(descriptor, 0, size_bytes)
            else:
                os.write(descriptor, bytes(size_bytes))
        finally:
            os.close(descriptor)


def rewrite_in_place(path: Path) -> None:
    """Rewrite a file in place with its own contents, and sync it; does nothing if there is no file."""
    with _translate_os_errors(path):
        try:
            file = path.open("r+b")
        except FileNotFoundError:
            return
        with file:
            while data := file.read(_REWRITE_CHUNK_BYTES):
                file.seek(-len(data), os.SEEK_CUR)
                file.write(data)
            file.flush()
            _fsync(file.fileno())


def _fsync(descriptor: int) -> None:
    """Make a file durable. On macOS fsync leaves data in the drive's volatile cache; F_FULLFSYNC flushes that too."""
    full_fsync = getattr(fcntl, "F_FULLFSYNC", None)
    if full_fsync is not None:
        with suppress(OSError):  # not every file system there has it
            fcntl.fcntl(descriptor, full_fsync)
            return
    os.fsync(descriptor)  # noqa: TID251  here only


@contextmanager
def _translate_os_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise StorageError(f"{path}: {error.strerror}") from error
