"""Vectors of several embedding models, while messages are moved from one model to another.

Vectors of different models cannot be compared. So each row has the vectors of one model, the query has one vector of each
model, and a row is compared with the query's vector of its own model. Models differ in how near similar texts are:
`normalize_across_models` corrects that.
"""

import math
from collections.abc import Mapping
from typing import Final

import numpy as np
import numpy.typing as npt

from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.index.vectors import Floats, Numbers, QuantizedVectors, RowVectors, Similarities

UNNAMED_MODEL: Final = ""
"""The model of vectors whose model is not given."""

PRIOR_ROWS: Final = 8
"""A model's mean and deviation are computed as if it had this many additional average rows. Otherwise the first row that was
re-embedded would be its own mean, and count as average whatever it says.
"""

DEVIATIONS_MAX: Final = 4.0
"""Limit for rows of several models: without it one outlier would make all others alike."""

VectorsBySpace = Mapping[EmbeddingSpace, Floats]
"""A query's vectors, L2-normalized: one for each model that responded."""


def to_vectors_by_space(vectors: VectorsBySpace | Floats | None) -> VectorsBySpace:
    """Return vectors by model; a single one is of the unnamed model."""
    if vectors is None:
        return {}
    return vectors if isinstance(vectors, Mapping) else {EmbeddingSpace(UNNAMED_MODEL, len(vectors)): vectors}


class MultiModelVectors:
    """The vectors of one session's rows, by model. A row is in one space at most."""

    def __init__(self, parts: Mapping[EmbeddingSpace, QuantizedVectors]) -> None:
        self._by_space = {space: RowVectors(chunks) for space, chunks in parts.items()}

    @property
    def by_space(self) -> dict[EmbeddingSpace, QuantizedVectors]:
        """All vectors by space, in an order that does not depend on that of the writes; not to be written to.

        Spaces without vectors are left out, so that the result does not depend on whether they were ever used.
        """
        parts = ((space, self._by_space[space].chunks) for space in sorted(self._by_space))
        return {space: chunks for space, chunks in parts if len(chunks.owners)}

    @property
    def size_bytes(self) -> int:
        """Memory held."""
        return sum(vectors.size_bytes for vectors in self._by_space.values())

    def for_space(self, space: EmbeddingSpace) -> QuantizedVectors | None:
        """Return the vectors of one space, if there are any."""
        vectors = self._by_space.get(space)
        return None if vectors is None else vectors.chunks

    def replace(self, space: EmbeddingSpace, vectors: Floats, owners: Numbers) -> None:
        """Give rows their vectors of `space`, in place of those they had of any."""
        if not len(owners):
            return
        for other in [other for other in self._by_space if other != space]:
            self._by_space[other].drop(owners)
            if not len(self._by_space[other].chunks.owners):
                del self._by_space[other]
        if space not in self._by_space:
            self._by_space[space] = RowVectors.empty(space.dimension)
        self._by_space[space].replace(vectors, owners)

    def compute_similarities(self, query: VectorsBySpace, into: Similarities) -> None:
        """Write each row's best cosine with the query's vector of the same model to the row's position in `into`."""
        for number, space in enumerate(sorted(query)):
            if space in self._by_space:
                self._by_space[space].compute_similarities(query[space], into, number)


def normalize_across_models(similarities: Similarities) -> Floats:
    """Return a similarity to the query that is comparable between rows of different models; 0 for rows without a vector.

    With one model it is the cosine itself. Else it is the distance from the model's mean, in the model's standard
    deviations.
    """
    cosines, has_vector, spaces = similarities
    if not np.count_nonzero(spaces):
        return cosines
    numbers = np.bincount(spaces[has_vector]).nonzero()[0]
    if len(numbers) == 1:
        return cosines
    values = cosines.astype(np.float64)
    mean, variance = _mean_and_variance(values[has_vector])
    scaled = np.zeros(len(values))
    for number in numbers:
        in_space = has_vector & (spaces == number)
        count = int(np.count_nonzero(in_space))
        own_mean = (float(values[in_space].sum()) + PRIOR_ROWS * mean) / (count + PRIOR_ROWS)
        spread = float(np.square(values[in_space] - own_mean).sum())
        deviation = math.sqrt((spread + PRIOR_ROWS * variance) / (count + PRIOR_ROWS))
        if deviation > 0:
            scaled[in_space] = np.clip((values[in_space] - own_mean) / deviation, -DEVIATIONS_MAX, DEVIATIONS_MAX)
    return scaled.astype(np.float32)


def _mean_and_variance(values: npt.NDArray[np.float64]) -> tuple[float, float]:
    mean = float(values.sum()) / len(values)
    return mean, float(np.square(values - mean).sum()) / len(values)
