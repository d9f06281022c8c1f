"""WAL checkpoints between the writes: SQLite's automatic ones would make one commit in many wait."""

import sqlite3
from typing import NamedTuple

from engram.disk.database import Connection, Database


class CheckpointResult(NamedTuple):
    """Result of a WAL checkpoint."""

    frames: int
    """Frames in the write-ahead log."""
    checkpointed_frames: int
    """Frames that are checkpointed into the file; readers can hold the others back."""


async def checkpoint_wal(database: Database) -> CheckpointResult:
    """Run a passive checkpoint: copy as many frames as possible without waiting for readers."""
    return await database.run(_run_passive_checkpoint)


def _run_passive_checkpoint(connection: Connection) -> CheckpointResult:
    try:
        (_, frames, checkpointed_frames) = connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
    except (
        sqlite3.Error
    ):  # ignored, as in SQLite's automatic checkpoints: nothing is lost, and the next one copies all frames
        return CheckpointResult(0, 0)
    return CheckpointResult(frames, checkpointed_frames)
