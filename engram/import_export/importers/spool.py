"""A temporary file for records that can only be converted when the whole input has been read."""

import marshal
import os
from typing import Any, Final, Self

from engram.disk.temporary_files import append_to_temporary_file, create_temporary_file

_LENGTH_BYTES: Final = 4


class RecordSpool:
    """Stores values of JSON, and tuples of them. `marshal` keeps unpaired surrogates and deep nesting as they are."""

    def __init__(self) -> None:
        self._file = create_temporary_file()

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
        offset = self._file.seek(0, os.SEEK_END)
        append_to_temporary_file(self._file, len(data).to_bytes(_LENGTH_BYTES) + data)
        return offset

    def get(self, offset: int) -> Any:
        """Return the value at an offset."""
        self._file.seek(offset)
        size_bytes = int.from_bytes(self._file.read(_LENGTH_BYTES))
        return marshal.loads(self._file.read(size_bytes))  # noqa: S302 - this process wrote it
