"""The recall model's vectors of messages, which take the place of the built-in ones in a broad context. Pure."""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.events import RECALL_VECTOR_BYTES, RecallModelName
from engram.inference.pretrained.recall_model import RECALL_MODELS
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.index.vectors import Floats, QuantizedVectors

RECALL_SPACES: Final[Mapping[RecallModelName, EmbeddingSpace]] = {
    name: EmbeddingSpace(spec.vector_name, RECALL_VECTOR_BYTES) for name, spec in RECALL_MODELS.items()
}

ORDINAL_BITS: Final = 32

Int64s = npt.NDArray[np.int64]


class ScopeMessages:
    """Finds messages among the rows of a scope. Each has session key and ordinal in one number."""

    def __init__(self, messages: Int64s) -> None:
        self._order = messages.argsort(kind="stable")  # they ascend only within each memory
        self._sorted = messages[self._order]

    def find_rows(self, messages: Int64s) -> Int64s:
        """Return the row of each; -1 if it has none."""
        places = np.minimum(self._sorted.searchsorted(messages), len(self._sorted) - 1)
        return np.where(self._sorted[places] == messages, self._order[places], -1)


class _VectorTable(NamedTuple):
    """Vectors in order of their messages; arrays of one length."""

    numbers: npt.NDArray[np.int8]
    scales: Floats
    """0 for a message that the model has read without a result, such as one in another language."""
    messages: Int64s
    """Session key and ordinal in one number."""
    log_indexes: Int64s


class MessageVectors:
    """The vectors of some sessions. They never change."""

    def __init__(self, table: _VectorTable) -> None:
        self._table = table
        self.log_index = int(table.log_indexes.max(initial=0))
        keys, ordinals = np.divmod(table.messages, 2**ORDINAL_BITS)
        (lasts,) = np.diff(keys, append=-1).nonzero()
        self.ends: Mapping[int, int] = dict(zip(keys[lasts].tolist(), (ordinals[lasts] + 1).tolist(), strict=True))
        """By session key, the ordinal after the last message that the model has read."""
        self.message_count = int(np.count_nonzero(np.diff(table.messages[table.scales > 0], append=-1)))
        """Of those that got a vector."""

    @property
    def size_bytes(self) -> int:
        """Memory held."""
        return 1_000 + 100 * len(self.ends) + sum(array.nbytes for array in self._table)

    def extend(self, rows: Sequence[tuple[int, int, int, bytes]]) -> MessageVectors:
        """Return these and those of further messages, given by session key, ordinal, log index and vectors."""
        table = _parse_rows(rows)
        if self.ends:
            table = _VectorTable._make(map(np.concatenate, zip(self._table, table, strict=True)))  # type: ignore[arg-type]
        if (table.messages[1:] < table.messages[:-1]).any():
            order = table.messages.argsort(kind="stable")
            table = _VectorTable._make(array[order] for array in table)
        return MessageVectors(table)

    def as_of(self, horizon: int) -> MessageVectors:
        """Return those that were recorded up to a log index."""
        if self.log_index <= horizon:
            return self
        visible = _select(self._table.log_indexes <= horizon)
        return MessageVectors(_VectorTable._make(array[visible] for array in self._table))

    def locate(self, messages: ScopeMessages) -> QuantizedVectors:
        """Return the vectors with their rows in a scope."""
        numbers, scales, keys, _ = self._table
        rows = messages.find_rows(keys)
        present = _select((rows >= 0) & (scales > 0))
        return QuantizedVectors(numbers[present], scales[present], rows[present].astype(np.uint32))


class RecallVectors(NamedTuple):
    """The vectors of a scope, by one model."""

    model: RecallModelName
    groups: Sequence[MessageVectors]

    @property
    def message_count(self) -> int:
        """The number of messages that have one."""
        return sum([each.message_count for each in self.groups])


NO_VECTORS: Final = MessageVectors(
    _VectorTable(
        np.empty((0, RECALL_VECTOR_BYTES), np.int8),
        np.empty(0, np.float32),
        np.empty(0, np.int64),
        np.empty(0, np.int64),
    )
)


def _parse_rows(rows: Sequence[tuple[int, int, int, bytes]]) -> _VectorTable:
    keys, ordinals, log_indexes, stored = zip(*rows, strict=True)
    vectors = [each or bytes(RECALL_VECTOR_BYTES) for each in stored]
    counts = np.array(list(map(len, vectors))) // RECALL_VECTOR_BYTES
    numbers = np.frombuffer(b"".join(vectors), np.int8).reshape(-1, RECALL_VECTOR_BYTES)
    lengths = np.sqrt(np.einsum("ij,ij->i", numbers, numbers, dtype=np.int32)).astype(np.float32)
    scales = np.divide(1, lengths, out=np.zeros_like(lengths), where=lengths > 0)
    messages = np.array(keys, np.int64) << ORDINAL_BITS | np.array(ordinals, np.int64)
    return _VectorTable(numbers, scales, messages.repeat(counts), np.array(log_indexes, np.int64).repeat(counts))


def _select(is_kept: npt.NDArray[np.bool_]) -> slice | npt.NDArray[np.bool_]:
    """Return a mask as a slice, which copies nothing, if it only leaves out an end."""
    count = np.count_nonzero(is_kept)
    return slice(count) if is_kept[:count].all() else is_kept
