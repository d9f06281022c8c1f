"""Input that a command reads twice, first to check it. A pipe can be read only once, so it is copied to a disk.

The copy has no name, or on Windows is deleted when its handle closes. So not even a killed command leaves it behind.
"""

import asyncio
import tempfile
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path
from typing import IO, Final, NamedTuple

from engram.cli.files import CHUNK_BYTES, STDIO_NAME, open_input, read_file_chunks
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError, StorageError

STDIN_NAMES: Final = frozenset({STDIO_NAME, "/dev/stdin"})
"""The second is not opened by its path: in a container, the pipe behind it may belong to another user."""


class InputFile(NamedTuple):
    """A file that can be read several times, one after the other. With a `copy`, `name` only appears in messages."""

    name: str
    copy: IO[bytes] | None = None

    def read_chunks(self, private_key: Path | None) -> AsyncGenerator[bytes]:
        """Yield its content from the beginning, as `read_file_chunks` does."""
        return read_file_chunks(self.name, private_key=private_key, copy=self.copy)


@asynccontextmanager
async def open_rereadable(name: str, folder: Path, progress: ProgressReporter) -> AsyncIterator[InputFile]:
    """Yield the file `name`. Standard input or a pipe is first copied to the disk of `folder`, which is created if need be.

    The system's temporary folder would not do: in a container it is often in memory.

    Raises:
        ConfigError: The input is a terminal, or cannot be opened.
        StorageError: The copy cannot be written.
    """
    is_stdin = name in STDIN_NAMES
    if not is_stdin and not await asyncio.to_thread(_is_pipe, name):
        yield InputFile(name)
        return
    label = "standard input" if is_stdin else name
    with ExitStack() as stack:
        source = await asyncio.to_thread(open_input, STDIO_NAME if is_stdin else name)
        if not is_stdin:
            stack.enter_context(source)
        if source.isatty():
            raise ConfigError(f"{label} is a terminal: name a file, or redirect one with <")
        try:
            copy = stack.enter_context(await asyncio.to_thread(_create_nameless_file, folder))
            with progress.step(f"copying {label}", 0, "byte") as advance:
                await _copy(source, copy, advance)
        except OSError as error:
            raise StorageError(f"{label} cannot be copied to {folder}: {error.strerror}") from error
        yield InputFile(label, copy)


def _is_pipe(name: str) -> bool:
    try:
        return Path(name).is_fifo()
    except OSError:  # reading the file reports it
        return False


def _create_nameless_file(folder: Path) -> IO[bytes]:
    folder.mkdir(parents=True, exist_ok=True)
    return tempfile.TemporaryFile(dir=folder, buffering=0)  # on a full disk, closing a buffer would fail once more


async def _copy(source: IO[bytes], target: IO[bytes], advance: Callable[[int], None]) -> None:
    while data := await asyncio.to_thread(source.read, CHUNK_BYTES):
        advance(len(data))
        while data:  # an unbuffered write may take only a part
            data = data[await asyncio.to_thread(target.write, data) :]
