"""Finds documents: by a question, or those that changed last, in any number of namespaces."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from functools import partial
from itertools import batched
from typing import Any, Final, NamedTuple

import msgspec

from engram.projections.as_of.reads import PastReads
from engram.projections.primary.queries import NO_LIMIT
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import RecordRow, SessionRow
from engram.recall.documents.filters import CHARACTERS_PER_STEP, DocumentCondition, matches_condition
from engram.recall.documents.index import DocumentIndex
from engram.recall.documents.questions_last import QUESTIONS_MAX, ScoredText, order_questions_last
from engram.recall.documents.ranking import RankedDocument, rank_documents
from engram.recall.documents.read_budget import ReadBudget
from engram.recall.documents.texts import extract_document_texts
from engram.recall.index.builtin_vectors import LazyBuiltinEmbedder, embed_query
from engram.recall.index.index_thread import IndexThread
from engram.recall.index.recall_cache import SessionCache
from engram.recall.text.questions import QUESTION_CHARACTERS_MAX, QuestionDetector
from engram.session_ids import parse_namespace_labels
from engram.util.cache_sizes import CACHE_SIZES

DOCUMENTS_MAX: Final = 200_000
"""Documents of one search by a question: of more, the namespaces that changed last are searched."""

PAGE_DOCUMENTS: Final = 256
"""Minimum number of documents that are ranked or listed when the first ones were not enough; then four times as many each time."""

SPARE_DOCUMENTS: Final = 16
"""Ranked at first beyond the page if questions come last, so that a few of them do not take a second ranking."""

READ_ROWS: Final = 64
"""Documents read at a time, each of up to 256 KiB."""

RANKED_PER_STEP: Final = 8
"""Documents that are ranked in one step of a request's budget."""

QUESTION_CHARACTERS_PER_STEP: Final = 4
"""Characters that are checked for a question in one step."""

INLINE_CHARACTERS_MAX: Final = 16_384
"""Documents that are longer together are filtered in a thread, so that other requests go on."""

FOLD_SLICE_DOCUMENTS: Final = 256
"""Documents that an index takes at a time: other searches get their turn in between."""

SMALL_DOCUMENTS, SMALL_NAMESPACES, SMALL_QUERY_CHARACTERS = 2_048, 16, 400
"""A search within these limits is ranked on the event loop: the way to the thread and back would cost more."""

type RankFunction = Callable[..., Sequence[RankedDocument]]
"""Ranks the documents of some indexes for the query of a search."""

_OTHER_FIELDS: Final = " " * 200
"""Stands for the field names, times and version of a document in a response."""

_value_decoder = msgspec.json.Decoder(dict[str, Any])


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
    min_score: float = 0.0
    """Only with a query, as is `questions_last`. It applies to the scores from before questions are moved."""
    questions_last: bool = False

    @property
    def end(self) -> int:
        """The number of hits up to the end of the page."""
        return self.offset + self.limit


class DocumentHit(NamedTuple):
    """A document that was found."""

    session: SessionRow
    """Its namespace."""
    row: RecordRow
    score: float | None = None
    """How well it fits, between 0 and 1; None without a question."""


HitBatches = AsyncGenerator[Sequence[DocumentHit]]


class DocumentSearchResult(NamedTuple):
    """Documents, best first."""

    hits: Sequence[DocumentHit]
    namespaces_left_out: int = 0
    """Not searched, because there are too many documents."""


