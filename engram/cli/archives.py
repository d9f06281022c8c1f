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
from datetime import UTC, datetime
from pathlib import Path, PurePath
from tempfile import TemporaryFile
from typing import IO, Final, NamedTuple, cast

from engram.cli.files import CHUNK_BYTES, STANDARD, is_packed, read, standard_input, unpacked
from engram.errors import ConfigError, CorruptionError
from engram.util.clock import SystemClock

DEPTH_MAX: Final = 4
"""Levels of nested archives and folders. Exports have an archive in another at most, and people often pack them once more."""

FILES_MAX: Final = 500_000
"""Limit for one archive or folder: an export has a file for each picture."""

UNPACKED_BYTES_MAX: Final = 64 * 1024**3
"""Limit for all bytes that are read, pictures excepted: about fifty times as much as in the largest exports."""

BEGINNING_BYTES: Final = 1024
"""Enough to detect the format of a file."""

_READ: Final = frozenset({".json", ".jsonl", ".af", ".zip"})
"""Usual suffixes of files that are read to their end, and not only until their format is known."""

_DAMAGED: Final = (EOFError, zlib.error, lzma.LZMAError, zipfile.BadZipFile)

ZIP: Final = b"PK\x03\x04"
TAR: Final = slice(257, 262)
"""Position of `ustar` in the header of a tar archive."""


class Found(NamedTuple):
    """An open file. It has to be read before the next one is requested."""

    name: str
    """Its path; for a file in an archive, the archive's name comes first."""
    stream: io.BufferedReader
    modified_ms: int
    beginning: bytes
    is_named: bool
    """Whether the user named this file itself, not a folder or archive that contains it."""


class ByteLimit:
    """Counts the bytes that are read from all files, and limits them."""

    def __init__(self) -> None:
        self.read_bytes = 0

    def pieces(self, found: Found) -> Iterator[bytes]:
        """Yield the content of a file.

        Raises:
            CorruptionError: It is damaged, or all files together have more than UNPACKED_BYTES_MAX.
        """
        while data := read(found.stream, found.name, CHUNK_BYTES):
            self.take(len(data), found.name)
            yield data

    def take(self, size_bytes: int, name: str) -> None:
        """Count bytes; raise CorruptionError if the total exceeds the limit."""
        self.read_bytes += size_bytes
        if self.read_bytes > UNPACKED_BYTES_MAX:
            raise CorruptionError(
                f"{name}: there are more than {UNPACKED_BYTES_MAX >> 30} GiB to unpack, which no export has"
            )


def files_in(names: Sequence[str], room: ByteLimit) -> Iterator[Found]:
    """Yield the named files, and the files in named folders and archives.

    Raises:
        ConfigError: One cannot be read.
        CorruptionError: An archive is damaged, or over a limit.
    """
    for name in names:
        path = Path(name)
        if name == STANDARD:
            yield from _of_stream(_Place("standard input", SystemClock().now_ms(), 0), standard_input(), room)
        elif path.is_dir():
            for each in _of_folder(path):
                yield from _of_path(each, room, depth=1)
        else:
            yield from _of_path(path, room, depth=0)


def size_of(names: Sequence[str]) -> int:
    """Return about how many bytes there are to read in files, folders and archives."""
    size_bytes = 0
    for name in names:
        path = Path(name)
        if path.is_dir():
            size_bytes += sum(each.stat().st_size for each in _of_folder(path) if each.suffix in _READ)
        elif path.is_file():
            size_bytes += _unpacked_size(path)
    return size_bytes


def _unpacked_size(path: Path) -> int:
    try:
        with zipfile.ZipFile(path) as archive:
            return sum(each.file_size for each in archive.infolist() if PurePath(each.filename).suffix in _READ)
    except zipfile.BadZipFile:
        return path.stat().st_size


class _Place(NamedTuple):
    """The name, modification time and nesting of a file."""

    name: str
    modified_ms: int
    depth: int
    """Number of folders and archives around it."""
    packed: int = 0
    """How often it is compressed."""


def _of_folder(folder: Path) -> list[Path]:
    found: list[Path] = []
    for path in folder.rglob("*"):
        if _is_of_people(path.relative_to(folder).as_posix()) and path.is_file():
            found.append(path)
        if len(found) > FILES_MAX:
            raise ConfigError(f"{folder} has more than {FILES_MAX} files: name the folder of the export")
    return sorted(found)


def _is_of_people(name: str) -> bool:
    """Return whether a file is neither hidden nor macOS metadata."""
    return not any(part.startswith(".") or part == "__MACOSX" for part in name.split("/"))


