"""Queries for the user or the agent that sessions and namespaces belong to."""

# ruff: noqa: S608 - `kind` is one of two words; values are always bound

import sys
from typing import Final, Literal

from engram.disk.database import Connection
from engram.events import owner_hash

type OwnerKind = Literal["user", "agent"]

_SESSIONS_WITH_PROFILES: Final = "sessions s CROSS JOIN profiles p ON p.profile_slot = s.profile_slot"


def find_session_owner(connection: Connection, tenant: str, session_id: str, kind: OwnerKind) -> str | None:
    """Return the owner of a session; None if it has none, or does not exist."""
    query = f"SELECT {kind}_id FROM {_SESSIONS_WITH_PROFILES} WHERE tenant = ? AND session_id = ?"
    row = connection.execute(query, (tenant, session_id)).fetchone()
    return None if row is None else row[0]


def owner_exists(connection: Connection, tenant: str, owner: str, kind: OwnerKind) -> bool:
    """Return whether a user or an agent has a session."""
    query = f"SELECT 1 FROM sessions INDEXED BY sessions_by_{kind} WHERE tenant = ? AND {kind}_hash = ?"
    return connection.execute(query, (tenant, owner_hash(tenant, owner))).fetchone() is not None


def find_owners_by_prefix(
    connection: Connection, tenant: str, prefix: str, kind: OwnerKind, *, limit: int, other_than: str = ""
) -> list[tuple[str, str]]:
    """Return id and owner of the first sessions that have an owner, among those whose ids begin with `prefix`."""
    query = (
        f"SELECT session_id, {kind}_id FROM {_SESSIONS_WITH_PROFILES} WHERE tenant = ? AND session_id BETWEEN ? AND ? AND {kind}_id <> ?"
        " ORDER BY session_id LIMIT ?"
    )
    rows = connection.execute(query, (tenant, prefix, prefix + chr(sys.maxunicode), other_than, limit))
    return [(session_id, owner) for session_id, owner in rows]
