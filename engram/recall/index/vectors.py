"""A session's vectors: int8 with one scale each, as fast as float32 in a quarter of the memory. A row may have several."""

from threading import Lock
from typing import Final, NamedTuple
from weakref import ref

import numpy as np
import numpy.typing as npt

from engram.recall.index.postings import GrowableArray
from engram.util.cache_sizes import CACHE_SIZES

QUANTUM_MAX = 127
"""The largest absolute value of a vector is scaled to this."""

BLOCK_BYTES = 128 * 1024
"""Vectors are turned back into floats in blocks of this size: they stay in the CPU cache, and in memory that the process already has. A
block of `allocator.MMAP_BYTES_MIN` may be mapped anew for each session, and its page faults cost more than the sums."""

FLOAT_BYTES = 4

FLOAT_CACHE_BYTES: Final = CACHE_SIZES["floats"].bytes_max
"""Size of the cache of vectors as floats: converting them takes two thirds of the time of a comparison. A conversation is searched
repeatedly, and the cache holds about eight sessions of a thousand messages.
"""

FLOAT_CACHE_SESSION_DIVISOR: Final = 4
"""One session may take up to 1/4 of that cache."""

FLOAT_CACHE_SESSION_BYTES_MIN: Final = 16 * 1024
"""Fewer floats are made in less time than the cache takes to note their use, and a user may have hundreds of such sessions."""

Floats = npt.NDArray[np.float32]
Uint32s = npt.NDArray[np.uint32]
Numbers = npt.NDArray[np.integer]


class QuantizedVectors(NamedTuple):
    """Vectors in order of their rows: three arrays of one length. The field names are part of the blob format."""

    numbers: npt.NDArray[np.int8]
    """One vector a line."""
    scales: Floats
    """What the numbers are multiplied with."""
    owners: Uint32s
    """The row that each vector belongs to, ascending."""

    def cut(self, start: int, end: int) -> QuantizedVectors:
        """Return those of the rows from `start` up to `end`, with the rows counted from there."""
        first, last = self.owners.searchsorted([start, end])
        owners = self.owners[first:last] - np.uint32(start)
        return QuantizedVectors(self.numbers[first:last], self.scales[first:last], owners)


class Similarities(NamedTuple):
    """How near each row is to a query."""

    cosines: Floats
    """From -1 to 1; 0 where there is no vector."""
    has_vector: npt.NDArray[np.bool_]
    """Whether a row has a vector."""
    spaces: npt.NDArray[np.uint8]
    """Which of the query's vectors a row was compared with; 0 also where it has none."""


def empty_similarities(rows: int) -> Similarities:
    """Return the similarities of `rows` rows without vectors, or to a query without one."""
    return Similarities(np.zeros(rows, np.float32), np.zeros(rows, np.bool_), np.zeros(rows, np.uint8))


def empty_vectors(dimension: int = 0) -> QuantizedVectors:
    """Return an empty set of vectors."""
    return QuantizedVectors(np.empty((0, dimension), np.int8), np.empty(0, np.float32), np.empty(0, np.uint32))


