"""Removes rows from a recall index, without reading any text again.

The result equals, byte for byte, an index built from the other rows alone. To replace a row, remove it and fold its successor, which has a
new ordinal above all others.
"""

from collections.abc import Collection
from typing import Any

import numpy as np
import numpy.typing as npt

from engram.recall.index.postings import NARROW_ROWS, Sealed
from engram.recall.index.session import (
    EPISODE_GAP_MS,
    EPISODE_ROWS_MAX,
    SPEAKERS_MAX,
    STARTS_EPISODE,
    IndexRows,
    Numbers,
    SessionIndex,
)
from engram.recall.index.vectors import Chunks


def without(index: SessionIndex, ordinals: Collection[int]) -> SessionIndex | None:
    """Return an index without the rows with these ordinals: `index` itself if it has none of them, else one that shares no memory with it.

    None: the index must be rebuilt, since a speaker who was left unnamed (SPEAKERS_MAX) would now get a number.
    """
    rows = index.rows
    gone = _places_of(np.fromiter(ordinals, np.uint32, len(ordinals)), rows.ordinals)
    if not len(gone):
        return index
    left = IndexRows._make(np.delete(array, gone) for array in rows)
    speaking = _in_order(left.speakers)
    if speaking is None:
        return None
    numbers, order = speaking
    names = list(index.speakers)
    places = np.arange(len(rows.ordinals))
    moved = places - gone.searchsorted(places)
    return SessionIndex(
        left._replace(speakers=numbers, flags=_flags_left(left)),
        _postings_left(index.sealed(), gone, moved),
        {space: _chunks_left(chunks, gone, moved) for space, chunks in index.chunks.items()},
        [names[number] for number in order if number < SPEAKERS_MAX],
    )


def only(index: SessionIndex, ordinals: npt.NDArray[np.uint32]) -> SessionIndex | None:
    """Return an index with only the rows with these ordinals; otherwise like `remove_rows`."""
    own = index.rows.ordinals
    return without(index, own[~np.isin(own, ordinals)].tolist())


def _places_of(wanted: npt.NDArray[Any], among: npt.NDArray[Any]) -> Numbers:
    """Return the positions in `array` that hold one of `targets`."""
    places: Numbers = np.flatnonzero(np.isin(among, wanted))
    return places


def _postings_left(sealed: Sealed, gone: Numbers, moved: Numbers) -> Sealed:
    places = _places_of(gone, sealed.rows)
    offsets = sealed.offsets - places.searchsorted(sealed.offsets)
    stays = np.diff(offsets) > 0
    rows = np.delete(sealed.rows, places)
    is_wide = moved[rows.max(initial=0)] >= NARROW_ROWS
    numbers: Numbers = moved.astype(np.uint32 if is_wide else np.uint16)
    return Sealed(
        sealed.terms[stays],
        np.append(0, offsets[1:][stays]).astype(np.uint32),
        numbers.take(rows),
        np.delete(sealed.counts, places),
    )


def _chunks_left(chunks: Chunks, gone: Numbers, moved: Numbers) -> Chunks:
    places = _places_of(gone, chunks.owners)
    return Chunks(
        np.delete(chunks.numbers, places, axis=0),
        np.delete(chunks.scales, places),
        moved[np.delete(chunks.owners, places)].astype(np.uint32),
    )


def _in_order(speakers: npt.NDArray[np.uint16]) -> tuple[npt.NDArray[np.uint16], list[int]] | None:
    """Number speakers by their first row, as folding does; also return their old numbers in the new order.

    None: an unnamed speaker is now among the first SPEAKERS_MAX, and so would have a name.
    """
    there, firsts = np.unique(speakers, return_index=True)
    order = there[firsts.argsort()].tolist()
    if SPEAKERS_MAX in order[:SPEAKERS_MAX]:
        return None
    numbers = np.zeros(SPEAKERS_MAX + 1, np.uint16)
    numbers[order] = np.arange(len(order))
    return numbers[speakers], order


def _flags_left(rows: IndexRows) -> npt.NDArray[np.uint8]:
    """Return the flags with the episodes that folding would begin: after a pause, and after EPISODE_ROWS_MAX rows without one."""
    places = np.arange(len(rows.whens_ms))
    pauses = np.abs(np.diff(rows.whens_ms, prepend=rows.whens_ms[:1])) > EPISODE_GAP_MS
    since = places - np.maximum.accumulate(np.where(pauses, places, 0))
    starts = np.where(since % EPISODE_ROWS_MAX == 0, STARTS_EPISODE, 0)
    flags: npt.NDArray[np.uint8] = (rows.flags & ~np.uint8(STARTS_EPISODE)) | starts.astype(np.uint8)
    return flags
