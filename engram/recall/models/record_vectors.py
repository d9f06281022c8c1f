"""Reads the vectors of notes and files that a model other than the built-in one has made."""

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple, Self

import numpy as np

from engram.events import RecallModelName
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.recall_vectors import read_record_vectors
from engram.projections.primary.record_vectors import RecordVersion, read_embedded
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.index.recall_vectors import RECALL_SPACES
from engram.recall.index.vectors import Floats


class VectorSource(NamedTuple):
    """The node's embedder; or a recall model, as of the log index `horizon`."""

    space: EmbeddingSpace
    horizon: int = 0
    recall_model: RecallModelName | None = None

    @classmethod
    def of_recall_model(cls, model: RecallModelName, horizon: int) -> Self:
        """Return the source of a recall model's vectors."""
        return cls(RECALL_SPACES[model], horizon, model)

    def accepts(self, space: EmbeddingSpace, log_index: int) -> bool:
        """Return whether it has the vectors that `read` once returned with this log index."""
        return space == self.space and bool(log_index) == bool(self.horizon) and log_index <= self.horizon

    async def read(self, reads: PrimaryReads, versions: Sequence[RecordVersion]) -> tuple[list[Floats], int] | None:
        """Return the normalized vectors of each record, and the last entry that recorded one; None unless all have theirs."""
        stored = await reads.run_query(
            partial(read_record_vectors, model=self.recall_model, versions=versions)
            if self.recall_model
            else partial(read_embedded, space=self.space, versions=versions)
        )
        if stored is None or stored.log_index > self.horizon:
            return None
        matrices = [
            np.frombuffer(each, stored.number_type).reshape(-1, self.space.dimension).astype(np.float32)
            for each in stored.by_record
        ]
        if self.recall_model:
            matrices = [each / np.maximum(np.linalg.norm(each, axis=1, keepdims=True), 1.0) for each in matrices]
        return matrices, stored.log_index
