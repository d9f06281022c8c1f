"""Nameless files in the system's temporary folder, which in a container is often small."""

import tempfile
from typing import IO

from engram.errors import StorageError


def create_temporary_file() -> IO[bytes]:
    """Return a file for `append_to_temporary_file`. It has no buffer, whose last write would fail when the file is closed.

    Raises:
        StorageError: No temporary folder can be written.
    """
    try:
        return tempfile.TemporaryFile(buffering=0)
    except OSError as error:
        raise StorageError(
            f"a temporary file cannot be made: {error.strerror}; set TMPDIR to a writable folder"
        ) from error


def append_to_temporary_file(file: IO[bytes], data: bytes) -> None:
    """Write all of `data`.

    Raises:
        StorageError: The disk failed, or is full.
    """
    remaining = memoryview(data)
    try:
        while remaining:
            remaining = remaining[file.write(remaining) :]
    except OSError as error:
        raise StorageError(
            f"a temporary file in {tempfile.gettempdir()}: {error.strerror}; set TMPDIR to a folder with more free space"
        ) from error
