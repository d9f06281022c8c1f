"""Reads the file that a caller wants to upload: from a path, from bytes or from an open file."""

import hashlib
import io
import os
import unicodedata
from pathlib import Path
from typing import IO, Final, NamedTuple

from engram_client.errors import InvalidError, TooLargeError
from engram_client.http.call import check_identifier

UPLOAD_BYTES_MAX: Final = 50 * 1024 * 1024
"""A node's limit."""

PATH_HASH_CHARACTERS: Final = 12

FileSource = str | os.PathLike[str] | bytes | bytearray | memoryview | IO[bytes]
"""A path, the content, or a file that is open in binary mode."""


class Upload(NamedTuple):
    """A file to send."""

    name: str
    data: bytes
    path: str | None
    """Its absolute path, if it is a file of this machine."""


def read_upload(source: FileSource, name: str | None) -> Upload:
    """Return the content of `source` under `name`, or else under its base name. It blocks.

    Raises:
        InvalidError: `source` is no file, or there is no usable name.
        TooLargeError: It has more than `UPLOAD_BYTES_MAX`. If its size is known, nothing is read.
        OSError: It cannot be read.
    """
    if isinstance(source, str | os.PathLike):
        with Path(source).open("rb") as file:
            return read_upload(file, name)
    stream = io.BytesIO(source) if isinstance(source, bytes | bytearray | memoryview) else source
    if not hasattr(stream, "read") or not isinstance(stream.read(0), bytes):
        raise InvalidError(
            f"the file is of type {type(source).__name__}; it takes a path, bytes, or a file that is opened with 'rb'"
        )
    name = _choose_name(name, getattr(stream, "name", None))
    _check_size(name, _measure_rest(stream))
    data = bytearray()
    while chunk := stream.read(UPLOAD_BYTES_MAX + 1 - len(data)):  # a pipe has no size, and may return less
        data += chunk
        _check_size(name, len(data))
    return Upload(name, bytes(data), _find_path(stream))


def hash_path(absolute_path: str, owner_id: str) -> str:
    """Return the hash by which a node knows the path of a file. It is that of `engram add`, so both update a file."""
    path = unicodedata.normalize("NFC", os.path.normcase(absolute_path))
    return hashlib.sha256(f"{owner_id}\0{path}".encode(errors="surrogatepass")).hexdigest()[:PATH_HASH_CHARACTERS]


def _find_path(stream: IO[bytes]) -> str | None:
    """An upload in a web framework and a member of an archive have a `name`, too, which many different files can share."""
    try:
        path = os.path.abspath(stream.name)  # noqa: PTH100 - a link that leads to each new release stays the same path
        return path if os.path.samestat(os.fstat(stream.fileno()), Path(path).stat()) else None
    except (AttributeError, OSError, TypeError, ValueError):
        return None


def _choose_name(name: str | None, path: object) -> str:
    if name is None and isinstance(path, str | os.PathLike):
        name = Path(path).name
    if name is None:
        raise InvalidError('the file has no name; pass one, as in name="lease.pdf"')
    try:
        check_identifier("name", name).encode()
    except UnicodeEncodeError:
        raise InvalidError(f"the name {name!r:.200} is not valid Unicode; pass another as name") from None
    if not name:
        raise InvalidError("name is empty; it takes 1 to 200 characters")
    return name


def _measure_rest(stream: IO[bytes]) -> int:
    """Return the number of bytes after the position; 0 if that is unknown."""
    try:
        position = stream.tell()
        stream.seek(0, os.SEEK_END)
    except (AttributeError, OSError):
        return 0
    size = stream.tell() - position
    stream.seek(position)
    return size


def _check_size(name: str, size_bytes: int) -> None:
    if size_bytes > UPLOAD_BYTES_MAX:
        raise TooLargeError(
            f"{name!r:.200} has at least {size_bytes} bytes; a file may have {UPLOAD_BYTES_MAX} (50 MiB)",
            code="too_large",
        )
