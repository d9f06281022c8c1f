"""Finds documents: by a question, or those that changed last, in any number of namespaces."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from contextlib import aclosing
from functools import partial
from typing import Any, Final, NamedTuple
from weakref import WeakValueDictionary

import msgspec

from engram.inference.builtin import BuiltinEmbedder
from engram.inference.embedder import LocalEmbedder
from engram.projections.as_of.reads import PastReads
from engram.projections.primary.queries import EVERY
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import RecordRow, SessionRow
from engram.recall.documents.filters import CHARACTERS_PER_STEP, DocumentCondition, holds
from engram.recall.documents.index import DocumentIndex
from engram.recall.documents.ranking import Fit, ranked
from engram.recall.documents.read_budget import ReadBudget
from engram.recall.index.embedding_spaces import Towards
from engram.recall.index.index_thread import IndexThread
from engram.recall.ranking.query_vectors import space_of
from engram.session_ids import labels_of
from engram.util.lru import LRU

DOCUMENTS_MAX: Final = 200_000
"""Documents of one search by a question: of more, the namespaces that changed last are searched."""

PAGE: Final = 256
"""Minimum number of documents that are ranked or listed when the first ones were not enough; then four times as many each time."""

READ_ROWS: Final = 64
"""Documents read at a time, each of up to 256 KiB."""

RANKED_PER_STEP: Final = 8
"""Documents that are ranked in one step of a request's budget."""

INLINE_CHARACTERS_MAX: Final = 16_384
"""Documents that are longer together are filtered in a thread, so that other requests go on."""

SLICE: Final = 256
"""Documents that an index takes at a time: other searches get their turn in between."""

CACHE_SHARE: Final = 4
"""The limit of recall index memory divided by this is the limit for document indexes."""

SMALL_DOCUMENTS, SMALL_NAMESPACES, SMALL_QUERY_CHARACTERS = 2_048, 16, 400
"""A search within these limits is ranked on the event loop: the way to the thread and back would cost more."""

Ranks = Callable[..., Sequence[Fit]]
"""Ranks the documents of some indexes for the query of a search."""

_OTHER_FIELDS: Final = " " * 200
"""Stands for the field names, times and version of a document in a response."""

_value = msgspec.json.Decoder(dict[str, Any])


class DocumentSearchRequest(NamedTuple):
    """The parameters of a document search."""

    query: str | None
    """None: the documents that changed last."""
    now_ms: int
    limit: int
    offset: int = 0
    where: DocumentCondition | None = None
    budget: ReadBudget | None = None
    """That of the request, if it has other reads, too."""


class DocumentHit(NamedTuple):
    """A document that was found."""

    session: SessionRow
    """Its namespace."""
    row: RecordRow
    score: float | None = None
    """How well it fits, between 0 and 1; None without a question."""


HitBatches = AsyncGenerator[Sequence[DocumentHit]]


class DocumentsFound(NamedTuple):
    """Documents, best first."""

    hits: Sequence[DocumentHit]
    namespaces_left_out: int = 0
    """Not searched, because there are too many documents."""


