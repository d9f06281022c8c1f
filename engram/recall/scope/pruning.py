"""Chooses the sessions to search when a scope has too many messages or sessions to be searched whole.

First come the sessions in which the long-term store finds the query's words or vector: it searches the whole scope, with the filter. Then come sessions that
the store does not have yet, and then the latest. If the store is unavailable, the latest get the whole limit.
The choice is deterministic, given the state and the store's response.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, product, zip_longest
from typing import Final, NamedTuple, Protocol

import numpy as np
import numpy.typing as npt

from engram.events import SessionRestriction
from engram.projections.lance.feed import NearestChunks
from engram.projections.lance.indexes import LanceHit
from engram.projections.lance.rows import SearchScope
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import EmbeddingSpace, SessionRow
from engram.projections.primary.wide_scope import (
    CHOSEN_SESSIONS,
    SCOPE_SESSIONS_MAX,
    WideScope,
    read_by_ids,
    read_latest,
    read_sample,
)
from engram.projections.state_machine.state import PRESENT
from engram.recall.index.builtin_vectors import BUILTIN_SPACE
from engram.recall.index.embedding_spaces import VectorsBySpace
from engram.recall.ranking.explanation import ChosenBy, SearchStore
from engram.recall.ranking.filters import AllOf, AnyOf, Comparison, Condition, may_match_session
from engram.recall.ranking.population import ScopeSample
from engram.recall.ranking.rank import QUERY_WORDS_MAX
from engram.recall.scope.lance_filter import build_filter_sql
from engram.recall.text.terms import extract_query_terms

SCOPE_ROWS_MAX: Final = 200_000
"""Messages of several sessions that are searched together: all of them are in memory at once, about 1 KB each.

Up to here searching all of them costs less than asking LanceDB which to search (`benchmarks/speed/bench_large_scope.py`).
"""

USER_SESSIONS_MAX: Final = 20_000
"""Sessions of one user that are searched together. Few of them change between two searches, so their segments last."""

NEAREST_ROWS: Final = 500
"""Rows that the long-term store is asked for by the query's vector, and as many by its words: a long session has many."""

WIDE_NEAREST_ROWS: Final = 64
"""The same in a scope of very many sessions, of which few are searched."""

FILTERED_NEAREST_ROWS: Final = 192
"""The same with a filter: matches are weaker then, and the store's order says less about the final one."""

NEAREST_SHARE: Final = 0.5
"""Of the limit on messages, and of CHOSEN_SESSIONS, for the sessions of those rows."""

QUERY_CHARACTERS_MAX: Final = 1_000
"""Of the query, for the search by words: each word is looked up in each segment."""

_OWNER_FIELDS: Final = ("session_id", "user_id", "agent_id")
"""Fields of a filter by which sessions are looked up, the most selective first."""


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
    has_more: bool = False
    """Whether sessions that were left out may have rows that pass the filter."""
    sample: ScopeSample | None = None

    @property
    def store(self) -> SearchStore:
        """The store that has searched the scope."""
        return "lancedb" if self.chosen_by == "nearest" else "memory"


