"""Which log entries delete a session of which user. They have the session's id, and are erased when the user is forgotten.

Deletions that name no user are kept, too, under `NO_USER`: no timeline has them, and the export of a session must find them.
"""

from collections.abc import Iterable, Sequence

from engram.disk.bulk import update_or_delete_rows
from engram.disk.database import Connection
from engram.projections.state_machine.erasures import Erasure, ErasureKind
from engram.projections.state_machine.state import NO_USER, SessionDeletion, TombstoneSubject, UserMerge
from engram.projections.state_machine.users import hash_tombstone_subject

_TO_ERASE = "user_digest = ?1 AND log_index < ?2 AND (?3 = 0 OR at_ms < ?3)"
_MOVE = """
UPDATE OR REPLACE deleted_sessions SET user_digest = ?2 WHERE user_digest = ?1 AND log_index < ?3 AND log_index > coalesce((
  SELECT max(e.log_index) FROM erasures e WHERE e.log_index < ?3 AND kind = ?4 AND subject = ?5
), 0)
"""


def save(connection: Connection, deletions: Iterable[SessionDeletion]) -> None:
    """Store deletions, in the caller's transaction."""
    rows = [
        (deletion.user_digest, deletion.log_index, deletion.at_ms, hash_tombstone_subject(deletion.session))
        for deletion in deletions
    ]
    update_or_delete_rows(connection, "INSERT OR IGNORE INTO deleted_sessions VALUES (?,?,?,?)", rows)


def move(connection: Connection, merge: UserMerge) -> None:
    """Give a merged user's deletions to the new owner, in the caller's transaction; not those that wait to be erased."""
    values = (*merge, ErasureKind.DELETIONS, merge.former_digest.hex())
    connection.execute(_MOVE, values)


def last_owner_digest(connection: Connection, session: TombstoneSubject) -> bytes | None:
    """Return the digest of the user whose session was last deleted under this id; None if there is none."""
    query = "SELECT user_digest FROM deleted_sessions WHERE session_hash = ? AND user_digest != ? ORDER BY log_index DESC LIMIT 1"
    row = connection.execute(query, (hash_tombstone_subject(session), NO_USER)).fetchone()
    return None if row is None else bytes(row[0])


def session_hashes(connection: Connection, user_digest: bytes, limit: int) -> list[int]:
    """Return the hashed names of a user's deleted sessions, the last deleted first."""
    query = "SELECT session_hash FROM deleted_sessions WHERE user_digest = ? ORDER BY log_index DESC LIMIT ?"
    return [session_hash for (session_hash,) in connection.execute(query, (user_digest, limit))]


def has_deletion_after(connection: Connection, user_digest: bytes, log_index: int) -> bool:
    """Return whether a session of a user was deleted by an entry after `log_index`."""
    query = "SELECT 1 FROM deleted_sessions WHERE user_digest = ? AND log_index > ? LIMIT 1"
    return connection.execute(query, (user_digest, log_index)).fetchone() is not None


def list_deletion_indexes(connection: Connection, user_digest: bytes, after: int, up_to: int) -> list[int]:
    """Return the log indexes of the entries after `after`, up to `up_to`, that delete a session of a user."""
    query = (
        "SELECT log_index FROM deleted_sessions WHERE user_digest = ? AND log_index > ? AND log_index <= ? ORDER BY 1"
    )
    return [log_index for (log_index,) in connection.execute(query, (user_digest, after, up_to))]


def entries_to_erase(connection: Connection, erasure: Erasure, limit: int) -> list[int]:
    """Return log indexes of the entries that an erasure of the kind DELETIONS is about."""
    query = f"SELECT log_index FROM deleted_sessions WHERE {_TO_ERASE} LIMIT ?4"  # noqa: S608 - a constant
    return [log_index for (log_index,) in connection.execute(query, (*_erasure_parameters(erasure), limit))]


def remove(connection: Connection, erasure: Erasure, log_indexes: Iterable[int] | None = None) -> None:
    """Remove the rows of entries that an erasure is done with, by default of all; in the caller's transaction."""
    if log_indexes is None:
        connection.execute(f"DELETE FROM deleted_sessions WHERE {_TO_ERASE}", _erasure_parameters(erasure))  # noqa: S608 - a constant
    else:
        rows = [(bytes.fromhex(erasure.subject), log_index) for log_index in log_indexes]
        update_or_delete_rows(connection, "DELETE FROM deleted_sessions WHERE user_digest = ? AND log_index = ?", rows)


def _erasure_parameters(erasure: Erasure) -> Sequence[bytes | int]:
    return bytes.fromhex(erasure.subject), erasure.log_index, erasure.source_index
