"""A member of a cluster whose log was lost, for example with a disk of its own, while its read models are still there.

The leader replaces such a member, which then gets the whole log again. Its read models were made from the lost log, and none can be
continued with another. They are set aside, in case the other members have lost theirs, too, and deleted once the new log is here.
"""

import asyncio
import logging
from contextlib import suppress
from pathlib import Path
from typing import Final

from engram.disk import files as disk
from engram.disk.database import sqlite_files
from engram.errors import NotReadyError
from engram.log.disk.sqlite import SqliteLog
from engram.projections.primary import db_file
from engram.projections.primary.store import PrimaryStore
from engram.projections.projector import Projector

WAIT_S: Final = 60.0
"""How long one call waits for the new log, before the next one does."""

_log = logging.getLogger(__name__)


async def set_aside_orphaned_store(log: SqliteLog, path: Path) -> None:
    """Set the read models at `path` aside if they have entries, and their member's log has none."""
    if log.state.last_index:
        return
    applied_index, _ = await db_file.read_applied_entry(path)
    if not applied_index:
        return
    _log.warning(
        "the log of this member is empty, and its read models are not: they are set aside until the leader has replaced the member",
        extra={"applied_index": applied_index, "file": str(_orphaned_store_path(path))},
    )
    await asyncio.to_thread(_move_with_sidecars, path, _orphaned_store_path(path))


async def delete_orphaned_store(store: PrimaryStore, projector: Projector) -> None:
    """Delete the read models that were set aside, once others have been made from the new log."""
    if not _orphaned_store_path(store.path).exists():
        return
    while not store.applied_index:
        with suppress(NotReadyError):
            await projector.wait_applied(1, timeout_s=WAIT_S)
    await asyncio.to_thread(db_file.delete_file, _orphaned_store_path(store.path))


def _move_with_sidecars(path: Path, target: Path) -> None:
    db_file.delete_file(target)
    for source, destination in zip(sqlite_files(path), sqlite_files(target), strict=True):
        if source.exists():
            disk.move_durably(source, destination)


def _orphaned_store_path(path: Path) -> Path:
    return path.with_name(path.name + ".of-lost-log")
