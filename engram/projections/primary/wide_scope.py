"""The sessions that a search of a tenant or an agent covers. If they are many, only the latest are read, and others when they are found."""

# ruff: noqa: S608 - statements are put together from constants; values are always bound

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final, overload

from engram.disk.database import Connection
from engram.events import SessionRestriction
from engram.projections.primary.queries import NO_LIMIT, selected_sessions, session, snapshot
from engram.projections.primary.recent_activity import active_sessions
from engram.projections.primary.rows import SessionRow
from engram.projections.primary.session_selection import select_sessions
from engram.projections.state_machine.state import PRESENT

SCOPE_SESSIONS_MAX: Final = 2_000
"""Sessions that are searched together: loading the index of a short one takes about a millisecond."""

CHOSEN_SESSIONS: Final = 192
"""Sessions that are searched if a scope has more than SCOPE_SESSIONS_MAX, and LanceDB can tell which."""

SAMPLE_MESSAGES: Final = 2_400
SAMPLE_SESSIONS_MIN: Final = 32
"""The size of the random sample that the statistics of a filtered search come from."""


@dataclass(frozen=True)
class WideScope(Sequence[SessionRow]):
    """A scope of more than SCOPE_SESSIONS_MAX sessions. As a sequence it has only those that were read, in order of creation."""

    tenant: str
    reach: SessionRestriction
    session_count: int
    message_count: int
    sessions: Sequence[SessionRow]
    """At first the CHOSEN_SESSIONS with the latest messages."""

    def including(self, sessions: Iterable[SessionRow]) -> "WideScope":
        """Return the same scope, with more of its sessions read."""
        by_key = {row.session_key: row for row in (*sessions, *self.sessions)}
        return replace(self, sessions=[by_key[key] for key in sorted(by_key)])

    def __len__(self) -> int:
        return len(self.sessions)

    def __iter__(self) -> Iterator[SessionRow]:
        return iter(self.sessions)

    @overload
    def __getitem__(self, position: int) -> SessionRow: ...
    @overload
    def __getitem__(self, position: slice) -> Sequence[SessionRow]: ...
    def __getitem__(self, position: int | slice) -> SessionRow | Sequence[SessionRow]:
        return self.sessions[position]


def read_scope(connection: Connection, horizon: int, tenant: str, reach: SessionRestriction) -> Sequence[SessionRow]:
    """Return the sessions within `reach` in order of creation, or a WideScope; never that for one user, or for the past."""
    selection = select_sessions(tenant, reach)
    if (
        horizon != PRESENT
        or reach.user_id is not None
        or not selection.has_more_rows_than(connection, SCOPE_SESSIONS_MAX)
    ):
        return selected_sessions(connection, horizon, selection, limit=NO_LIMIT)
    selection = select_sessions(tenant, reach, clients_only=True)  # namespaces and homes have no messages
    query = f"SELECT count(*), coalesce(sum(message_count), 0) FROM {selection.source} WHERE {selection.condition}"
    with snapshot(connection):
        session_count, message_count = connection.execute(query, selection.values).fetchone()
        if session_count <= SCOPE_SESSIONS_MAX:
            return selected_sessions(connection, horizon, selection, limit=NO_LIMIT)
        latest = read_latest(connection, tenant, [reach], CHOSEN_SESSIONS)
    return WideScope(tenant, reach, session_count, message_count, ()).including(latest)


def read_latest(
    connection: Connection, tenant: str, reaches: Iterable[SessionRestriction], limit: int
) -> list[SessionRow]:
    """Return the sessions with the latest messages in each of `reaches`, one after the other, until there are `limit`."""
    rows: list[SessionRow] = []
    for reach in reaches:
        if len(rows) < limit:
            active = active_sessions(connection, tenant=tenant, reach=reach, before=None, limit=limit - len(rows))
            rows += (each.session for each in active)
    return rows


def read_sample(connection: Connection, scope: WideScope) -> list[SessionRow]:
    """Return sessions of `scope` with about SAMPLE_MESSAGES, by a hash of their keys: the next search gets nearly the same."""
    share = max(SAMPLE_MESSAGES / max(1, scope.message_count), SAMPLE_SESSIONS_MIN / scope.session_count)
    selection = select_sessions(scope.tenant, scope.reach, clients_only=True)
    is_drawn = f"message_count > 0 AND s.session_key % 2147483647 * 1327217885 % 2147483647 < {share * 2147483647:.0f}"
    return selected_sessions(
        connection, PRESENT, selection._replace(condition=f"{selection.condition} AND {is_drawn}"), limit=NO_LIMIT
    )


def read_by_ids(connection: Connection, scope: WideScope, session_ids: Iterable[str]) -> list[SessionRow]:
    """Return those of some sessions that exist and belong to `scope`."""
    with snapshot(connection):
        rows = [session(connection, PRESENT, session_id, scope.tenant) for session_id in session_ids]
    return [row for row in rows if row is not None and scope.reach.allows(row.session_id, row.user_id, row.agent_id)]
