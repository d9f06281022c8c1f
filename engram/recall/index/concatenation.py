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
    *starts, row_count = accumulate(map(len, indexes), initial=0)
    rows = IndexRows._make(map(np.concatenate, zip(*(index.rows for index in indexes), strict=True)))
    vectors: defaultdict[EmbeddingSpace, list[QuantizedVectors]] = defaultdict(list)
    for index, start in zip(indexes, starts, strict=True):
        for space, chunks in index.chunks.items():
            vectors[space].append(chunks._replace(owners=chunks.owners + np.uint32(start)))
    return SessionIndex(
        rows._replace(ordinals=np.arange(row_count, dtype=np.uint32)),
        _concatenate_postings([index.seal_postings() for index in indexes], starts, row_count),
        {
            space: QuantizedVectors._make(map(np.concatenate, zip(*parts, strict=True)))
            for space, parts in vectors.items()
        },
        list(indexes[0].speakers),
    )


def _concatenate_postings(parts: Sequence[SealedPostings], starts: Sequence[int], row_count: int) -> SealedPostings:
    """Sort the terms of all parts, and move each term's run of postings as a whole: there are far fewer terms than postings."""
    row_type = np.uint16 if row_count <= UINT16_ROWS_MAX else np.uint32
    rows = np.concatenate([part.rows.astype(row_type) + start for part, start in zip(parts, starts, strict=True)])
    counts = np.concatenate([part.counts for part in parts])
    terms = np.concatenate([part.terms for part in parts])
    sizes = np.concatenate([np.diff(part.offsets) for part in parts]).astype(np.intp)
    order = terms.argsort(kind="stable")
    old_ends, terms, sizes = sizes.cumsum()[order], terms[order], sizes[order]
    ends = sizes.cumsum()
    positions = np.arange(len(rows)) + (old_ends - ends).repeat(sizes)
    is_last = np.ones(len(terms), np.bool_)
    is_last[:-1] = terms[1:] != terms[:-1]
    offsets = np.append(0, ends[is_last]).astype(np.uint32)
    return SealedPostings(terms[is_last], offsets, rows[positions], counts[positions])
