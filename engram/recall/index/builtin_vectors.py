"""Vectors for texts that have none in the log: documents, facts, statements and notes.

They are made when a search first needs them, and always by the built-in model: it is fast enough for that, and sends no text away.
"""

from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np

from engram.inference import builtin_embedder
from engram.inference.embedder import LocalEmbedder
from engram.projections.primary.rows import EmbeddingSpace, VectorRow
from engram.recall.index.embedding_spaces import VectorsBySpace
from engram.recall.index.index_thread import IndexThread

BUILTIN_SPACE: Final = EmbeddingSpace(builtin_embedder.MODEL, builtin_embedder.DIMENSION)


class LazyBuiltinEmbedder:
    """Loads the built-in model when it is first needed."""

    def __init__(self, thread: IndexThread) -> None:
        self._thread = thread
        self._embedder: LocalEmbedder | None = None

    async def load(self) -> LocalEmbedder:
        """Return the embedder."""
        if self._embedder is None:
            self._embedder = await self._thread.run([], builtin_embedder.get_builtin_embedder)
        return self._embedder


def embed_rows(texts: Mapping[int, Sequence[str]], embedder: LocalEmbedder) -> list[VectorRow]:
    """Return a vector for each text of each row; `texts` are by the ordinals of the rows."""
    parts = [(ordinal, text) for ordinal, row_texts in texts.items() for text in row_texts]
    embeddings = embedder.embed([text for _, text in parts]).astype("<f2") if parts else np.empty((0, 0), "<f2")
    return [
        VectorRow(ordinal, position, position + 1, vector.tobytes(), builtin_embedder.MODEL)
        for position, ((ordinal, _), vector) in enumerate(zip(parts, embeddings, strict=True))
    ]


def embed_query(embedder: LocalEmbedder, query: str, weights: Mapping[str, float]) -> VectorsBySpace:
    """Return the vector of a query whose words have these weights; none if it has no words."""
    return {EmbeddingSpace(embedder.model, embedder.dimension): embedder.embed_query(weights, query)} if weights else {}
