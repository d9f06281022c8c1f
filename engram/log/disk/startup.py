"""Opening the log's file: check its write-ahead log before SQLite reads it, migrate it, check and load the live part.

Everything here runs in the database's thread.
"""

import logging
from contextlib import closing, suppress
from functools import partial
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from engram.disk import files as disk
from engram.disk.database import (
    Connection,
    Database,
    count_recovered_frames,
    get_wal_path,
    read_file_bytes,
    try_read_database,
)
from engram.errors import ConfigError, CorruptionError, LostEntriesError
from engram.log.consensus.types import ConfState
from engram.log.disk import rows, snapshot_staging
from engram.log.disk.completeness import LogEnd, LogEndCheck, compare_with_marker
from engram.log.disk.flush_marker import FlushMarker, get_marker_path, read_marker
from engram.log.disk.rows import IntegrityProblem, LogState
from engram.log.disk.snapshot_staging import StagedRange
from engram.log.disk.tail_cache import TailCache
from engram.log.disk.wal import WalEnd, find_wal_end

FULL_CHECK_BYTES_MAX = 64 * 1024 * 1024
"""A file up to this size is checked completely when it is opened, in half a second. A larger one's history is checked later."""

_PROBLEMS_MAX = 1000
"""The check of a file ends after this many problems."""

_REBUILD_SPACE_FACTOR = 4
"""Free disk space that a rebuild needs, as a multiple of the entries' size: new pages may be half full, and some space must remain."""

_log = logging.getLogger(__name__)


class _DatabaseFile:
    """SQLite's database file, opened for each read, and only if one is necessary.

    Closing it drops the POSIX locks that another connection of this process has on it.
    """

    def __init__(self, path: Path) -> None:
        self._path = path

    def read(self, amount_bytes: int, offset: int) -> bytes:
        """Return up to `amount_bytes` from `offset`; fewer at the end of the file."""
        file = disk.open_file(self._path)
        if file is None:
            return b""
        with closing(file):
            return file.read(amount_bytes, offset)


class WalRecoveryCheck:
    """Predicts what SQLite recovers from the write-ahead log of the file at `path`, and checks the outcome.

    `check_end` is told where the log ends, as early as a loss is known.
    """

    def __init__(self, path: Path, check_end: LogEndCheck) -> None:
        self._path = path
        self._check_end = check_end
        self._marker: FlushMarker | None = None
        self._has_file = False
        self._is_end_checked = False
        self.wal_end = WalEnd(None, 0)

    def inspect_files(self) -> None:
        """Read the flush marker and the write-ahead log, before SQLite does. Raises what `check_end` does.

        Raises:
            CorruptionError: Nothing of the log can be read.
            StorageError: Another process has the log open, or the disk failed.
        """
        marker = self._marker = read_marker(self._path)
        # In this order, since another process may be making the log just now.
        has_other_files = marker is not None or disk.file_size_bytes(get_wal_path(self._path)) > 0
        self._has_file = self._path.exists()
        if not disk.file_size_bytes(self._path):
            if has_other_files:  # SQLite would make a new log, and delete the write-ahead log
                self._report_end(0, f"{self._path} is missing or empty, although its other files are there")
            return
        wal = disk.open_file(get_wal_path(self._path))
        if wal is None:
            return
        with closing(wal):
            self.wal_end = find_wal_end(wal, _DatabaseFile(self._path), None if marker is None else marker.position)
        if self.wal_end.damage:
            self._report_damage()

    async def check_recovered_end(self, database: Database) -> None:
        """Compare the recovered log with the flush marker. If `check_end` raises, close it without changing the files."""
        if self._is_end_checked:
            return
        try:
            await database.run(self._compare_with_marker)
        except LostEntriesError:
            await database.close_keeping_wal()  # an older write-ahead log would overwrite newer pages
            raise

    async def verify_recovered_frames(self, database: Database) -> None:
        """Check that SQLite recovered the same frames; if not, close it without changing the files.

        Raises:
            CorruptionError: It recovered others: a bit was read wrongly.
        """
        frames = await database.run(count_recovered_frames)
        if frames != self.wal_end.frames:
            await database.close_keeping_wal()
            raise CorruptionError(
                f"SQLite read {frames} frames of {get_wal_path(self._path)}, which has {self.wal_end.frames}: try again"
            )

    def _compare_with_marker(self, connection: Connection) -> None:
        try:
            state = None if rows.detect_format(connection) is None else rows.load_state(connection)
        except CorruptionError:  # the check of the file reports it
            return
        last_index, term = (0, 0) if state is None else (state.last_index, state.term)
        frames = self.wal_end.frames
        loss = compare_with_marker(self._path, self._marker, last_index=last_index, term=term, wal_frames=frames)
        self._report_end(last_index, loss)
        if self._marker is None and last_index:
            _log.warning(
                "%s is missing or damaged, so it cannot tell whether the log is complete", get_marker_path(self._path)
            )

    def _report_damage(self) -> None:
        # This raises first if another process has the log open: while that one writes, the file cannot be checked.
        last_index = try_read_database(self._path, lambda connection: rows.load_state(connection).last_index)
        message = f"{get_wal_path(self._path)}: {self.wal_end.damage}"
        marker = self._marker
        if last_index is None:
            raise CorruptionError(f"{message}. The rest of the log is damaged too")
        if marker is not None and marker.last_index <= last_index:
            self._report_end(last_index, f"{message}: a vote, or what else was written after log entry {last_index}")
            return
        problem = IntegrityProblem(last_index + 1, "cannot be read, nor what follows it")
        marker_hint = f"; {get_marker_path(self._path).name} says that there were {marker.last_index}" if marker else ""
        self._report_end(last_index, f"{message}. {problem}{marker_hint}")

    def _report_end(self, last_index: int, loss: str) -> None:
        self._is_end_checked = True
        marked_index = None if self._marker is None else self._marker.last_index
        self._check_end(LogEnd(last_index, marked_index, self._has_file, self.wal_end.frames > 0, loss))


