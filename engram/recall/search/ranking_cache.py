"""Keeps what the search of a turn has selected, for the turn's later steps and for its follow-ups.

A ranking as of a log index changes only by an erasure, so a process that lacks it here gets the same by ranking again.
Neither key nor value has any text: the messages are read and admitted each time.
"""

import hashlib
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from engram.projections.primary.rows import SessionRow
from engram.recall.hits.search_types import SearchRequest
from engram.recall.index.recall_cache import RecallCache
from engram.recall.lines.index import LineBlock
from engram.recall.ranking.candidates import SelectedRow, Selection
from engram.recall.ranking.rank import RankedRow
from engram.recall.ranking.standing_rows import StandingKeys
from engram.recall.ranking.top_hits import RankResult
from engram.recall.scope.pruning import PrunedScope
from engram.util.cache_sizes import CACHE_SIZES

ENTRY_BYTES: Final = 400
SESSION_KEY_BYTES: Final = 8


class Ranking(NamedTuple):
    """A search before its messages are read."""

    best: RankResult
    chosen: PrunedScope
    sessions: Sequence[SessionRow]
    """In the order of the rows' positions, ..."""
    blocks: Sequence[LineBlock] = ()
    """... which these continue."""
    degraded: bool = False


class _CacheKey(NamedTuple):
    session_keys: tuple[int, ...]
    digest: bytes


class _SavedRanking(msgspec.Struct, array_like=True):
    """Encoded, it takes a quarter of the memory, and its size is known."""

    session_keys: Sequence[int]
    message_count: int
    standing: StandingKeys
    rows: Sequence[RankedRow]
    weights: Mapping[int, float]
    selection: Selection[SelectedRow] | None
    fits: Sequence[float | None]
    flags: Sequence[int]


_decode: Final = msgspec.msgpack.Decoder(_SavedRanking).decode


class RankingCache(RecallCache[_CacheKey, bytes]):
    """For requests with a `selector_key`, in scopes that are not pruned."""

    async def load(
        self, scope: Sequence[SessionRow], request: SearchRequest, horizon: int, rank: Callable[[], Awaitable[Ranking]]
    ) -> Ranking:
        """Return the result of `rank`, which ranks as of `horizon`. A degraded one is not kept: the next may be better."""
        key = _build_key(scope, request, horizon)
        if (saved := self.get(key)) is not None:
            return _restore(saved, scope)
        build = self._begin_build(key)
        ranking = await rank()
        if not ranking.degraded:
            saved = _save(ranking)
            self._keep(key, build, saved, ENTRY_BYTES + SESSION_KEY_BYTES * len(scope) + len(saved), scope[0].tenant)
        return ranking

    def _compute_size_limit(self, cache_bytes_max: int) -> int:
        return CACHE_SIZES["rankings"].compute_bytes(cache_bytes_max)

    def _find_keys(self, session_keys: Collection[int]) -> Iterable[_CacheKey]:
        deleted = set(session_keys)
        return [key for key in (*self._values, *self._builds) if not deleted.isdisjoint(key.session_keys)]


def _build_key(scope: Sequence[SessionRow], request: SearchRequest, horizon: int) -> _CacheKey:
    """It covers each field of the request. The counts of deletions tell of an erasure before `forget` does."""
    inputs = (
        horizon,
        sum([row.deletions for row in scope]),
        request._replace(selector=None, preloaded_messages={}, keys=None, matches_only=False),
        sorted(request.preloaded_messages),
        request.keys and request.keys.notes,
    )
    return _CacheKey(tuple([row.session_key for row in scope]), hashlib.blake2b(repr(inputs).encode()).digest())


def _save(ranking: Ranking) -> bytes:
    best = ranking.best
    saved = _SavedRanking(
        session_keys=[row.session_key for row in ranking.sessions],
        message_count=best.message_count,
        standing=best.standing,
        rows=best.rows,
        weights=best.weights,
        selection=best.selection,
        fits=best.fits,
        flags=best.flags,
    )
    return msgspec.msgpack.encode(saved, enc_hook=lambda numpy_scalar: numpy_scalar.item())


def _restore(encoded: bytes, scope: Sequence[SessionRow]) -> Ranking:
    fields = msgspec.structs.asdict(_decode(encoded))
    by_key = {row.session_key: row for row in scope}
    sessions = [by_key[key] for key in fields.pop("session_keys")]
    return Ranking(RankResult(filter_match_count=fields["message_count"], **fields), PrunedScope(sessions), sessions)
