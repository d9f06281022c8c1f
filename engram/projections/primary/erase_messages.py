"""Erasing deleted messages from projections.db, in parts.

A user or a session may have a million messages, and no other entry is folded meanwhile. SQLite also writes as much to the write-ahead log
as it blanks, and the reason for a large deletion may be a full disk. So a fold erases one part of what it deletes, and the eraser the
others, truncating the write-ahead log after each. Readers do not see the rest: messages are found through their sessions only, and
contents through their messages.
"""

from collections.abc import Collection, Iterable, Sequence
from contextlib import closing
from operator import itemgetter
from typing import Final

import msgspec

from engram.disk.batches import take_batch
from engram.disk.database import Connection
from engram.projections.state_machine.state import ENTRY_BITS

PART_PAGES: Final = 512
"""2 MiB of long texts. One message more may come on top."""

PART_ROWS: Final = 4096
"""Short texts free no page, so they are counted."""

STEP_ROWS: Final = 1024
"""Messages that the eraser takes at a time: some 30 ms, in which other entries wait."""

_MESSAGES: Final = "SELECT slot FROM messages WHERE session_key = ?1 ORDER BY ordinal LIMIT ?2"
_VECTORS: Final = f"""
SELECT v.slot FROM (
  SELECT DISTINCT vectors_index FROM (SELECT vectors_index FROM messages WHERE session_key = ?1 ORDER BY ordinal LIMIT ?2)
) CROSS JOIN vectors v ON v.slot >= vectors_index << {ENTRY_BITS} AND v.slot < (vectors_index + 1) << {ENTRY_BITS}
WHERE v.session_key = ?1 LIMIT ?2
"""  # noqa: S608 - a number of this package
"""The vectors of the entries that gave those messages theirs."""
_FORGET_MESSAGES: Final = f"DELETE FROM messages WHERE slot IN ({_MESSAGES})"  # noqa: S608 - constants of this module
_FORGET_VECTORS: Final = f"UPDATE vectors SET session_key = 0, vector = x'' WHERE slot IN ({_VECTORS})"  # noqa: S608 - the same

_ROWS_MIN: Final = 4
_ROWS_MAX: Final = 256
"""Rows blanked between two checks of how many pages that freed."""

_BLANK: Final = """
UPDATE contents SET name = NULL, text = '', metadata = NULL, data = NULL, original = NULL
WHERE slot IN (SELECT value FROM json_each(?))
"""
_ORPHANED_CONTENTS: Final = f"""
SELECT c.slot, length(c.text) + ifnull(length(c.data), 0) + ifnull(length(c.original), 0)
FROM json_each(?) AS entry CROSS JOIN contents c
  ON c.slot >= entry.value << {ENTRY_BITS} AND c.slot < (entry.value + 1) << {ENTRY_BITS}
WHERE (c.text <> '' OR coalesce(c.name, c.metadata, c.data, c.original) IS NOT NULL)
  AND NOT EXISTS (SELECT 1 FROM messages m WHERE m.slot = c.slot)
LIMIT ?
"""  # noqa: S608 - a number of this package


def delete_session_messages(connection: Connection, sessions: Iterable[tuple[int, int]]) -> list[int]:
    """Delete the messages of deleted sessions, given by key and number of messages, but no more than one part.

    Returns the slots of their contents, which must then be blanked. Runs in the caller's transaction.
    """
    slots: list[int] = []
    for session_key, count in sessions:
        if len(slots) + count <= PART_ROWS:
            slots += _delete_messages_and_vectors(connection, session_key, PART_ROWS)[0]
    return slots


def erase_next_part(connection: Connection, session_keys: Sequence[int]) -> Sequence[int]:
    """Erase the next part of the messages and vectors of deleted sessions; return the sessions that may have more."""
    slots: list[int] = []
    done = 0
    while done < len(session_keys) and len(slots) < STEP_ROWS:
        deleted_slots, vectors = _delete_messages_and_vectors(connection, session_keys[done], STEP_ROWS)
        slots += deleted_slots
        if max(len(deleted_slots), vectors) == STEP_ROWS:
            break
        done += 1
    blank_contents(connection, slots)
    return session_keys[done:]


def _delete_messages_and_vectors(connection: Connection, session_key: int, rows_max: int) -> tuple[list[int], int]:
    """Delete messages, and blank vectors; return the slots of the messages, and the number of vectors."""
    values = (session_key, rows_max)
    vectors = connection.execute(_FORGET_VECTORS, values).rowcount
    # Vectors are found by their messages alone, so these go last.
    if vectors == rows_max and connection.execute(_VECTORS, values).fetchone():
        return [], vectors
    slots = [slot for (slot,) in connection.execute(_MESSAGES, values)]
    connection.execute(_FORGET_MESSAGES, values)
    return slots, vectors


def sessions_with_leftover_rows(connection: Connection, session_keys: Iterable[int]) -> Sequence[int]:
    """Return those of the deleted sessions that still have messages; the others have no vectors either."""
    return [key for key in session_keys if connection.execute(_MESSAGES, (key, 1)).fetchone()]


def blank_contents(connection: Connection, slots: Sequence[int]) -> None:
    """Blank the contents at the leading `slots`, up to one part, in the caller's transaction."""
    free_before, done, rows = _count_free_pages(connection), 0, _ROWS_MIN
    while done < min(len(slots), PART_ROWS):
        chunk = slots[done : done + rows]
        connection.execute(_BLANK, (msgspec.json.encode(chunk).decode(),))
        done += len(chunk)
        freed = _count_free_pages(connection) - free_before
        if freed >= PART_PAGES:
            return
        rows = min(2 * rows, _ROWS_MAX) if freed < PART_PAGES // 4 else _ROWS_MIN


def find_orphaned_contents(connection: Connection, log_indexes: Collection[int]) -> list[int]:
    """Return up to one part of the slots in the entries at `log_indexes` that have content but no message."""
    entries = msgspec.json.encode(sorted(log_indexes)).decode()
    # SQLite reads each text that it compares, and the look-ups of writes wait for this connection.
    with closing(connection.execute(_ORPHANED_CONTENTS, (entries, PART_ROWS))) as cursor:
        return [slot for slot, _ in take_batch(cursor, measure=itemgetter(1))]


def _count_free_pages(connection: Connection) -> int:
    (pages,) = connection.execute("PRAGMA freelist_count").fetchone()
    return int(pages)
