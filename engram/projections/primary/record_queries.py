"""Queries about records. projections.db has the current version of each; earlier ones are in the log (`as_of/records.py`)."""

from collections.abc import Collection, Sequence
from typing import Any, Final

import msgspec

from engram.disk.bulk import look_up
from engram.disk.database import Connection
from engram.projections.primary.embeddings import whole_entries
from engram.projections.primary.queries import EVERY, snapshot
from engram.projections.primary.rows import DocumentRow, ExpiredRecord, RecordChanges, RecordPosition, RecordRow
from engram.projections.state_machine.state import PRESENT, first_slot, log_index_of

_ROW: Final = """
SELECT session_key, slot, name, collection, key, value, paths, message_id, expires_at_ms, at_ms, created_at_ms,
  changed_slot, changed_at_ms FROM records
WHERE session_key = ? AND session_key > 0
"""
_EXPIRED: Final = """
SELECT tenant, session_id, name, slot >> 20 FROM records r JOIN sessions s USING (session_key)
WHERE r.session_key > 0 AND expires_at_ms > 0 AND expires_at_ms <= ? ORDER BY expires_at_ms LIMIT ?
"""
_AT: Final = """
WITH wanted (slot) AS (VALUES (?))
SELECT session_key, slot, name, collection, key, value, paths, message_id, expires_at_ms, at_ms, created_at_ms,
  changed_slot, changed_at_ms
FROM wanted CROSS JOIN records USING (slot) WHERE session_key > 0
"""
_DOCUMENTS: Final = """
SELECT slot, tenant, session_id, r.session_key, slot, name, collection, key, value, paths, message_id, expires_at_ms, at_ms,
  r.created_at_ms, changed_slot, changed_at_ms
FROM records r CROSS JOIN sessions s USING (session_key)
WHERE r.session_key > 0 AND collection = '' AND slot >= ? AND slot < ? ORDER BY slot LIMIT ?
"""
_LATEST: Final = """
SELECT changed_slot, slot, session_key, name FROM records
WHERE session_key IN (SELECT value FROM json_each(?)) AND session_key > 0 AND changed_slot < ?
ORDER BY changed_slot DESC LIMIT ?
"""
_SLOT_MAX: Final = 2**63 - 1


def record(connection: Connection, horizon: int, session_key: int, name: str) -> RecordRow | None:
    """Return a record; None if there is none, or if its version at the horizon was replaced since."""
    row = connection.execute(f"{_ROW} AND name = ? AND slot < ?", (session_key, name, first_slot(horizon + 1)))
    return next(map(_row, row.fetchall()), None)


def records(
    connection: Connection, horizon: int, session_key: int, *, after: int = 0, limit: int, descending: bool = False
) -> list[RecordRow]:
    """Return the records of a session in order of their last change, after the slot `after`, or down from it."""
    first, end = (0, after or first_slot(horizon + 1)) if descending else (after + 1, first_slot(horizon + 1))
    query = f"{_ROW} AND slot >= ? AND slot < ? ORDER BY slot {'DESC' if descending else 'ASC'} LIMIT ?"
    return [_row(row) for row in connection.execute(query, (session_key, first, end, limit)).fetchall()]


def record_changes(connection: Connection, session_key: int, after: int, known: Collection[str]) -> RecordChanges:
    """Return how the records of a session have changed since the slot `after`, when it had `previous_names`."""
    with snapshot(connection):
        added = records(connection, PRESENT, session_key, after=after, limit=EVERY)
        row = connection.execute("SELECT record_count FROM sessions WHERE session_key = ?", (session_key,)).fetchone()
        if row is not None and row[0] == len({*known, *(each.name for each in added)}):
            return RecordChanges(added, ())
        there = connection.execute("SELECT name FROM records WHERE session_key = ? AND session_key > 0", (session_key,))
        return RecordChanges(added, set(known) - {name for (name,) in there.fetchall()})


def records_at(connection: Connection, slots: Sequence[int]) -> list[RecordRow]:
    """Return the versions with these slots that are still the present ones, in no order."""
    return [_row(row) for row in look_up(connection, _AT, [(slot,) for slot in slots])] if slots else []


def latest_records(
    connection: Connection, session_keys: Sequence[int], *, before: int | None = None, limit: int
) -> list[RecordPosition]:
    """Return the records of some sessions that changed last, the latest first, before the `changed_slot` `before`."""
    keys = msgspec.json.encode(session_keys).decode()
    rows = connection.execute(_LATEST, (keys, _SLOT_MAX if before is None else before, limit)).fetchall()
    return [RecordPosition(*row) for row in rows]


def records_changed_at(connection: Connection, positions: Sequence[RecordPosition]) -> list[RecordRow]:
    """Return records in the order given, as they are now; those that were deleted since are missing."""
    by_slot = {row.slot: row for row in records_at(connection, [position.slot for position in positions])}
    rows = (by_slot.get(each.slot) or record(connection, PRESENT, each.session_key, each.name) for each in positions)
    return [row for row in rows if row is not None]


def documents_after(connection: Connection, cursor: int, limit: int) -> list[DocumentRow]:
    """Return the documents of all namespaces that changed after the log index `cursor`, in log order; an entry is never cut."""
    rows = whole_entries(connection, _DOCUMENTS, cursor, limit)
    return [DocumentRow(tenant, session_id, _row(row)) for _, tenant, session_id, *row in rows]


def expired_records(connection: Connection, now_ms: int, limit: int) -> list[ExpiredRecord]:
    """Return expired records, the earliest expiry first."""
    return [ExpiredRecord(*row) for row in connection.execute(_EXPIRED, (now_ms, limit)).fetchall()]


def _row(row: Sequence[Any]) -> RecordRow:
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
        *changed,
    ) = row
    return RecordRow(
        session_key,
        slot,
        name,
        collection,
        key,
        value,
        _paths.decode(paths) if paths else None,
        message_id or None,
        expires_at_ms or None,
        at_ms,
        log_index_of(slot),
        created_at_ms,
        *changed,
    )


_paths = msgspec.json.Decoder(tuple[str, ...])
