"""Files that commands write and read. New ones are complete or absent, and only their owner can read them. No I/O blocks the event loop."""

import asyncio
import bz2
import glob
import gzip
import lzma
import os
import secrets
import sys
import zipfile
import zlib
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Callable, Iterable, Mapping
from contextlib import asynccontextmanager, suppress
from io import BufferedReader
from pathlib import Path
from typing import IO, BinaryIO, Final, Protocol, cast

from engram.disk.database import rename_durably
from engram.errors import ConfigError, CorruptionError, StorageError
from engram.import_export.encryption import AGE_MAGIC, DecryptingReader

CHUNK_BYTES = 1024 * 1024
STDIO_NAME = "-"
"""The name for standard input or output."""

UNFINISHED_SUFFIX = ".unfinished"
OWNER_ONLY_MODE = 0o600
"""The memory of agents is personal data."""


class OutputFile:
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


async def validate_stream(parts: AsyncIterable[bytes], reader: FileChecker) -> AsyncGenerator[bytes]:
    """Yield `parts`, each when `reader` has found nothing wrong with it; raises what `reader` does."""
    async for part in parts:
        for _ in reader.feed(part):
            pass
        yield part


@asynccontextmanager
async def create_atomically(path: Path) -> AsyncIterator[OutputFile]:
    """Open a new file; it gets its name when all of it is durable, and is deleted after an error.

    Raises:
        ConfigError: The file exists already, or cannot be created.
        StorageError: The disk failed.
    """
    temp_path = path.with_name(f"{path.name}.{secrets.token_hex(4)}{UNFINISHED_SUFFIX}")
    stream = await asyncio.to_thread(_create_temp_file, path, temp_path)
    try:
        yield OutputFile(stream, str(path))
        await asyncio.to_thread(stream.close)
        await asyncio.to_thread(_check_absent, path)
        await rename_durably(temp_path, path)
    except BaseException:
        await asyncio.to_thread(_discard_temp_file, stream, temp_path)
        raise
    await asyncio.to_thread(_discard_other_attempts, path)


@asynccontextmanager
async def open_output(name: str, *, fail_on_broken_pipe: bool = False) -> AsyncIterator[OutputFile]:
    """Open the new file `name`, or standard output for `-`; raises like `create_atomically`.

    `fail_on_broken_pipe`: a reader that closes the pipe early is a StorageError, as a part of the data is of no use.
    """
    if name != STDIO_NAME:
        async with create_atomically(Path(name)) as file:
            yield file
        return
    try:
        yield OutputFile(sys.stdout.buffer, "standard output")
        await asyncio.to_thread(sys.stdout.buffer.flush)
    except BrokenPipeError:
        if not fail_on_broken_pipe:
            raise
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())  # else the flush at the exit fails again
        raise StorageError("standard output was closed before the end: what was written is incomplete") from None


async def read_file_chunks(
    name: str, *, private_key: Path | None = None, copy: IO[bytes] | None = None
) -> AsyncGenerator[bytes]:
    """Yield the bytes of the file `name`, or of standard input for `-`, after decompression or decryption.

    `private_key` is the file with the private key for an encrypted one. `copy` is an open file to read in its place, from the beginning.

    Raises:
        ConfigError: It cannot be opened.
        CorruptionError: It is compressed, and damaged.
        StorageError: The disk failed.
    """
    stream = await asyncio.to_thread(open_input, name) if copy is None else _reopen(copy)
    content: IO[bytes] = stream
    try:
        content = await asyncio.to_thread(_decrypt_or_decompress, stream, name, private_key)
        while data := await asyncio.to_thread(_read_chunk, content, name):
            yield data
    finally:
        if content is not stream:
            await asyncio.to_thread(content.close)
        if name != STDIO_NAME:
            await asyncio.to_thread(stream.close)


def _check_absent(path: Path) -> None:
    if path.exists():
        raise ConfigError(f"{path} already exists: name another file, or move it away")


def _create_temp_file(path: Path, temp_path: Path) -> BinaryIO:
    _check_absent(path)
    try:
        descriptor = os.open(temp_path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, OWNER_ONLY_MODE)
    except OSError as error:
        raise ConfigError(f"{path} cannot be created: {error.strerror}") from error
    return os.fdopen(descriptor, "wb")


def _discard_temp_file(stream: BinaryIO, temp_path: Path) -> None:
    with suppress(OSError):  # on a full disk, the buffer cannot be written
        stream.close()
    temp_path.unlink(missing_ok=True)


def _discard_other_attempts(path: Path) -> None:
    """Delete what killed commands left of `path`."""
    for temp_path in path.parent.glob(f"{glob.escape(path.name)}.{'[0-9a-f]' * 8}{UNFINISHED_SUFFIX}"):
        with suppress(OSError):
            temp_path.unlink()


