"""What a broad context needs of the recall models in one process: their vectors of the query, and the stored ones of the messages.

A model ranks an owner's files or notes only once it has read all of them. For messages, COVERAGE_MIN is enough, and
erased ones do not count.
"""

import asyncio
from collections.abc import Collection, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from itertools import chain, groupby
from typing import Final

from engram.errors import ConfigError
from engram.events import RecallModelName
from engram.inference.pretrained.recall_model import (
    RECALL_MODELS,
    embed_compactly,
    encode_question,
    is_read_alike,
    load_recall_model,
)
from engram.inference.pretrained.sentence_model import QueryTokens, SentenceModel
from engram.observability.metrics import Metrics
from engram.projections.primary import recall_vectors
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import SessionRow
from engram.recall.index.recall_cache import RecallCache
from engram.recall.index.recall_vectors import NO_VECTORS, RECALL_SPACES, MessageVectors, RecallVectors
from engram.recall.models.question_cache import QuestionCache, SharedQuestions, build_question_key
from engram.recall.models.vector_demand import VectorDemand
from engram.recall.ranking import query_vectors
from engram.recall.ranking.query_vectors import (
    FAILED_REMOTE_EMBEDDINGS,
    QUERY_CHARS_MAX,
    RemoteEmbeddings,
)
from engram.util.cache_sizes import CACHE_SIZES

COVERAGE_MIN: Final = 0.75
"""A model ranks once this share of the messages outside the conversation is read. The others keep their built-in vectors."""

IDLE_S: Final = 60.0
"""After so long without a text, the memory of its weights is given back."""

_CacheKey = tuple[RecallModelName, tuple[int, ...]]


class RecallModel:
    """Embeds queries, and a few messages at a time. Only the event loop may use it. It downloads nothing."""

    def __init__(
        self, name: RecallModelName, reads: PrimaryReads, questions: SharedQuestions, metrics: Metrics
    ) -> None:
        self.name: Final = name
        self.passes: Final = metrics.recall_model_passes_total
        self._reads = reads
        self._questions = questions
        self._has_vectors = False
        self._checked_index: int | None = None
        self._model: SentenceModel | None = None
        self._load_lock = asyncio.Lock()
        self._idle_timer: asyncio.TimerHandle | None = None
        self._query_thread = ThreadPoolExecutor(1, "recall-query")
        self._message_thread = ThreadPoolExecutor(1, "recall-message")

    @property
    def is_loaded(self) -> bool:
        """Whether `load` has succeeded."""
        return self._model is not None

    async def has_vectors(self) -> bool:
        """Return whether this memory has had any vectors of the model."""
        applied_index = self._reads.applied_index
        if not self._has_vectors and self._checked_index != applied_index:
            if await self._reads.run_query(partial(recall_vectors.has_any, model=self.name), is_small=True):
                self._has_vectors = True
            self._checked_index = applied_index
        return self._has_vectors

    async def load(self) -> bool:
        """Load the model unless that is done; return whether this machine has it."""
        async with self._load_lock:
            if self._model is None:
                with suppress(ConfigError):
                    self._model = await asyncio.to_thread(load_recall_model, self.name, downloads=False)
                    self._model.release_memory()
        return self.is_loaded

    async def embed_query(self, query: str, tenant: str) -> RemoteEmbeddings:
        """Return the tokens of a query; degraded if the model is missing, or too slow."""
        if await self.load():
            with suppress(TimeoutError):
                tokens = await self._read_question(query[:QUERY_CHARS_MAX], tenant)
                return RemoteEmbeddings({}, {RECALL_SPACES[self.name]: tokens}, degraded=False)
        return FAILED_REMOTE_EMBEDDINGS

    async def read_ahead(self, chunk: str, tenant: str) -> None:
        """Read a message as the question that it may become, if that gives its vector, too. The model must be loaded."""
        if is_read_alike(self._use_model(), chunk):
            with suppress(TimeoutError):
                await self._read_question(chunk, tenant)

    async def embed_messages(self, chunks: Sequence[str]) -> list[bytes]:
        """Return the vectors to store. Queries do not wait for them. The model must be loaded."""
        self.passes.inc(len(chunks))
        return await asyncio.wrap_future(self._message_thread.submit(embed_compactly, self._use_model(), chunks))

    async def _read_question(self, text: str, tenant: str) -> QueryTokens:
        key = build_question_key(self.name, tenant, text)
        claim = await self._questions.claim(key)
        if claim.tokens is not None:
            return claim.tokens
        question = None
        try:
            async with asyncio.timeout(query_vectors.QUERY_EMBEDDING_TIMEOUT_S):
                question = await asyncio.wrap_future(
                    self._query_thread.submit(encode_question, self._use_model(), text)
                )
        finally:
            self._questions.hand_over(key, claim.generation, question)
        self.passes.inc()
        return question.tokens

    def _use_model(self) -> SentenceModel:
        """Return the model, and put off the release of its memory."""
        assert self._model is not None
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        self._idle_timer = asyncio.get_running_loop().call_later(IDLE_S, self._model.release_memory)
        return self._model


