"""Reads as of an earlier log index: the usual context reader, searcher and ranking, on reads and indexes cut off at that index."""

from collections.abc import Collection, Sequence
from functools import partial
from typing import NamedTuple

from engram.inference.tokens import TokenCounter
from engram.projections.as_of.reads import PastReads
from engram.projections.entries import ReadableLog
from engram.projections.primary import time_index
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import SessionRow
from engram.recall.context.reader import ContextReader
from engram.recall.context.short_term import NO_REDIS, ShortTermMemory
from engram.recall.files.selection import FileScope, PassageQuery, PassageSelection
from engram.recall.hits.search_types import SearchRequest, SearchResult
from engram.recall.search.searcher import SearchedPast, Searcher
from engram.util.clock import Clock, SystemClock


class AsOfSearcher:
    """Searches sessions as they were at an earlier log index."""

    def __init__(self, reads: PastReads, searcher: Searcher, *, models: Collection[str]) -> None:
        self._reads = reads
        self._searcher = searcher
        self._models = frozenset(models)
        """Models of query vectors: vectors of other models cannot be compared with them."""

    async def search(self, scope: Sequence[SessionRow], request: SearchRequest) -> SearchResult:
        """Return the best matching messages of `scope`, whose rows must be of the same log index.

        The result is also degraded if messages had vectors of another model at that time: those are found by words and time only.
        """
        return await self._searcher.search(scope, request, past=SearchedPast(self._reads, self._models))

    async def select_passages(self, sessions: Sequence[SessionRow], query: PassageQuery) -> PassageSelection:
        """Return the passages for a context, of the files that these sessions had."""
        return await self._searcher.select_passages(sessions, query, self._reads)

    async def load_files(self, sessions: Sequence[SessionRow]) -> FileScope:
        """Return all passages of the files that these sessions had."""
        return await self._searcher.load_files(sessions, self._reads)


class AsOfServices(NamedTuple):
    """The reads, searcher and context reader for one log index."""

    reads: PastReads
    searcher: AsOfSearcher
    context_reader: ContextReader

    async def at_ms(self) -> int:
        """Return the time of that log index."""
        return await time_index.time_at_log_index(self.reads.present, self.reads.log, self.reads.horizon)

    async def session_with_counts(self, session: SessionRow) -> SessionRow:
        """Return a session with its counts at that log index, which its row alone does not have."""
        return await self.reads.session_with_past_counts(session)


class AsOfReader:
    """Serves reads as of earlier log indexes, from the current read models and the log. Stateless."""

    def __init__(
        self,
        reads: PrimaryReads,
        log: ReadableLog,
        searcher: Searcher,
        tokens: TokenCounter,
        *,
        model: str,
        short_term_count: int,
        mask_codes: bool = False,
        machine_zone: str | None = None,
        short_term: ShortTermMemory = NO_REDIS,
        clock: Clock | None = None,
    ) -> None:
        self._clock = clock if clock is not None else SystemClock()
        self.current_reads = reads
        self.log = log
        self._searcher = searcher
        self._models: Collection[str] = (model,)
        self._create_reader = partial(
            ContextReader,
            tokens=tokens,
            short_term_count=short_term_count,
            short_term=short_term,
            mask_codes=mask_codes,
            machine_zone=machine_zone,
        )

    def set_query_models(self, models: Collection[str]) -> None:
        """Set the models of query vectors."""
        self._models = models

    async def log_index_at(self, at_ms: int) -> int:
        """Return the last log index before the first entry that is later than `at_ms`; 0 when all are."""
        return await time_index.log_index_at_time(self.current_reads, self.log, at_ms, self._clock.now_ms())

    def services_at(self, log_index: int) -> AsOfServices:
        """Return the services that read as of `log_index`, which must have been applied."""
        reads = PastReads(self.current_reads, self.log, log_index)
        searcher = AsOfSearcher(reads, self._searcher, models=self._models)
        return AsOfServices(reads, searcher, self._create_reader(reads, searcher))
