"""Records as they were at an earlier log index.

The read models hold the present version of each. An earlier one is looked up in the log, where it is traced under its record, like
earlier vectors of a message. What was deleted since is gone from the past, too.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.errors import InvalidError
from engram.events import RecordPut
from engram.projections.entries import Log, decoded, entries_at
from engram.projections.primary.queries import EVERY, snapshot
from engram.projections.primary.record_queries import record, records
from engram.projections.primary.rows import RecordRow
from engram.projections.state_machine.erasures import record_subject
from engram.projections.state_machine.state import first_slot

REPLACED_MAX: Final = 1_000
"""Records of one session that were changed since an earlier index: each is read from the log."""

_REPLACED: Final = """
SELECT name, created_at_ms, changed_slot, (
  SELECT max(r.log_index) FROM traces r JOIN timeline t ON t.session_key = r.session_key AND t.log_index = r.log_index
  WHERE r.session_key = ?1 AND r.subject = ?4 || name AND r.log_index BETWEEN begun_index AND ?3
) AS version FROM records
WHERE session_key = ?1 AND session_key > 0 AND slot >= ?2 AND begun_index <= ?3 {condition} LIMIT ?5
"""


class Replaced(NamedTuple):
    """A record that has another version now than at the horizon."""

    name: str
    created_at_ms: int
    changed_slot: int
    """Of its present version."""
    version: int
    """Log index of the version at the horizon."""


class Versions(NamedTuple):
    """The records of a session at the horizon."""

    standing: Sequence[RecordRow]
    """Those that have not changed since."""
    replaced: Sequence[Replaced]


def versions(connection: Connection, horizon: int, session_key: int, name: str | None = None) -> Versions:
    """Return the records of a session at the horizon; with `name`, only that one.

    Raises:
        InvalidError: Too many have changed since.
    """
    with snapshot(connection):
        if name is None:
            standing = records(connection, horizon, session_key, limit=EVERY)
        else:
            found = record(connection, horizon, session_key, name)
            standing = [] if found is None else [found]
        query = _REPLACED.format(condition="" if name is None else "AND name = ?6")
        values = (session_key, first_slot(horizon + 1), horizon, record_subject(""), REPLACED_MAX + 1)
        rows = connection.execute(query, values if name is None else (*values, name)).fetchall()
    if len(rows) > REPLACED_MAX:
        raise InvalidError(
            f"more than {REPLACED_MAX} documents have changed since entry {horizon}: ask for one by its key"
        )
    return Versions(standing, [Replaced(*row) for row in rows if row[-1] is not None])


async def replaced_rows(log: Log, session_key: int, replaced: Sequence[Replaced]) -> list[RecordRow]:
    """Return old versions of records from the log; those that retention has emptied have no value."""
    wanted: dict[int, Mapping[str, Replaced]] = {}
    for each in replaced:
        wanted[each.version] = {**wanted.get(each.version, {}), each.name: each}
    found: list[RecordRow] = []
    async for entry in entries_at(log, sorted(wanted)):
        for place, event in enumerate(decoded(entry).events):
            old = wanted[entry.index].get(event.name) if isinstance(event, RecordPut) else None
            if isinstance(event, RecordPut) and old is not None:
                found.append(_row(session_key, first_slot(entry.index) + place, event, old))
    return found


def _row(session_key: int, slot: int, event: RecordPut, old: Replaced) -> RecordRow:
    return RecordRow(
        session_key,
        slot,
        event.name,
        event.collection,
        event.key,
        event.value,
        event.paths,
        event.message_id,
        event.expires_at_ms,
        event.at_ms,
        old.version,
        old.created_at_ms,
        min(slot, old.changed_slot),
        event.at_ms if event.changed_at_ms is None else event.changed_at_ms,
    )
