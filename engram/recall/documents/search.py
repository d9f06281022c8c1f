"""Finds documents: by a question, or those that changed last, in any number of namespaces."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final, NamedTuple
from weakref import WeakValueDictionary

import msgspec

from engram.inference.builtin import BuiltinEmbedder
from engram.inference.embedder import LocalEmbedder
from engram.lru import LRU
from engram.projections.past.reads import PastReads
from engram.projections.primary.queries import EVERY
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import RecordRow, SessionRow
from engram.recall.documents.conditions import DocumentCondition, holds
from engram.recall.documents.index import DocumentIndex
from engram.recall.documents.ranking import Fit, ranked
from engram.recall.index.owner import IndexThread
from engram.recall.index.spaces import Towards
from engram.recall.ranking.query_vectors import space_of
from engram.session_ids import labels_of

DOCUMENTS_MAX: Final = 200_000
"""Documents of one search by a question: of more, the namespaces that changed last are searched."""

PAGE: Final = 256
"""Documents read at a time while a condition is checked."""

SLICE: Final = 256
"""Documents that an index takes at a time: other searches get their turn in between."""

CACHE_SHARE: Final = 4
"""Documents get one part in so many of the memory that recall indexes may take."""

SMALL_DOCUMENTS, SMALL_NAMESPACES, SMALL_QUERY_CHARACTERS = 2_048, 16, 400
"""A search within these limits is ranked on the event loop: the way to the thread and back would cost more."""

Ranks = Callable[..., Sequence[Fit]]
"""Ranks the documents of some indexes for the query of a search."""

_value = msgspec.json.Decoder(dict[str, Any])


class DocumentsAsked(NamedTuple):
    """What to find."""

    query: str | None
    """None: the documents that changed last."""
    now_ms: int
    limit: int
    offset: int = 0
    where: DocumentCondition | None = None

    def accepts(self, row: RecordRow) -> bool:
        """Return whether a document may be found."""
        if row.collection or not row.value or row.is_over(self.now_ms):
            return False
        return self.where is None or holds(self.where, _value.decode(row.value))


class DocumentHit(NamedTuple):
    """A document that was found."""

    session: SessionRow
    """Its namespace."""
    row: RecordRow
    score: float | None = None
    """How well it fits, between 0 and 1; None without a question."""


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
        """Take out what was deleted or replaced. A search adds the new versions."""
        index = self.indexes.get(session_key)
        if index is None:
            return
        index.seen_index = 0
        changes = await self._reads.record_changes(session_key, after=index.last_slot, known=index.versions.keys())
        await self._thread.run([session_key], index.forget, {*changes.gone, *(row.name for row in changes.added)})
        if not index.versions:
            self.indexes.drop(session_key)

    async def search(
        self, scope: Sequence[SessionRow], asked: DocumentsAsked, past: PastReads | None = None
    ) -> DocumentsFound:
        """Return documents of the namespaces in `scope`; with `past`, as of its moment."""
        scope = [session for session in scope if session.record_count or past is not None]
        by_key = {session.session_key: session for session in scope}
        if asked.query is None:
            wanted = min(PAGE, max(1, asked.offset + asked.limit)) if asked.where is None else PAGE
            rows = self._latest(list(by_key), wanted) if past is None else _then(past, list(by_key))
            found = await _first(rows, asked)
            return DocumentsFound([DocumentHit(by_key[row.session_key], row) for row in found])
        if self._embedder is None:
            self._embedder = await self._thread.run([], BuiltinEmbedder)
        ranks = partial(
            ranked, text=asked.query, now_ms=asked.now_ms, vectors_of=partial(_vectors, self._embedder, asked.query)
        )
        if past is not None:
            return DocumentsFound(await self._hits_then(past, by_key, asked, ranks))
        chosen = _chosen(scope)
        indexes = [await self._current(session) for session in chosen]
        return DocumentsFound(await self._hits(chosen, indexes, asked, ranks), len(scope) - len(chosen))

    async def _hits(
        self, scope: Sequence[SessionRow], indexes: Sequence[DocumentIndex], asked: DocumentsAsked, ranks: Ranks
    ) -> list[DocumentHit]:
        """Rank the documents, and read the best of them until there are enough that may be found."""
        run = self._thread.run_small if _is_small(scope, asked) else self._thread.run
        session_keys = [session.session_key for session in scope]
        wanted = top_k = asked.offset + asked.limit
        accepted: dict[int, RecordRow | None] = {}
        while True:
            fits = await run(session_keys, ranks, indexes, top_k=top_k)
            accepted |= await self._accepted([fit for fit in fits if fit.slot not in accepted], session_keys, asked)
            found = [DocumentHit(scope[fit.place], row, fit.score) for fit in fits if (row := accepted[fit.slot])]
            if len(found) >= wanted or len(fits) < top_k:
                return found[asked.offset : wanted]
            top_k = max(PAGE, 4 * top_k)

    async def _accepted(
        self, fits: Sequence[Fit], session_keys: Sequence[int], asked: DocumentsAsked
    ) -> Mapping[int, RecordRow | None]:
        """Return the documents by the slots that were ranked; None for one that may not be found.

        One that was changed since is returned as it is now: else a search could miss a document that was there all the time.
        """
        rows = {row.slot: row for row in await self._reads.records_at([fit.slot for fit in fits])}
        accepted: dict[int, RecordRow | None] = {}
        for fit in fits:
            row = rows.get(fit.slot) or await self._reads.record_row(session_keys[fit.place], fit.name)
            accepted[fit.slot] = row if row is not None and asked.accepts(row) else None
        return accepted

    async def _hits_then(
        self, past: PastReads, by_key: Mapping[int, SessionRow], asked: DocumentsAsked, ranks: Ranks
    ) -> list[DocumentHit]:
        """Rank the documents of an earlier moment, by indexes that are made for this question."""
        indexes: list[DocumentIndex] = []
        rows: dict[int, RecordRow] = {}
        for session in by_key.values():
            there = [row for row in await past.record_rows(session.session_key, limit=EVERY) if asked.accepts(row)]
            indexes.append(DocumentIndex(labels_of(session.session_id) or ()))
            await self._fold(indexes[-1], there, [])
            rows |= {row.slot: row for row in there}
        best = await self._thread.run([], ranks, indexes, top_k=asked.offset + asked.limit)
        hits = [(rows[fit.slot], fit.score) for fit in best[asked.offset :]]
        return [DocumentHit(by_key[row.session_key], row, score) for row, score in hits]

    async def _current(self, session: SessionRow) -> DocumentIndex:
        """Return the index of a namespace, with all that the row says has happened to it."""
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

    async def _latest(self, session_keys: Sequence[int], wanted: int) -> AsyncIterator[RecordRow]:
        """Yield documents, the last changed first; `wanted` of them are read at once, and then a page at a time."""
        before: int | None = None
        limit = wanted
        while page := await self._reads.latest_records(session_keys, before=before, limit=limit):
            for row in page:
                yield row
            before, limit = page[-1].slot, PAGE


def _is_small(scope: Sequence[SessionRow], asked: DocumentsAsked) -> bool:
    is_short = len(asked.query or "") <= SMALL_QUERY_CHARACTERS
    return is_short and len(scope) <= SMALL_NAMESPACES and sum(each.record_count for each in scope) <= SMALL_DOCUMENTS


def _vectors(embedder: LocalEmbedder, query: str, weights: Mapping[str, float]) -> Towards:
    return {space_of(embedder): embedder.embed_query(weights, query)} if weights else {}


async def _then(past: PastReads, session_keys: Sequence[int]) -> AsyncIterator[RecordRow]:
    rows = [row for key in session_keys for row in await past.record_rows(key, limit=EVERY)]
    for row in sorted(rows, key=lambda row: row.slot, reverse=True):
        yield row


async def _first(rows: AsyncIterator[RecordRow], asked: DocumentsAsked) -> list[RecordRow]:
    """Return the rows that were asked for, and read no further."""
    found: list[RecordRow] = []
    wanted = asked.offset + asked.limit
    if asked.limit > 0:
        async for row in rows:
            if asked.accepts(row):
                found.append(row)
                if len(found) == wanted:
                    break
    return found[asked.offset :]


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