class DocumentSearcher(SessionCache[DocumentIndex]):
    """Keeps an index of each namespace that was searched. Vectors are those of the built-in model, whatever messages have."""

    def __init__(
        self, reads: PrimaryReads, thread: IndexThread, embedder: LazyBuiltinEmbedder, cache_bytes_max: int
    ) -> None:
        self._reads = reads
        self._embedder = embedder
        self._thread = thread
        super().__init__(cache_bytes_max)

    def _compute_size_limit(self, cache_bytes_max: int) -> int:
        return CACHE_SIZES["documents"].compute_bytes(cache_bytes_max)

    async def _remove_deleted(self, key: int, value: DocumentIndex) -> bool:
        """Remove deleted and replaced documents. The next search adds the new versions."""
        value.applied_index = 0
        changes = await self._reads.record_changes(key, after=value.last_slot, previous_names=value.versions.keys())
        await self._thread.run([key], value.forget, {*changes.deleted_names, *(row.name for row in changes.added)})
        return bool(value.versions)

    async def search(
        self, scope: Sequence[SessionRow], request: DocumentSearchRequest, past: PastReads | None = None
    ) -> DocumentSearchResult:
        """Return documents of the namespaces in `scope`; with `past`, as of its moment."""
        budget = request.budget or ReadBudget()
        scope = [session for session in scope if session.record_count or past is not None]
        chosen = scope if request.query is None or past is not None else _limit_namespaces(scope)
        if past is not None:
            batches = self._iter_as_of_hits(past, chosen, request, budget)
        elif request.query is None:
            batches = self._iter_latest_hits(chosen, request)
        else:
            batches = self._iter_ranked_hits(chosen, request)
        async with aclosing(batches):
            hits = await (_collect_page_with_questions_last if request.questions_last else _collect_page)(
                batches, request, budget
            )
        if request.query is not None:  # afterwards: it only limits the further reads of a batch
            budget.remaining_steps -= sum(session.record_count for session in chosen) // RANKED_PER_STEP
        return DocumentSearchResult(hits, len(scope) - len(chosen))

    async def _build_ranker(self, query: str, request: DocumentSearchRequest) -> RankFunction:
        vectors_of = partial(embed_query, await self._embedder.load(), query)
        return partial(
            rank_documents, text=query, now_ms=request.now_ms, vectors_of=vectors_of, min_score=request.min_score
        )

    async def _iter_ranked_hits(self, scope: Sequence[SessionRow], request: DocumentSearchRequest) -> HitBatches:
        """Yield the documents, best first; more are ranked only when the first ones were not enough."""
        rank = await self._build_ranker(request.query or "", request)
        indexes = [await self._get_current_index(session) for session in scope]
        run = self._thread.run_inline_if_idle if _is_small_search(scope, request) else self._thread.run
        session_keys = [session.session_key for session in scope]
        top_k = request.end + (SPARE_DOCUMENTS if request.questions_last else 0)
        seen: set[tuple[int, str]] = set()
        while True:
            ranked_documents = await run(session_keys, rank, indexes, top_k=top_k)
            new = [
                document for document in ranked_documents if (document.namespace_position, document.name) not in seen
            ]
            seen.update((document.namespace_position, document.name) for document in new)
            for batch in batched(new, READ_ROWS, strict=False):
                yield await self._read_ranked_documents(batch, scope)
            if len(ranked_documents) < top_k:
                return
            top_k = max(PAGE_DOCUMENTS, 4 * top_k)

    async def _read_ranked_documents(
        self, ranked_documents: Sequence[RankedDocument], scope: Sequence[SessionRow]
    ) -> list[DocumentHit]:
        """Return the documents that were ranked.

        One that was changed since is returned as it is now: else a search could miss a document that was there all the time.
        """
        rows = {row.slot: row for row in await self._reads.records_at([document.slot for document in ranked_documents])}
        hits: list[DocumentHit] = []
        for document in ranked_documents:
            session = scope[document.namespace_position]
            if row := rows.get(document.slot) or await self._reads.record_row(session.session_key, document.name):
                hits.append(DocumentHit(session, row, document.score))
        return hits

    async def _iter_as_of_hits(
        self, past: PastReads, scope: Sequence[SessionRow], request: DocumentSearchRequest, budget: ReadBudget
    ) -> HitBatches:
        """Yield the documents of an earlier moment; for a query they are ranked by indexes that are made for it."""
        rank = None if request.query is None else await self._build_ranker(request.query, request)
        indexes: list[DocumentIndex] = []
        hits: dict[int, DocumentHit] = {}
        for session in scope:
            rows = await past.record_rows(session.session_key, limit=NO_LIMIT)
            accepted = await _filter_hits([DocumentHit(session, row) for row in rows], request, budget)
            hits |= {hit.row.slot: hit for hit in accepted}
            if rank is not None:
                indexes.append(DocumentIndex(parse_namespace_labels(session.session_id) or ()))
                await self._fold(indexes[-1], [hit.row for hit in accepted], [])
        if rank is None:
            yield sorted(hits.values(), key=lambda hit: hit.row.changed_slot, reverse=True)
        else:
            top_k = request.end + (QUESTIONS_MAX if request.questions_last else 0)
            best = await self._thread.run([], rank, indexes, top_k=top_k)
            yield [hits[document.slot]._replace(score=document.score) for document in best]

    async def _get_current_index(self, session: SessionRow) -> DocumentIndex:
        """Return the index of a namespace, at least as recent as the session row."""
        key = session.session_key
        index = self.get(key)
        if index is not None and index.applied_index >= session.updated_index:
            return index
        async with self._lock(key):
            clear_count = self.clear_count
            index = self.get(key) or DocumentIndex(parse_namespace_labels(session.session_id) or ())
            while True:  # after a deletion, catching up costs less than the next search would for a new index
                build = self._begin_build(key)
                await self._catch_up(key, index)
                index.applied_index = max(index.applied_index, session.updated_index)
                is_useless = clear_count != self.clear_count or not index.versions
                if is_useless or self._keep(key, build, index, index.size_bytes, session.tenant):
                    return index

    async def _catch_up(self, session_key: int, index: DocumentIndex) -> None:
        changes = await self._reads.record_changes(
            session_key, after=index.last_slot, previous_names=index.versions.keys()
        )
        if changes.deleted_names:
            await self._thread.run([session_key], index.forget, changes.deleted_names)
        await self._fold(index, changes.added, [session_key])

    async def _fold(self, index: DocumentIndex, rows: Sequence[RecordRow], session_keys: Sequence[int]) -> None:
        embedder = await self._embedder.load()
        for batch in batched(rows, FOLD_SLICE_DOCUMENTS, strict=False):
            await self._thread.run(session_keys, index.fold, batch, embedder)

    async def _iter_latest_hits(self, scope: Sequence[SessionRow], request: DocumentSearchRequest) -> HitBatches:
        """Yield the documents, the last changed first."""
        sessions = {session.session_key: session for session in scope}
        before: int | None = None
        limit = request.end if request.where is None else PAGE_DOCUMENTS
        while listed := await self._reads.latest_records(list(sessions), before=before, limit=limit):
            for batch in batched(listed, READ_ROWS, strict=False):
                rows = await self._reads.records_at_positions(batch)
                yield [DocumentHit(sessions[row.session_key], row) for row in rows]
            before, limit = listed[-1].changed_slot, max(PAGE_DOCUMENTS, 4 * limit)


