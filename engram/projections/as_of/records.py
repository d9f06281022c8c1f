"""Records as they were at an earlier log index.

The read models hold the present version of each. An earlier one is looked up in the log, where it is traced under its record, like
earlier vectors of a message. What was deleted since is gone from the past, too.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.errors import InvalidError
from engram.events import RecordPut
from engram.projections.entries import ReadableLog, decode_entry, read_entries_at
from engram.projections.primary.queries import NO_LIMIT, snapshot
from engram.projections.primary.record_queries import record, records
from engram.projections.primary.rows import RecordRow
from engram.projections.state_machine.erasures import record_trace_subject
from engram.projections.state_machine.state import first_slot

REPLACED_MAX: Final = 1_000
"""Records of one session that were changed since an earlier index: each is read from the log."""

_REPLACED: Final = """
SELECT name, created_at_ms, changed_slot, (
  SELECT max(r.log_index) FROM traces r JOIN timeline t ON t.session_key = r.session_key AND t.log_index = r.log_index
  WHERE r.session_key = ?1 AND r.subject = ?4 || name AND r.log_index BETWEEN begun_index AND ?3
) AS version FROM records
WHERE session_key = ?1 AND session_key > 0 AND slot >= ?2 AND begun_index <= ?3 AND collection = coalesce(?6, collection)
{condition} LIMIT ?5
"""
_OLD_VERSIONS: Final = """
SELECT t.log_index FROM records r CROSS JOIN traces t
  ON t.session_key = r.session_key AND t.subject = ?2 || name AND t.log_index >= begun_index
WHERE r.session_key = ?1 AND r.session_key > 0 AND t.value_bytes > 0
"""


class ReplacedRecord(NamedTuple):
    """A record that has another version now than at the horizon."""

    name: str
    created_at_ms: int
    changed_slot: int
    """Of its present version."""
    version: int
    """Log index of the version at the horizon."""


class PastRecords(NamedTuple):
    """The records of a session at the horizon."""

    unchanged: Sequence[RecordRow]
    """Those that have not changed since."""
    replaced: Sequence[ReplacedRecord]


def find_past_records(
    connection: Connection, horizon: int, session_key: int, name: str | None = None, collection: str | None = None
) -> PastRecords:
    """Return the records of a session at the horizon; with `name` or `collection`, only those.

    Raises:
        InvalidError: Too many have changed since.
    """
    with snapshot(connection):
        if name is None:
            unchanged = records(connection, horizon, session_key, collection=collection, limit=NO_LIMIT)
        else:
            record_row = record(connection, horizon, session_key, name)
            unchanged = [] if record_row is None else [record_row]
        query = _REPLACED.format(condition="" if name is None else "AND name = ?7")
        values = (session_key, first_slot(horizon + 1), horizon, record_trace_subject(""), REPLACED_MAX + 1, collection)
        rows = connection.execute(query, values if name is None else (*values, name)).fetchall()
    if len(rows) > REPLACED_MAX:
        raise InvalidError(
            f"more than {REPLACED_MAX} documents have changed since entry {horizon}: ask for one by its key"
        )
    return PastRecords(unchanged, [ReplacedRecord(*row) for row in rows if row[-1] is not None])


def find_old_version_indexes(connection: Connection, session_key: int) -> list[int]:
    """Return the indexes of the log entries that still have replaced values of a session's records, in order."""
    return sorted({index for (index,) in connection.execute(_OLD_VERSIONS, (session_key, record_trace_subject("")))})


async def read_old_versions(log: ReadableLog, session_key: int, replaced: Sequence[ReplacedRecord]) -> list[RecordRow]:
    """Return old versions of records from the log; those that retention has emptied have no value."""
    replaced_by_index: dict[int, Mapping[str, ReplacedRecord]] = {}
    for each in replaced:
        replaced_by_index[each.version] = {**replaced_by_index.get(each.version, {}), each.name: each}
    rows: list[RecordRow] = []
    async for entry in read_entries_at(log, sorted(replaced_by_index)):
        for position, event in enumerate(decode_entry(entry).events):
            old = replaced_by_index[entry.index].get(event.name) if isinstance(event, RecordPut) else None
            if isinstance(event, RecordPut) and old is not None:
                rows.append(_build_record_row(session_key, first_slot(entry.index) + position, event, old))
    return rows


def _build_record_row(session_key: int, slot: int, event: RecordPut, old: ReplacedRecord) -> RecordRow:
    return RecordRow(
        session_key=session_key,
        slot=slot,
        name=event.name,
        collection=event.collection,
        key=event.key,
        value=event.value,
        paths=event.paths,
        message_id=event.message_id,
        expires_at_ms=event.expires_at_ms,
        at_ms=event.at_ms,
        log_index=old.version,
        created_at_ms=old.created_at_ms,
        changed_slot=min(slot, old.changed_slot),
        changed_at_ms=event.at_ms if event.changed_at_ms is None else event.changed_at_ms,
        other_message_ids=event.other_message_ids,
    )
