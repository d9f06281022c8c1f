"""Chooses the sessions to search when a scope is too large to be searched whole.

Half of the row limit goes to the sessions with the messages nearest to the query, which the long-term store finds in the whole scope. The
rest goes to sessions that the store does not have yet, and then to the latest. If the store is unavailable, the latest get the whole limit.
The choice is deterministic, given the state and the store's response.
"""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple, Protocol

import numpy as np
import numpy.typing as npt

from engram.projections.lance.feed import NearestChunks
from engram.projections.lance.rows import SearchScope
from engram.projections.primary.rows import EmbeddingSpace, SessionRow
from engram.recall.index.embedding_spaces import VectorsBySpace
from engram.recall.ranking.explanation import ChosenBy
from engram.recall.ranking.filters import Condition, may_match_session

SCOPE_ROWS_MAX: Final = 200_000
"""Messages of several sessions that are searched together: all of them are in memory at once, about 1 KB each.

Up to here searching all of them costs less than asking LanceDB which to search (`benchmarks/speed/bench_large_scope.py`).
"""

NEAREST_ROWS: Final = 1_000
"""Rows that the long-term store is asked for: five times what a search can return, since one session has many."""

NEAREST_SHARE: Final = 0.5


class PrunedScope(NamedTuple):
    """The sessions of a scope that are searched."""

    sessions: Sequence[SessionRow]
    """In the order in which they were given."""
    sessions_left_out: int = 0
    messages_left_out: int = 0
    chosen_by: ChosenBy | None = None
    """None: the scope was not pruned."""


class NearestNeighbourSearch(Protocol):
    """The long-term store, or a proxy for it."""

    @property
    def space(self) -> EmbeddingSpace:
        """The embedding space of the store's vectors."""

    async def search_nearest(self, vector: npt.NDArray[np.float32], scope: SearchScope, k: int) -> NearestChunks | None:
        """Return the `k` chunks of `scope` nearest to `vector`; None if the store is unavailable."""


class ScopePruner:
    """Chooses sessions of at most `rows_max` messages, but always one session, however long it is."""

    def __init__(self, neighbours: NearestNeighbourSearch | None, rows_max: int) -> None:
        self._neighbours = neighbours
        self._rows_max = rows_max

    def needs_pruning(self, sessions: Sequence[SessionRow]) -> bool:
        """Return whether not all of `sessions` can be searched together."""
        return len(sessions) > 1 and _count_messages(sessions) > self._rows_max

    async def choose_sessions(
        self, sessions: Sequence[SessionRow], vectors: VectorsBySpace, where: Condition | None
    ) -> PrunedScope:
        """Return which of `sessions` to search.

        `vectors` are the query's; without one of the store's model only the latest are chosen. Sessions in which no message can match
        `where` get what is left of the limit, for the statistics.
        """
        matching = [session for session in sessions if where is None or may_match_session(where, session)]
        nearest = await self._find_nearest_chunks(sessions, matching, vectors)
        order = self._order_by_priority(matching, nearest)
        matching_keys = {session.session_key for session in matching}
        order += _sort_latest_first(session for session in sessions if session.session_key not in matching_keys)
        keys = _take_within_row_limit(order, self._rows_max)
        selected = [session for session in sessions if session.session_key in keys]
        return PrunedScope(
            selected,
            len(sessions) - len(selected),
            _count_messages(sessions) - _count_messages(selected),
            "latest" if nearest is None else "nearest",
        )

    async def _find_nearest_chunks(
        self, sessions: Sequence[SessionRow], matching: Sequence[SessionRow], vectors: VectorsBySpace
    ) -> NearestChunks | None:
        vector = None if self._neighbours is None else vectors.get(self._neighbours.space)
        if self._neighbours is None or vector is None or not vector.any() or not matching:
            return None
        return await self._neighbours.search_nearest(vector, _build_lance_scope(sessions, matching), NEAREST_ROWS)

    def _order_by_priority(self, sessions: Sequence[SessionRow], nearest: NearestChunks | None) -> list[SessionRow]:
        """Return the sessions in order of priority; the nearest ones occur more than once."""
        latest = _sort_latest_first(sessions)
        if nearest is None:
            return latest
        first = list(
            _take_within_row_limit(_sessions_from_hits(sessions, nearest), int(NEAREST_SHARE * self._rows_max)).values()
        )
        not_yet_stored = [session for session in latest if session.vectors_index > nearest.cursor]
        return first + not_yet_stored + latest


def _sessions_from_hits(sessions: Sequence[SessionRow], nearest: NearestChunks) -> list[SessionRow]:
    """Return the sessions of the hits, in their order. Hits from an earlier session with the same id are skipped."""
    by_id = {session.session_id: session for session in sessions}
    hits = ((by_id.get(hit.session_id), hit.log_index) for hit in nearest.hits)
    return [session for session, log_index in hits if session is not None and log_index >= session.session_key]


def _take_within_row_limit(order: Iterable[SessionRow], rows_max: int) -> dict[int, SessionRow]:
    """Return, by key, the first sessions that together have at most `rows_max` messages; the very first is always taken."""
    filled: dict[int, SessionRow] = {}
    remaining_rows = rows_max
    for session in order:
        if session.session_key not in filled and (session.message_count <= remaining_rows or not filled):
            filled[session.session_key] = session
            remaining_rows -= session.message_count
    return filled


def _sort_latest_first(sessions: Iterable[SessionRow]) -> list[SessionRow]:
    return sorted(sessions, key=lambda session: (session.updated_index, session.session_key), reverse=True)


def _count_messages(sessions: Iterable[SessionRow]) -> int:
    return sum(session.message_count for session in sessions)


def _build_lance_scope(sessions: Sequence[SessionRow], matching: Sequence[SessionRow]) -> SearchScope:
    """Return where the long-term store has to look: by agent or user, which is shorter than a list of sessions."""
    tenant = sessions[0].tenant
    agents = {session.agent_id for session in sessions}
    users = {session.user_id for session in sessions}
    agent_id = agents.pop() if len(agents) == 1 else None
    user_id = users.pop() if len(users) == 1 else None
    if len(matching) < len(sessions) or (agent_id is None and user_id is None):
        return SearchScope(tenant, session_ids=[session.session_id for session in matching])
    return SearchScope(tenant, agent_id=agent_id, user_id=user_id)
