"""WAL checkpoints between the writes: SQLite's automatic ones would make one commit in many wait."""

import sqlite3
from typing import NamedTuple

from engram.disk.database import Connection, Database


class Copied(NamedTuple):
    """Result of a WAL checkpoint."""

    frames: int
    """Frames in the write-ahead log."""
    in_file: int
    """Frames that are checkpointed into the file; readers can hold the others back."""


async def copy_wal(database: Database) -> Copied:
    """Run a passive checkpoint: copy as many frames as possible without waiting for readers."""
    return await database.run(_copy)


def _copy(connection: Connection) -> Copied:
    try:
        (_, frames, in_file) = connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
    except (
        sqlite3.Error
    ):  # ignored, as in SQLite's automatic checkpoints: nothing is lost, and the next one copies all frames
        return Copied(0, 0)
    return Copied(frames, in_file)
