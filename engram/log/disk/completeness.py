"""Whether the log's files have everything that was written to them. Checksums cannot tell: an older log is a sound one."""

from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from engram.disk.database import get_wal_path
from engram.errors import LostEntriesError
from engram.log.disk.flush_marker import FlushMarker, get_marker_path


class LogEnd(NamedTuple):
    """Where a log that is being opened ends, and what its files say about that."""

    last_index: int
    marked_index: int | None
    """The last index that the flush marker has; None: there is no valid marker."""
    has_file: bool
    """Whether the database file was there, even if empty."""
    has_wal_frames: bool
    loss: str
    """Why entries or a vote are known to be lost; empty if nothing points to that."""


type LogEndCheck = Callable[[LogEnd], None]
"""Is called once for each opening, before any file is changed. It raises to refuse the log."""


def refuse_loss(end: LogEnd) -> None:
    """Raise LostEntriesError if something is known to be lost."""
    if end.loss:
        raise LostEntriesError(end.loss)


def compare_with_marker(path: Path, marker: FlushMarker | None, *, last_index: int, term: int, wal_frames: int) -> str:
    """Describe what the log at `path`, as SQLite has recovered it, lacks according to `marker`; empty if it lacks nothing."""
    if marker is None or (marker.last_index <= last_index and marker.term <= term):
        return ""
    wal_name, marker_name = get_wal_path(path).name, get_marker_path(path).name
    cause = (
        f"it or {wal_name} is older" if wal_frames else f"{wal_name} is missing or empty, or the log is an older copy"
    )
    if marker.last_index > last_index:
        return f"{path} ends at entry {last_index}, but {marker_name} says that it reached entry {marker.last_index}: {cause}"
    return f"{path} is in term {term}, but {marker_name} says that it reached term {marker.term}: {cause}"