class RecallModels(RecallCache[_CacheKey, MessageVectors]):
    """Both models, and a cache of their vectors: by the keys of sessions that share an index. Only the event loop may use it."""

    def __init__(
        self, reads: PrimaryReads, cache_bytes_max: int, metrics: Metrics, main_questions: SharedQuestions | None = None
    ) -> None:
        """A frontend passes `main_questions`, and its own `questions` stay empty."""
        super().__init__(cache_bytes_max)
        self._reads = reads
        self.questions: Final = QuestionCache()
        self.demand: Final = VectorDemand()
        questions = main_questions or self.questions
        self.by_name: Final = {name: RecallModel(name, reads, questions, metrics) for name in RECALL_MODELS}

    def _compute_size_limit(self, cache_bytes_max: int) -> int:
        return CACHE_SIZES["model_vectors"].compute_bytes(cache_bytes_max)

    def _find_keys(self, session_keys: Collection[int]) -> Iterable[_CacheKey]:
        deleted = set(session_keys)
        return sorted({(model, keys) for model, keys in (*self._values, *self._builds) if not deleted.isdisjoint(keys)})

    async def list_in_use(self) -> list[RecallModelName]:
        """Return the models of which this memory has had vectors. MiniLM comes first: it is the better one for English."""
        return [name for name, model in self.by_name.items() if await model.has_vectors()]

    async def read_vectors(
        self,
        models: Sequence[RecallModelName],
        groups: Sequence[Sequence[SessionRow]],
        horizon: int,
        conversation_count: int,
    ) -> RecallVectors | None:
        """Return the vectors that the messages of these groups of sessions had at a log index; None if too few were read.

        They are of the first model that has enough, else of the one that has most.
        """
        sessions = list(chain.from_iterable(groups))
        total = await self._count_messages(sessions, [row.next_ordinal for row in sessions]) - conversation_count
        if total <= 0:
            return None
        candidates = []
        read_ends = [0] * len(sessions)  # by either model: the owners in a scope may have different ones
        for model in models:
            visible = [each.as_of(horizon) for each in await self._refresh(model, groups)]
            vectors = RecallVectors(model, [each for each in visible if each.message_count])
            if vectors.message_count >= COVERAGE_MIN * total:
                return vectors
            candidates.append(vectors)
            ends = [
                each.ends.get(row.session_key, 0) for each, group in zip(visible, groups, strict=True) for row in group
            ]
            read_ends = list(map(max, read_ends, ends, strict=False))
        best = max(candidates, key=lambda each: each.message_count)
        is_read = await self._count_messages(sessions, read_ends) >= COVERAGE_MIN * total
        return best if is_read and best.groups else None

    async def _refresh(self, model: RecallModelName, groups: Sequence[Sequence[SessionRow]]) -> list[MessageVectors]:
        """Return the vectors of each group, after one query for all that are not cached."""
        keys = [(model, tuple([row.session_key for row in group])) for group in groups]
        current = [NO_VECTORS if cached is None else cached for cached in map(self.get, keys)]
        positions = {
            row.session_key: position
            for position, group in enumerate(groups)
            for row in group
            if current[position].ends.get(row.session_key, 0) < row.next_ordinal
            or row.deletions  # edits count as those
        }
        if not positions:
            return current
        builds = {position: self._begin_build(keys[position]) for position in set(positions.values())}
        firsts = [
            (key, current[position].ends.get(key, 0), current[position].log_index)
            for key, position in positions.items()
        ]
        query = partial(recall_vectors.read_message_vectors, model=model, firsts=firsts)
        found = await self._reads.run_query(query, is_small=True)
        for position, rows in groupby(found, lambda row: positions[row[0]]):
            current[position] = vectors = current[position].extend(list(rows))
            self._keep(keys[position], builds[position], vectors, vectors.size_bytes, groups[0][0].tenant)
        return current

    async def _count_messages(self, sessions: Sequence[SessionRow], ends: Sequence[int]) -> int:
        """Return how many messages the sessions have, each before its ordinal in `ends`. Erased ones do not count."""
        count = 0
        bounds: list[tuple[int, int]] = []
        for row, end in zip(sessions, ends, strict=True):
            if row.deletions:
                bounds.append((row.session_key, end))
            else:
                count += end
        if bounds:
            query = partial(recall_vectors.count_messages_before, bounds=bounds)
            count += await self._reads.run_query(query, is_small=True)
        return count
