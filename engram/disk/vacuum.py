"""Rewriting a SQLite file from its live rows, which leaves no old copy of anything in it.

VACUUM builds the new file in memory, since our connections allow no temporary file: one in an unknown place could keep erased data. A large
file is built beside the old one instead, under a name that the next call finds again, and is copied back in one transaction, as VACUUM does it.
"""

from pathlib import Path
from typing import Final

from engram.disk import files as disk
from engram.disk.database import Connection, overwrite_from_file

IN_MEMORY_BYTES_MAX: Final = 64 * 1024 * 1024
"""The largest file that is rewritten in memory if there is another way."""

COPY_SUFFIX: Final = ".vacuum"

SPACE_FACTOR: Final = 3
"""Free disk space that the way through a copy needs, as a multiple of the file: the copy, the write-ahead log, and room for other writes."""


def read_file_bytes(connection: Connection) -> int:
    """Return the size of the database, with the pages that are still in the write-ahead log."""
    (pages,) = connection.execute("PRAGMA page_count").fetchone()
    (page_bytes,) = connection.execute("PRAGMA page_size").fetchone()
    return int(pages * page_bytes)


def vacuum_file(connection: Connection, *, is_repeated_after_crash: bool) -> None:
    """Rewrite the connection's file atomically. No copy of it is left when this returns or raises.

    A crash can leave one. So a copy is made only if `is_repeated_after_crash`: the caller has recorded that it must call again before
    it reports anything as erased. On a disk without room for a copy, memory is used all the same, since an erasure must not wait for room.
    """
    (_, _, name) = connection.execute("PRAGMA database_list").fetchone()
    copy, size_bytes = Path(name + COPY_SUFFIX), read_file_bytes(connection)
    _remove_copy(copy)
    needs_copy = is_repeated_after_crash and size_bytes > IN_MEMORY_BYTES_MAX
    if not needs_copy or disk.free_bytes(copy.parent) < SPACE_FACTOR * size_bytes:
        connection.execute("VACUUM")
        return
    try:
        _vacuum_through_copy(connection, copy)
    finally:
        _remove_copy(copy)


def _vacuum_through_copy(connection: Connection, copy: Path) -> None:
    # The copy would get the page size that the settings ask of new files, and an older file could not take its pages.
    (page_bytes,) = connection.execute("PRAGMA page_size").fetchone()
    connection.execute(f"PRAGMA page_size = {page_bytes:d}")
    connection.execute("VACUUM INTO ?", (str(copy),))
    overwrite_from_file(connection, copy)


def _remove_copy(copy: Path) -> None:
    for path in (copy.with_name(f"{copy.name}-journal"), copy):
        if path.exists():
            disk.remove(path)
            disk.sync(path.parent)
