"""Vectors of several embedding models, while messages are moved from one model to another.

Vectors of different models cannot be compared. So each row has the vectors of one model, the query has one vector of each
model, and a row is compared with the query's vector of its own model. Models differ in how near similar texts are:
`common_scale` corrects that.
"""

import math
from collections.abc import Mapping
from typing import Final

import numpy as np
import numpy.typing as npt

from engram.projections.primary.rows import Space
from engram.recall.index.vectors import Chunks, Floats, Numbers, RowVectors, Similarities

UNNAMED: Final = ""
"""The model of vectors whose model is not given."""

DRAWN_ROWS: Final = 8
"""A model's mean and deviation are computed as if it had this many additional average rows. Otherwise the first row that was
re-embedded would be its own mean, and count as average whatever it says.
"""

DEVIATIONS_MAX: Final = 4.0
"""Limit for rows of several models: without it one outlier would make all others alike."""

Towards = Mapping[Space, Floats]
"""A query's vectors, L2-normalized: one for each model that responded."""


def by_space(vectors: Towards | Floats | None) -> Towards:
    """Return vectors by model; a single one is of the unnamed model."""
    if vectors is None:
        return {}
    return vectors if isinstance(vectors, Mapping) else {Space(UNNAMED, len(vectors)): vectors}


class SpaceVectors:
    """The vectors of one session's rows, by model. A row is in one space at most."""

    def __init__(self, parts: Mapping[Space, Chunks]) -> None:
        self._parts = {space: RowVectors(chunks) for space, chunks in parts.items()}

    @property
    def parts(self) -> dict[Space, Chunks]:
        """All vectors by space, in an order that does not depend on that of the writes; not to be written to.

        Spaces without vectors are left out, so that the result does not depend on whether they were ever used.
        """
        parts = ((space, self._parts[space].chunks) for space in sorted(self._parts))
        return {space: chunks for space, chunks in parts if len(chunks.owners)}

    @property
    def size_bytes(self) -> int:
        """Memory held."""
        return sum(vectors.size_bytes for vectors in self._parts.values())

    def of(self, space: Space) -> Chunks | None:
        """Return the vectors of one space, if there are any."""
        vectors = self._parts.get(space)
        return None if vectors is None else vectors.chunks

    def replace(self, space: Space, vectors: Floats, owners: Numbers) -> None:
        """Give rows their vectors of `space`, in place of those they had of any."""
        if not len(owners):
            return
        for other in [other for other in self._parts if other != space]:
            self._parts[other].drop(owners)
            if not len(self._parts[other].chunks.owners):
                del self._parts[other]
        if space not in self._parts:
            self._parts[space] = RowVectors.empty(space.dimension)
        self._parts[space].replace(vectors, owners)

    def compare(self, query: Towards, into: Similarities) -> None:
        """Write each row's best cosine with the query's vector of the same model to the row's position in `into`."""
        for number, space in enumerate(sorted(query)):
            if space in self._parts:
                self._parts[space].compare(query[space], into, number)


def common_scale(similarities: Similarities) -> Floats:
    """Return a similarity to the query that is comparable between rows of different models; 0 for rows without a vector.

    With one model it is the cosine itself. Else it is the distance from the model's mean, in the model's standard
    deviations.
    """
    cosines, known, spaces = similarities
    if not np.count_nonzero(spaces):
        return cosines
    numbers = np.unique(spaces[known])
    if len(numbers) == 1:
        return cosines
    values = cosines.astype(np.float64)
    mean, variance = _moments(values[known])
    scaled = np.zeros(len(values))
    for number in numbers:
        own = known & (spaces == number)
        count = int(np.count_nonzero(own))
        own_mean = (float(values[own].sum()) + DRAWN_ROWS * mean) / (count + DRAWN_ROWS)
        spread = float(np.square(values[own] - own_mean).sum())
        deviation = math.sqrt((spread + DRAWN_ROWS * variance) / (count + DRAWN_ROWS))
        if deviation > 0:
            scaled[own] = np.clip((values[own] - own_mean) / deviation, -DEVIATIONS_MAX, DEVIATIONS_MAX)
    return scaled.astype(np.float32)


def _moments(values: npt.NDArray[np.float64]) -> tuple[float, float]:
    mean = float(values.sum()) / len(values)
    return mean, float(np.square(values - mean).sum()) / len(values)
