"""The saved recall indexes of files, one for each present version, and the queries that keep an owner's index up to date.

They are a cache, and not in the log. One is saved only while its version of the file exists, and a trigger blanks it in the transaction
that replaces or deletes the file's head (`schema`), so no deletion needs a rule for them.
"""

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from engram.disk.bulk import select_by_keys
from engram.disk.database import Connection
from engram.events import FILES_COLLECTION
from engram.projections.primary import record_queries
from engram.projections.primary.queries import NO_LIMIT, snapshot
from engram.projections.primary.rows import RecordChanges, RecordRow
from engram.projections.primary.schema import FORGET_FILE_INDEX
from engram.projections.state_machine.state import PRESENT

_COUNT_HEADS: Final = "SELECT count(*) FROM records WHERE session_key = ? AND collection = ? AND collection <> ''"
_HEAD_NAMES: Final = "SELECT name FROM records WHERE session_key = ? AND collection = ? AND collection <> ''"
_HEAD_EXISTS: Final = "SELECT 1 FROM records WHERE slot = ? AND name = ? AND value = ?"
_SAVED: Final = """
WITH wanted (record_slot) AS (VALUES (?))
SELECT record_slot, data FROM wanted CROSS JOIN file_indexes f USING (record_slot) WHERE f.record_slot > 0
"""
_FORGET: Final = FORGET_FILE_INDEX.format(slot="?")


class FileIndexBlob(NamedTuple):
    """The index of a file, and the head that it was built from."""

    slot: int
    name: str
    value: str
    data: bytes


def read_head_changes(connection: Connection, session_key: int, after: int, names: Collection[str]) -> RecordChanges:
    """Return how the heads of a session's files have changed since the slot `after`, when they had these record names."""
    with snapshot(connection):
        added = record_queries.records(
            connection, PRESENT, session_key, after=after, limit=NO_LIMIT, collection=FILES_COLLECTION
        )
        (count,) = connection.execute(_COUNT_HEADS, (session_key, FILES_COLLECTION)).fetchone()
        if count == len(names) + sum(head.name not in names for head in added):
            return RecordChanges(added, ())
        remaining = connection.execute(_HEAD_NAMES, (session_key, FILES_COLLECTION)).fetchall()
    return RecordChanges(added, set(names) - {name for (name,) in remaining})


def read_parts(connection: Connection, session_key: int, names: Sequence[str]) -> dict[str, RecordRow]:
    """Return those of these records that exist, by name."""
    rows = (record_queries.record(connection, PRESENT, session_key, name) for name in names)
    return {row.name: row for row in rows if row is not None}


def read_blobs(connection: Connection, slots: Sequence[int]) -> dict[int, bytes]:
    """Return the saved indexes of the heads with these slots, by slot."""
    return dict(select_by_keys(connection, _SAVED, [(slot,) for slot in slots]))


def save_blobs(connection: Connection, blobs: Sequence[FileIndexBlob]) -> None:
    """Keep indexes in the caller's transaction, unless their files were replaced or deleted since they were read."""
    for slot, name, value, data in blobs:
        # The slot alone may name another file by now, if the read models were replaced by those of another log.
        if connection.execute(_HEAD_EXISTS, (slot, name, value)).fetchone() is not None:
            connection.execute(_FORGET, (slot,))
            connection.execute("INSERT INTO file_indexes VALUES (NULL, ?, ?)", (slot, data))