def _of_path(path: Path, room: ByteLimit, depth: int) -> Iterator[Found]:
    try:
        with path.open("rb") as stream:
            yield from _of_stream(_Place(str(path), round(path.stat().st_mtime * 1000), depth), stream, room)
    except OSError as error:
        raise ConfigError(f"{path} cannot be read: {error.strerror}") from error


def _of_stream(place: _Place, stream: io.BufferedReader, room: ByteLimit) -> Iterator[Found]:
    """Yield the file itself, its decompressed content, or the files in it if it is an archive."""
    beginning = _beginning(stream, place.name)
    if max(place.depth, place.packed) > DEPTH_MAX:
        raise CorruptionError(f"{place.name}: archives and folders are nested more than {DEPTH_MAX} levels deep")
    if beginning.startswith(ZIP):
        yield from _of_archive(place, stream, room)
    elif beginning[TAR] == b"ustar":
        yield from _of_tar(place, stream, room)
    elif is_packed(beginning):
        inner = _buffered(unpacked(stream, place.name))
        yield from _of_stream(place._replace(packed=place.packed + 1), inner, room)
    else:
        yield Found(place.name, stream, place.modified_ms, beginning, is_named=not place.depth)


def _buffered(content: IO[bytes]) -> io.BufferedReader:
    return cast("io.BufferedReader", io.BufferedReader(cast("io.RawIOBase", content), CHUNK_BYTES))


def _beginning(stream: io.BufferedReader, name: str) -> bytes:
    try:
        return stream.peek(BEGINNING_BYTES)[:BEGINNING_BYTES]
    except _DAMAGED as error:
        raise CorruptionError(f"{name} is damaged, or was cut off: {error}") from None
    except OSError as error:
        if error.errno is None:  # how gzip and bz2 report damaged data
            raise CorruptionError(f"{name} is damaged: {error}") from None
        raise


def _of_archive(place: _Place, stream: io.BufferedReader, room: ByteLimit) -> Iterator[Found]:
    is_file = isinstance(stream.raw, io.FileIO)
    if is_file and not stream.seekable():
        raise ConfigError(f"{place.name} is a ZIP archive, which is read from its end: name the file")
    with TemporaryFile() as copy:
        source: IO[bytes] = stream
        if not is_file:
            source = copy
            while data := read(stream, place.name, CHUNK_BYTES):
                room.take(len(data), place.name)
                copy.write(data)
        try:
            with zipfile.ZipFile(source) as archive:
                yield from _of_members(place, archive, room)
        except zipfile.BadZipFile as error:
            raise CorruptionError(f"{place.name} is damaged, or was cut off ({error}): download it again") from None
        except (RuntimeError, NotImplementedError) as error:
            raise ConfigError(f"{place.name} cannot be unpacked here: {error}") from None


def _of_members(place: _Place, archive: zipfile.ZipFile, room: ByteLimit) -> Iterator[Found]:
    members = [each for each in archive.infolist() if not each.is_dir() and _is_of_people(each.filename)]
    if len(members) > FILES_MAX:
        raise CorruptionError(f"{place.name} has more than {FILES_MAX} files, which no export has")
    for member in sorted(members, key=lambda each: each.filename):
        with archive.open(member) as content:
            inner = _Place(_inner_name(place, member.filename), _packed_ms(member), place.depth + 1)
            yield from _of_stream(inner, _buffered(content), room)


def _of_tar(place: _Place, stream: io.BufferedReader, room: ByteLimit) -> Iterator[Found]:
    """Yield the files in a tar archive in their order, since it is read as a stream."""
    try:
        with tarfile.open(fileobj=stream, mode="r|") as archive:
            for number, member in enumerate(archive):
                if number >= FILES_MAX:
                    raise CorruptionError(f"{place.name} has more than {FILES_MAX} files, which no export has")
                content = archive.extractfile(member) if member.isfile() and _is_of_people(member.name) else None
                if content is not None:
                    at_ms = round(member.mtime * 1000)
                    inner = _Place(_inner_name(place, member.name), at_ms, place.depth + 1)
                    yield from _of_stream(inner, _buffered(content), room)
    except (tarfile.TarError, *_DAMAGED) as error:
        raise CorruptionError(f"{place.name} is damaged, or was cut off ({error}): download it again") from None


def _inner_name(place: _Place, name: str) -> str:
    """Return the name of a file in an archive, safe to print on a terminal."""
    return f"{place.name}: {''.join(each if each.isprintable() else '?' for each in name)}"


def _packed_ms(member: zipfile.ZipInfo) -> int:
    try:
        return round(datetime(*member.date_time, tzinfo=UTC).timestamp() * 1000)
    except ValueError:
        return 0
