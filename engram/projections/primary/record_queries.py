"""Queries about records. projections.db has the current version of each; earlier ones are in the log (`as_of/records.py`)."""

from collections.abc import Collection, Sequence
from typing import Any, Final

import msgspec

from engram.disk.bulk import select_by_keys
from engram.disk.database import Connection
from engram.projections.primary.queries import NO_LIMIT, snapshot
from engram.projections.primary.rows import ExpiredRecord, RecordChanges, RecordPosition, RecordRow
from engram.projections.primary.tables import decode_message_ids
from engram.projections.state_machine.state import PRESENT, first_slot, slot_log_index

_SELECT_RECORDS: Final = """
SELECT session_key, slot, name, collection, key, value, paths, message_id, expires_at_ms, at_ms, created_at_ms,
  changed_slot, changed_at_ms, other_message_ids FROM records
WHERE session_key = ? AND session_key > 0
"""
_EXPIRED: Final = """
SELECT tenant, session_id, name, slot >> 20 FROM records r JOIN sessions s USING (session_key)
WHERE r.session_key > 0 AND expires_at_ms > 0 AND expires_at_ms <= ? ORDER BY expires_at_ms LIMIT ?
"""
_BY_SLOT: Final = """
WITH wanted (slot) AS (VALUES (?))
SELECT session_key, slot, name, collection, key, value, paths, message_id, expires_at_ms, at_ms, created_at_ms,
  changed_slot, changed_at_ms, other_message_ids
FROM wanted CROSS JOIN records USING (slot) WHERE session_key > 0
"""
_LATEST: Final = """
SELECT changed_slot, slot, session_key, name FROM records
WHERE session_key IN (SELECT value FROM json_each(?)) AND session_key > 0 AND changed_slot < ?
ORDER BY changed_slot DESC LIMIT ?
"""
_STORED_BYTES: Final = """
SELECT text_bytes, (
  SELECT coalesce(sum(size_bytes), 0) FROM records
  WHERE session_key = ?1 AND session_key > 0 AND name IN (SELECT value FROM json_each(?2))
) FROM sessions WHERE session_key = ?1
"""
_NON_ASCII_KEYS: Final = """
SELECT key FROM records
WHERE session_key = ? AND collection = ? AND collection <> '' AND slot > ? AND length(key) <> length(CAST(key AS BLOB))
"""
_SLOT_MAX: Final = 2**63 - 1


def record(connection: Connection, horizon: int, session_key: int, name: str) -> RecordRow | None:
    """Return a record; None if there is none, or if its version at the horizon was replaced since."""
    row = connection.execute(
        f"{_SELECT_RECORDS} AND name = ? AND slot < ?", (session_key, name, first_slot(horizon + 1))
    )
    return next(map(_parse_record_row, row.fetchall()), None)


def records(
    connection: Connection,
    horizon: int,
    session_key: int,
    *,
    after: int = 0,
    limit: int,
    descending: bool = False,
    collection: str | None = None,
) -> list[RecordRow]:
    """Return the records of a session in order of their last change, after the slot `after`, or down from it.

    With `collection`, only those of that collection, which cannot be the documents.
    """
    first, end = (0, after or first_slot(horizon + 1)) if descending else (after + 1, first_slot(horizon + 1))
    condition, values = ("", ()) if collection is None else ("AND collection = ? AND collection <> ''", (collection,))
    query = f"{_SELECT_RECORDS} {condition} AND slot >= ? AND slot < ? ORDER BY slot {'DESC' if descending else 'ASC'} LIMIT ?"
    rows = connection.execute(query, (session_key, *values, first, end, limit)).fetchall()
    return [_parse_record_row(row) for row in rows]


def record_changes(
    connection: Connection, session_key: int, after: int, previous_names: Collection[str]
) -> RecordChanges:
    """Return how the records of a session have changed since the slot `after`, when it had `previous_names`."""
    with snapshot(connection):
        added = records(connection, PRESENT, session_key, after=after, limit=NO_LIMIT)
        row = connection.execute("SELECT record_count FROM sessions WHERE session_key = ?", (session_key,)).fetchone()
        if row is not None and row[0] == len({*previous_names, *(record_row.name for record_row in added)}):
            return RecordChanges(added, ())
        current_names = connection.execute(
            "SELECT name FROM records WHERE session_key = ? AND session_key > 0", (session_key,)
        )
        return RecordChanges(added, set(previous_names) - {name for (name,) in current_names.fetchall()})


def stored_bytes(connection: Connection, session_key: int, names: Sequence[str]) -> tuple[int, int]:
    """Return the bytes that a session counts for in a quota, and those of some of its records."""
    row = connection.execute(_STORED_BYTES, (session_key, msgspec.json.encode(names).decode())).fetchone()
    return (0, 0) if row is None else (row[0], row[1])


def non_ascii_keys(connection: Connection, session_key: int, collection: str, after: int) -> list[str]:
    """Return the keys of a session's records of one collection, after the slot `after`, that have other characters than ASCII."""
    return [key for (key,) in connection.execute(_NON_ASCII_KEYS, (session_key, collection, after)).fetchall()]


def records_by_slot(connection: Connection, slots: Sequence[int]) -> list[RecordRow]:
    """Return the versions with these slots that are still the present ones, in no order."""
    return (
        [_parse_record_row(row) for row in select_by_keys(connection, _BY_SLOT, [(slot,) for slot in slots])]
        if slots
        else []
    )


def latest_records(
    connection: Connection, session_keys: Sequence[int], *, before: int | None = None, limit: int
) -> list[RecordPosition]:
    """Return the records of some sessions that changed last, the latest first, before the `changed_slot` `before`."""
    keys = msgspec.json.encode(session_keys).decode()
    rows = connection.execute(_LATEST, (keys, _SLOT_MAX if before is None else before, limit)).fetchall()
    return [RecordPosition(*row) for row in rows]


def records_at_positions(connection: Connection, positions: Sequence[RecordPosition]) -> list[RecordRow]:
    """Return records in the order given, as they are now; those that were deleted since are missing."""
    by_slot = {row.slot: row for row in records_by_slot(connection, [position.slot for position in positions])}
    rows = (by_slot.get(each.slot) or record(connection, PRESENT, each.session_key, each.name) for each in positions)
    return [row for row in rows if row is not None]


def expired_records(connection: Connection, now_ms: int, limit: int) -> list[ExpiredRecord]:
    """Return expired records, the earliest expiry first."""
    return [ExpiredRecord(*row) for row in connection.execute(_EXPIRED, (now_ms, limit)).fetchall()]


def _parse_record_row(row: Sequence[Any]) -> RecordRow:
    (
        session_key,
        slot,
        name,
        collection,
        key,
        value,
        paths,
        message_id,
        expires_at_ms,
        at_ms,
        created_at_ms,
        changed_slot,
        changed_at_ms,
        other_message_ids,
    ) = row
    return RecordRow(
        session_key,
        slot,
        name,
        collection,
        key,
        value,
        _paths_decoder.decode(paths) if paths else None,
        message_id or None,
        expires_at_ms or None,
        at_ms,
        slot_log_index(slot),
        created_at_ms,
        changed_slot,
        changed_at_ms,
        decode_message_ids(other_message_ids),
    )


_paths_decoder = msgspec.json.Decoder(tuple[str, ...])