class PruningQuery(NamedTuple):
    """What sessions are chosen for."""

    text: str
    vectors: VectorsBySpace
    """Empty: the long-term store is not asked."""
    where: Condition | None = None
    own_sessions: Collection[int] = ()
    """Keys of sessions that come first: those of the user who asks, among other users' sessions."""
    top_k: int = 0
    """The hits that the caller is to get, if all are from these sessions."""
    horizon: int = PRESENT
    """Later messages are not looked for."""

    @property
    def nearest_rows(self) -> int:
        """How many rows the long-term store is asked for in a wide scope."""
        return max(WIDE_NEAREST_ROWS if self.where is None else FILTERED_NEAREST_ROWS, self.top_k)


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

    def needs_pruning(self, scope: Sequence[SessionRow], shared_users: Collection[str] = ()) -> bool:
        """Return whether not all of `scope` can be searched together. One with shared memories has the limits of one user."""
        session_count, message_count = _count_scope(scope)
        if session_count > 1 and message_count > self._rows_max:
            return True
        if session_count > USER_SESSIONS_MAX:
            return True
        return session_count > SCOPE_SESSIONS_MAX and not shared_users and has_many_users(scope)

    async def choose_sessions(self, scope: Sequence[SessionRow], query: PruningQuery) -> PrunedScope:
        """Return which sessions of `scope` to search. Those in which no message can match the filter get what is left, for the statistics."""
        own = _sort_latest_first(session for session in scope if session.session_key in query.own_sessions)
        if isinstance(scope, WideScope):
            scope, nearest, is_complete = await self._read_candidates(scope, query)
            matching = _select_matching(scope, query.where)
        else:
            matching = _select_matching(scope, query.where)
            nearest = (
                await self.ask_store(_build_lance_scope(scope, matching), query, max(NEAREST_ROWS, query.top_k))
                if matching
                else None
            )
            is_complete = len(matching) <= SCOPE_SESSIONS_MAX
        latest = _sort_latest_first(matching)
        needed, found, behind = self._take_share(own, CHOSEN_SESSIONS), list[SessionRow](), list[SessionRow]()
        if nearest is not None:
            found, behind = _sessions_from_hits(matching, nearest), _select_behind(latest, nearest.cursor)
            found_max = max(int(NEAREST_SHARE * CHOSEN_SESSIONS), query.nearest_rows * 3 // 2)
            needed += [*self._take_share(found, SCOPE_SESSIONS_MAX if is_complete else found_max), *behind]
        if is_complete or (nearest is None and query.text):
            needed += latest
        drawn: Sequence[SessionRow] = ()
        if isinstance(scope, WideScope) and query.where is not None and nearest is not None:
            drawn = await self._reads.run_query(partial(read_sample, scope=scope))
            scope = scope.including(drawn)
        chosen = self._fill(scope, [*needed, *drawn], latest)
        keys = {session.session_key for session in chosen.sessions}
        has_all_matching = is_complete and all(session.session_key in keys for session in matching)
        if nearest is None:
            return chosen._replace(chosen_by="latest", degraded=bool(query.text) and not has_all_matching)
        lacks_many = not is_complete and 2 * len(_select_behind(scope, nearest.cursor)) >= SCOPE_SESSIONS_MAX
        is_covered = not (nearest.is_partial or lacks_many) and all(each.session_key in keys for each in behind)
        drawn_keys = keys.intersection(each.session_key for each in drawn).difference(
            each.session_key for each in needed
        )
        weight = 1 + chosen.messages_left_out / max(
            1, sum(each.message_count for each in drawn if each.session_key in drawn_keys)
        )
        return chosen._replace(
            degraded=not (is_covered or has_all_matching),
            has_more=not has_all_matching and (nearest.has_more or any(each.session_key not in keys for each in found)),
            sample=ScopeSample(dict.fromkeys(drawn_keys, weight), nearest.word_counts) if drawn_keys else None,
        )

    def _fill(
        self, scope: Sequence[SessionRow], needed: Sequence[SessionRow], latest: Sequence[SessionRow]
    ) -> PrunedScope:
        """Return the `needed` sessions, and then others, within the limits."""
        session_count, message_count = _count_scope(scope)
        sessions_max = SCOPE_SESSIONS_MAX
        if session_count > SCOPE_SESSIONS_MAX:
            sessions_max = min(sessions_max, max(CHOSEN_SESSIONS, len({session.session_key for session in needed})))
        keys = _take_within_limits(chain(needed, latest, _sort_latest_first(scope)), self._rows_max, sessions_max)
        selected = [session for session in scope if session.session_key in keys]
        # A wide scope was counted before its sessions were read.
        left_out = max(0, session_count - len(selected)), max(0, message_count - _count_messages(selected))
        return PrunedScope(selected, *left_out, "nearest")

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
        if query.text and (nearest is None or 2 * len(_select_behind(scope, nearest.cursor)) >= CHOSEN_SESSIONS):
            latest = partial(read_latest, scope=scope, reaches=[scope.reach], limit=SCOPE_SESSIONS_MAX)
            scope = scope.including(await self._reads.run_query(latest))
        if nearest is not None:
            session_ids = dict.fromkeys(hit.session_id for hit in alternate_hits(nearest))
            scope = scope.including(
                await self._reads.run_query(partial(read_by_ids, scope=scope, session_ids=session_ids))
            )
        return scope, nearest, False

    async def _read_named_sessions(self, scope: WideScope, where: Condition | None) -> list[SessionRow] | None:
        """Return the sessions to which a filter is limited by ids or owners, one more than the limit at most; None if it is not."""
        if (named := _find_owner_values(where)) is None:
            return None
        field, values = named
        if field == "session_id":
            return await self._reads.run_query(partial(read_by_ids, scope=scope, session_ids=values))
        reaches = filter(None, (scope.reach.intersect(SessionRestriction(**{field: each})) for each in values))
        return await self._reads.run_query(
            partial(read_latest, scope=scope, reaches=list(reaches), limit=SCOPE_SESSIONS_MAX + 1)
        )

    async def _ask_store_within(self, scope: WideScope, query: PruningQuery) -> NearestChunks | None:
        words = list(extract_query_terms(query.text, words_max=QUERY_WORDS_MAX)) if query.where else ()
        within = SearchScope.within(scope.tenant, scope.reach)._replace(counted_words=words)
        return await self.ask_store(within, query, query.nearest_rows)

    async def ask_store(self, scope: SearchScope, query: PruningQuery, k: int) -> NearestChunks | None:
        """Return what the long-term store finds in `scope` that passes the filter; None if it cannot be asked."""
        if self._neighbours is None:
            return None
        vector = query.vectors.get(BUILTIN_SPACE if scope.line_kinds else self._neighbours.space)
        if vector is None or not (vector.any() or query.text.strip()):
            return None
        where = None if query.where is None else build_filter_sql(query.where)
        if query.horizon != PRESENT:
            where = f"log_index <= {query.horizon:d}" + (f" AND ({where})" if where else "")
        scope = scope._replace(where=where)
        return await self._neighbours.search_nearest(vector, scope, k, query.text[:QUERY_CHARACTERS_MAX])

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


def _select_behind(sessions: Iterable[SessionRow], cursor: int) -> list[SessionRow]:
    """Return the sessions with messages that the store does not have yet."""
    return [session for session in sessions if session.vectors_index > cursor or session.pending_embeddings]


def alternate_hits(nearest: NearestChunks) -> Iterator[LanceHit]:
    """Yield the hits by vector and by words in turn: their scores cannot be compared."""
    return (hit for pair in zip_longest(nearest.hits, nearest.word_hits) for hit in pair if hit is not None)


def _sessions_from_hits(sessions: Sequence[SessionRow], nearest: NearestChunks) -> list[SessionRow]:
    """Return the sessions of the hits, in their order. Hits from an earlier session with the same id are skipped."""
    by_id = {session.session_id: session for session in sessions}
    hits = ((by_id.get(hit.session_id), hit.log_index) for hit in alternate_hits(nearest))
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
    may_have_former_owner = any(session.owned_at_ms for session in sessions)  # the store's rows change a little later
    if len(matching) < len(sessions) or user_id is None or may_have_former_owner:
        return SearchScope(tenant, session_ids=[session.session_id for session in matching])
    return SearchScope(tenant, agent_id=agent_id, user_id=user_id)


def _iter_required(where: Condition | None) -> Iterator[Condition]:
    """Yield the parts of a filter that must all hold."""
    if isinstance(where, AllOf):
        for part in where.parts:
            yield from _iter_required(part)
    elif where is not None:
        yield where


def _find_owner_values(where: Condition | None) -> tuple[str, list[str]] | None:
    """Return the first of _OWNER_FIELDS that a filter limits to some texts, and those."""
    for field, part in product(_OWNER_FIELDS, _iter_required(where)):
        alternatives = part.parts if isinstance(part, AnyOf) else [part]
        leaves = [
            leaf
            for leaf in alternatives
            if isinstance(leaf, Comparison) and leaf.field == field and leaf.operator in {"eq", "in"}
        ]
        values = [value for leaf in leaves for value in leaf.values]
        texts = [value for value in values if isinstance(value, str)]
        if leaves and len(leaves) == len(alternatives) and len(texts) == len(values):
            return field, list(dict.fromkeys(texts))
    return None
