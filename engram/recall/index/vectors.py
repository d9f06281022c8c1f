"""A session's vectors: int8 with one scale each, as fast as float32 in a quarter of the memory. A row may have several."""

from threading import Lock
from typing import Final, NamedTuple
from weakref import ref

import numpy as np
import numpy.typing as npt

from engram.recall.index.postings import Column

QUANTUM_MAX = 127
"""The largest absolute value of a vector is scaled to this."""

BLOCK_BYTES = 128 * 1024
"""Vectors are turned back into floats in blocks of this size: they stay in the CPU cache, and in memory that the process already has. A
block of `allocator.MMAP_BYTES_MIN` may be mapped anew for each session, and its page faults cost more than the sums."""

FLOAT_BYTES = 4

WARM_BYTES: Final = 8 * 1024 * 1024
"""Size of the cache of vectors as floats: converting them takes two thirds of the time of a comparison. A conversation is searched
repeatedly, and the cache holds about eight sessions of a thousand messages.
"""

WARM_PART: Final = 4
"""One session may take up to 1/4 of that cache."""

Floats = npt.NDArray[np.float32]
Uint32s = npt.NDArray[np.uint32]
Numbers = npt.NDArray[np.integer]


class Chunks(NamedTuple):
    """Vectors in order of their rows: three arrays of one length. The field names are part of the blob format."""

    numbers: npt.NDArray[np.int8]
    """One vector a line."""
    scales: Floats
    """What the numbers are multiplied with."""
    owners: Uint32s
    """The row that each vector belongs to, ascending."""


class Similarities(NamedTuple):
    """How near each row is to a query."""

    cosines: Floats
    """From -1 to 1; 0 where there is no vector."""
    known: npt.NDArray[np.bool_]
    """Whether a row has a vector."""
    spaces: npt.NDArray[np.uint8]
    """Which of the query's vectors a row was compared with; 0 also where it has none."""


def none_known(rows: int) -> Similarities:
    """Return the similarities of `rows` rows without vectors, or to a query without one."""
    return Similarities(np.zeros(rows, np.float32), np.zeros(rows, np.bool_), np.zeros(rows, np.uint8))


def no_chunks(dimension: int = 0) -> Chunks:
    """Return an empty set of vectors."""
    return Chunks(np.empty((0, dimension), np.int8), np.empty(0, np.float32), np.empty(0, np.uint32))


class RowVectors:
    """The vectors of one session's rows, all of one dimension."""

    def __init__(self, chunks: Chunks) -> None:
        self._open(chunks)

    @classmethod
    def empty(cls, dimension: int) -> "RowVectors":
        """Return an empty set of vectors."""
        return cls(no_chunks(dimension))

    @property
    def dimension(self) -> int:
        """Numbers in a vector; 0 before there is one."""
        return int(self._numbers.array.shape[1])

    @property
    def size_bytes(self) -> int:
        """Memory held."""
        return self._numbers.size_bytes + self._scales.size_bytes + self._owners.size_bytes

    @property
    def chunks(self) -> Chunks:
        """The stored vectors; not to be written to."""
        return Chunks(self._numbers.array, self._scales.array, self._owners.array)

    def replace(self, vectors: Floats, owners: Numbers) -> None:
        """Give rows their vectors, in place of those they had. Vectors of another dimension replace all that are there.

        Zero vectors, and vectors with a number that is not finite, leave their row without one.
        """
        if not len(owners):
            return
        if vectors.shape[1] != self.dimension:
            self._open(no_chunks(vectors.shape[1]))
        order = np.argsort(owners, kind="stable")
        added, rows = _quantized(vectors[order], owners[order])
        last = int(self._owners.array[-1]) if len(self._owners) else -1
        if int(rows[0]) > last:
            self._append(added)
        elif not self._overwrite(added, rows):
            self._rebuild(added, rows)

    def drop(self, owners: Numbers) -> None:
        """Remove the vectors of these rows."""
        numbers, scales, held = self.chunks
        kept = ~np.isin(held, owners)
        if not kept.all():
            self._open(Chunks(numbers[kept], scales[kept], held[kept]))

    def compare(self, query: Floats, into: Similarities, number: int = 0) -> None:
        """Write each row's best cosine with `query` to the row's position in `into`, and `number` as its space.

        `query` is L2-normalized; for one of another dimension nothing is written. Rows without a vector are left as they are.
        Due to quantization a cosine may exceed 1 by a hundredth.
        """
        numbers, scales, owners = self.chunks
        if not len(owners) or len(query) != self.dimension:
            return
        values = self._as_floats(numbers) if _warm.is_again(self, FLOAT_BYTES * numbers.size) else numbers
        if len(owners) == len(into.cosines) and self._one_each():
            _cosines(values, scales, query, into.cosines)
            into.known.fill(True)  # noqa: FBT003 - numpy's own
            into.spaces.fill(number)
            return
        cosines = _cosines(values, scales, query, np.empty(len(owners), np.float32))
        starts = np.flatnonzero(np.diff(owners, prepend=-1))
        rows = owners[starts]
        into.cosines[rows] = np.maximum.reduceat(cosines, starts)
        into.known[rows] = True
        into.spaces[rows] = number

    @property
    def is_warm(self) -> bool:
        """Whether floats are kept, so that a search need not make them."""
        return self._floats is not None

    def cool(self) -> None:
        """Drop the cached floats."""
        self._floats: Column[np.float32] | None = None

    def _as_floats(self, numbers: npt.NDArray[np.int8]) -> Floats:
        floats = self._floats or Column(np.empty((0, self.dimension), np.float32))
        if len(floats) < len(numbers):
            floats.extend(numbers[len(floats) :])
        self._floats = floats
        return floats.array

    def _open(self, chunks: Chunks) -> None:
        self._numbers = Column(chunks.numbers)
        self._scales = Column(chunks.scales)
        self._owners = Column(chunks.owners)
        self._single: bool | None = None
        self.cool()

    def _one_each(self) -> bool:
        """Whether no row has several vectors: then as many vectors as rows means one for each row."""
        if self._single is None:
            owners = self._owners.array
            self._single = bool((owners[1:] != owners[:-1]).all())
        return self._single

    def _append(self, added: Chunks) -> None:
        self._numbers.extend(added.numbers)
        self._scales.extend(added.scales)
        self._owners.extend(added.owners)
        self._single = None

    def _overwrite(self, added: Chunks, rows: Numbers) -> bool:
        """Overwrite in place if each row had and gets one vector, else return False. So a delta that is read twice costs little."""
        held = self._owners.array
        before = int(rows.searchsorted(held[-1], side="right"))
        again = rows[:before]
        first, end = held.searchsorted(again), held.searchsorted(again, side="right")
        one_each = (end - first == 1).all() and (again[1:] != again[:-1]).all()
        if not one_each or len(added.owners) != len(rows):
            return False
        self._numbers.put(first, added.numbers[:before])
        self.cool()
        self._scales.put(first, added.scales[:before])
        self._append(Chunks(added.numbers[before:], added.scales[before:], added.owners[before:]))
        return True

    def _rebuild(self, added: Chunks, rows: Numbers) -> None:
        old = self.chunks
        kept = ~np.isin(old.owners, rows)
        owners = np.concatenate([old.owners[kept], added.owners])
        order = np.argsort(owners, kind="stable")
        numbers = np.concatenate([old.numbers[kept], added.numbers])[order]
        scales = np.concatenate([old.scales[kept], added.scales])[order]
        self._open(Chunks(numbers, scales, owners[order]))


