"""The file by which a start learns that the last run was killed or lost its power, and whether its folder was copied meanwhile."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from engram.node.published_files import publish_file

FILE_NAME: Final = "running"
"""Name of the file in the data folder."""

_log = logging.getLogger(__name__)


def was_killed(folder: Path) -> bool:
    """Return whether the last run has left its mark. The folder must be locked."""
    return (folder / FILE_NAME).exists()


def was_copied(folder: Path, log_path: Path) -> bool:
    """Return whether this is a copy of a folder whose node had not stopped. Its files may be of different moments."""
    recorded = (folder / FILE_NAME).read_bytes() if was_killed(folder) else b""
    return recorded not in {b"", _identify_file(log_path).encode()}


@contextmanager
def mark_running(folder: Path, log_path: Path) -> Iterator[None]:
    """Warn if the last run has left its mark, and keep this one's for the time of the block. The folder must be locked."""
    if was_killed(folder):
        _log.warning(
            "the last run of this node did not end cleanly: it was killed, perhaps for lack of memory, or the machine "
            "stopped; acknowledged writes are safe"
        )
    with publish_file(folder / FILE_NAME, _identify_file(log_path)):
        yield


def _identify_file(path: Path) -> str:
    """Return what a file keeps in a crash and in a snapshot of its disk, but not in a copy."""
    return str(path.stat().st_ino)
