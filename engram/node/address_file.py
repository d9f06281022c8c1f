"""The file with a node's HTTP address, for programs on the same machine that know only its data folder."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

FILE_NAME: Final = "address"
"""Name of the file in the data folder."""

_log = logging.getLogger(__name__)


def remove_stale_address(folder: Path) -> None:
    """Remove the address that a killed node left there: another program may have its port by now."""
    with suppress(OSError):
        (folder / FILE_NAME).unlink(missing_ok=True)


@contextmanager
def publish_address(folder: Path, url: str) -> Iterator[None]:
    """Keep the address of a node in its data folder while it serves. A killed node leaves it there.

    Use it only while the node has the folder locked; otherwise it could remove the address of the next node.
    """
    path = folder / FILE_NAME
    temp_path = path.with_suffix(".new")
    try:
        temp_path.write_text(f"{url}\n", encoding="ascii")
        temp_path.replace(path)  # atomic: no reader sees half of it
    except OSError as error:  # a full disk must not keep a node from starting
        _log.warning("%s cannot be written: %s", path, error.strerror)
        _remove_files(temp_path, path)  # the address of an earlier run, too
    try:
        yield
    finally:
        _remove_files(path)


def _remove_files(*paths: Path) -> None:
    for path in paths:
        with suppress(OSError):
            path.unlink(missing_ok=True)
