"""Chooses the sessions to search when a scope has too many messages or sessions to be searched whole.

First come the sessions in which the long-term store finds the query's words or vector: it searches the whole scope. Then come sessions that
the store does not have yet, and then the latest. If the store is unavailable, the latest get the whole limit.
The choice is deterministic, given the state and the store's response.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, zip_longest
from typing import Final, NamedTuple, Protocol

import numpy as np
import numpy.typing as npt

from engram.events import SessionRestriction
from engram.projections.lance.feed import NearestChunks
from engram.projections.lance.indexes import LanceHit
from engram.projections.lance.rows import ColumnValues, SearchScope
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import EmbeddingSpace, SessionRow
from engram.projections.primary.wide_scope import (
    CHOSEN_SESSIONS,
    SCOPE_SESSIONS_MAX,
    WideScope,
    read_by_ids,
    read_latest,
)
from engram.recall.index.embedding_spaces import VectorsBySpace
from engram.recall.ranking.explanation import ChosenBy
from engram.recall.ranking.filters import AllOf, AnyOf, Comparison, Condition, may_match_session

SCOPE_ROWS_MAX: Final = 200_000
"""Messages of several sessions that are searched together: all of them are in memory at once, about 1 KB each.

Up to here searching all of them costs less than asking LanceDB which to search (`benchmarks/speed/bench_large_scope.py`).
"""

NEAREST_ROWS: Final = 500
"""Rows that the long-term store is asked for by the query's vector, and as many by its words: a long session has many."""

WIDE_NEAREST_ROWS: Final = 64
"""The same in a scope of very many sessions, of which few are searched."""

NEAREST_SHARE: Final = 0.5
"""Of the limit on messages, and of CHOSEN_SESSIONS, for the sessions of those rows."""

QUERY_CHARACTERS_MAX: Final = 1_000
"""Of the query, for the search by words: each word is looked up in each segment."""

_COLUMNS: Final = ("session_id", "user_id", "agent_id", "role", "name")
"""Fields of a filter that the long-term store has as columns of text, the most selective first."""


class PrunedScope(NamedTuple):
    """The sessions of a scope that are searched."""

    sessions: Sequence[SessionRow]
    """In the order in which they were given."""
    sessions_left_out: int = 0
    messages_left_out: int = 0
    chosen_by: ChosenBy | None = None
    """None: the scope was not pruned."""
    degraded: bool = False
    """Whether sessions that could match the query were left out for their age alone."""


class PruningQuery(NamedTuple):
    """What sessions are chosen for."""

    text: str
    vectors: VectorsBySpace
    """Empty: the long-term store is not asked."""
    where: Condition | None = None
    own_sessions: Collection[int] = ()
    """Keys of sessions that come first in a wide scope: those of the user who asks."""


class NearestNeighbourSearch(Protocol):
    """The long-term store, or a proxy for it."""

    @property
    def space(self) -> EmbeddingSpace:
        """The embedding space of the store's vectors."""

    async def search_nearest(
        self, vector: npt.NDArray[np.float32], scope: SearchScope, k: int, text: str = ""
    ) -> NearestChunks | None:
        """Return the `k` chunks of `scope` nearest to `vector`, and `k` with words of `text`; None if the store is unavailable."""


