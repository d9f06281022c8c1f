"""Queries about users. The indexes hold hashes of user ids, so users are listed in the order of those hashes."""

from array import array
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.events import owner_hash

USER_HASH_MIN: Final = -(2**63)
"""Before the hash of any user."""

_USERS: Final = """
WITH RECURSIVE found (user_hash, place) AS (
  SELECT min(user_hash), 1 FROM sessions WHERE tenant = ?1 AND user_hash > ?2
  UNION ALL
  SELECT (SELECT min(s.user_hash) FROM sessions s WHERE tenant = ?1 AND s.user_hash > found.user_hash), place + 1
  FROM found WHERE found.user_hash IS NOT NULL AND place < ?3
)
SELECT user_hash, (
  SELECT user_id FROM profiles
  WHERE profile_slot = (SELECT s.profile_slot FROM sessions s WHERE s.tenant = ?1 AND s.user_hash = found.user_hash LIMIT 1)
) FROM found WHERE user_hash IS NOT NULL
"""
"""Each step finds the next user in the index: a page costs the same, however many sessions the users have."""


class ListedUser(NamedTuple):
    """A user in a list."""

    user_hash: int
    """The sort key of the list, and its cursor."""
    user_id: str


def list_users(connection: Connection, *, tenant: str, after: int, limit: int) -> list[ListedUser]:
    """Return users who have sessions, those after the hash `after`."""
    return [ListedUser(*row) for row in connection.execute(_USERS, (tenant, after, limit)).fetchall()]


_ENTRIES: Final = """
SELECT DISTINCT log_index FROM timeline WHERE log_index > ?4 AND session_key IN (
  SELECT s.session_key FROM sessions s CROSS JOIN profiles p ON p.profile_slot = s.profile_slot
  WHERE s.tenant = ?1 AND s.user_hash = ?2 AND p.user_id = ?3
) ORDER BY log_index
"""


def user_entry_indexes(connection: Connection, *, tenant: str, user_id: str, after: int) -> array[int]:
    """Return the log indexes of the entries that had an effect on sessions of a user, those after the index `after`."""
    values = (tenant, owner_hash(tenant, user_id), user_id, after)
    return array("q", [log_index for (log_index,) in connection.execute(_ENTRIES, values)])