def _quantized(vectors: Floats, owners: Numbers) -> tuple[Chunks, Numbers]:
    """Return the usable ones of `vectors` as bytes, and all the rows that they were meant for."""
    largest = np.abs(vectors).max(axis=1, initial=0.0)
    usable = np.isfinite(largest) & (largest > 0)
    if not usable.all():
        vectors, largest = vectors[usable], largest[usable]
    scales = (largest / QUANTUM_MAX).astype(np.float32)
    numbers = np.rint(vectors / scales[:, None]).astype(np.int8)
    return Chunks(numbers, scales, owners[usable].astype(np.uint32)), owners


class _Warm:
    """LRU of the vectors that are kept as floats: those that were compared more than once lately. Any thread may call it."""

    def __init__(self) -> None:
        self._lately: dict[int, tuple[ref[RowVectors], int]] = {}
        """By identity, the latest at the end, with the size of their floats, converted or not: WARM_BYTES in all."""
        self._bytes = 0
        self._lock = Lock()

    def is_again(self, vectors: RowVectors, size_bytes: int) -> bool:
        """Record a comparison of `vectors`, whose floats take `size_bytes`; return whether they were also compared recently."""
        if size_bytes * WARM_PART > WARM_BYTES:
            return False
        with self._lock:
            before, known_bytes = self._lately.pop(id(vectors), (None, 0))
            self._lately[id(vectors)] = ref(vectors), size_bytes
            self._bytes += size_bytes - known_bytes
            while self._bytes > WARM_BYTES:
                first, first_bytes = self._lately.pop(next(iter(self._lately)))
                self._bytes -= first_bytes
                if (cold := first()) is not None:
                    cold.cool()
        return before is not None and before() is vectors


_warm: Final = _Warm()


def _cosines(values: npt.NDArray[np.int8] | Floats, scales: Floats, query: Floats, into: Floats) -> Floats:
    """Write the cosine of each line with `query` to `into`, and return that.

    Both kinds of values are summed in the same blocks, so that they are rounded alike.
    """
    dimension = values.shape[1]
    rows = max(1, BLOCK_BYTES // (FLOAT_BYTES * dimension))
    if values.dtype == np.int8:
        block = np.empty((min(rows, len(values)), dimension), np.float32)
        for start in range(0, len(values), rows):
            some = block[: len(values) - start]
            np.copyto(some, values[start : start + rows])
            np.matmul(some, query, out=into[start : start + rows])
    else:
        full = len(values) - len(values) % rows
        np.matmul(values[:full].reshape(-1, rows, dimension), query, out=into[:full].reshape(-1, rows))
        np.matmul(values[full:], query, out=into[full:])
    into *= scales
    return into