class ScopePruner:
    """Chooses at most SCOPE_SESSIONS_MAX sessions of at most `rows_max` messages, but always one session, however long it is."""

    def __init__(self, reads: PrimaryReads, neighbours: NearestNeighbourSearch | None, rows_max: int) -> None:
        self._reads = reads
        self._neighbours = neighbours
        self._rows_max = rows_max

    def needs_pruning(self, scope: Sequence[SessionRow]) -> bool:
        """Return whether not all of `scope` can be searched together."""
        session_count, message_count = _count_scope(scope)
        return session_count > SCOPE_SESSIONS_MAX or (session_count > 1 and message_count > self._rows_max)

    async def choose_sessions(self, scope: Sequence[SessionRow], query: PruningQuery) -> PrunedScope:
        """Return which sessions of `scope` to search. Those in which no message can match the filter get what is left, for the statistics."""
        own: list[SessionRow] = []
        if isinstance(scope, WideScope):
            own = _sort_latest_first(session for session in scope if session.session_key in query.own_sessions)
            scope, nearest, is_complete = await self._read_candidates(scope, query)
            matching = _select_matching(scope, query.where)
        else:
            matching = _select_matching(scope, query.where)
            nearest = (
                await self._ask_store(_build_lance_scope(scope, matching), query, NEAREST_ROWS) if matching else None
            )
            is_complete = len(matching) <= SCOPE_SESSIONS_MAX
        latest = _sort_latest_first(matching)
        needed = self._take_share(own, CHOSEN_SESSIONS)
        if nearest is not None:
            found = _sessions_from_hits(matching, nearest)
            needed += self._take_share(
                found, SCOPE_SESSIONS_MAX if is_complete else int(NEAREST_SHARE * CHOSEN_SESSIONS)
            )
            needed += (session for session in latest if session.vectors_index > nearest.cursor)
        if is_complete or (nearest is None and query.text):
            needed += latest
        session_count, message_count = _count_scope(scope)
        sessions_max = SCOPE_SESSIONS_MAX
        if session_count > SCOPE_SESSIONS_MAX:
            sessions_max = min(sessions_max, max(CHOSEN_SESSIONS, len({session.session_key for session in needed})))
        keys = _take_within_limits(chain(needed, latest, _sort_latest_first(scope)), self._rows_max, sessions_max)
        selected = [session for session in scope if session.session_key in keys]
        has_all_matching = is_complete and all(session.session_key in keys for session in matching)
        return PrunedScope(
            selected,
            max(0, session_count - len(selected)),  # a wide scope was counted before its sessions were read
            max(0, message_count - _count_messages(selected)),
            "latest" if nearest is None else "nearest",
            degraded=nearest is None and bool(query.text) and not has_all_matching,
        )

    async def _read_candidates(
        self, scope: WideScope, query: PruningQuery
    ) -> tuple[WideScope, NearestChunks | None, bool]:
        """Return the scope with the sessions to choose from, the store's response, and whether all that can match are among them."""
        named = await self._read_named_sessions(scope, query.where)
        if named is not None and len(named) <= SCOPE_SESSIONS_MAX:
            fits = _count_messages(named) <= self._rows_max
            return scope.including(named), None if fits else await self._ask_store_within(scope, query), True
        scope = scope.including(named or ())
        nearest = await self._ask_store_within(scope, query)
        if query.text and (nearest is None or _is_far_behind(scope, nearest.cursor)):
            latest = partial(read_latest, tenant=scope.tenant, reaches=[scope.reach], limit=SCOPE_SESSIONS_MAX)
            scope = scope.including(await self._reads.run_query(latest))
        if nearest is not None:
            session_ids = dict.fromkeys(hit.session_id for hit in _alternate_hits(nearest))
            scope = scope.including(
                await self._reads.run_query(partial(read_by_ids, scope=scope, session_ids=session_ids))
            )
        return scope, nearest, False

    async def _read_named_sessions(self, scope: WideScope, where: Condition | None) -> list[SessionRow] | None:
        """Return the sessions to which a filter is limited by ids or owners, one more than the limit at most; None if it is not."""
        for column, values in _find_column_values(where):
            if column == "session_id":
                return await self._reads.run_query(partial(read_by_ids, scope=scope, session_ids=values))
            if column in {"user_id", "agent_id"}:
                reaches = filter(None, (scope.reach.intersect(SessionRestriction(**{column: each})) for each in values))
                return await self._reads.run_query(
                    partial(read_latest, tenant=scope.tenant, reaches=list(reaches), limit=SCOPE_SESSIONS_MAX + 1)
                )
        return None

    async def _ask_store_within(self, scope: WideScope, query: PruningQuery) -> NearestChunks | None:
        reach = scope.reach
        within = SearchScope(scope.tenant, None, reach.agent_id, reach.user_id, reach.session_prefix)
        return await self._ask_store(within, query, WIDE_NEAREST_ROWS)

    async def _ask_store(self, scope: SearchScope, query: PruningQuery, k: int) -> NearestChunks | None:
        vector = None if self._neighbours is None else query.vectors.get(self._neighbours.space)
        if self._neighbours is None or vector is None or not (vector.any() or query.text.strip()):
            return None
        return await self._neighbours.search_nearest(
            vector, _narrow_by_filter(scope, query.where), k, query.text[:QUERY_CHARACTERS_MAX]
        )

    def _take_share(self, order: Iterable[SessionRow], sessions_max: int) -> list[SessionRow]:
        return list(_take_within_limits(order, int(NEAREST_SHARE * self._rows_max), sessions_max).values())


def has_many_users(scope: Sequence[SessionRow]) -> bool:
    """Return whether a scope is not one user's, and has more sessions than are chosen from a wide one.

    So a growing scope does not change its ranking at the point where pruning begins. A session without a user may be anybody's.
    """
    if isinstance(scope, WideScope):
        return True
    if len(scope) <= CHOSEN_SESSIONS:
        return False
    users = [session.user_id or session.session_key for session in scope if session.message_count]
    return len(users) > CHOSEN_SESSIONS and len(set(users)) > 1


