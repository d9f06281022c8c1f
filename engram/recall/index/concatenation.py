"""Joins recall indexes, without reading any text again."""

from collections import defaultdict
from collections.abc import Sequence
from itertools import accumulate

import numpy as np

from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.index.postings import UINT16_ROWS_MAX, SealedPostings
from engram.recall.index.session import IndexRows, SessionIndex
from engram.recall.index.vectors import QuantizedVectors


def concatenate_indexes(indexes: Sequence[SessionIndex]) -> SessionIndex:
    """Return an index with the rows of all, in order. There is at least one; all have the same speakers, and number their rows from 0."""
    if len(indexes) == 1:
        return indexes[0]
    rows = concatenate_rows(indexes)
    return SessionIndex(
        rows._replace(ordinals=np.arange(len(rows.ordinals), dtype=np.uint32)),
        concatenate_postings(indexes),
        concatenate_vectors(indexes),
        list(indexes[0].speakers),
    )


def concatenate_rows(indexes: Sequence[SessionIndex]) -> IndexRows:
    """Return the columns of all."""
    return IndexRows._make(map(np.concatenate, zip(*(index.rows for index in indexes), strict=True)))


def concatenate_vectors(indexes: Sequence[SessionIndex]) -> dict[EmbeddingSpace, QuantizedVectors]:
    """Return the vectors of all, with the rows counted through."""
    tables: defaultdict[EmbeddingSpace, list[QuantizedVectors]] = defaultdict(list)
    for index, start in zip(indexes, accumulate(map(len, indexes), initial=0), strict=False):
        for space, (numbers, scales, owners) in index.chunks.items():
            tables[space].append(QuantizedVectors(numbers, scales, owners + np.uint32(start)))
    return {
        space: QuantizedVectors._make(map(np.concatenate, zip(*parts, strict=True))) for space, parts in tables.items()
    }


def concatenate_postings(indexes: Sequence[SessionIndex]) -> SealedPostings:
    """Sort the terms of all, and move each term's run of postings as a whole: there are fewer terms than postings."""
    parts = [index.seal_postings() for index in indexes]
    *starts, row_count = accumulate(map(len, indexes), initial=0)
    terms, _, rows, counts = map(np.concatenate, zip(*parts, strict=True))
    rows = rows + np.array(starts, np.uint32).repeat([len(part.rows) for part in parts])
    rows = rows.astype(np.uint16 if row_count <= UINT16_ROWS_MAX else np.uint32)
    sizes = np.concatenate([part.offsets[1:] - part.offsets[:-1] for part in parts]).astype(np.intp)
    # Each term and its place in one number: a plain sort takes a fraction of the time of a stable one.
    order = np.sort(terms.astype(np.uint64) << 32 | np.arange(len(terms), dtype=np.uint64)).astype(np.uint32)
    old_ends, terms, sizes = sizes.cumsum()[order], terms[order], sizes[order]
    ends = sizes.cumsum()
    positions = np.arange(len(rows)) + (old_ends - ends).repeat(sizes)
    is_last = np.ones(len(terms), np.bool_)
    is_last[:-1] = terms[1:] != terms[:-1]
    offsets = np.append([0], ends[is_last]).astype(np.uint32)
    return SealedPostings(terms[is_last], offsets, rows[positions], counts[positions])
