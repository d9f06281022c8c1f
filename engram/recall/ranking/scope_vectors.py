"""The vectors of all sessions of a scope in one table. Pure."""

from collections.abc import Iterable, Sequence
from itertools import accumulate, groupby, pairwise
from typing import Final

import numpy as np

from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.index.embedding_spaces import MultiModelVectors, VectorsBySpace
from engram.recall.index.protocol import VectorIndex
from engram.recall.index.vectors import QuantizedVectors, Similarities
from engram.recall.ranking.scope_rows import Booleans
from engram.recall.ranking.search_keys import KEY_SPACE

SMALL_ROWS: Final = 2_048
"""In a scope of up to so many rows it takes less time to copy all vectors than to work on those of each session."""

SMALL_TABLE_VECTORS: Final = 1_024

SESSION_ROWS_MAX: Final = 64
MERGED_ROWS_MAX: Final = 16_384
"""Sessions are merged up to this mean size, and this total."""


class ScopeVectors:
    """A `VectorIndex` of so many rows."""

    def __init__(self, size: int, by_space: dict[EmbeddingSpace, QuantizedVectors | None]) -> None:
        self._size = size
        self._vectors: Final = MultiModelVectors({space: each for space, each in by_space.items() if each is not None})

    def __len__(self) -> int:
        return self._size

    def compute_similarities(self, query: VectorsBySpace, into: Similarities) -> None:
        self._vectors.compute_similarities(query, into)

    def vectors_in_space(self, space: EmbeddingSpace) -> QuantizedVectors | None:
        return self._vectors.for_space(space)


def merge_small_sessions(indexes: Sequence[VectorIndex], spaces: Iterable[EmbeddingSpace]) -> Sequence[VectorIndex]:
    """Return the vectors of many small sessions as one index: a step for each of them takes longer than the copy."""
    size = sum(map(len, indexes))
    if len(indexes) == 1 or size > min(SESSION_ROWS_MAX * len(indexes), MERGED_ROWS_MAX):
        return indexes
    return [ScopeVectors(size, {space: gather_vectors(indexes, space, None) for space in spaces})]


def overlay_recall_vectors(
    indexes: Sequence[VectorIndex], space: EmbeddingSpace, tables: Sequence[QuantizedVectors], conversation: Booleans
) -> Sequence[ScopeVectors]:
    """Return the recall model's vectors, and the built-in ones of the rows that lack them.

    Such a row of the `conversation` gets none: the question is always new, and should not make the scope one of two models.
    """
    lacks_vector = ~conversation
    tables = _join_small_tables([table for table in tables if len(table.owners)]) or tables[:1]
    for table in tables:
        lacks_vector[table.owners] = False
    builtin = gather_vectors(indexes, KEY_SPACE, lacks_vector) if lacks_vector.any() else None
    bounds = pairwise([0, *(int(table.owners[0]) for table in tables[1:]), len(lacks_vector)])
    return [
        ScopeVectors(end - start, {space: table.cut(start, end), KEY_SPACE: builtin and builtin.cut(start, end)})
        for table, (start, end) in zip(tables, bounds, strict=True)
    ]


def _join_small_tables(tables: Sequence[QuantizedVectors]) -> list[QuantizedVectors]:
    """Copying a small table takes less time than a step of its own."""
    joined: list[QuantizedVectors] = []
    for is_small, group in groupby(tables, lambda table: len(table.owners) <= SMALL_TABLE_VECTORS):
        if is_small:
            joined.append(QuantizedVectors._make(map(np.concatenate, zip(*group, strict=True))))
        else:
            joined += group
    return joined


def gather_vectors(
    indexes: Sequence[VectorIndex], space: EmbeddingSpace, needed: Booleans | None
) -> QuantizedVectors | None:
    """Return the vectors of the needed rows, or of all, with rows counted through the scope."""
    starts = list(accumulate(map(len, indexes), initial=0))
    numbers = (
        range(len(indexes)) if needed is None else np.logical_or.reduceat(needed, starts[:-1]).nonzero()[0].tolist()
    )
    parts = [
        (chunks, starts[each]) for each in numbers if (chunks := indexes[each].vectors_in_space(space)) is not None
    ]
    if needed is not None and len(needed) > min(SMALL_ROWS, SESSION_ROWS_MAX * len(parts)):
        parts = [(_take(chunks, needed[start:][chunks.owners]), start) for chunks, start in parts]
    if not parts:
        return None
    tables, offsets = zip(*parts, strict=True)
    values, scales, owners = tables[0] if len(tables) == 1 else map(np.concatenate, zip(*tables, strict=True))
    vectors = QuantizedVectors(values, scales, owners + np.array(offsets).repeat([len(each.owners) for each in tables]))
    vectors = vectors if needed is None else _take(vectors, needed[vectors.owners])
    return vectors if len(vectors.owners) else None


def take_first_vectors(vectors: QuantizedVectors) -> QuantizedVectors:
    """Return the first vector of each row."""
    return _take(vectors, np.diff(vectors.owners, prepend=-1) != 0)


def _take(vectors: QuantizedVectors, is_kept: Booleans) -> QuantizedVectors:
    (kept,) = is_kept.nonzero()
    return vectors if len(kept) == len(is_kept) else QuantizedVectors._make(each.take(kept, axis=0) for each in vectors)