class RowVectors:
    """The vectors of one session's rows, all of one dimension."""

    def __init__(self, chunks: QuantizedVectors) -> None:
        self._load_arrays(chunks)

    @classmethod
    def empty(cls, dimension: int) -> RowVectors:
        """Return an empty set of vectors."""
        return cls(empty_vectors(dimension))

    @property
    def dimension(self) -> int:
        """Numbers in a vector; 0 before there is one."""
        return int(self._numbers.array.shape[1])

    @property
    def size_bytes(self) -> int:
        """Memory held."""
        return self._numbers.size_bytes + self._scales.size_bytes + self._owners.size_bytes

    def replace(self, vectors: Floats, owners: Numbers) -> None:
        """Give rows their vectors, in place of those they had. Vectors of another dimension replace all that are there.

        Zero vectors, and vectors with a number that is not finite, leave their row without one.
        """
        if not len(owners):
            return
        if vectors.shape[1] != self.dimension:
            self._load_arrays(empty_vectors(vectors.shape[1]))
        order = np.argsort(owners, kind="stable")
        added, rows = _quantize(vectors[order], owners[order])
        last = int(self._owners.array[-1]) if len(self._owners) else -1
        if int(rows[0]) > last:
            self._append(added)
        elif not self._try_overwrite(added, rows):
            self._rebuild(added, rows)

    def drop(self, owners: Numbers) -> None:
        """Remove the vectors of these rows."""
        numbers, scales, current_owners = self.chunks
        is_kept = ~np.isin(current_owners, owners)
        if not is_kept.all():
            self._load_arrays(QuantizedVectors(numbers[is_kept], scales[is_kept], current_owners[is_kept]))

    def compute_similarities(self, query: Floats, into: Similarities, number: int = 0) -> None:
        """Write each row's best cosine with `query` to the row's position in `into`, and `number` as its space.

        `query` is L2-normalized; for one of another dimension nothing is written. Rows without a vector are left as they are.
        Due to quantization a cosine may exceed 1 by a hundredth.
        """
        numbers, scales, owners = self._numbers.array, self._scales.array, self._owners.array
        if not len(owners) or len(query) != numbers.shape[1]:
            return
        size_bytes = FLOAT_BYTES * numbers.size
        is_cached = size_bytes >= FLOAT_CACHE_SESSION_BYTES_MIN and _float_cache.record_use(self, size_bytes)
        values = self._as_floats(numbers) if is_cached else numbers
        if len(owners) == len(into.cosines) and self._has_one_vector_per_row():
            _compute_cosines(values, scales, query, into.cosines)
            into.has_vector.fill(True)  # noqa: FBT003 - numpy's own
            into.spaces.fill(number)
            return
        cosines = _compute_cosines(values, scales, query, np.empty(len(owners), np.float32))
        starts = np.flatnonzero(np.diff(owners, prepend=-1))
        rows = owners[starts]
        into.cosines[rows] = np.maximum.reduceat(cosines, starts)
        into.has_vector[rows] = True
        into.spaces[rows] = number

    @property
    def has_cached_floats(self) -> bool:
        """Whether floats are kept, so that a search need not make them."""
        return self._floats is not None

    def drop_cached_floats(self) -> None:
        """Drop the cached floats."""
        self._floats: GrowableArray[np.float32] | None = None

    def _as_floats(self, numbers: npt.NDArray[np.int8]) -> Floats:
        floats = self._floats
        if floats is None:
            floats = GrowableArray(np.empty((0, self.dimension), np.float32))
        if len(floats.array) < len(numbers):
            floats.extend(numbers[len(floats) :])
        self._floats = floats
        return floats.array

    def _load_arrays(self, chunks: QuantizedVectors) -> None:
        self._numbers = GrowableArray(chunks.numbers)
        self._scales = GrowableArray(chunks.scales)
        self._owners = GrowableArray(chunks.owners)
        self.drop_cached_floats()
        self._refresh_views()

    def _refresh_views(self) -> None:
        self.chunks = QuantizedVectors(self._numbers.array, self._scales.array, self._owners.array)
        """The stored vectors; not to be written to."""
        self._is_one_per_row: bool | None = None

    def _has_one_vector_per_row(self) -> bool:
        """Whether no row has several vectors: then as many vectors as rows means one for each row."""
        if self._is_one_per_row is None:
            owners = self._owners.array
            self._is_one_per_row = bool((owners[1:] != owners[:-1]).all())
        return self._is_one_per_row

    def _append(self, added: QuantizedVectors) -> None:
        self._numbers.extend(added.numbers)
        self._scales.extend(added.scales)
        self._owners.extend(added.owners)
        self._refresh_views()

    def _try_overwrite(self, added: QuantizedVectors, rows: Numbers) -> bool:
        """Overwrite in place if each row had and gets one vector, else return False. So a delta that is read twice costs little."""
        current_owners = self._owners.array
        existing_count = int(rows.searchsorted(current_owners[-1], side="right"))
        existing_rows = rows[:existing_count]
        first, end = (
            current_owners.searchsorted(existing_rows),
            current_owners.searchsorted(existing_rows, side="right"),
        )
        one_each = (end - first == 1).all() and (existing_rows[1:] != existing_rows[:-1]).all()
        if not one_each or len(added.owners) != len(rows):
            return False
        self._numbers.put(first, added.numbers[:existing_count])
        self.drop_cached_floats()
        self._scales.put(first, added.scales[:existing_count])
        self._append(
            QuantizedVectors(
                added.numbers[existing_count:], added.scales[existing_count:], added.owners[existing_count:]
            )
        )
        return True

    def _rebuild(self, added: QuantizedVectors, rows: Numbers) -> None:
        old = self.chunks
        is_kept = ~np.isin(old.owners, rows)
        owners = np.concatenate([old.owners[is_kept], added.owners])
        order = np.argsort(owners, kind="stable")
        numbers = np.concatenate([old.numbers[is_kept], added.numbers])[order]
        scales = np.concatenate([old.scales[is_kept], added.scales])[order]
        self._load_arrays(QuantizedVectors(numbers, scales, owners[order]))


