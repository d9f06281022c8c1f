"""Removes rows from a recall index, without reading any text again.

The result equals, byte for byte, an index built from the other rows alone. To replace a row, remove it and fold its successor, which has a
new ordinal above all others.
"""

from collections.abc import Collection
from typing import Any

import numpy as np
import numpy.typing as npt

from engram.recall.index.postings import UINT16_ROWS_MAX, SealedPostings
from engram.recall.index.session import (
    EPISODE_GAP_MS,
    EPISODE_ROWS_MAX,
    SPEAKERS_MAX,
    STARTS_EPISODE,
    IndexRows,
    Numbers,
    SessionIndex,
)
from engram.recall.index.vectors import QuantizedVectors


def remove_rows(index: SessionIndex, ordinals: Collection[int]) -> SessionIndex | None:
    """Return an index without the rows with these ordinals: `index` itself if it has none of them, else one that shares no memory with it.

    None: the index must be rebuilt, since a speaker who was left unnamed (SPEAKERS_MAX) would now get a number.
    """
    rows = index.rows
    removed_rows = _find_positions(np.fromiter(ordinals, np.uint32, len(ordinals)), rows.ordinals)
    if not len(removed_rows):
        return index
    remaining = IndexRows._make(np.delete(array, removed_rows) for array in rows)
    renumbered = _renumber_speakers(remaining.speakers)
    if renumbered is None:
        return None
    numbers, order = renumbered
    names = list(index.speakers)
    positions = np.arange(len(rows.ordinals))
    new_row_numbers = positions - removed_rows.searchsorted(positions)
    return SessionIndex(
        remaining._replace(speakers=numbers, flags=_recompute_episode_flags(remaining)),
        _remove_from_postings(index.seal_postings(), removed_rows, new_row_numbers),
        {space: _remove_from_vectors(chunks, removed_rows, new_row_numbers) for space, chunks in index.chunks.items()},
        [names[number] for number in order if number < SPEAKERS_MAX],
    )


def retain_rows(index: SessionIndex, ordinals: npt.NDArray[np.uint32]) -> SessionIndex | None:
    """Return an index with only the rows with these ordinals; otherwise like `remove_rows`."""
    indexed = index.rows.ordinals
    return remove_rows(index, indexed[~np.isin(indexed, ordinals)].tolist())


def _find_positions(targets: npt.NDArray[Any], array: npt.NDArray[Any]) -> Numbers:
    """Return the positions in `array` that hold one of `targets`."""
    positions: Numbers = np.flatnonzero(np.isin(array, targets))
    return positions


def _remove_from_postings(sealed: SealedPostings, removed_rows: Numbers, new_row_numbers: Numbers) -> SealedPostings:
    positions = _find_positions(removed_rows, sealed.rows)
    offsets = sealed.offsets - positions.searchsorted(sealed.offsets)
    has_postings = np.diff(offsets) > 0
    rows = np.delete(sealed.rows, positions)
    is_wide = new_row_numbers[rows.max(initial=0)] >= UINT16_ROWS_MAX
    numbers: Numbers = new_row_numbers.astype(np.uint32 if is_wide else np.uint16)
    return SealedPostings(
        sealed.terms[has_postings],
        np.append([0], offsets[1:][has_postings]).astype(np.uint32),
        numbers.take(rows),
        np.delete(sealed.counts, positions),
    )


def _remove_from_vectors(chunks: QuantizedVectors, removed_rows: Numbers, new_row_numbers: Numbers) -> QuantizedVectors:
    positions = _find_positions(removed_rows, chunks.owners)
    return QuantizedVectors(
        np.delete(chunks.numbers, positions, axis=0),
        np.delete(chunks.scales, positions),
        new_row_numbers[np.delete(chunks.owners, positions)].astype(np.uint32),
    )


def _renumber_speakers(speakers: npt.NDArray[np.uint16]) -> tuple[npt.NDArray[np.uint16], list[int]] | None:
    """Number speakers by their first row, as folding does; also return their old numbers in the new order.

    None: an unnamed speaker is now among the first SPEAKERS_MAX, and so would have a name.
    """
    distinct, firsts = np.unique(speakers, return_index=True)
    order = distinct[firsts.argsort()].tolist()
    if SPEAKERS_MAX in order[:SPEAKERS_MAX]:
        return None
    numbers = np.zeros(SPEAKERS_MAX + 1, np.uint16)
    numbers[order] = np.arange(len(order))
    return numbers[speakers], order


def _recompute_episode_flags(rows: IndexRows) -> npt.NDArray[np.uint32]:
    """Return the flags with the episodes that folding would begin: after a pause, and after EPISODE_ROWS_MAX rows without one."""
    positions = np.arange(len(rows.whens_ms))
    pauses = np.abs(np.diff(rows.whens_ms, prepend=rows.whens_ms[:1])) > EPISODE_GAP_MS
    since = positions - np.maximum.accumulate(np.where(pauses, positions, 0))
    starts = np.where(since % EPISODE_ROWS_MAX == 0, STARTS_EPISODE, 0)
    flags: npt.NDArray[np.uint32] = (rows.flags & ~np.uint32(STARTS_EPISODE)) | starts.astype(np.uint32)
    return flags
