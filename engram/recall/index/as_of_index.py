"""A session's recall index at an earlier log index: the current one without what came later."""

from collections.abc import Collection, Hashable, Sequence
from functools import cached_property

import numpy as np
import numpy.typing as npt

from engram.projections.as_of.reads import Cut
from engram.projections.primary.rows import Space
from engram.recall.index.embedding_spaces import SpaceVectors, Towards
from engram.recall.index.postings import Matches
from engram.recall.index.protocol import Index
from engram.recall.index.session import SPEAKERS_MAX, Episodes, IndexRows, SessionIndex, Uint32s, tables, turns_of
from engram.recall.index.vectors import Chunks, Similarities
from engram.recall.text.neighbour_turns import TalkTurns


def as_it_was(index: SessionIndex, cut: Cut) -> Index:
    """Return `index` limited to the state of `cut`; a view, which is stale when `index` changes."""
    size = int(index.rows.ordinals.searchsorted(cut.next_ordinal))
    return index if size == len(index) and not cut.hidden else PastIndex(index, cut, size)


class PastIndex:
    """The first rows of an index, with the vectors that they had."""

    def __init__(self, index: SessionIndex, cut: Cut, size: int) -> None:
        self._index = index
        self._cut = cut
        self._size = size
        self._rows = IndexRows._make(array[:size] for array in index.rows)

    def __len__(self) -> int:
        return self._size

    @property
    def generation(self) -> Hashable:
        return self._index.generation, self._size

    @property
    def rows(self) -> IndexRows:
        return self._rows

    @property
    def speakers(self) -> Collection[str]:
        numbers = self._rows.speakers
        named = numbers[numbers < SPEAKERS_MAX]
        return list(self._index.speakers)[: int(named.max()) + 1 if len(named) else 0]

    @property
    def episodes(self) -> Episodes:
        numbers = self._index.episodes.numbers[: self._size]
        return Episodes(numbers, np.bincount(numbers, self._rows.lengths).astype(np.int64))

    @property
    def turns(self) -> TalkTurns:
        return turns_of(self._rows)

    def matches(self, query: Uint32s) -> Matches:
        found = self._index.matches(query)
        there = found.rows < self._size
        return Matches._make(array[there] for array in found)

    def compare(self, query: Towards, into: Similarities) -> None:
        self._vectors.compare(query, into)

    def vectors_of(self, space: Space) -> Chunks | None:
        return self._vectors.of(space)

    @cached_property
    def _vectors(self) -> SpaceVectors:
        table = SpaceVectors({space: self._held(chunks) for space, chunks in self._index.chunks.items()})
        self._give_earlier(table)
        return table

    def _held(self, chunks: Chunks) -> Chunks:
        # Exactly the rows of that time: sums over other blocks are rounded differently, and among equal rows the recipe
        # takes a rounding error for a difference.
        numbers, scales, owners = chunks
        end = int(owners.searchsorted(self._size))
        held = Chunks(numbers[:end], scales[:end], owners[:end])
        if not self._cut.hidden:
            return held
        stays = ~np.isin(held.owners, self._places(self._cut.hidden)[0])
        return Chunks(held.numbers[stays], held.scales[stays], held.owners[stays])

    def spoken_by(self, name: str) -> npt.NDArray[np.bool_]:
        return self._index.spoken_by(name)[: self._size]

    def _give_earlier(self, table: SpaceVectors) -> None:
        """Add to `table` the earlier vectors of the rows whose vectors were replaced since."""
        for space, ordinals, vectors in tables(self._cut.vectors):
            places, there = self._places(ordinals.tolist())
            table.replace(space, vectors[there], places)

    def _places(self, ordinals: Sequence[int]) -> tuple[npt.NDArray[np.integer], npt.NDArray[np.bool_]]:
        """Return the rows of messages, and which of the messages have one: one may have been deleted a moment ago."""
        wanted = np.array(ordinals, np.uint32)
        places = self._rows.ordinals.searchsorted(wanted)
        there = places < self._size
        there[there] = self._rows.ordinals[places[there]] == wanted[there]
        return places[there], there
