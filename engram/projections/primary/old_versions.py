"""Replaced versions of records whose values are still in this node's log. They are rows of `traces`, so an erasure removes them."""

from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from engram.disk.bulk import update_or_delete_rows
from engram.disk.database import Connection
from engram.projections.state_machine.erasures import ErasureKind, record_trace_subject
from engram.projections.state_machine.state import ReplacedVersion
from engram.session_ids import is_files_session

_SET: Final = """
UPDATE traces SET replaced_at_ms = ?4, value_bytes = ?5 WHERE session_key = ?1 AND subject = ?2 AND log_index = ?3
"""

_LAST_TURN: Final = "SELECT at_ms FROM turns WHERE log_index = (SELECT max(log_index) FROM turns)"
_LIMIT_TIMES: Final = "UPDATE traces SET replaced_at_ms = ? WHERE value_bytes > 0 AND replaced_at_ms > ?"

_EXPIRED: Final = """
SELECT t.session_key, subject, log_index, tenant, session_id
FROM traces t INDEXED BY traces_old_versions CROSS JOIN sessions s ON s.session_key = t.session_key
WHERE value_bytes > 0 AND replaced_at_ms < ? LIMIT ?
"""

_USAGE: Final = """
SELECT tenant, sum(value_bytes)
FROM traces t INDEXED BY traces_old_versions CROSS JOIN sessions s ON s.session_key = t.session_key
WHERE value_bytes > 0 AND tenant IN (SELECT value FROM json_each(?1)) AND EXISTS (
  SELECT 1 FROM records r WHERE r.session_key = t.session_key AND r.session_key > 0 AND name = substr(subject, ?2)
) GROUP BY tenant
"""
"""A record that was erased with its message leaves its traces."""

_SUBJECT_PREFIX: Final = record_trace_subject("")


class ExpiredVersion(NamedTuple):
    """A replaced version whose value is to be removed."""

    session_key: int
    subject: str
    log_index: int
    tenant: str
    session_id: str

    @property
    def name(self) -> str:
        """The name of its record."""
        return self.subject.removeprefix(_SUBJECT_PREFIX)


def save(connection: Connection, versions: Sequence[ReplacedVersion]) -> None:
    """Note when versions were replaced, in the transaction that inserts their traces."""
    update_or_delete_rows(connection, _SET, versions)


def limit_times(connection: Connection, now_ms: int, before_ms: int) -> None:
    """Date the versions that were replaced after `now_ms` to when the log's time last went back, if that was before `before_ms`.

    A clock may have been ahead, or the one that turned the time back may be behind. In both cases they are old enough only then.
    """
    row = connection.execute(_LAST_TURN).fetchone()
    if row is not None and row[0] < before_ms:
        connection.execute(_LIMIT_TIMES, (row[0], now_ms))


def find_expired(connection: Connection, before_ms: int, limit: int) -> list[ExpiredVersion]:
    """Return versions that were replaced before a time."""
    return [ExpiredVersion(*row) for row in connection.execute(_EXPIRED, (before_ms, limit)).fetchall()]


def mark_removed(connection: Connection, versions: Sequence[ExpiredVersion]) -> None:
    """Note that the log has lost these values, and request their erasure from the long-term store, which copies records late."""
    update_or_delete_rows(connection, _SET, [(*version[:3], None, None) for version in versions])
    documents = {
        (each.name, each.session_key, each.tenant, each.session_id): each.log_index
        for each in sorted(versions)
        if not is_files_session(each.session_id)
    }
    update_or_delete_rows(
        connection,
        "INSERT OR IGNORE INTO erasures VALUES (?,?,?,?,?,?,0,1)",
        [(log_index, ErasureKind.RECORD, *document) for document, log_index in documents.items()],
    )


def sum_bytes(connection: Connection, tenants: Collection[str]) -> Mapping[str, int]:
    """Return the size of the replaced values of those tenants that have any."""
    values = (msgspec.json.encode(list(tenants)).decode(), len(_SUBJECT_PREFIX) + 1)
    return dict(connection.execute(_USAGE, values).fetchall())
