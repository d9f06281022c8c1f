"""The hooks' folder, and files that only their owner can read."""

import os
from pathlib import Path
from typing import BinaryIO, Final

from engram_hooks.clock import local_timestamp
from engram_hooks.system import retry_while_in_use

ERROR_FILE: Final = "last-error"


class HookError(Exception):
    """A failure whose message is meant for the user."""


def ensure_folder(*names: str) -> Path:
    """Return the hooks' folder or a folder in it, which is created if necessary."""
    base = Path(os.environ.get("XDG_DATA_HOME", ""))
    folder = base if base.is_absolute() else Path.home() / ".local" / "share"
    for name in ("engram", *names):
        folder /= name
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    return folder


def open_private(path: Path, flags: int) -> BinaryIO:
    """Open a file for writing; a new one is only for its owner."""
    return os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | flags, 0o600), "wb")


def write_atomically(path: Path, data: bytes, mode: int = 0o600) -> None:
    """Replace the content of `path`: a reader sees all of the old one or all of the new one."""
    temporary = path.with_name(f".{path.name}.{os.urandom(4).hex()}")
    try:
        with open_private(temporary, os.O_EXCL) as file:
            file.write(data)
        temporary.chmod(mode)
        retry_while_in_use(lambda: temporary.replace(path))
    finally:
        temporary.unlink(missing_ok=True)


def remove_file(path: Path) -> None:
    """Remove a file, if it exists."""
    retry_while_in_use(lambda: path.unlink(missing_ok=True))


def record_error(message: str) -> None:
    """Keep `message` for `engram-hooks status`."""
    line = f"{local_timestamp()} {message}"
    write_atomically(ensure_folder() / ERROR_FILE, line.encode(errors="replace"))
