"""The key of a node that a program has started, kept in its data folder: every account on the machine can reach the port.

The program makes the key, so it can use its node even if the disk is full. It is valid for one run: a client may still send it to the
port of a killed node, which another account may have by then, and `engram serve` on the same folder has none.
"""

from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Final

from engram.node.published_files import publish_file, remove_files

FILE_NAME: Final = "local-key"
"""Name of the file in the data folder. It is written before the address, so it is current whenever that is there."""


def remove_stale_key(folder: Path) -> None:
    """Remove the key of an earlier run."""
    remove_files(folder / FILE_NAME)


def publish_key(folder: Path, key: str | None) -> AbstractContextManager[None]:
    """Keep a node's key, if it has one, in its data folder while it serves."""
    return nullcontext() if key is None else publish_file(folder / FILE_NAME, f"{key}\n")


def read_key(folder: Path) -> str:
    """Return the key of the node that serves a folder; empty if it has none, or this account may not read it."""
    try:
        return (folder / FILE_NAME).read_text(encoding="ascii").strip()
    except OSError, UnicodeDecodeError:
        return ""