def _is_small_search(scope: Sequence[SessionRow], request: DocumentSearchRequest) -> bool:
    is_short = len(request.query or "") <= SMALL_QUERY_CHARACTERS
    return is_short and len(scope) <= SMALL_NAMESPACES and sum(each.record_count for each in scope) <= SMALL_DOCUMENTS


async def _collect_page(batches: HitBatches, request: DocumentSearchRequest, budget: ReadBudget) -> list[DocumentHit]:
    """Return the hits from `offset` on that may be found, `limit` at most, and read no further."""
    page: list[DocumentHit] = []
    to_skip = request.offset
    while len(page) < request.limit and (batch := await anext(batches, None)) is not None:
        hits = await _filter_hits(batch, request, budget)
        for hit in hits[to_skip:][: request.limit - len(page)]:
            count_response_size(budget, hit.session.session_id, hit.row)
            page.append(hit)
        to_skip = max(0, to_skip - len(hits))
        if len(page) < request.limit:
            await asyncio.sleep(0)  # small reads do not leave the event loop
    return page


async def _collect_page_with_questions_last(
    batches: HitBatches, request: DocumentSearchRequest, budget: ReadBudget
) -> list[DocumentHit]:
    """Like `_collect_page`, but read on until the hits that state something reach the end of the page."""
    detector = QuestionDetector(request.query or "")
    hits: list[DocumentHit] = []
    scored: list[ScoredText] = []
    statement_count = 0
    while statement_count < request.end and len(hits) < request.end + QUESTIONS_MAX:
        if (batch := await anext(batches, None)) is None:
            break
        for hit in await _filter_hits(batch, request, budget):
            text = "\n".join(extract_document_texts(hit.row))
            budget.spend_steps(min(len(text), QUESTION_CHARACTERS_MAX) // QUESTION_CHARACTERS_PER_STEP)
            is_question = detector.is_only_question(text)
            hits.append(hit)
            scored.append(ScoredText(hit.score or 0.0, text if is_question else None))
            statement_count += not is_question
            if statement_count == request.end:
                break
            if len(text) > SMALL_QUERY_CHARACTERS:
                await asyncio.sleep(0)
        await asyncio.sleep(0)
    order = order_questions_last(detector, scored)[request.offset : request.end]
    page = [hits[position]._replace(score=score) for position, score in order]
    for hit in page:
        count_response_size(budget, hit.session.session_id, hit.row)
    return page


def count_response_size(budget: ReadBudget, session_id: str, row: RecordRow) -> None:
    """Count a document towards the size of a response; raises what `ResponseSizeLimiter.add` does."""
    budget.response_size.add(session_id, row.key, row.value, _OTHER_FIELDS)


async def _filter_hits(
    hits: Sequence[DocumentHit], request: DocumentSearchRequest, budget: ReadBudget
) -> Sequence[DocumentHit]:
    """Return the hits that are live documents and match the request's condition."""
    characters = sum(len(hit.row.value) for hit in hits)
    budget.spend_steps(len(hits) + characters // CHARACTERS_PER_STEP)
    hits = [hit for hit in hits if hit.row.value and not (hit.row.collection or hit.row.is_expired(request.now_ms))]
    where = request.where
    if where is None:
        return hits

    def matching() -> list[DocumentHit]:
        return [hit for hit in hits if matches_condition(where, _value_decoder.decode(hit.row.value), budget)]

    return matching() if characters <= INLINE_CHARACTERS_MAX else await asyncio.to_thread(matching)


def _limit_namespaces(scope: Sequence[SessionRow]) -> Sequence[SessionRow]:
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
