"""Files that a node keeps in its data folder while it serves, for other programs on the same machine."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from engram.disk import files as disk
from engram.errors import StorageError

_log = logging.getLogger(__name__)


@contextmanager
def publish_file(path: Path, text: str) -> Iterator[None]:
    """Keep an ASCII text in a file for the time of the block. A killed node leaves it there.

    Use it only while the node has the folder locked; otherwise it could remove the file of the next node.
    """
    write_file(path, text)
    try:
        yield
    finally:
        remove_files(path)


def write_file(path: Path, text: str) -> None:
    """Write or replace the text of a published file."""
    temp_path = path.with_suffix(".new")
    try:
        temp_path.write_text(text, encoding="ascii")
        disk.retry_while_in_use(lambda: temp_path.replace(path))  # atomic: no reader sees half of it
    except OSError as error:  # a full disk must not keep a node from starting
        _log.warning("%s cannot be written: %s", path, error.strerror)
        remove_files(temp_path, path)  # that of an earlier run, too


def remove_files(*paths: Path) -> None:
    """Remove files, as far as they exist and can be removed."""
    for path in paths:
        with suppress(StorageError):
            disk.remove(path)
