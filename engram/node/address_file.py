"""The file with a node's HTTP address, for programs on the same machine that know only its data folder."""

from contextlib import AbstractContextManager
from pathlib import Path
from typing import Final

from engram.node.published_files import publish_file, remove_files

FILE_NAME: Final = "address"
"""Name of the file in the data folder."""


def remove_stale_address(folder: Path) -> None:
    """Remove the address that a killed node left there: another program may have its port by now."""
    remove_files(folder / FILE_NAME)


def read_address(folder: Path) -> str:
    """Return the address of the node that serves a folder, or served it until it was killed; empty if there is none."""
    try:
        return (folder / FILE_NAME).read_text(encoding="ascii").strip()
    except OSError, UnicodeDecodeError:
        return ""


def publish_address(folder: Path, url: str) -> AbstractContextManager[None]:
    """Keep the address of a node in its data folder while it serves."""
    return publish_file(folder / FILE_NAME, f"{url}\n")
