"""Access to the log and the read models in the data folder of a stopped node."""

import asyncio
import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

from engram.cli.progress import ProgressReporter
from engram.disk.database import sqlite_files
from engram.errors import ConfigError
from engram.log.consensus.types import ConfState
from engram.log.disk.completeness import LogEnd, LogEndCheck
from engram.log.disk.restore import discard_unfinished
from engram.log.disk.sqlite import SqliteLog
from engram.node.lost_entries import LossGuard, find_loss_in_log
from engram.node.offline_log import OfflineLog
from engram.node.storage import open_log as open_log_of
from engram.projections.eraser import Eraser
from engram.projections.lance.table_places import is_inside_folder
from engram.projections.maintenance.replay import replay_up_to
from engram.projections.primary.store import PrimaryStore
from engram.settings.config import Config

_log = logging.getLogger(__name__)


@asynccontextmanager
async def open_log(
    config: Config, *, read_only: bool, check_end: LogEndCheck | None = None
) -> AsyncIterator[SqliteLog]:
    """Open an existing log. Unless `read_only`, it is checked first, and no node can start meanwhile.

    A log that lacks entries is refused for writing: a rebuild would erase the last copy of them, and a backup would lack them. A
    reader gets a warning instead, unless it has its own `check_end`.

    Raises:
        ConfigError: There is no log.
        StorageError: A node has it open, or the disk failed.
        CorruptionError: It is damaged, or lacks entries.
    """
    if not await asyncio.to_thread(config.log_path.exists):
        raise ConfigError(
            f"there is no log at {config.log_path}; --data-dir, ENGRAM_DATA_DIR and RAFT_DB_PATH set its location"
        )
    loss_guard = LossGuard(config)
    default_check = partial(_warn_of_loss, config) if read_only else loss_guard.check_log
    log = await open_log_of(config, check_end or default_check, read_only=read_only)
    try:
        if not read_only:
            await loss_guard.check_read_models(log)
        yield log
    finally:
        await log.close()


def _warn_of_loss(config: Config, end: LogEnd) -> None:
    if (loss := find_loss_in_log(config, end)) is not None:
        _log.warning("the log is incomplete: %s", loss.cause)


def committed_prefix(log: SqliteLog) -> OfflineLog:
    """Return a log up to the commit index: a running node decides on the entries after it."""
    hard_state, _ = log.initial_state()
    return OfflineLog(log, hard_state.commit)


async def acknowledged_index(log: SqliteLog) -> int:
    """Return the highest index that may have been acknowledged by this node alone, or that it knows to be committed.

    The commit index is written one batch late. Where no other node votes, what is durable is committed.
    """
    state = log.state
    is_alone = state.base_members == ConfState(voters=(state.node_id,))
    if is_alone and not await log.read_membership_changes(state.last_index):
        return state.last_index
    return committed_prefix(log).applied_index


@asynccontextmanager
async def open_caught_up_store(
    config: Config, log: OfflineLog, progress: ProgressReporter
) -> AsyncIterator[PrimaryStore]:
    """Open the read models, and apply the entries of `log` that they lack.

    Raises:
        CorruptionError, StorageError: An entry is damaged, or the disk failed.
    """
    await asyncio.to_thread(config.projections_path.parent.mkdir, parents=True, exist_ok=True)
    store = await PrimaryStore.open(config.projections_path)
    try:
        if (unapplied := log.applied_index - store.applied_index) > 0:
            with progress.step("replaying the log", unapplied, "entry") as advance:
                await replay_up_to(log.read, store, log.applied_index, advance)
        yield store
    finally:
        await store.close()


@asynccontextmanager
async def open_log_after_erasure(
    config: Config, progress: ProgressReporter
) -> AsyncIterator[tuple[SqliteLog, OfflineLog, PrimaryStore]]:
    """Open and check the log, bring the read models up to date, and finish pending erasures.

    Raises:
        ConfigError: There is none.
        CorruptionError: It is damaged.
        StorageError: A node runs, or the disk failed.
    """
    async with open_log(config, read_only=False) as log:
        offline_log = OfflineLog(log, await acknowledged_index(log))
        async with open_caught_up_store(config, offline_log, progress) as store:
            eraser = Eraser.offline(offline_log, store)
            while await eraser.erase_log_batch():
                pass
            yield log, offline_log, store


def check_data_dir_empty(config: Config, extra_hint: str = "") -> None:
    """Check that the data folder is empty; `extra_hint` is more advice for the error.

    Raises:
        ConfigError: There is a log, or a read model.
    """
    existing = [
        path for path in (*sqlite_files(config.log_path), *sqlite_files(config.projections_path)) if path.exists()
    ]
    lance = Path(config.lance_uri)
    # Tables outside the data folder may belong to other nodes, so they are ignored.
    if (
        is_inside_folder(config.lance_uri, config.data_dir)
        and lance.exists()
        and (not lance.is_dir() or any(lance.iterdir()))
    ):
        existing.append(lance)
    if existing:
        raise ConfigError(
            f"there is data already: {', '.join(map(str, existing))}. The data folder must be empty; name "
            f"another folder with --data-dir{extra_hint}"
        )


def prepare_data_dir(config: Config) -> None:
    """Make the folders, and remove the files of a killed attempt.

    Raises:
        ConfigError: A folder cannot be made.
    """
    for folder in (config.data_dir, config.log_path.parent):
        try:
            folder.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            raise ConfigError(f"the folder {folder} cannot be created: {error.strerror}") from error
    discard_unfinished(config.log_path)
