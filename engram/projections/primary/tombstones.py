"""Deletion times of sessions and their items, so that importing an older export does not restore them.

A deleted message leaves a tombstone in its session. But a deleted session leaves nothing, and an item's name may be reused, so these need
the time: everything older than the deletion was deleted by it. Names are stored as hashes, in the table `graves`. A forgotten user has a
tombstone too, because an export can have sessions of that user which this store never had.
"""

from collections.abc import Iterable, Mapping

from engram.disk.database import Connection
from engram.projections.state_machine import users
from engram.projections.state_machine.state import Tombstone, TombstoneSubject

_UPSERT = """
INSERT INTO graves VALUES (?1, ?2)
ON CONFLICT DO UPDATE SET at_ms = iif(?3, excluded.at_ms, max(at_ms, excluded.at_ms))
"""


def save(connection: Connection, tombstones: Iterable[Tombstone]) -> None:
    """Store the deletion times, in the caller's transaction."""
    for subject, at_ms, clock_back in tombstones:
        connection.execute(_UPSERT, (_hash_key(subject), at_ms, clock_back))


def deletion_times(
    connection: Connection, subjects: Iterable[TombstoneSubject], now_ms: int
) -> Mapping[TombstoneSubject, int]:
    """Return when each subject was last deleted. Omit those never deleted, or deleted after `now_ms`."""
    deleted_at_ms: dict[TombstoneSubject, int] = {}
    for subject in subjects:
        row = connection.execute("SELECT at_ms FROM graves WHERE grave = ?", (_hash_key(subject),)).fetchone()
        if row is not None and row[0] <= now_ms:
            deleted_at_ms[subject] = row[0]
    return deleted_at_ms


def _hash_key(subject: TombstoneSubject | int) -> int:
    return subject if isinstance(subject, int) else users.hash_tombstone_subject(subject)