class DocumentSearcher:
    """Keeps an index of each namespace that was searched. Vectors are those of the built-in model, whatever messages have."""

    def __init__(self, reads: PrimaryReads, thread: IndexThread, cache_bytes_max: int) -> None:
        self._reads = reads
        self._embedder: LocalEmbedder | None = None
        self._thread = thread
        self.indexes: LRU[int, DocumentIndex] = LRU(cache_bytes_max // CACHE_SHARE)
        """By session key."""
        self._changing: WeakValueDictionary[int, asyncio.Lock] = WeakValueDictionary()
        """By session key, while an index is changed or waited for."""
        self._cut_meanwhile: set[int] = set()
        """Namespaces that had a deletion while their index was loaded."""
        self._dropped = 0

    def drop(self) -> None:
        """Forget all indexes."""
        self._dropped += 1
        self.indexes.clear()

    async def forget(self, session_keys: Iterable[int]) -> None:
        """Return when no cached index holds a document of these sessions that was deleted by now."""
        for session_key in session_keys:
            if self.indexes.get(session_key) is not None:
                async with self._changing.setdefault(session_key, asyncio.Lock()):
                    await self._cut(session_key)
            elif session_key in self._changing:
                self._cut_meanwhile.add(session_key)

    async def _cut(self, session_key: int) -> None:
        """Remove deleted and replaced documents from a cached index. The next search adds the new versions."""
        index = self.indexes.get(session_key)
        if index is None:
            return
        index.seen_index = 0
        changes = await self._reads.record_changes(session_key, after=index.last_slot, known=index.versions.keys())
        await self._thread.run([session_key], index.forget, {*changes.gone, *(row.name for row in changes.added)})
        if not index.versions:
            self.indexes.drop(session_key)

    async def search(
        self, scope: Sequence[SessionRow], asked: DocumentSearchRequest, past: PastReads | None = None
    ) -> DocumentsFound:
        """Return documents of the namespaces in `scope`; with `past`, as of its moment."""
        budget = asked.budget or ReadBudget()
        scope = [session for session in scope if session.record_count or past is not None]
        chosen = scope if asked.query is None or past is not None else _chosen(scope)
        if past is not None:
            batches = self._past_hits(past, chosen, asked, budget)
        elif asked.query is None:
            batches = self._latest(chosen, asked)
        else:
            batches = self._ranked(chosen, asked)
        async with aclosing(batches):
            hits = await _page(batches, asked, budget)
        if asked.query is not None:  # afterwards: it only limits the further reads of a batch
            budget.remaining_steps -= sum(session.record_count for session in chosen) // RANKED_PER_STEP
        return DocumentsFound(hits, len(scope) - len(chosen))

    async def _ranker(self, query: str, now_ms: int) -> Ranks:
        if self._embedder is None:
            self._embedder = await self._thread.run([], BuiltinEmbedder)
        return partial(ranked, text=query, now_ms=now_ms, vectors_of=partial(_vectors, self._embedder, query))

    async def _ranked(self, scope: Sequence[SessionRow], asked: DocumentSearchRequest) -> HitBatches:
        """Yield the documents, best first; more are ranked only when the first ones were not enough."""
        ranks = await self._ranker(asked.query or "", asked.now_ms)
        indexes = [await self._current(session) for session in scope]
        run = self._thread.run_small if _is_small(scope, asked) else self._thread.run
        session_keys = [session.session_key for session in scope]
        top_k = asked.offset + asked.limit
        seen: set[tuple[int, str]] = set()
        while True:
            fits = await run(session_keys, ranks, indexes, top_k=top_k)
            new = [fit for fit in fits if (fit.place, fit.name) not in seen]
            seen.update((fit.place, fit.name) for fit in new)
            for start in range(0, len(new), READ_ROWS):
                yield await self._read(new[start : start + READ_ROWS], scope)
            if len(fits) < top_k:
                return
            top_k = max(PAGE, 4 * top_k)

    async def _read(self, fits: Sequence[Fit], scope: Sequence[SessionRow]) -> list[DocumentHit]:
        """Return the documents that were ranked.

        One that was changed since is returned as it is now: else a search could miss a document that was there all the time.
        """
        rows = {row.slot: row for row in await self._reads.records_at([fit.slot for fit in fits])}
        hits: list[DocumentHit] = []
        for fit in fits:
            session = scope[fit.place]
            if row := rows.get(fit.slot) or await self._reads.record_row(session.session_key, fit.name):
                hits.append(DocumentHit(session, row, fit.score))
        return hits

    async def _past_hits(
        self, past: PastReads, scope: Sequence[SessionRow], asked: DocumentSearchRequest, budget: ReadBudget
    ) -> HitBatches:
        """Yield the documents of an earlier moment; for a query they are ranked by indexes that are made for it."""
        ranks = None if asked.query is None else await self._ranker(asked.query, asked.now_ms)
        indexes: list[DocumentIndex] = []
        hits: dict[int, DocumentHit] = {}
        for session in scope:
            rows = await past.record_rows(session.session_key, limit=EVERY)
            accepted = await _filter([DocumentHit(session, row) for row in rows], asked, budget)
            hits |= {hit.row.slot: hit for hit in accepted}
            if ranks is not None:
                indexes.append(DocumentIndex(labels_of(session.session_id) or ()))
                await self._fold(indexes[-1], [hit.row for hit in accepted], [])
        if ranks is None:
            yield sorted(hits.values(), key=lambda hit: hit.row.changed_slot, reverse=True)
        else:
            best = await self._thread.run([], ranks, indexes, top_k=asked.offset + asked.limit)
            yield [hits[fit.slot]._replace(score=fit.score) for fit in best]

    async def _current(self, session: SessionRow) -> DocumentIndex:
        """Return the index of a namespace, at least as recent as the session row."""
        key = session.session_key
        index = self.indexes.get(key)
        if index is not None and index.seen_index >= session.updated_index:
            return index
        async with self._changing.setdefault(key, asyncio.Lock()):
            dropped = self._dropped
            index = self.indexes.get(key) or DocumentIndex(labels_of(session.session_id) or ())
            await self._catch_up(key, index)
            while key in self._cut_meanwhile:
                await self._catch_up(key, index)
            index.seen_index = max(index.seen_index, session.updated_index)
            if dropped == self._dropped:
                self.indexes.put(key, index, index.size_bytes, owner=session.tenant)
        return index

    async def _catch_up(self, session_key: int, index: DocumentIndex) -> None:
        self._cut_meanwhile.discard(session_key)
        changes = await self._reads.record_changes(session_key, after=index.last_slot, known=index.versions.keys())
        if changes.gone:
            await self._thread.run([session_key], index.forget, changes.gone)
        await self._fold(index, changes.added, [session_key])

    async def _fold(self, index: DocumentIndex, rows: Sequence[RecordRow], session_keys: Sequence[int]) -> None:
        embedder = self._embedder
        assert embedder is not None, "the search has loaded it"
        for start in range(0, len(rows), SLICE):
            await self._thread.run(session_keys, index.fold, rows[start : start + SLICE], embedder)

    async def _latest(self, scope: Sequence[SessionRow], asked: DocumentSearchRequest) -> HitBatches:
        """Yield the documents, the last changed first."""
        sessions = {session.session_key: session for session in scope}
        before: int | None = None
        limit = asked.offset + asked.limit if asked.where is None else PAGE
        while listed := await self._reads.latest_records(list(sessions), before=before, limit=limit):
            for start in range(0, len(listed), READ_ROWS):
                rows = await self._reads.records_changed_at(listed[start : start + READ_ROWS])
                yield [DocumentHit(sessions[row.session_key], row) for row in rows]
            before, limit = listed[-1].changed_slot, max(PAGE, 4 * limit)


def _is_small(scope: Sequence[SessionRow], asked: DocumentSearchRequest) -> bool:
    is_short = len(asked.query or "") <= SMALL_QUERY_CHARACTERS
    return is_short and len(scope) <= SMALL_NAMESPACES and sum(each.record_count for each in scope) <= SMALL_DOCUMENTS


def _vectors(embedder: LocalEmbedder, query: str, weights: Mapping[str, float]) -> Towards:
    return {space_of(embedder): embedder.embed_query(weights, query)} if weights else {}


async def _page(batches: HitBatches, asked: DocumentSearchRequest, budget: ReadBudget) -> list[DocumentHit]:
    """Return the hits from `offset` on that may be found, `limit` at most, and read no further."""
    page: list[DocumentHit] = []
    to_skip = asked.offset
    while len(page) < asked.limit and (batch := await anext(batches, None)) is not None:
        hits = await _filter(batch, asked, budget)
        for hit in hits[to_skip:][: asked.limit - len(page)]:
            count_in_answer(budget, hit.session.session_id, hit.row)
            page.append(hit)
        to_skip = max(0, to_skip - len(hits))
        if len(page) < asked.limit:
            await asyncio.sleep(0)  # small reads do not leave the event loop
    return page


def count_in_answer(budget: ReadBudget, session_id: str, row: RecordRow) -> None:
    """Count a document towards the size of a response; raises what `AnswerSize.add` does."""
    budget.answer.add(session_id, row.key, row.value, _OTHER_FIELDS)


async def _filter(
    hits: Sequence[DocumentHit], asked: DocumentSearchRequest, budget: ReadBudget
) -> Sequence[DocumentHit]:
    """Return the hits that are live documents and match the request's condition."""
    characters = sum(len(hit.row.value) for hit in hits)
    budget.spend_steps(len(hits) + characters // CHARACTERS_PER_STEP)
    hits = [hit for hit in hits if hit.row.value and not (hit.row.collection or hit.row.is_over(asked.now_ms))]
    where = asked.where
    if where is None:
        return hits

    def matching() -> list[DocumentHit]:
        return [hit for hit in hits if holds(where, _value.decode(hit.row.value), budget)]

    return matching() if characters <= INLINE_CHARACTERS_MAX else await asyncio.to_thread(matching)


def _chosen(scope: Sequence[SessionRow]) -> Sequence[SessionRow]:
    """Return the namespaces that changed last and have no more than DOCUMENTS_MAX documents together."""
    if sum(session.record_count for session in scope) <= DOCUMENTS_MAX:
        return scope
    latest = sorted(scope, key=lambda session: session.updated_index, reverse=True)
    total = 0
    chosen: list[SessionRow] = []
    for session in latest:
        total += session.record_count
        if total > DOCUMENTS_MAX and chosen:
            break
        chosen.append(session)
    return chosen
