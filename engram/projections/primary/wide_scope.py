"""The sessions that a search of a tenant or an agent covers. If they are many, only the latest are read, and others when they are found."""

# ruff: noqa: S608 - statements are put together from constants; values are always bound

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final, overload

from engram.disk.database import Connection
from engram.events import SessionRestriction
from engram.projections.primary.queries import NO_LIMIT, selected_sessions, session, session_as_of, snapshot
from engram.projections.primary.recent_activity import active_sessions
from engram.projections.primary.rows import SessionRow
from engram.projections.primary.session_selection import SessionSelection, select_sessions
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
    horizon: int = PRESENT
    covers: Callable[[SessionRow], bool] | None = None
    """A further condition on its sessions. The counts include those that fail it."""

    def including(self, sessions: Iterable[SessionRow]) -> WideScope:
        """Return the same scope, with more of its sessions read."""
        by_key = {row.session_key: row for row in (*sessions, *self.sessions)}
        return replace(self, sessions=list(filter(self.covers, (by_key[key] for key in sorted(by_key)))))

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


def narrow_scope(scope: Sequence[SessionRow], covers: Callable[[SessionRow], bool]) -> Sequence[SessionRow]:
    """Return the sessions of a scope that meet a condition. A wide scope also applies it to those that are read later."""
    return replace(scope, covers=covers).including(()) if isinstance(scope, WideScope) else list(filter(covers, scope))


def find_scope(
    connection: Connection, horizon: int, tenant: str, reach: SessionRestriction
) -> SessionSelection | Sequence[SessionRow]:
    """Return the selection of the sessions within `reach`, if they are few or of one user; else mostly a WideScope."""
    selection = select_sessions(tenant, reach)
    if reach.user_id is not None or not selection.has_more_rows_than(connection, SCOPE_SESSIONS_MAX):
        return selection
    selection = select_sessions(tenant, reach, clients_only=True)  # namespaces and homes have no messages
    query = f"SELECT count(*), coalesce(sum(message_count), 0) FROM {selection.source} WHERE {selection.condition}"
    with snapshot(connection):
        session_count, message_count = connection.execute(
            f"{query} AND s.session_key <= :horizon", {**selection.values, "horizon": horizon}
        ).fetchone()
        if session_count <= SCOPE_SESSIONS_MAX:
            return selected_sessions(connection, horizon, selection, limit=NO_LIMIT)
        scope = WideScope(tenant, reach, session_count, message_count, (), horizon)
        return scope.including(read_latest(connection, scope, [reach], CHOSEN_SESSIONS))


def read_latest(
    connection: Connection, scope: WideScope, reaches: Iterable[SessionRestriction], limit: int
) -> list[SessionRow]:
    """Return the sessions with the latest messages in each of `reaches`, one after the other, until there are `limit`."""
    rows: list[SessionRow] = []
    for reach in reaches:
        if len(rows) < limit:
            rows += _read_active(connection, scope, reach, limit - len(rows))
    return rows


def _read_active(connection: Connection, scope: WideScope, reach: SessionRestriction, limit: int) -> list[SessionRow]:
    """In place of the sessions that came after the horizon, take those that were created last before it."""
    active = [
        each.session for each in active_sessions(connection, tenant=scope.tenant, reach=reach, before=None, limit=limit)
    ]
    rows = [session_as_of(connection, scope.horizon, row) for row in active if row.session_key <= scope.horizon]
    if len(rows) < len(active):
        selection = select_sessions(scope.tenant, reach, clients_only=True)
        rows += selected_sessions(connection, scope.horizon, selection, limit=limit, descending=True)
    return list({row.session_key: row for row in rows}.values())[:limit]


def read_sample(connection: Connection, scope: WideScope) -> list[SessionRow]:
    """Return sessions of `scope` with about SAMPLE_MESSAGES, by a hash of their keys: the next search gets nearly the same."""
    share = max(SAMPLE_MESSAGES / max(1, scope.message_count), SAMPLE_SESSIONS_MIN / scope.session_count)
    selection = select_sessions(scope.tenant, scope.reach, clients_only=True)
    is_drawn = f"message_count > 0 AND s.session_key % 2147483647 * 1327217885 % 2147483647 < {share * 2147483647:.0f}"
    return selected_sessions(
        connection, scope.horizon, selection._replace(condition=f"{selection.condition} AND {is_drawn}"), limit=NO_LIMIT
    )


def read_by_ids(connection: Connection, scope: WideScope, session_ids: Iterable[str]) -> list[SessionRow]:
    """Return those of some sessions that exist and belong to `scope`."""
    with snapshot(connection):
        rows = [session(connection, scope.horizon, session_id, scope.tenant) for session_id in session_ids]
    return [row for row in rows if row is not None and scope.reach.allows(row.session_id, row.user_id, row.agent_id)]