def standard_input() -> BufferedReader:
    """Return standard input as a binary stream."""
    assert isinstance(sys.stdin.buffer, BufferedReader)
    return sys.stdin.buffer


def open_input(name: str) -> BufferedReader:
    """Return standard input for `-`, else the opened file `name`. Blocks.

    Raises:
        ConfigError: It cannot be opened.
    """
    if name == STDIO_NAME:
        return standard_input()
    try:
        return Path(name).open("rb")
    except OSError as error:
        raise ConfigError(f"{Path(name)} cannot be read: {error.strerror}") from error


def _reopen(file: IO[bytes]) -> BufferedReader:
    """Return a reader at the beginning of `file`; closing it leaves that open."""
    os.lseek(file.fileno(), 0, os.SEEK_SET)
    return os.fdopen(file.fileno(), "rb", closefd=False)


def _decrypt_or_decompress(stream: BufferedReader, name: str, private_key: Path | None) -> IO[bytes]:
    if not stream.peek(len(AGE_MAGIC)).startswith(AGE_MAGIC):
        return open_decompressed(stream, name)
    if private_key is None:
        raise ConfigError(
            f"{name} is encrypted: `engram restore` and `engram replay` open a backup with --decrypt-with, and the file of its private key"
        )
    return cast("IO[bytes]", DecryptingReader(stream, name, private_key))


def _read_chunk(stream: IO[bytes], name: str) -> bytes:
    try:
        return read_decompressed(stream, name, CHUNK_BYTES)
    except OSError as error:
        raise StorageError(f"{name}: {error.strerror}") from error


MAGIC_BYTES_MAX: Final = 6

_ZIP_MAGIC: Final = b"PK\x03\x04"


def _open_single_zip_member(stream: BufferedReader) -> IO[bytes]:
    archive = zipfile.ZipFile(stream)
    files = [each for each in archive.infolist() if not each.is_dir() and not each.filename.startswith("__MACOSX/")]
    if len(files) != 1:
        names = ", ".join(each.filename for each in files[:5]) or "none"
        raise ConfigError(
            f"the ZIP archive has {len(files)} files ({names}): unpack it, and name the one that you mean"
        )
    return archive.open(files[0])


_DECOMPRESSORS: Final[Mapping[bytes, Callable[[BufferedReader], object]]] = {
    b"\x1f\x8b": lambda stream: gzip.GzipFile(fileobj=stream, mode="rb"),
    b"BZh": bz2.BZ2File,
    b"\xfd7zXZ\0": lzma.LZMAFile,
    _ZIP_MAGIC: _open_single_zip_member,
}
"""Decompressors by the first bytes of each format. Files of other formats go to the reader unchanged; its error names them."""

_CORRUPTION_ERRORS: Final = (zlib.error, lzma.LZMAError, gzip.BadGzipFile, zipfile.BadZipFile)


def is_compressed(first_bytes: bytes) -> bool:
    """Return whether a file with this beginning is compressed, in a format of `_DECOMPRESSORS`."""
    return first_bytes.startswith(tuple(_DECOMPRESSORS))


def open_decompressed(stream: BufferedReader, name: str) -> IO[bytes]:
    """Return `stream`, decompressed if it is compressed.

    Raises:
        ConfigError: It is an archive of several files, or of none, or it needs a password.
        CorruptionError: It is damaged.
    """
    first_bytes = stream.peek(MAGIC_BYTES_MAX)
    for magic, decompressor in _DECOMPRESSORS.items():
        if first_bytes.startswith(magic):
            if magic == _ZIP_MAGIC and not stream.seekable():
                raise ConfigError(f"{name} is a ZIP archive, which is read from its end: name the file")
            try:
                return cast("IO[bytes]", decompressor(stream))
            except _CORRUPTION_ERRORS as error:
                raise CorruptionError(f"{name} is a damaged archive: {error}") from None
            except (RuntimeError, NotImplementedError) as error:
                raise ConfigError(f"{name} cannot be unpacked here: {error}") from None
    return stream


def read_decompressed(stream: IO[bytes], name: str, size_bytes: int) -> bytes:
    """Return the next decompressed bytes of a file; none at its end.

    Raises:
        CorruptionError: It was cut off, or is damaged.
        OSError: The disk failed.
    """
    try:
        return stream.read(size_bytes)
    except EOFError:
        raise CorruptionError(f"{name} ends too early: it was cut off") from None
    except _CORRUPTION_ERRORS as error:
        raise CorruptionError(f"{name} is damaged: {error}") from None
    except OSError as error:
        if error.errno is None:  # how bz2 reports damaged data
            raise CorruptionError(f"{name} is damaged: {error}") from None
        raise