def _count_scope(scope: Sequence[SessionRow]) -> tuple[int, int]:
    """Return the numbers of sessions and messages."""
    if isinstance(scope, WideScope):
        return scope.session_count, scope.message_count
    return len(scope), _count_messages(scope)


def _select_matching(sessions: Iterable[SessionRow], where: Condition | None) -> list[SessionRow]:
    return [session for session in sessions if where is None or may_match_session(where, session)]


def _is_far_behind(sessions: Iterable[SessionRow], cursor: int) -> bool:
    """Return whether the store lacks so many of the latest sessions that it may lack some before them, too."""
    return 2 * sum(session.vectors_index > cursor for session in sessions) >= CHOSEN_SESSIONS


def _alternate_hits(nearest: NearestChunks) -> Iterator[LanceHit]:
    """Yield the hits by vector and by words in turn: their scores cannot be compared."""
    return (hit for pair in zip_longest(nearest.hits, nearest.word_hits) for hit in pair if hit is not None)


def _sessions_from_hits(sessions: Sequence[SessionRow], nearest: NearestChunks) -> list[SessionRow]:
    """Return the sessions of the hits, in their order. Hits from an earlier session with the same id are skipped."""
    by_id = {session.session_id: session for session in sessions}
    hits = ((by_id.get(hit.session_id), hit.log_index) for hit in _alternate_hits(nearest))
    return [session for session, log_index in hits if session is not None and log_index >= session.session_key]


def _take_within_limits(order: Iterable[SessionRow], rows_max: int, sessions_max: int) -> dict[int, SessionRow]:
    """Return, by key, the first sessions that together have at most `rows_max` messages; the very first is always taken."""
    filled: dict[int, SessionRow] = {}
    remaining_rows = rows_max
    for session in order:
        if len(filled) == sessions_max:
            break
        if session.session_key not in filled and (session.message_count <= remaining_rows or not filled):
            filled[session.session_key] = session
            remaining_rows -= session.message_count
    return filled


def _sort_latest_first(sessions: Iterable[SessionRow]) -> list[SessionRow]:
    return sorted(sessions, key=lambda session: (session.updated_index, session.session_key), reverse=True)


def _count_messages(sessions: Iterable[SessionRow]) -> int:
    return sum(session.message_count for session in sessions)


def _build_lance_scope(sessions: Sequence[SessionRow], matching: Sequence[SessionRow]) -> SearchScope:
    """Return where the long-term store has to look: by user, which is shorter than a list of sessions, if all have the same."""
    tenant = sessions[0].tenant
    agents = {session.agent_id for session in sessions}
    users = {session.user_id for session in sessions}
    agent_id = agents.pop() if len(agents) == 1 else None
    user_id = users.pop() if len(users) == 1 else None
    if len(matching) < len(sessions) or user_id is None:
        return SearchScope(tenant, session_ids=[session.session_id for session in matching])
    return SearchScope(tenant, agent_id=agent_id, user_id=user_id)


def _iter_required(where: Condition | None) -> Iterator[Condition]:
    """Yield the parts of a filter that must all hold."""
    if isinstance(where, AllOf):
        for part in where.parts:
            yield from _iter_required(part)
    elif where is not None:
        yield where


def _find_column_values(where: Condition | None) -> list[ColumnValues]:
    """Return the lists of texts to which a filter limits columns, in the order of _COLUMNS."""
    conditions = []
    for column in _COLUMNS:
        for part in _iter_required(where):
            alternatives = part.parts if isinstance(part, AnyOf) else [part]
            leaves = [
                leaf
                for leaf in alternatives
                if isinstance(leaf, Comparison) and leaf.field == column and leaf.operator in {"eq", "in"}
            ]
            values = [value for leaf in leaves for value in leaf.values]
            texts = [value for value in values if isinstance(value, str)]
            if leaves and len(leaves) == len(alternatives) and len(texts) == len(values):
                conditions.append(ColumnValues(column, list(dict.fromkeys(texts))))
    return conditions


def _narrow_by_filter(scope: SearchScope, where: Condition | None) -> SearchScope:
    """Return `scope` with as much of a filter as the long-term store can apply. The search applies all of it to the chosen sessions."""
    times = [part for part in _iter_required(where) if isinstance(part, Comparison) and part.field == "timestamp"]
    bounds = [(leaf.operator, value) for leaf in times for value in leaf.values if isinstance(value, int)]
    return scope._replace(
        conditions=tuple(_find_column_values(where)),
        first_ms=max((value for operator, value in bounds if operator in {"eq", "gt", "gte"}), default=None),
        last_ms=min((value for operator, value in bounds if operator in {"eq", "lt", "lte"}), default=None),
    )
