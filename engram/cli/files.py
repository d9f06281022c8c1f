"""Files that commands write and read. New ones are complete or absent, and only their owner can read them. No I/O blocks the event loop."""

import asyncio
import bz2
import gzip
import lzma
import os
import sys
import zipfile
import zlib
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Callable, Iterable, Mapping
from contextlib import asynccontextmanager
from io import BufferedReader
from pathlib import Path
from typing import IO, BinaryIO, Final, Protocol, cast

from engram.disk.database import rename_durably
from engram.errors import ConfigError, CorruptionError, StorageError
from engram.import_export.encryption import BEGINNING, Decrypted

CHUNK_BYTES = 1024 * 1024
STANDARD = "-"
"""The name for standard input or output."""

UNFINISHED = ".unfinished"
OWNER_ONLY = 0o600
"""The memory of agents is personal data."""


class Output:
    """A file or stream that a command writes."""

    def __init__(self, stream: BinaryIO, name: str) -> None:
        self._stream = stream
        self._name = name

    async def write(self, data: bytes) -> None:
        """Write `data`.

        Raises:
            StorageError: The disk failed, or is full.
        """
        await asyncio.to_thread(self._write, data)

    def _write(self, data: bytes) -> None:
        try:
            self._stream.write(data)
        except BrokenPipeError:
            raise
        except OSError as error:
            raise StorageError(f"{self._name}: {error.strerror}") from error


class FileChecker(Protocol):
    """Checks a file while it is written."""

    def feed(self, data: bytes) -> Iterable[object]:
        """Yield the parts that are complete by now; raises where the data is damaged."""


async def checked(parts: AsyncIterable[bytes], reader: FileChecker) -> AsyncGenerator[bytes]:
    """Yield `parts`, each when `reader` has found nothing wrong with it; raises what `reader` does."""
    async for part in parts:
        for _ in reader.feed(part):
            pass
        yield part


@asynccontextmanager
async def new_file(path: Path) -> AsyncIterator[Output]:
    """Open a new file; it gets its name when all of it is durable, and is deleted after an error.

    Raises:
        ConfigError: The file exists already, or cannot be created.
        StorageError: The disk failed.
    """
    unfinished = path.with_name(path.name + UNFINISHED)
    stream = await asyncio.to_thread(_create, path, unfinished)
    try:
        yield Output(stream, str(path))
        await asyncio.to_thread(stream.close)
        await rename_durably(unfinished, path)
    except BaseException:
        await asyncio.to_thread(_discard, stream, unfinished)
        raise


@asynccontextmanager
async def output(name: str, *, must_arrive: bool = False) -> AsyncIterator[Output]:
    """Open the new file `name`, or standard output for `-`; raises like `new_file`.

    `must_arrive`: a reader that closes the pipe early is a StorageError, as a part of the data is of no use.
    """
    if name != STANDARD:
        async with new_file(Path(name)) as file:
            yield file
        return
    try:
        yield Output(sys.stdout.buffer, "standard output")
        await asyncio.to_thread(sys.stdout.buffer.flush)
    except BrokenPipeError:
        if not must_arrive:
            raise
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())  # else the flush at the exit fails again
        raise StorageError("standard output was closed before the end: what was written is incomplete") from None


async def chunks(name: str, *, private_key: Path | None = None) -> AsyncGenerator[bytes]:
    """Yield the bytes of the file `name`, or of standard input for `-`, after decompression or decryption.

    `private_key` is the file with the private key for an encrypted one.

    Raises:
        ConfigError: It cannot be opened.
        CorruptionError: It is compressed, and damaged.
        StorageError: The disk failed.
    """
    stream = standard_input() if name == STANDARD else await asyncio.to_thread(_open, Path(name))
    content: IO[bytes] = stream
    try:
        content = await asyncio.to_thread(_content, stream, name, private_key)
        while data := await asyncio.to_thread(_read, content, name):
            yield data
    finally:
        if content is not stream:
            await asyncio.to_thread(content.close)
        if name != STANDARD:
            await asyncio.to_thread(stream.close)


