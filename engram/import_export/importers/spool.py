"""A temporary file for records that can only be converted when the whole input has been read."""

import marshal
import os
from tempfile import TemporaryFile
from typing import Any, Final, Self

from engram.errors import StorageError

_LENGTH_BYTES: Final = 4


class RecordSpool:
    """Stores values of JSON, and tuples of them. `marshal` keeps unpaired surrogates and deep nesting as they are."""

    def __init__(self) -> None:
        self._file = TemporaryFile()  # noqa: SIM115 - closed on exit

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._file.close()

    def add(self, value: Any) -> int:
        """Store a value, and return its offset.

        Raises:
            StorageError: The disk failed, or is full.
        """
        data = marshal.dumps(value)
        try:
            offset = self._file.seek(0, os.SEEK_END)
            self._file.write(len(data).to_bytes(_LENGTH_BYTES) + data)
        except OSError as error:
            raise StorageError(
                f"a temporary file: {error.strerror}; set TMPDIR to a folder with more free space"
            ) from error
        return offset

    def get(self, offset: int) -> Any:
        """Return the value at an offset."""
        self._file.seek(offset)
        size_bytes = int.from_bytes(self._file.read(_LENGTH_BYTES))
        return marshal.loads(self._file.read(size_bytes))  # noqa: S302 - this process wrote it