def _quantize(vectors: Floats, owners: Numbers) -> tuple[QuantizedVectors, Numbers]:
    """Return the usable ones of `vectors` as bytes, and all the rows that they were meant for."""
    largest = np.abs(vectors).max(axis=1, initial=0.0)
    usable = np.isfinite(largest) & (largest > 0)
    if not usable.all():
        vectors, largest = vectors[usable], largest[usable]
    scales = (largest / QUANTUM_MAX).astype(np.float32)
    numbers = np.rint(vectors / scales[:, None]).astype(np.int8)
    return QuantizedVectors(numbers, scales, owners[usable].astype(np.uint32)), owners


class _FloatCache:
    """LRU of the vectors that are kept as floats: those that were compared more than once lately. Any thread may call it."""

    def __init__(self) -> None:
        self._recent: dict[int, tuple[ref[RowVectors], int]] = {}
        """By identity, the latest at the end, with the size of their floats, converted or not: FLOAT_CACHE_BYTES in all."""
        self._bytes = 0
        self._lock = Lock()

    def record_use(self, vectors: RowVectors, size_bytes: int) -> bool:
        """Record a comparison of `vectors`, whose floats take `size_bytes`; return whether they were also compared recently."""
        if size_bytes * FLOAT_CACHE_SESSION_DIVISOR > FLOAT_CACHE_BYTES:
            return False
        with self._lock:
            previous, previous_bytes = self._recent.pop(id(vectors), (None, 0))
            self._recent[id(vectors)] = ref(vectors), size_bytes
            self._bytes += size_bytes - previous_bytes
            while self._bytes > FLOAT_CACHE_BYTES:
                first, first_bytes = self._recent.pop(next(iter(self._recent)))
                self._bytes -= first_bytes
                if (evicted := first()) is not None:
                    evicted.drop_cached_floats()
        return previous is not None and previous() is vectors


_float_cache: Final = _FloatCache()


def _compute_cosines(values: npt.NDArray[np.int8] | Floats, scales: Floats, query: Floats, into: Floats) -> Floats:
    """Write the cosine of each line with `query` to `into`, and return that.

    Line by line: a matrix product rounds by a line's place, which depends on what is cached and merged, and among
    equal rows ranking would take that for a difference.
    """
    dimension = values.shape[1]
    rows = max(1, BLOCK_BYTES // (FLOAT_BYTES * dimension))
    if len(values) <= rows or values.dtype != np.int8:
        np.vecdot(values.astype(np.float32, copy=False), query, out=into)
    else:
        block = np.empty((rows, dimension), np.float32)
        for start in range(0, len(values), rows):
            floats = block[: len(values) - start]
            np.copyto(floats, values[start : start + rows])
            np.vecdot(floats, query, out=into[start : start + rows])
    into *= scales
    return into