def _create(path: Path, unfinished: Path) -> BinaryIO:
    if path.exists():
        raise ConfigError(f"{path} already exists: name another file, or move it away")
    try:
        descriptor = os.open(unfinished, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, OWNER_ONLY)
    except OSError as error:
        raise ConfigError(f"{path} cannot be created: {error.strerror}") from error
    return os.fdopen(descriptor, "wb")


def _discard(stream: BinaryIO, unfinished: Path) -> None:
    stream.close()
    unfinished.unlink(missing_ok=True)


def standard_input() -> BufferedReader:
    """Return standard input as a binary stream."""
    assert isinstance(sys.stdin.buffer, BufferedReader)
    return sys.stdin.buffer


def _open(path: Path) -> BufferedReader:
    try:
        return path.open("rb")
    except OSError as error:
        raise ConfigError(f"{path} cannot be read: {error.strerror}") from error


def _content(stream: BufferedReader, name: str, private_key: Path | None) -> IO[bytes]:
    if not stream.peek(len(BEGINNING)).startswith(BEGINNING):
        return unpacked(stream, name)
    if private_key is None:
        raise ConfigError(
            f"{name} is encrypted: `engram restore` and `engram replay` open a backup with --decrypt-with, and the file of its private key"
        )
    return cast("IO[bytes]", Decrypted(stream, name, private_key))


def _read(stream: IO[bytes], name: str) -> bytes:
    try:
        return read(stream, name, CHUNK_BYTES)
    except OSError as error:
        raise StorageError(f"{name}: {error.strerror}") from error


BEGINNING_BYTES: Final = 6

_ZIP: Final = b"PK\x03\x04"


def _only_file(stream: BufferedReader) -> IO[bytes]:
    archive = zipfile.ZipFile(stream)
    files = [each for each in archive.infolist() if not each.is_dir() and not each.filename.startswith("__MACOSX/")]
    if len(files) != 1:
        names = ", ".join(each.filename for each in files[:5]) or "none"
        raise ConfigError(
            f"the ZIP archive has {len(files)} files ({names}): unpack it, and name the one that you mean"
        )
    return archive.open(files[0])


_OPEN: Final[Mapping[bytes, Callable[[BufferedReader], object]]] = {
    b"\x1f\x8b": lambda stream: gzip.GzipFile(fileobj=stream, mode="rb"),
    b"BZh": bz2.BZ2File,
    b"\xfd7zXZ\0": lzma.LZMAFile,
    _ZIP: _only_file,
}
"""Decompressors by the first bytes of each format. Files of other formats go to the reader unchanged; its error names them."""

_DAMAGED: Final = (zlib.error, lzma.LZMAError, gzip.BadGzipFile, zipfile.BadZipFile)


def is_packed(beginning: bytes) -> bool:
    """Return whether a file with this beginning is compressed, in a format of `_OPEN`."""
    return beginning.startswith(tuple(_OPEN))


def unpacked(stream: BufferedReader, name: str) -> IO[bytes]:
    """Return `stream`, decompressed if it is compressed.

    Raises:
        ConfigError: It is an archive of several files, or of none, or it needs a password.
        CorruptionError: It is damaged.
    """
    beginning = stream.peek(BEGINNING_BYTES)
    for start, open_packed in _OPEN.items():
        if beginning.startswith(start):
            if start == _ZIP and not stream.seekable():
                raise ConfigError(f"{name} is a ZIP archive, which is read from its end: name the file")
            try:
                return cast("IO[bytes]", open_packed(stream))
            except _DAMAGED as error:
                raise CorruptionError(f"{name} is a damaged archive: {error}") from None
            except (RuntimeError, NotImplementedError) as error:
                raise ConfigError(f"{name} cannot be unpacked here: {error}") from None
    return stream


def read(stream: IO[bytes], name: str, size_bytes: int) -> bytes:
    """Return the next decompressed bytes of a file; none at its end.

    Raises:
        CorruptionError: It was cut off, or is damaged.
        OSError: The disk failed.
    """
    try:
        return stream.read(size_bytes)
    except EOFError:
        raise CorruptionError(f"{name} ends too early: it was cut off") from None
    except _DAMAGED as error:
        raise CorruptionError(f"{name} is damaged: {error}") from None
    except OSError as error:
        if error.errno is None:  # how bz2 reports damaged data
            raise CorruptionError(f"{name} is damaged: {error}") from None
        raise
