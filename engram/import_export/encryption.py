"""Backups that only the holder of a private key can read, in the format age (c2sp.org/age), which other programs read too.

Each part of a file is authenticated together with its position and whether it is the last. So a file that was truncated, or whose
parts were removed or reordered, cannot be decrypted.

pyrage reads one stream, writes another, and blocks until it is done. So it runs in a thread, and a pipe connects it.
"""

import asyncio
import os
from collections.abc import AsyncGenerator, AsyncIterable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from io import BufferedReader, BufferedWriter
from pathlib import Path
from queue import SimpleQueue
from typing import Any, Final

import pyrage

from engram.errors import ConfigError, CorruptionError

AGE_MAGIC: Final = b"age-encryption.org/v1\n"
"""The first line of an encrypted file."""

PUBLIC_KEY_LABEL: Final = "public key, which begins with age1"
PRIVATE_KEY_LABEL: Final = "private key, which begins with AGE-SECRET-KEY-1"


def generate_key_pair() -> tuple[str, str]:
    """Return a private key and its public key, in the text form of key files."""
    private = pyrage.x25519.Identity.generate()
    return str(private), str(private.to_public())


def load_public_keys(path: Path) -> Sequence[Any]:
    """Return the keys in a file.

    Raises:
        ConfigError: There is none, or something else than public keys. The error does not quote it: it may be a private key.
    """
    return _load_keys(path, PUBLIC_KEY_LABEL, pyrage.x25519.Recipient.from_str)


def _load_keys(path: Path, label: str, parse_key: Callable[[str], Any]) -> Sequence[Any]:
    try:
        lines = path.read_text(encoding="utf-8").splitlines()
    except (OSError, UnicodeDecodeError) as error:
        raise ConfigError(f"{path} cannot be read: {getattr(error, 'strerror', None) or 'it is no text'}") from None
    keys = []
    for number, line in enumerate(map(str.strip, lines), 1):
        if line and not line.startswith("#"):
            try:
                keys.append(parse_key(line))
            except (pyrage.RecipientError, pyrage.IdentityError) as error:
                raise ConfigError(f"line {number} of {path} is not a {label}: {error}") from None
    if not keys:
        raise ConfigError(f"{path} has no {label}")
    return keys


class _CiphertextBuffer:
    """Buffer of encrypted data that was not fetched yet."""

    def __init__(self) -> None:
        self._parts: SimpleQueue[bytes] = SimpleQueue()

    def write(self, data: bytes) -> int:
        self._parts.put(data)
        return len(data)

    def flush(self) -> None:
        """Do nothing."""

    def drain(self) -> bytes:
        return b"".join([self._parts.get() for _ in range(self._parts.qsize())])


async def encrypt_stream(parts: AsyncIterable[bytes], keys: Sequence[Any]) -> AsyncGenerator[bytes]:
    """Yield the bytes of a file that holds `parts`, encrypted to each of the public keys."""
    read_end, write_end = _open_pipe()
    ciphertext = _CiphertextBuffer()
    encryption = asyncio.get_running_loop().run_in_executor(None, _encrypt, read_end, ciphertext, keys)
    with suppress(BrokenPipeError), write_end:  # `done` raises the reason
        async for part in parts:
            await asyncio.to_thread(write_end.write, part)
            yield ciphertext.drain()
    await encryption
    yield ciphertext.drain()


def _encrypt(read_end: BufferedReader, ciphertext: _CiphertextBuffer, keys: Sequence[Any]) -> None:
    with read_end:
        pyrage.encrypt_io(read_end, ciphertext, keys)


class DecryptingReader:
    """The content of an encrypted file; it returns authenticated data only. Close it before the file."""

    def __init__(self, stream: BufferedReader, name: str, private_key: Path) -> None:
        """Read `stream`, which errors call `name`; `private_key` is the file with the private key.

        Raises:
            ConfigError: That file has no private key.
        """
        keys = _load_keys(private_key, PRIVATE_KEY_LABEL, pyrage.x25519.Identity.from_str)
        self._plaintext, write_end = _open_pipe()
        self._thread = ThreadPoolExecutor(1)
        self._decryption = self._thread.submit(_decrypt, stream, name, write_end, keys)

    def read(self, size_bytes: int) -> bytes:
        """Return the next bytes, fewer than `size_bytes` only at the end.

        Raises:
            ConfigError: It is encrypted to other keys.
            CorruptionError: It was cut off, or is damaged.
            OSError: The disk failed.
        """
        data = self._plaintext.read(size_bytes)
        if len(data) < size_bytes:
            self._decryption.result()
        return data

    def close(self) -> None:
        """Stop reading the file."""
        self._plaintext.close()
        self._thread.shutdown()


def _decrypt(stream: BufferedReader, name: str, write_end: BufferedWriter, keys: Sequence[Any]) -> None:
    with write_end:
        try:
            pyrage.decrypt_io(stream, write_end, keys)
        except pyrage.DecryptError as error:
            if "No matching keys" in str(error):
                raise ConfigError(f"{name} is encrypted to other keys than the one that was given") from None
            raise CorruptionError(f"{name} is damaged in its first lines, which hold its key: {error}") from None
        except OSError as error:
            if error.errno is not None:  # the disk failed, or the reader closed the pipe
                raise
            raise CorruptionError(
                f"{name} was cut off, or is damaged: a part of it is not what was encrypted"
            ) from None


def _open_pipe() -> tuple[BufferedReader, BufferedWriter]:
    read_end, write_end = os.pipe()
    return os.fdopen(read_end, "rb"), os.fdopen(write_end, "wb")
