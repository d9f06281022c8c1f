"""Reads the tensors of a safetensors file. `onnx.py` implements the same interface for ONNX files."""

import json
import os
import weakref
from collections.abc import Callable, Mapping
from functools import partial
from mmap import ACCESS_READ, mmap
from pathlib import Path
from typing import Any, Final, NamedTuple, Protocol

import numpy as np
from numpy.typing import NDArray

from engram.errors import ConfigError
from engram.util.system import read_unmapped, release_mapped_pages

TYPES: Final[Mapping[str, type[np.generic]]] = {"F32": np.float32, "F16": np.float16, "BF16": np.uint16}
"""NumPy has no bfloat16, which is the upper half of a float32: its bits are read as integers."""

type Tensor = NDArray[np.float32]


class StoredTensor(NamedTuple):
    """A tensor as it is stored. If it is quantized, its values are (`numbers` - `zero`) * `scale`."""

    numbers: NDArray[Any]
    scale: Tensor | None = None
    zero: NDArray[Any] | None = None
    read_bytes: Callable[[int, int], bytes] | None = None
    """Reads so many bytes of `numbers` at an offset, without mapping them."""

    def to_array(self) -> Tensor:
        """Return the tensor; without a copy if the file holds it like that."""
        return self._to_float32(self.numbers)

    def read_rows(self, indexes: NDArray[np.integer]) -> Tensor:
        """Return some rows of a table, and read no others: a vocabulary is most of a small model."""
        if self.read_bytes is None:
            return self._to_float32(self.numbers[indexes])
        # The kernel would map many pages with each row, so the table would soon be resident as a whole.
        row_bytes = self.numbers.strides[0]
        offsets = range(0, self.numbers.nbytes, row_bytes)
        data = bytearray().join([self.read_bytes(row_bytes, offsets[index]) for index in indexes.tolist()])
        return self._to_float32(np.frombuffer(data, self.numbers.dtype).reshape(len(indexes), self.numbers.shape[1]))

    def _to_float32(self, numbers: NDArray[Any]) -> Tensor:
        if self.scale is None and numbers.dtype == TYPES["BF16"]:
            wide: Tensor = np.left_shift(numbers, 16, dtype=np.uint32).view(np.float32)
            return wide
        plain: Tensor = numbers.astype(np.float32, copy=False)
        if self.scale is None:
            return plain
        return (plain if self.zero is None else plain - self.zero.astype(np.float32)) * self.scale


class TensorFile(Protocol):
    """A file with named tensors."""

    def get_tensor(self, name: str, *shape: int) -> StoredTensor:
        """Return a tensor, which must have the shape that is expected.

        Raises:
            ConfigError: There is none, or it is of another kind.
        """

    def __contains__(self, name: str) -> bool:
        """Return whether there is such a tensor."""


class SafetensorsFile:
    """The tensors of a safetensors file: eight bytes of header length, JSON that says where each lies, then the numbers.

    It is memory-mapped: processes that have it open share the memory.
    """

    def __init__(self, path: Path) -> None:
        """Open a file that nobody changes while it is in use.

        Raises:
            ConfigError: It cannot be read, or is no such file.
        """
        self._path = path
        try:
            self._fd = os.open(path, os.O_RDONLY)
            weakref.finalize(self, os.close, self._fd)
            self._data = mmap(self._fd, 0, access=ACCESS_READ)
            self._start = 8 + int.from_bytes(self._data[:8], "little")
            self._entries: Mapping[str, Any] = json.loads(self._data[8 : self._start])
        except (OSError, ValueError) as error:
            raise ConfigError(f"cannot read the tensors in {path}: {error}") from error

    def get_tensor(self, name: str, *shape: int) -> StoredTensor:
        entry = self._entries.get(name)
        if entry is None:
            raise ConfigError(f"{self._path} has no tensor {name}")
        if entry["dtype"] not in TYPES or tuple(entry["shape"]) != shape:
            raise ConfigError(
                f"{name} in {self._path} is {entry['dtype']} {entry['shape']}; it must be {' or '.join(TYPES)} {[*shape]}"
            )
        start, end = (self._start + offset for offset in entry["data_offsets"])
        if end > len(self._data):
            raise ConfigError(f"{self._path} is cut off: {name} ends at byte {end} of {len(self._data)}")
        numbers = np.frombuffer(self._data, TYPES[entry["dtype"]], end - start >> 1 + (entry["dtype"] == "F32"), start)
        return StoredTensor(numbers.reshape(shape), read_bytes=partial(self._read_bytes, start))

    def __contains__(self, name: str) -> bool:
        return name in self._entries

    def release_memory(self) -> None:
        """Give back the pages that were read; they return when they are used."""
        release_mapped_pages(self._data, 0, len(self._data))

    def _read_bytes(self, start: int, size: int, offset: int) -> bytes:
        return read_unmapped(self._fd, self._data, start + offset, size)


def mmap_file(path: Path) -> mmap:
    """Memory-map a file, read-only."""
    with path.open("rb") as file:
        return mmap(file.fileno(), 0, access=ACCESS_READ)
