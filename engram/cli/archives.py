"""Finds the files of an export in a file, a folder, or an archive, which may contain archives.

Files are decompressed while they are read, a piece at a time. Nested ZIP archives are copied to the disk first, as they are read
from their end. The limits protect against decompression bombs.
"""

import io
import lzma
import tarfile
import zipfile
import zlib
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path, PurePath
from typing import IO, Final, NamedTuple, cast

from engram.cli.files import (
    CHUNK_BYTES,
    STDIO_NAME,
    is_compressed,
    open_decompressed,
    read_decompressed,
    standard_input,
)
from engram.disk.temporary_files import append_to_temporary_file, create_temporary_file
from engram.errors import ConfigError, CorruptionError
from engram.util.clock import SystemClock

DEPTH_MAX: Final = 4
"""Levels of nested archives and folders. Exports have an archive in another at most, and people often pack them once more."""

FILES_MAX: Final = 500_000
"""Limit for one archive or folder: an export has a file for each picture."""

UNPACKED_BYTES_MAX: Final = 64 * 1024**3
"""Limit for all bytes that are read, pictures excepted: about fifty times as much as in the largest exports."""

SNIFF_BYTES: Final = 1024
"""Enough to detect the format of a file."""

_FULLY_READ_SUFFIXES: Final = frozenset({".json", ".jsonl", ".af", ".csv", ".tsv", ".zip"})
"""Usual suffixes of files that are read to their end, and not only until their format is known."""

_CORRUPTION_ERRORS: Final = (EOFError, zlib.error, lzma.LZMAError, zipfile.BadZipFile)

ZIP_MAGIC: Final = b"PK\x03\x04"
TAR_MAGIC_SLICE: Final = slice(257, 262)
"""Position of `ustar` in the header of a tar archive."""


class InputFile(NamedTuple):
    """An open file. It has to be read before the next one is requested."""

    name: str
    """Its path; for a file in an archive, the archive's name comes first."""
    stream: io.BufferedReader
    modified_ms: int
    first_bytes: bytes
    is_named: bool
    """Whether the user named this file itself, not a folder or archive that contains it."""


class ByteLimit:
    """Counts the bytes that are read from all files, and limits them."""

    def __init__(self) -> None:
        self.read_bytes = 0

    def read_chunks(self, file: InputFile) -> Iterator[bytes]:
        """Yield the content of a file.

        Raises:
            CorruptionError: It is damaged, or all files together have more than UNPACKED_BYTES_MAX.
        """
        while data := read_decompressed(file.stream, file.name, CHUNK_BYTES):
            self.consume(len(data), file.name)
            yield data

    def consume(self, size_bytes: int, name: str) -> None:
        """Count bytes; raise CorruptionError if the total exceeds the limit."""
        self.read_bytes += size_bytes
        if self.read_bytes > UNPACKED_BYTES_MAX:
            raise CorruptionError(
                f"{name}: there are more than {UNPACKED_BYTES_MAX >> 30} GiB to unpack, which no export has"
            )


def iter_input_files(names: Sequence[str], byte_limit: ByteLimit) -> Iterator[InputFile]:
    """Yield the named files, and the files in named folders and archives.

    Raises:
        ConfigError: One cannot be read.
        CorruptionError: An archive is damaged, or over a limit.
        StorageError: The temporary folder has no room for a nested archive.
    """
    for name in names:
        path = Path(name)
        if name == STDIO_NAME:
            yield from _walk_stream(
                _FileLocation("standard input", SystemClock().now_ms(), 0), standard_input(), byte_limit
            )
        elif path.is_dir():
            for each in _list_folder_files(path):
                yield from _walk_path(each, byte_limit, depth=1)
        else:
            yield from _walk_path(path, byte_limit, depth=0)


def estimate_total_bytes(names: Sequence[str]) -> int:
    """Return about how many bytes there are to read in files, folders and archives."""
    size_bytes = 0
    for name in names:
        path = Path(name)
        if path.is_dir():
            size_bytes += sum(
                each.stat().st_size for each in _list_folder_files(path) if each.suffix in _FULLY_READ_SUFFIXES
            )
        elif path.is_file():
            size_bytes += _unpacked_size(path)
    return size_bytes


def _unpacked_size(path: Path) -> int:
    try:
        with zipfile.ZipFile(path) as archive:
            return sum(
                each.file_size for each in archive.infolist() if PurePath(each.filename).suffix in _FULLY_READ_SUFFIXES
            )
    except zipfile.BadZipFile:
        return path.stat().st_size


class _FileLocation(NamedTuple):
    """The name, modification time and nesting of a file."""

    name: str
    modified_ms: int
    depth: int
    """Number of folders and archives around it."""
    packed: int = 0
    """How often it is compressed."""


def _list_folder_files(folder: Path) -> list[Path]:
    paths: list[Path] = []
    for path in folder.rglob("*"):
        if _is_visible_file(path.relative_to(folder).as_posix()) and path.is_file():
            paths.append(path)
        if len(paths) > FILES_MAX:
            raise ConfigError(f"{folder} has more than {FILES_MAX} files: name the folder of the export")
    return sorted(paths)


def _is_visible_file(name: str) -> bool:
    """Return whether a file is neither hidden nor macOS metadata."""
    return not any(part.startswith(".") or part == "__MACOSX" for part in name.split("/"))


