"""Reads as of an earlier log index: the usual context reader, searcher and ranking, on reads and indexes cut off at that index."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from engram.inference.tokens import TokenCounter
from engram.projections.as_of.reads import PastReads
from engram.projections.entries import Log
from engram.projections.primary import time_index
from engram.projections.primary.rows import SessionRow
from engram.projections.primary.store import PrimaryStore
from engram.recall.context.reader import ContextReader
from engram.recall.search import Searcher
from engram.recall.search_types import SearchRequest, SearchResult
from engram.util.clock import Clock, SystemClock


class AsOfSearcher:
    """Searches sessions as they were at an earlier log index."""

    def __init__(self, reads: PastReads, searcher: Searcher, *, models: Collection[str]) -> None:
        self._reads = reads
        self._searcher = searcher
        self._models = frozenset(models)
        """Models of query vectors: vectors of other models cannot be compared with them."""

    async def search(self, scope: Sequence[SessionRow], wanted: SearchRequest) -> SearchResult:
        """Return the best matching messages of `scope`, whose rows must be of the same log index.

        The result is also degraded if messages had vectors of another model at that time: those are found by words and time only.
        """
        cuts = {row.session_key: await self._reads.cut(row) for row in scope}
        foreign = {key: cut._replace(vectors=()) for key, cut in cuts.items() if not cut.models <= self._models}
        found = await self._searcher.search(scope, wanted, cuts=cuts | foreign)
        return found._replace(degraded=found.degraded or bool(foreign))


class Past(NamedTuple):
    """The reads, searcher and context reader for one log index."""

    reads: PastReads
    searches: AsOfSearcher
    contexts: ContextReader

    async def at_ms(self) -> int:
        """Return the time of that log index."""
        return await time_index.time_at(self.reads.present, self.reads.log, self.reads.horizon)

    async def whole_session(self, session: SessionRow) -> SessionRow:
        """Return a session with its counts at that log index, which its row alone does not have."""
        return await self.reads.whole_session(session)


class AsOfReader:
    """Serves reads as of earlier log indexes, from the current read models and the log. Stateless."""

    def __init__(
        self,
        reads: PrimaryStore,
        log: Log,
        searcher: Searcher,
        tokens: TokenCounter,
        *,
        model: str,
        short_term_count: int,
        clock: Clock | None = None,
    ) -> None:
        self._clock = clock if clock is not None else SystemClock()
        self.present = reads
        self.log = log
        self._searcher = searcher
        self._tokens = tokens
        self._models: Collection[str] = (model,)
        self._short_term_count = short_term_count

    def use(self, models: Collection[str]) -> None:
        """Set the models of query vectors."""
        self._models = models

    async def index_at(self, at_ms: int) -> int:
        """Return the last log index before the first entry that is later than `at_ms`; 0 when all are."""
        return await time_index.index_at(self.present, self.log, at_ms, self._clock.now_ms())

    def at(self, log_index: int) -> Past:
        """Return the services that read as of `log_index`, which must have been applied."""
        reads = PastReads(self.present, self.log, log_index)
        searches = AsOfSearcher(reads, self._searcher, models=self._models)
        contexts = ContextReader(reads, searches, self._tokens, short_term_count=self._short_term_count)
        return Past(reads, searches, contexts)
