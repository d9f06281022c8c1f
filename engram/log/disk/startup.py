"""Opening the log's file: check its write-ahead log before SQLite reads it, migrate it, check every row, load the live part.

Everything here runs in the database's thread.
"""

from contextlib import closing, suppress
from functools import partial
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from engram.disk import files as disk
from engram.disk.database import Connection, Database, look_into, recovered_frames, wal_of
from engram.errors import ConfigError, CorruptionError
from engram.log.consensus.types import ConfState
from engram.log.disk import rows, snapshot_staging
from engram.log.disk.flush_marker import Mark, mark_of, read_mark
from engram.log.disk.rows import Damage, State
from engram.log.disk.snapshot_staging import Staged
from engram.log.disk.tail_cache import Window
from engram.log.disk.wal import Ending, examine

_PROBLEMS_MAX = 1000
"""The check of a file ends after this many problems."""

_COPIES = 4
"""Free disk space that a rebuild needs, as a multiple of the entries' size: new pages may be half full, and some space must remain."""


class _DatabaseFile:
    """SQLite's database file, opened for each read, and only if one is necessary.

    Closing it drops the POSIX locks that another connection of this process has on it.
    """

    def __init__(self, path: Path) -> None:
        self._path = path

    def read(self, amount_bytes: int, offset: int) -> bytes:
        """Return up to `amount_bytes` from `offset`; fewer at the end of the file."""
        file = disk.opened(self._path)
        if file is None:
            return b""
        with closing(file):
            return file.read(amount_bytes, offset)


class Recovery:
    """Predicts what SQLite recovers from the write-ahead log of the file at `path`, and checks the outcome."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self.ending = Ending(None, 0)

    def foresee(self) -> None:
        """Read the write-ahead log, before SQLite does.

        Raises:
            CorruptionError: Something that was durable could not be read; the message names the first such entry.
            StorageError: Another process has the log open, or the disk failed.
        """
        wal = disk.opened(wal_of(self._path))
        if wal is None or not self._path.exists():
            return
        mark = read_mark(self._path)
        with closing(wal):
            self.ending = examine(wal, _DatabaseFile(self._path), None if mark is None else mark.place)
        if self.ending.damage:
            self._refuse(mark)

    async def agree(self, database: Database) -> None:
        """Check that SQLite recovered the same frames; if not, close it without changing the files.

        Raises:
            CorruptionError: It recovered others: a bit was read wrongly.
        """
        found = await database.run(recovered_frames)
        if found != self.ending.frames:
            await database.close_leaving_wal()
            raise CorruptionError(
                f"SQLite read {found} frames of {wal_of(self._path)}, which has {self.ending.frames}: try again"
            )

    def _refuse(self, mark: Mark | None) -> None:
        # This raises first if another process has the log open: while that one writes, the file cannot be checked.
        last_index = look_into(self._path, lambda connection: rows.load_state(connection).last_index)
        told = f"{wal_of(self._path)}: {self.ending.damage}"
        if last_index is None:
            raise CorruptionError(f"{told}. The rest of the log is damaged too")
        if mark is not None and mark.last_index <= last_index:
            raise CorruptionError(f"{told}: a vote, or what else was written after log entry {last_index}")
        until = f"; {mark_of(self._path).name} says that there were {mark.last_index}" if mark else ""
        raise CorruptionError(f"{told}. {Damage(last_index + 1, 'cannot be read, nor what follows it')}{until}")


class Opened(NamedTuple):
    """The parts of the file that are kept in memory."""

    state: State
    window: Window
    staged: Staged


def boot(connection: Connection, new: State, window_bytes_max: int) -> Opened:
    """Open the file for a node that is about to run; an empty file is given the state `new` first.

    Raises:
        CorruptionError: The file is damaged; nothing in it was changed.
        ConfigError: It belongs to another node.
    """
    found = rows.found_format(connection)
    if found is None:
        connection.execute("BEGIN IMMEDIATE")
        rows.create(connection, new)
        connection.execute("COMMIT")
    state = rows.load_state(connection)
    if state.node_id != new.node_id:
        raise ConfigError(
            f"the log belongs to node {state.node_id}; this is node {new.node_id}: start it with NODE_ID={state.node_id}, or "
            "with a data folder of its own"
        )
    for problem in rows.problems(connection, state):
        raise CorruptionError(str(problem))  # the first is enough to stop
    if found == rows.OLD_FORMAT:
        connection.execute("BEGIN IMMEDIATE")
        rows.migrate(connection, state)
        connection.execute("COMMIT")
    window = Window(base_index=state.base_index, base_term=state.base_term, bytes_max=window_bytes_max)
    while window.last_index < state.last_index:
        window.append(
            rows.read(
                connection, window.last_index, state.last_index, rows.CHUNK_ENTRIES_MAX, base_index=state.base_index
            )
        )
    staged = snapshot_staging.load(connection, state.commit)
    state = replace(state, boot_epoch=state.boot_epoch + 1)
    rows.save_state(connection, state)
    return Opened(state, window, staged)


async def give_room_back(database: Database, opened: Opened) -> Opened:
    """Rebuild the file if most of it is free space left by erased entries; nothing else ever shrinks it.

    This runs at startup, since later all writes would have to wait for it. It is skipped if a second copy does not fit on the disk.
    """
    state = await database.run(partial(_rebuilt, folder=database.path.parent, state=opened.state))
    if state is None:
        return opened
    await database.truncate_wal()
    return opened._replace(state=state)


def _rebuilt(connection: Connection, folder: Path, state: State) -> State | None:
    wanted_bytes = rows.rebuilt_bytes(connection)
    if not wanted_bytes or disk.free_bytes(folder) < _COPIES * wanted_bytes:
        return None
    return rows.rebuild(connection, state)


def look(connection: Connection) -> Opened:
    """Open the file read only, unchecked."""
    state = State(store_id="", node_id=0, base_members=ConfState())
    with suppress(CorruptionError):  # find_problems reports it
        if rows.found_format(connection) is not None:
            state = rows.load_state(connection)
    return Opened(state, Window(base_index=0, base_term=0, bytes_max=0), Staged())


def find_problems(connection: Connection, found: list[Damage]) -> None:
    """Add the problems of the file to `problems`, at most 1000.

    Raises:
        CorruptionError: The file is too damaged for the check to continue.
    """
    if rows.found_format(connection) is None:
        found.append(Damage(None, "the file is empty: it contains no log"))
        return
    found.extend(islice(rows.problems(connection, rows.load_state(connection)), _PROBLEMS_MAX))