def _walk_path(path: Path, byte_limit: ByteLimit, depth: int) -> Iterator[InputFile]:
    try:
        with path.open("rb") as stream:
            yield from _walk_stream(
                _FileLocation(str(path), round(path.stat().st_mtime * 1000), depth), stream, byte_limit
            )
    except OSError as error:
        raise ConfigError(f"{path} cannot be read: {error.strerror}") from error


def _walk_stream(location: _FileLocation, stream: io.BufferedReader, byte_limit: ByteLimit) -> Iterator[InputFile]:
    """Yield the file itself, its decompressed content, or the files in it if it is an archive."""
    first_bytes = _peek_first_bytes(stream, location.name)
    if max(location.depth, location.packed) > DEPTH_MAX:
        raise CorruptionError(f"{location.name}: archives and folders are nested more than {DEPTH_MAX} levels deep")
    if first_bytes.startswith(ZIP_MAGIC):
        yield from _walk_zip(location, stream, byte_limit)
    elif first_bytes[TAR_MAGIC_SLICE] == b"ustar":
        yield from _walk_tar(location, stream, byte_limit)
    elif is_compressed(first_bytes):
        inner = _wrap_buffered(open_decompressed(stream, location.name))
        yield from _walk_stream(location._replace(packed=location.packed + 1), inner, byte_limit)
    else:
        yield InputFile(location.name, stream, location.modified_ms, first_bytes, is_named=not location.depth)


def _wrap_buffered(content: IO[bytes]) -> io.BufferedReader:
    return cast(io.BufferedReader, io.BufferedReader(cast(io.RawIOBase, content), CHUNK_BYTES))


def _peek_first_bytes(stream: io.BufferedReader, name: str) -> bytes:
    try:
        return stream.peek(SNIFF_BYTES)[:SNIFF_BYTES]
    except _CORRUPTION_ERRORS as error:
        raise CorruptionError(f"{name} is damaged, or was cut off: {error}") from None
    except OSError as error:
        if error.errno is None:  # how gzip and bz2 report damaged data
            raise CorruptionError(f"{name} is damaged: {error}") from None
        raise


def _walk_zip(location: _FileLocation, stream: io.BufferedReader, byte_limit: ByteLimit) -> Iterator[InputFile]:
    is_file = isinstance(stream.raw, io.FileIO)
    if is_file and not stream.seekable():
        raise ConfigError(f"{location.name} is a ZIP archive, which is read from its end: name the file")
    with ExitStack() as stack:
        source: IO[bytes] = stream
        if not is_file:
            source = stack.enter_context(create_temporary_file())
            while data := read_decompressed(stream, location.name, CHUNK_BYTES):
                byte_limit.consume(len(data), location.name)
                append_to_temporary_file(source, data)
        try:
            with zipfile.ZipFile(source) as archive:
                yield from _walk_zip_members(location, archive, byte_limit)
        except zipfile.BadZipFile as error:
            raise CorruptionError(f"{location.name} is damaged, or was cut off ({error}): download it again") from None
        except (RuntimeError, NotImplementedError) as error:
            raise ConfigError(f"{location.name} cannot be unpacked here: {error}") from None


def _walk_zip_members(location: _FileLocation, archive: zipfile.ZipFile, byte_limit: ByteLimit) -> Iterator[InputFile]:
    members = [each for each in archive.infolist() if not each.is_dir() and _is_visible_file(each.filename)]
    if len(members) > FILES_MAX:
        raise CorruptionError(f"{location.name} has more than {FILES_MAX} files, which no export has")
    for member in sorted(members, key=lambda each: each.filename):
        with archive.open(member) as content:
            inner = _FileLocation(
                _format_member_name(location, member.filename), _member_modified_ms(member), location.depth + 1
            )
            yield from _walk_stream(inner, _wrap_buffered(content), byte_limit)


def _walk_tar(location: _FileLocation, stream: io.BufferedReader, byte_limit: ByteLimit) -> Iterator[InputFile]:
    """Yield the files in a tar archive in their order, since it is read as a stream."""
    try:
        with tarfile.open(fileobj=stream, mode="r|") as archive:
            for number, member in enumerate(archive):
                if number >= FILES_MAX:
                    raise CorruptionError(f"{location.name} has more than {FILES_MAX} files, which no export has")
                content = archive.extractfile(member) if member.isfile() and _is_visible_file(member.name) else None
                if content is not None:
                    at_ms = round(member.mtime * 1000)
                    inner = _FileLocation(_format_member_name(location, member.name), at_ms, location.depth + 1)
                    yield from _walk_stream(inner, _wrap_buffered(content), byte_limit)
    except (tarfile.TarError, *_CORRUPTION_ERRORS) as error:
        raise CorruptionError(f"{location.name} is damaged, or was cut off ({error}): download it again") from None


def _format_member_name(location: _FileLocation, name: str) -> str:
    """Return the name of a file in an archive, safe to print on a terminal."""
    return f"{location.name}: {''.join(each if each.isprintable() else '?' for each in name)}"


def _member_modified_ms(member: zipfile.ZipInfo) -> int:
    try:
        return round(datetime(*member.date_time, tzinfo=UTC).timestamp() * 1000)
    except ValueError:
        return 0
