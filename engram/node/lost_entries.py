"""Refuses a data folder whose log lacks entries that it once had, until the operator accepts that loss.

Three files can tell of such entries: the log's flush marker, the read models, and the file `running`. The operator accepts a loss with a
setting, since a container that keeps exiting has no shell. Its value names the loss, so it does not cover a later one.
"""

import asyncio
import logging
from pathlib import Path
from typing import NamedTuple

from engram.disk import files as disk
from engram.disk.database import get_wal_path
from engram.errors import CorruptionError, LostEntriesError
from engram.log.disk.completeness import LogEnd
from engram.log.disk.flush_marker import get_marker_path
from engram.log.disk.sqlite import SqliteLog
from engram.node import running_file
from engram.projections.lance.table_files import TableFiles
from engram.projections.primary import db_file
from engram.settings import catalog
from engram.settings.config import Config

_log = logging.getLogger(__name__)


class Loss(NamedTuple):
    """Entries that a log lacks."""

    cause: str
    last_index: int
    """Where the log ends."""
    known_index: int | None
    """How far it is known to have reached; None: that is unknown."""

    @property
    def name(self) -> str:
        """The value by which the operator accepts this loss."""
        return f"after-{self.last_index}" + ("" if self.known_index is None else f"-of-{self.known_index}")


def find_loss_in_log(config: Config, end: LogEnd) -> Loss | None:
    """Return the loss that the log's own files show, or that follows from their absence. Blocks."""
    if end.loss:
        return Loss(end.loss, end.last_index, end.marked_index)
    is_bare = end.marked_index is None and not end.has_wal_frames
    if is_bare and running_file.was_killed(config.data_dir):
        path = config.log_path
        names = f"{get_wal_path(path).name} and {get_marker_path(path).name}"
        cause = (
            f"{path} ends at entry {end.last_index}; its node did not stop cleanly, and {names} are missing or empty"
        )
        return Loss(cause, end.last_index, None)
    return None


async def find_loss_in_read_models(
    config: Config, log: SqliteLog, applied_index: int, applied_term: int
) -> Loss | None:
    """Return the loss if the read models have applied an entry that `log` lacks."""
    last_index = log.state.last_index
    applied = f"{config.projections_path} has applied entry {applied_index}"
    if applied_index > last_index:
        return Loss(f"{config.log_path} ends at entry {last_index}, but {applied}", last_index, applied_index)
    entries = await log.read(applied_index - 1, applied_index) if applied_index else ()
    if entries and entries[0].term != applied_term:
        cause = f"{config.log_path} has an entry of term {entries[0].term} where {applied} of term {applied_term}"
        return Loss(cause, last_index, applied_index)
    return None


def explain_damage(config: Config, error: CorruptionError) -> str:
    """Return what is damaged in a log, and the way on."""
    return f"{error}. {_suggest_remedy(config)}"


def _suggest_remedy(config: Config) -> str:
    if config.node_id is None:
        return "Put back all files of one moment, or use `engram restore` with a backup and another folder."
    return "If the other members run, move this data folder away and start with an empty one: the leader replaces it."


def explain_loss(config: Config, loss: Loss) -> str:
    """Return the cause of a loss, and the ways on."""
    condition = (
        "To go on without those writes" if config.node_id is None else "Only if no member has those writes any more"
    )
    return (
        f"{loss.cause}. So acknowledged writes may be missing, deletions too, and {config.projections_path.name} may be the only "
        f"copy of them. {_suggest_remedy(config)} {condition}, keep a copy of the folder, and set {catalog.ACCEPT_LOSS.name}={loss.name}"
    )


class LossGuard:
    """The checks of one opening of a data folder for writing: first `check_log`, then `check_read_models`."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._has_accepted_loss = False

    def check_log(self, end: LogEnd) -> None:
        """Check the log's files as they were found. Blocks.

        Raises:
            LostEntriesError: They lack entries, and the operator has not accepted that.
        """
        config = self._config
        loss = find_loss_in_log(config, end)
        if loss is None:
            return
        if config.node_id is not None and not end.has_file:
            # Its new log has another store id, so the others take it for a new disk, which has promised nothing.
            _log.warning("this member has lost its log, and waits for the leader to replace it: %s", loss.cause)
            return
        self._refuse_unless_accepted(loss)

    async def check_read_models(self, log: SqliteLog) -> None:
        """Compare the read models with the open log. After an accepted loss they are deleted, and built again from the log.

        Raises:
            LostEntriesError: They have entries that the log lacks, and the operator has not accepted that.
        """
        config = self._config
        if not self._has_accepted_loss:
            applied_index, applied_term = await db_file.read_applied_entry(config.projections_path)
            loss = await find_loss_in_read_models(config, log, applied_index, applied_term)
            if loss is None:
                # The log records its commit index late. Without this a leader could replace an entry that readers have seen.
                await log.record_commit(applied_index)
                return
            self._refuse_unless_accepted(loss)
        tables = TableFiles(config.lance_uri, config.data_dir, log.state.store_id)
        await asyncio.to_thread(_delete_derived_files, config.projections_path, tables, config.data_dir)

    def _refuse_unless_accepted(self, loss: Loss) -> None:
        if self._config.accepted_loss != loss.name:
            raise LostEntriesError(explain_loss(self._config, loss))
        _log.warning("going on without the lost entries, as %s says: %s", catalog.ACCEPT_LOSS.name, loss.cause)
        self._has_accepted_loss = True


def _delete_derived_files(projections_path: Path, tables: TableFiles, data_dir: Path) -> None:
    """Delete what may have the texts of lost entries, which no later erasure would find."""
    tables.discard()
    db_file.delete_file(projections_path)
    disk.remove(data_dir / running_file.FILE_NAME)
