"""Long-term memory for Strands Agents: `Agent(memory_manager=MemoryManager(stores=[EngramMemoryStore(documents)]))`."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from hashlib import sha256
from typing import Any, Final

from strands.memory import AddMessagesContext, ExtractionConfig, MemoryEntry, MemoryStore, SearchOptions
from strands.types.content import Message

from engram_client.client_types import check_client_type
from engram_client.document_batches import OFFSET_MAX, SEARCH_LIMIT_MAX, check_results
from engram_client.errors import ConflictError, DeniedError
from engram_client.long_texts import document_texts, fit_query
from engram_client.synchronous.documents import SAFE_PAGE_SIZE, Documents
from engram_client.terms import extract_terms
from engram_client.wire import DocumentHitView, DocumentView

DEFAULT_RESULTS_MAX: Final = 10
INDEXED_FIELDS: Final = ["text"]

MIN_SCORE: Final = 0.3
"""Most unrelated documents score less. The framework puts every result into the model's prompt."""

SHARED_WORD_SHARE: Final = 2 / 3
"""Factor on the minimum score for a memory that shares a word with the query: a long query lowers all scores."""


class EngramMemoryStore(MemoryStore):
    """Keeps each memory as a document. The same text again is the same document, so the framework may repeat its writes.

    It serves synchronous and asynchronous agents, in any number of event loops.
    """

    def __init__(
        self,
        documents: Documents,
        *,
        name: str = "engram",
        description: str | None = None,
        max_search_results: int | None = None,
        writable: bool = True,
        extraction: ExtractionConfig | bool | None = None,
        min_score: float = MIN_SCORE,
    ) -> None:
        """`documents`: those of a user, `engram.documents("memories", "ann", user_id="ann")`.

        With `extraction=True` what is said is stored every few turns, without a call of a model. A search leaves out what
        scores less than `min_score`; 0 keeps everything.
        """
        check_client_type(Documents, documents)
        self.name = name
        self.description = description
        self.max_search_results = max_search_results
        self.writable = writable
        self.extraction = extraction
        self._documents = documents
        self._min_score = min_score

    async def search(self, query: str, options: SearchOptions | None = None) -> list[MemoryEntry]:
        """Return the memories that are related to a question, statements first; `score` in their metadata is between 0 and 1."""
        if not query.strip():
            return []
        limit = (options or {}).get("max_search_results") or self.max_search_results or DEFAULT_RESULTS_MAX
        hits = await asyncio.to_thread(self._search, fit_query(query), limit)
        return [
            MemoryEntry(
                content=str(hit.value.get("text", "")),
                metadata={**(hit.value.get("metadata") or {}), "score": hit.score},
            )
            for hit in hits
        ]

    async def add(self, content: str, metadata: Mapping[str, Any] | None = None) -> None:
        """Store a memory. If the text is there already, the metadata is added to what it has."""
        await asyncio.to_thread(self._store_memories, [(content, metadata or {})])

    async def add_messages(self, messages: Sequence[Message], context: AddMessagesContext | None = None) -> None:  # noqa: ARG002 - required by the base class
        """Store the texts of messages, word for word."""
        await asyncio.to_thread(
            self._store_memories, [(text, {"role": role}) for role, text in _extract_texts(messages)]
        )

    def _search(self, query: str, count: int) -> list[DocumentHitView]:
        query_terms, min_score = extract_terms(query), SHARED_WORD_SHARE * self._min_score
        hits: list[DocumentHitView] = []
        offset, size = 0, min(count, SEARCH_LIMIT_MAX)
        while len(hits) < count and offset <= OFFSET_MAX:
            page = self._documents.search(query, top_k=size, offset=offset, min_score=min_score, questions_last=True)
            hits += [
                hit
                for hit in page
                if (hit.score or 0) >= self._min_score or query_terms & extract_terms(str(hit.value.get("text", "")))
            ]
            if len(page) < size:
                break
            offset, size = offset + size, min(4 * size, SEARCH_LIMIT_MAX)
        return hits[:count]

    def _store_memories(self, memories: Sequence[tuple[str, Mapping[str, Any]]]) -> None:
        values: dict[str, dict[str, Any]] = {}
        for text, metadata in memories:
            for number, piece in enumerate(document_texts({"text": text, "metadata": metadata}, "text")):
                values[_document_key(text) + (f"-{number}" if number else "")] = {"text": piece, "metadata": metadata}
        keys = list(values)
        for start in range(0, len(keys), SAFE_PAGE_SIZE):  # so that what is there fits into one answer
            while not self._try_merge({key: values[key] for key in keys[start : start + SAFE_PAGE_SIZE]}):
                pass

    def _try_merge(self, values: Mapping[str, Mapping[str, Any]]) -> bool:
        """Write documents, merging them into those with the same text; return False if one was changed concurrently."""
        try:
            results = check_results(self._documents.batch([{"get": {"key": key}} for key in values]))
            writes = [
                _build_merged_put(key, values[key], result.document)
                for key, result in zip(values, results, strict=True)
            ]
        except DeniedError:  # a key that only writes
            writes = [{"key": key, "value": value} for key, value in values.items()]
        try:
            check_results(self._documents.batch([{"put": {**write, "index": INDEXED_FIELDS}} for write in writes]))
        except ConflictError as error:
            if error.code != "document_changed":
                raise
            return False
        return True


def _build_merged_put(key: str, value: Mapping[str, Any], existing: DocumentView | None) -> dict[str, Any]:
    if existing is None:
        return {"key": key, "value": value, "if_index": 0}
    metadata = {**(existing.value.get("metadata") or {}), **value["metadata"]}
    return {"key": key, "value": {**value, "metadata": metadata}, "if_index": existing.index}


def _extract_texts(messages: Sequence[Message]) -> Iterator[tuple[str, str]]:
    for message in messages:
        text = "\n".join(part["text"] for part in message["content"] if "text" in part)
        if text.strip():
            yield message["role"], text


def _document_key(text: str) -> str:
    return sha256(text.encode()).hexdigest()[:32]
