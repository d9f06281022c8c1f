"""The SQL that selects a tenant's sessions by user, agent and prefix, through the narrowest index.

The index is named, because SQLite has no statistics here: left to itself it walks all sessions of the agent or the tenant to find
those of one user.
"""

# ruff: noqa: S608 - statements are put together from this module's own constants; values are always bound

import sys
from collections.abc import Mapping
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.events import SessionRestriction, owner_hash
from engram.limits import ID_CHARACTERS_MAX

PROFILE_JOIN: Final = "LEFT JOIN profiles p ON p.profile_slot = s.profile_slot"

LAST_ID: Final = chr(sys.maxunicode) * (ID_CHARACTERS_MAX + 1)
"""No id comes after it: texts are ordered by their code points."""

_OF_CLIENTS: Final = "session_id >= ' '"
"""As in the index `sessions_of_clients`."""
_HAS_PREFIX: Final = "session_id BETWEEN :first_id AND :last_id"

_RANGE_BY_INDEX: Final = {
    "sessions_by_user": "tenant = :tenant AND user_hash = :user_hash",
    "sessions_by_id": "tenant = :tenant AND session_id BETWEEN :first_id AND :last_id",
    "sessions_by_agent": "agent_hash = :agent_hash",
    "sessions_of_clients": f"tenant = :tenant AND {_OF_CLIENTS}",
}


class SessionSelection(NamedTuple):
    """Some sessions of a tenant, as parts of a statement about `sessions s` and `profiles p`."""

    index_name: str
    condition: str
    values: Mapping[str, str | int]
    """The named parameters of the condition."""

    @property
    def source(self) -> str:
        """What follows FROM."""
        return f"sessions s INDEXED BY {self.index_name} {PROFILE_JOIN}"

    def changed_after(self, log_index: int) -> SessionSelection:
        """Return the selection of those that were created or changed after a log index."""
        condition = f"updated_index > :known_index AND {self.condition}"
        return SessionSelection(self.index_name, condition, {**self.values, "known_index": log_index})

    def in_project(self, project: str | None) -> SessionSelection:
        """Return the selection of those in a project; with None, of all."""
        if project is None:
            return self
        return SessionSelection(
            self.index_name, f"{self.condition} AND project = :project", {**self.values, "project": project}
        )

    def count_visited(self, connection: Connection, up_to: int) -> int:
        """Return how many sessions with keys up to a log index reading the selection visits."""
        query = (
            f"SELECT count(*) FROM sessions INDEXED BY {self.index_name} WHERE {_RANGE_BY_INDEX[self.index_name]}"
            " AND session_key <= :up_to"
        )
        return int(connection.execute(query, {**self.values, "up_to": up_to}).fetchone()[0])

    def has_more_rows_than(self, connection: Connection, count: int) -> bool:
        """Return whether reading the selection visits more than `count` sessions; no more than these are counted."""
        query = (
            f"SELECT 1 FROM sessions INDEXED BY {self.index_name} WHERE {_RANGE_BY_INDEX[self.index_name]}"
            " LIMIT 1 OFFSET :count"
        )
        return connection.execute(query, {**self.values, "count": count}).fetchone() is not None


def select_session(tenant: str, session_id: str) -> SessionSelection:
    """Return the selection of one session."""
    values = {"tenant": tenant, "first_id": session_id, "last_id": session_id}
    return SessionSelection("sessions_by_id", _RANGE_BY_INDEX["sessions_by_id"], values)


def select_sessions(tenant: str, reach: SessionRestriction, *, clients_only: bool = False) -> SessionSelection:
    """Return the selection of a tenant's sessions within `reach`. `clients_only` leaves out namespaces and homes of users."""
    index_name, condition = "sessions_of_clients" if clients_only else "sessions_by_id", "tenant = :tenant"
    values: dict[str, str | int] = {"tenant": tenant, "first_id": "", "last_id": LAST_ID}
    if clients_only:
        condition += f" AND {_OF_CLIENTS}"
    if reach.agent_id is not None:
        index_name, condition = (
            "sessions_by_agent",
            f"{condition} AND agent_hash = :agent_hash AND agent_id = :agent_id",
        )
        values |= {"agent_hash": owner_hash(tenant, reach.agent_id), "agent_id": reach.agent_id}
    if reach.session_prefix is not None:
        # With two lower bounds on the id, SQLite may begin at the wrong one; a plus hides one from it.
        index_name, condition = (
            "sessions_by_id",
            f"{condition.replace(_OF_CLIENTS, f'+{_OF_CLIENTS}')} AND {_HAS_PREFIX}",
        )
        values |= {"first_id": reach.session_prefix, "last_id": reach.session_prefix + LAST_ID}
    if reach.user_id is not None:
        index_name, condition = "sessions_by_user", f"{condition} AND user_hash = :user_hash AND user_id = :user_id"
        values |= {"user_hash": owner_hash(tenant, reach.user_id), "user_id": reach.user_id}
    return SessionSelection(index_name, condition, values)
