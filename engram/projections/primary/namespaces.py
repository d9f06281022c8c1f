"""Queries for the namespaces of documents under a prefix.

A request that names a user gets that user's namespaces and those of no user, each from its own index, so it passes no others.
"""

# ruff: noqa: S608 - statements are put together from constants; values are always bound

from collections.abc import Sequence
from itertools import chain
from operator import attrgetter
from typing import Final, NamedTuple

import msgspec

from engram.disk.database import Connection
from engram.events import SessionRestriction
from engram.projections.primary.queries import NO_LIMIT, selected_sessions, snapshot
from engram.projections.primary.rows import SessionRow
from engram.projections.primary.session_selection import SessionSelection, select_sessions

_WITHOUT_USER: Final = "user_hash IS NULL AND +session_id < ' '"
"""As in the index `namespaces_without_user`."""


class NamespaceScope(NamedTuple):
    """Some namespaces of a tenant."""

    tenant: str
    reach: SessionRestriction
    """What the caller may see, with the prefix of the namespaces' session ids."""
    user_id: str | None = None
    """Namespaces of other users are left out, those of none are not; likewise `agent_id`."""
    agent_id: str | None = None


def namespaces(connection: Connection, horizon: int, scope: NamespaceScope) -> list[SessionRow]:
    """Return the namespaces of a scope in order of creation."""
    with snapshot(connection):
        parts = [selected_sessions(connection, horizon, selection, limit=NO_LIMIT) for selection in _select(scope)]
    return sorted(chain.from_iterable(parts), key=attrgetter("session_key"))


def namespace_ids(connection: Connection, horizon: int, scope: NamespaceScope, *, after: str, limit: int) -> list[str]:
    """Return the session ids of the first namespaces with documents after the id `after`. Ids are in the order of their labels."""
    ids: list[str] = []
    with snapshot(connection):
        for selection in _select(scope):
            query = (
                f"SELECT session_id FROM {selection.source} WHERE {selection.condition} AND +session_id > :after"
                " AND record_count > 0 AND +s.session_key <= :horizon ORDER BY session_id LIMIT :limit"
            )
            first_id = max(after, scope.reach.session_prefix or "")
            values = {**selection.values, "first_id": first_id, "after": after, "horizon": horizon, "limit": limit}
            ids += [session_id for (session_id,) in connection.execute(query, values).fetchall()]
    return sorted(ids)[:limit]


def _select(scope: NamespaceScope) -> Sequence[SessionSelection]:
    """Return selections that together are the scope, and do not overlap."""
    visible = select_sessions(scope.tenant, scope.reach)
    if scope.user_id is None or scope.user_id == scope.reach.user_id:
        selections = [visible]
    elif scope.reach.user_id is None:
        selections = [
            select_sessions(scope.tenant, msgspec.structs.replace(scope.reach, user_id=scope.user_id)),
            SessionSelection("namespaces_without_user", f"{visible.condition} AND {_WITHOUT_USER}", visible.values),
        ]
    else:
        selections = []
    if scope.agent_id is None:
        return selections
    return [
        each._replace(
            condition=f"{each.condition} AND coalesce(agent_id = :expected_agent_id, true)",
            values={**each.values, "expected_agent_id": scope.agent_id},
        )
        for each in selections
    ]