class LoadedLog(NamedTuple):
    """The parts of the file that are kept in memory."""

    state: LogState
    tail_cache: TailCache
    staged: StagedRange
    unchecked_up_to: int = 0
    """Entries up to this index have not been checked yet."""


def load_for_writing(
    connection: Connection,
    initial_state: LogState,
    cache_bytes_max: int,
    full_check_bytes_max: int = FULL_CHECK_BYTES_MAX,
) -> LoadedLog:
    """Open the file for a node that is about to run; an empty file is given the state `initial_state` first.

    Raises:
        CorruptionError: The file is damaged; nothing in it was changed.
        ConfigError: It belongs to another node.
    """
    stored_format = rows.detect_format(connection)
    if stored_format is None:
        connection.execute("BEGIN IMMEDIATE")
        rows.create_tables(connection, initial_state)
        connection.execute("COMMIT")
    state = rows.load_state(connection)
    if state.node_id != initial_state.node_id:
        raise ConfigError(
            f"the log belongs to node {state.node_id}; this is node {initial_state.node_id}: start it with NODE_ID={state.node_id}, or "
            "with a data folder of its own"
        )
    unchecked_up_to = _check_file(connection, state, full_check_bytes_max)
    if stored_format == rows.OLD_FORMAT:
        connection.execute("BEGIN IMMEDIATE")
        rows.migrate_old_format(connection, state)
        connection.execute("COMMIT")
    tail_cache = TailCache(base_index=state.base_index, base_term=state.base_term, bytes_max=cache_bytes_max)
    while tail_cache.last_index < state.last_index:
        tail_cache.append(
            rows.read_entries(
                connection, tail_cache.last_index, state.last_index, rows.CHUNK_ENTRIES_MAX, base_index=state.base_index
            )
        )
    staged = snapshot_staging.load_staged_range(connection, state.commit)
    state = replace(state, boot_epoch=state.boot_epoch + 1)
    rows.save_state(connection, state)
    return LoadedLog(state, tail_cache, staged, unchecked_up_to)


def _check_file(connection: Connection, state: LogState, full_check_bytes_max: int) -> int:
    """Check a small file completely, and a large one above its base; return the index up to which entries were not checked."""
    if read_file_bytes(connection) <= full_check_bytes_max:
        unchecked_up_to, problems = 0, rows.iter_problems(connection, state)
    else:
        unchecked_up_to, problems = (
            state.base_index,
            rows.iter_entry_problems(connection, state, after=state.base_index),
        )
    for problem in problems:
        raise CorruptionError(str(problem))  # the first is enough to stop
    return unchecked_up_to


async def reclaim_free_space(database: Database) -> None:
    """Rebuild the file if most of it is free space left by erased entries; nothing else ever shrinks it.

    This runs at startup, since later all writes would have to wait for it. It is skipped if a second copy does not fit on the disk.
    """
    if await database.run(partial(_vacuum_if_worthwhile, folder=database.path.parent)):
        await database.truncate_wal()


def _vacuum_if_worthwhile(connection: Connection, folder: Path) -> bool:
    entries_bytes = rows.estimate_rebuild_bytes(connection)
    if not entries_bytes or disk.free_bytes(folder) < _REBUILD_SPACE_FACTOR * entries_bytes:
        return False
    rows.vacuum(connection)
    return True


def load_read_only(connection: Connection) -> LoadedLog:
    """Open the file read only, unchecked."""
    state = LogState(store_id="", node_id=0, base_members=ConfState())
    with suppress(CorruptionError):  # find_problems reports it
        if rows.detect_format(connection) is not None:
            state = rows.load_state(connection)
    return LoadedLog(state, TailCache(base_index=0, base_term=0, bytes_max=0), StagedRange())


def collect_problems(connection: Connection, problems: list[IntegrityProblem]) -> None:
    """Add the problems of the file to `problems`, at most 1000.

    Raises:
        CorruptionError: The file is too damaged for the check to continue.
    """
    if rows.detect_format(connection) is None:
        problems.append(IntegrityProblem(None, "the file is empty: it contains no log"))
        return
    problems.extend(islice(rows.iter_problems(connection, rows.load_state(connection)), _PROBLEMS_MAX))
