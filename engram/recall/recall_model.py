"""What a broad context needs of the recall models in one process: their vectors of the query, and the stored ones of the messages.

A model ranks an owner's files or notes only once it has read all of them. For messages, COVERAGE_MIN is enough, and
erased ones do not count.
"""

import asyncio
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain, groupby
from typing import Final

from engram.errors import ConfigError
from engram.events import RecallModelName
from engram.inference.pretrained.embedder import PretrainedEmbedder
from engram.inference.pretrained.recall_model import RECALL_MODELS, load_recall_model, pool_compactly
from engram.projections.primary import recall_vectors
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import SessionRow
from engram.recall.caches import RecallCache
from engram.recall.index.recall_vectors import NO_VECTORS, RECALL_SPACES, MessageVectors, RecallVectors
from engram.recall.ranking.query_vectors import FAILED_REMOTE_EMBEDDINGS, QueryEmbedder, RemoteEmbeddings

COVERAGE_MIN: Final = 0.75
"""A model ranks once this share of the messages outside the conversation is read. The others keep their built-in vectors."""

IDLE_S: Final = 60.0
"""After so long without a query, the memory of its weights is given back."""

CACHE_SHARE: Final = 2
"""The limit of recall index memory divided by this is the limit for its vectors."""

_CacheKey = tuple[RecallModelName, tuple[int, ...]]


class RecallModel:
    """Embeds queries. Only the event loop may use it. It downloads nothing."""

    def __init__(self, name: RecallModelName, reads: PrimaryReads) -> None:
        self.name: Final = name
        self._reads = reads
        self._has_vectors = False
        self._embedder: PretrainedEmbedder | None = None
        self._load_lock = asyncio.Lock()
        self._idle_timer: asyncio.TimerHandle | None = None
        self.queries: Final = QueryEmbedder([])

    async def has_vectors(self) -> bool:
        """Return whether this memory has had any vectors of the model."""
        if not self._has_vectors:
            self._has_vectors = await self._reads.run_query(
                partial(recall_vectors.has_any, model=self.name), is_small=True
            )
        return self._has_vectors

    async def load(self) -> bool:
        """Load the model unless that is done; return whether this machine has it."""
        async with self._load_lock:
            if self._embedder is None:
                with suppress(ConfigError):
                    model = await asyncio.to_thread(load_recall_model, self.name, downloads=False)
                    self._embedder = PretrainedEmbedder(model)
                    self._embedder.release_memory()
                    self.queries.set_embedders([self._embedder])
        return self._embedder is not None

    async def embed_query(self, query: str, tenant: str) -> RemoteEmbeddings:
        """Return the tokens of a query; degraded if the model is missing, or too slow."""
        if not await self.load() or self._embedder is None:
            return FAILED_REMOTE_EMBEDDINGS
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        self._idle_timer = asyncio.get_running_loop().call_later(IDLE_S, self._embedder.release_memory)
        return await self.queries.embed_remotely(query, tenant)

    def find_query_vector(self, text: str, tenant: str) -> bytes | None:
        """Return the vector to store for a text that was a query lately, as a user's message is for its prompt."""
        tokens = self.queries.get_cached_tokens(RECALL_SPACES[self.name], text, tenant)
        return None if tokens is None else pool_compactly(tokens)


class RecallModels(RecallCache[_CacheKey, MessageVectors]):
    """Both models, and a cache of their vectors: by the keys of sessions that share an index. Only the event loop may use it."""

    def __init__(self, reads: PrimaryReads, cache_bytes_max: int) -> None:
        super().__init__(cache_bytes_max)
        self._reads = reads
        self.by_name: Final = {name: RecallModel(name, reads) for name in RECALL_MODELS}

    def _compute_size_limit(self, cache_bytes_max: int) -> int:
        return cache_bytes_max // CACHE_SHARE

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
            read_ends = list(map(max, read_ends, ends))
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
        }
        if not positions:
            return current
        builds = {position: self._begin_build(keys[position]) for position in set(positions.values())}
        firsts = [(key, current[position].ends.get(key, 0)) for key, position in positions.items()]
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
