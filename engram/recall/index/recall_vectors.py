"""The recall model's vectors of messages, which take the place of the built-in ones in a broad context. Pure."""

from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.events import RECALL_VECTOR_BYTES
from engram.inference.pretrained.sentence_model import MINILM_NAME
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.index.vectors import Floats, QuantizedVectors

RECALL_SPACE: Final = EmbeddingSpace(MINILM_NAME, RECALL_VECTOR_BYTES)

ORDINAL_BITS: Final = 32

Int64s = npt.NDArray[np.int64]


class MessageVectors(NamedTuple):
    """The vectors of one session, in order of their messages and so of the log. It never changes."""

    numbers: npt.NDArray[np.int8]
    scales: Floats
    messages: Int64s
    """Of each vector: session key and ordinal in one number."""
    steps: Int64s
    """Log index and ordinal of each message that the model has read. One in another language has no vector."""
    end: int = 0
    """The ordinal after the last of those."""
    log_index: int = 0

    @property
    def size_bytes(self) -> int:
        """Memory held."""
        return 800 + self.numbers.nbytes + 12 * len(self.scales) + self.steps.nbytes

    def extend(self, rows: Sequence[tuple[int, int, int, bytes]]) -> "MessageVectors":
        """Return these and those of later messages, given by session key, ordinal, log index and vectors."""
        keys, ordinals, log_indexes, vectors = zip(*rows, strict=True)
        numbers = np.frombuffer(b"".join(vectors), np.int8).reshape(-1, RECALL_VECTOR_BYTES)
        messages = np.repeat(
            np.array(ordinals) | keys[0] << ORDINAL_BITS, [len(each) // RECALL_VECTOR_BYTES for each in vectors]
        )
        lengths = np.sqrt(np.einsum("ij,ij->i", numbers, numbers, dtype=np.int32)).astype(np.float32)
        is_set = lengths > 0
        return MessageVectors(
            np.concatenate([self.numbers, numbers[is_set]]),
            np.concatenate([self.scales, 1 / lengths[is_set]]),
            np.concatenate([self.messages, messages[is_set]]),
            np.concatenate([self.steps, np.array([log_indexes, ordinals]).T]),
            ordinals[-1] + 1,
            log_indexes[-1],
        )

    def as_of(self, horizon: int) -> "MessageVectors":
        """Return those that were recorded up to a log index."""
        if self.log_index <= horizon:
            return self
        steps = self.steps[: self.steps[:, 0].searchsorted(horizon, "right")]
        end = int(steps[-1, 1]) + 1 if len(steps) else 0
        count = np.count_nonzero(self.messages % 2**ORDINAL_BITS < end)
        return MessageVectors(self.numbers[:count], self.scales[:count], self.messages[:count], steps, end, horizon)


NO_VECTORS: Final = MessageVectors(
    np.empty((0, RECALL_VECTOR_BYTES), np.int8),
    np.empty(0, np.float32),
    np.empty(0, np.int64),
    np.empty((0, 2), np.int64),
)


def locate_vectors(sessions: Sequence[MessageVectors], messages: Int64s) -> QuantizedVectors:
    """Return the vectors of a scope with their rows. `messages` has session key and ordinal of each row; both are in ascending order."""
    numbers, scales, keys = (np.concatenate([each[field] for each in sessions]) for field in (0, 1, 2))
    rows = np.minimum(messages.searchsorted(keys), len(messages) - 1)
    vectors = QuantizedVectors(numbers, scales, rows.astype(np.uint32))
    is_present = messages[rows] == keys
    return vectors if is_present.all() else QuantizedVectors._make(array[is_present] for array in vectors)
